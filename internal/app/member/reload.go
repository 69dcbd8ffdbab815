package app

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/internal/gossip"
)

// reload rereads the certificates, the secrets and any further credentials each second
// until ctx ends. It polls because file notifications miss the replacement of mounted files.
func (p protection) reload(ctx context.Context, g *gossip.Gossip, reg prometheus.Registerer, further ...func() error) error {
	for file := range p.tls.Expiries() {
		promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
			Name: "weir_tls_expiry_timestamp_seconds", Help: "Earliest expiry of the certificates loaded from --tls-cert or --tls-ca.",
			ConstLabels: prometheus.Labels{"file": file},
		}, func() float64 { return float64(p.tls.Expiries()[file].Unix()) })
	}
	ok := promauto.With(reg).NewGauge(prometheus.GaugeOpts{
		Name: "weir_credentials_reload_ok", Help: "1 if the last reload of certificate, secret and token files succeeded.",
	})
	ok.Set(1)
	var log throttle.Log
	background.Every(ctx, time.Second, func() {
		before := p.secrets.All()
		err := errors.Join(p.tls.Reload(), p.secrets.Reload())
		if secrets := p.secrets.All(); !slices.Equal(secrets, before) {
			err = errors.Join(err, g.SetSecrets(secrets))
			slog.Info("reloaded the cluster secrets", "accepted", len(secrets), "primary_changed", secrets[0] != before[0])
		}
		for _, reload := range further {
			err = errors.Join(err, reload())
		}
		if err == nil {
			ok.Set(1)
			return
		}
		ok.Set(0)
		log.ErrorTo(ctx, nil, "cannot reload credentials; the previous ones stay in use", err)
	})
	return nil
}
