package main

import (
	"net/http"

	"github.com/labstack/echo/v5"
)

func newEcho5(s stages) http.Handler {
	app := echo.New()
	for _, stage := range s {
		app.Use(echo.WrapMiddleware(stage))
	}

	app.Any("/:kind", answerInEcho5)
	return app
}

// answerInEcho5 returns its errors, which Echo renders after all middleware has returned.
func answerInEcho5(c *echo.Context) error {
	if _, err := work(c.Request()); err != nil {
		return err
	}

	switch c.Param("kind") {
	case "plain":
		c.Response().Header()["Set-Cookie"] = cookies
		return c.String(http.StatusOK, "done")
	case "replayed":
		c.Response().Header().Set(replayHeader, "true")
		return c.String(http.StatusOK, "done")
	case "empty":
		return c.NoContent(http.StatusNoContent)
	case "moved":
		return c.Redirect(http.StatusTemporaryRedirect, "/plain")
	case "missing":
		return echo.ErrNotFound
	case "unavailable":
		return echo.ErrServiceUnavailable
	default:
		stream(c.Response(), c.Request())
		return nil
	}
}
