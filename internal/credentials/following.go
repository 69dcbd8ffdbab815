package credentials

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/netip"
	"slices"
)

// FollowingConfig is ClientConfig for a client that keeps its configuration: the authorities follow
// reloads too. hosts are those that the client calls, and serverName may replace them all.
//
// It presents the certificate only to a server that accepts its issuer, since it may be a public one.
func (t *TLS) FollowingConfig(serverName string, hosts ...string) *tls.Config {
	if serverName != "" {
		hosts = []string{serverName}
	}
	addresses := slices.DeleteFunc(slices.Clone(hosts), func(host string) bool {
		_, err := netip.ParseAddr(host)
		return err != nil
	})

	return &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: serverName,
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection does it, since RootCAs cannot change
		VerifyConnection: func(state tls.ConnectionState) error {
			if state.ServerName == "" { // a handshake does not name an IP address
				return t.verify(state.PeerCertificates, addresses)
			}
			return t.verify(state.PeerCertificates, []string{state.ServerName})
		},
		GetClientCertificate: func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if c := t.certificate.Load(); c != nil && request.SupportsCertificate(&c.Certificate) == nil {
				return &c.Certificate, nil
			}
			return &tls.Certificate{}, nil
		},
	}
}

// verify accepts a server's chain if it is valid for one of the names.
func (t *TLS) verify(chain []*x509.Certificate, names []string) error {
	options := x509.VerifyOptions{Roots: t.roots(), Intermediates: x509.NewCertPool()}
	for _, intermediate := range chain[1:] {
		options.Intermediates.AddCert(intermediate)
	}

	err := errors.New("the server has no name to verify")
	for _, options.DNSName = range names {
		_, err = chain[0].Verify(options)
		if err == nil {
			break
		}
	}
	return err
}
