package main

import (
	"net/http"

	"github.com/gin-gonic/gin"
)

func newGin(s stages) http.Handler {
	gin.SetMode(gin.ReleaseMode)
	app := gin.Default()
	for _, stage := range s {
		app.Use(adaptToGin(stage))
	}

	app.Any("/:kind", answerInGin)
	return app
}

// adaptToGin is the usual adapter: later handlers keep Gin's writer, and so bypass any wrapper.
func adaptToGin(wrap func(http.Handler) http.Handler) gin.HandlerFunc {
	return func(c *gin.Context) {
		rest := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			c.Request = r
			c.Next()
		})

		wrap(rest).ServeHTTP(c.Writer, c.Request)
		c.Abort() // the later handlers have run, unless the request was denied
	}
}

func answerInGin(c *gin.Context) {
	mustWork(c.Request)

	switch c.Param("kind") {
	case "plain":
		c.Writer.Header()["Set-Cookie"] = cookies
		c.String(http.StatusOK, "done")
	case "replayed":
		c.Header(replayHeader, "true")
		c.String(http.StatusOK, "done")
	case "empty":
		c.Status(http.StatusNoContent)
	case "moved":
		c.Redirect(http.StatusTemporaryRedirect, "/plain")
	case "missing":
		c.Status(http.StatusNotFound)
	case "unavailable":
		c.AbortWithStatusJSON(http.StatusServiceUnavailable, gin.H{"error": "unavailable"})
	default:
		stream(c.Writer, c.Request)
	}
}
