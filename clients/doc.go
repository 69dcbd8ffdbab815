// Package clients holds the Python and TypeScript clients, and the tests that run them against real nodes.
// It exports nothing: the Go client is package middleware.
package clients
