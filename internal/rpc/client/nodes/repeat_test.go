package nodes

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/test/testenv/simtime"
)

func TestACallThatTimesOutIsUnchargedOnlyWithoutAConnection(t *testing.T) {
	for name, connects := range map[string]bool{"the hosts are down": false, "the nodes hang": true} {
		t.Run(name, func(t *testing.T) {
			simtime.Test(t, func(t *testing.T) {
				dial := func(context.Context, string, string) (net.Conn, error) {
					if !connects {
						<-t.Context().Done()
						return nil, t.Context().Err()
					}
					ours, theirs := net.Pipe()
					go func() { _, _ = io.Copy(io.Discard, theirs) }()
					return ours, nil
				}
				node, err := Dial(DialConfig{URLs: []string{"a.invalid", "b.invalid"}, HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial}}})
				require.NoError(t, err)

				_, err = Check(t.Context(), node, &weirv1.CheckRequest{}, 2*time.Second)
				require.Error(t, err)
				assert.Equal(t, !connects, Uncharged(err), err)

				ctx, cancel := context.WithTimeout(t.Context(), CorrectionTimeout)
				defer cancel()
				_, err = node.Finish(ctx, &weirv1.FinishRequest{})
				require.Error(t, err)
				assert.Equal(t, !connects, Uncharged(err), err)
			})
		})
	}
}
