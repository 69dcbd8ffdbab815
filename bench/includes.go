package main

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
)

// maxIncludeCPU is what an example site with the includes may take, of the CPU time of a whole file.
const maxIncludeCPU = 1.15

// includeRounds of each file take turns. A round is long enough for the 10 ms steps of a process's CPU time.
const (
	includeRounds    = 15
	includeRoundTime = 400 * time.Millisecond
)

const includePolicies = `policies:
- { id: admitted, match: { route: /admitted }, key: apiKey, limit: 1000000/s, onStoreFailure: local }
- { id: denied, match: { route: /denied }, key: apiKey, limit: 1/day, onStoreFailure: local }
`

// compareIncludes floods each example site and a release's whole file, and then compares the gateway's CPU time.
func compareIncludes(t *lab.Trial, flags *lab.Flags) {
	weir := flags.Weir()
	selects := flags.Only()
	folder := flags.String("whole-files", "", "folder with a release's gateway files, after its recipe tls")
	duration := flags.Duration("duration", floodTime, "length of each flood")
	flags.Parse("whole-files")

	var pairs [][2]gateway
	for _, includes := range []gateway{nginxGateway, caddyGateway, haproxyGateway} {
		whole := includes
		whole.file = filepath.Join(*folder, filepath.Base(includes.file))
		if selects(includes.name) {
			pairs = append(pairs, [2]gateway{whole, includes})
		}
	}

	layout := oneRegion(2)
	layout.Secure = true

	row := floodTable(t)
	for _, pair := range pairs {
		for i, form := range []string{"whole file", "includes"} {
			f := plainFlood(pair[i], exactConnections)
			f.name += ", " + form
			f.layout = layout
			f.run(t, *weir, *duration, row)
		}
	}

	row = t.Table("gateway", "requests", "whole file: CPU (µs)|%.0f", "includes: CPU (µs)|%.0f", "includes (whole file = 1)|%.2f")
	layout.Policies = includePolicies
	for _, pair := range pairs {
		t.Run(pair[0].name, func(t *lab.Trial) { compareGatewayCPU(lab.Start(t, *weir, managed(layout)), pair[0], pair[1], row) })
	}
}

func compareGatewayCPU(c *lab.Cluster, whole, includes gateway, row lab.Table) {
	app := startCountingApp()
	defer app.Close()
	before := startMeteredGateway(c.Trial, c, whole, app)

	// The second process has the same name, so it needs a group of its own.
	c.Run("includes", func(t *lab.Trial) {
		now := startMeteredGateway(t, c, includes, app)
		for _, load := range []struct {
			name   string
			status int
		}{{"admitted", http.StatusOK}, {"denied", http.StatusTooManyRequests}} {
			old := before.load(t, "/"+load.name, load.status)
			current := now.load(t, "/"+load.name, load.status)
			playRounds(t, [][]*meteredServer{{old, current}}, includeRounds, includeRoundTime)

			ratio := current.own() / old.own()
			row(includes.name, load.name, old.own(), current.own(), ratio)
			// Caddy's includes make a second hop, without which it cannot fail open.
			t.Bound(ratio <= maxIncludeCPU || includes == caddyGateway, includes.name, "%s requests take %.2f times the CPU", load.name, ratio)
		}
	})
}

// meteredGateway is a running gateway, with a connection for each caller.
type meteredGateway struct {
	name  string
	pid   int
	wires []*wire
}

func startMeteredGateway(t *lab.Trial, c *lab.Cluster, g gateway, app *countingApp) meteredGateway {
	addr := g.start(t, g.secured(c), c.Nodes, app)
	process, err := t.Group().Process(filepath.Base(g.file))
	t.Must(err)
	return meteredGateway{g.name, process.PID(), openWires(t.Ctx, t, addr, callers, oneAddress(1))}
}

// load warms up requests to one path. Each must then be checked and get the status, since failing open is cheap.
func (g meteredGateway) load(t *lab.Trial, path string, want int) *meteredServer {
	send := func(caller int) (int, http.Header, error) {
		return g.wires[caller].exchange(t.Ctx, "GET "+path+" HTTP/1.1\r\nHost: app\r\nX-Api-Key: caller\r\n\r\n", io.Discard)
	}
	keepBusy(t, time.Second, func(caller int) error {
		_, _, err := send(caller)
		return err
	})

	pids := []int{g.pid}
	for worker := range strings.FieldsSeq(t.Read(fmt.Sprintf("/proc/%d/task/%[1]d/children", g.pid))) {
		pid, err := strconv.Atoi(worker)
		t.Must(err)
		pids = append(pids, pid)
	}

	return &meteredServer{pids: pids, server: server{g.name, g.pid, 1, func(caller int) error {
		status, header, err := send(caller)
		if err == nil && (status != want || header.Get("RateLimit") == "") {
			return fmt.Errorf("%s: status %d with the headers %v", path, status, header)
		}
		return err
	}}}
}
