//go:build interop

package clients_test

import (
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A new app has no connection to its nodes, so its TLS handshakes compete with the flood.
// Go times its checks by the wall clock, so package middleware plays this in simulated time.
func TestInteropANewAppHoldsUnderAFlood(t *testing.T) {
	region := startSecuredRegion(t, buildWeir(t), 2,
		`policies: [{ id: reports, match: { route: /reports }, key: apiKey, limit: 30/day, onStoreFailure: local }]`)

	for name, app := range map[string]middlewareApp{
		"FastAPI": python.productionApp("ASGI middleware"),
		"Flask":   python.productionApp("Flask"),
		"Express": typescript.productionApp("Express"),
	} {
		t.Run(name, func(t *testing.T) {
			flood := load{path: "/reports", key: rand.Text()}.play(t, unusedConnections(t, app(t, region), 500))
			assert.Equal(t, 30, flood.served)
		})
	}
}

// productionApp is the app of a guide's section, with the client of "In production".
func (l language) productionApp(section string) middlewareApp {
	return func(t *testing.T, region securedRegion) string {
		t.Helper()
		_, address := l.serve(t, l.in(t, region).withClient(t, section, "In production"), region.env...)
		return address
	}
}
