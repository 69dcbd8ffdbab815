package main

import (
	"io"
	"net/http"
	"slices"

	"github.com/go-chi/chi/v5"
	chimiddleware "github.com/go-chi/chi/v5/middleware"
)

func newHTTP(s stages) http.Handler {
	var app http.Handler = http.HandlerFunc(answer)
	for _, stage := range slices.Backward(s) {
		app = stage(app)
	}
	return chimiddleware.Recoverer(app) // it leaves the writer alone
}

func newChi(s stages) http.Handler {
	app := chi.NewRouter()
	app.Use(chimiddleware.Logger, chimiddleware.Recoverer)
	app.Use(s...)
	app.HandleFunc("/{kind}", answer)
	return app
}

func answer(w http.ResponseWriter, r *http.Request) {
	mustWork(r)

	switch r.URL.Path {
	case "/plain":
		w.Header()["Set-Cookie"] = cookies
		_, _ = io.WriteString(w, "done")
	case "/replayed":
		w.Header().Set(replayHeader, "true")
		_, _ = io.WriteString(w, "done")
	case "/empty":
		w.WriteHeader(http.StatusNoContent)
	case "/moved":
		http.Redirect(w, r, "/plain", http.StatusTemporaryRedirect)
	case "/missing":
		http.NotFound(w, r)
	case "/unavailable":
		http.Error(w, "unavailable", http.StatusServiceUnavailable)
	default:
		stream(w, r)
	}
}
