package credentials

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/pflag"
)

// TLSFiles names PEM files. All are optional, but Cert and Key go together.
type TLSFiles struct {
	Cert, Key, CA string
	// ServerName, when set, replaces the host of a URL in the verification of a server.
	ServerName string
}

// Register adds the flags.
func (t *TLSFiles) Register(f *pflag.FlagSet) {
	f.StringVar(&t.Cert, "tls-cert", "", "PEM file with this process's TLS certificate, followed by any intermediates")
	f.StringVar(&t.Key, "tls-key", "", "PEM file with the private key of --tls-cert")
	f.StringVar(&t.CA, "tls-ca", "", "PEM file with the certificate authorities to trust (default: the system's)")
	f.StringVar(&t.ServerName, "tls-server-name", "", "name to expect in the certificates of Weir servers (default: the host of each URL)")
}

// ByFlag returns the files by the names of their flags, which start with prefix.
func (t *TLSFiles) ByFlag(prefix string) map[string]string {
	return map[string]string{prefix + "cert": t.Cert, prefix + "key": t.Key, prefix + "ca": t.CA}
}

// TLS is a process's certificate and the authorities it trusts. All methods may run concurrently.
type TLS struct {
	files       TLSFiles
	certificate atomic.Pointer[certificate] // nil without --tls-cert
	authorities atomic.Pointer[authorities] // nil without --tls-ca
}

type certificate struct {
	tls.Certificate
	certPEM, keyPEM []byte
	expires         time.Time // the earliest in the chain
}

type authorities struct {
	pool    *x509.CertPool
	pem     []byte
	expires time.Time // the earliest in the bundle
}

// LoadTLS reads the files.
func LoadTLS(files TLSFiles) (*TLS, error) {
	if (files.Cert == "") != (files.Key == "") {
		return nil, errors.New("--tls-cert and --tls-key must be set together")
	}
	t := &TLS{files: files}
	return t, t.Reload()
}

// Reload reads the files again. New connections use the result.
func (t *TLS) Reload() error { return errors.Join(t.reloadCertificate(), t.reloadAuthorities()) }

func (t *TLS) reloadCertificate() error {
	if t.files.Cert == "" {
		return nil
	}
	certPEM, err := os.ReadFile(t.files.Cert)
	if err != nil {
		return fmt.Errorf("--tls-cert: %w", err)
	}
	keyPEM, err := os.ReadFile(t.files.Key)
	if err != nil {
		return fmt.Errorf("--tls-key: %w", err)
	}
	if old := t.certificate.Load(); old != nil && bytes.Equal(old.certPEM, certPEM) && bytes.Equal(old.keyPEM, keyPEM) {
		return nil
	}
	_, expires, err := parseBundle(certPEM)
	if err != nil {
		return fmt.Errorf("--tls-cert %s: %w", t.files.Cert, err)
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return fmt.Errorf("--tls-cert %s with --tls-key %s: %w", t.files.Cert, t.files.Key, err)
	}
	t.certificate.Store(&certificate{pair, certPEM, keyPEM, expires})
	return nil
}

func (t *TLS) reloadAuthorities() error {
	if t.files.CA == "" {
		return nil
	}
	text, err := os.ReadFile(t.files.CA)
	if err != nil {
		return fmt.Errorf("--tls-ca: %w", err)
	}
	if old := t.authorities.Load(); old != nil && bytes.Equal(old.pem, text) {
		return nil
	}
	pool, expires, err := parseBundle(text)
	if err != nil {
		return fmt.Errorf("--tls-ca %s: %w", t.files.CA, err)
	}
	t.authorities.Store(&authorities{pool, text, expires})
	return nil
}

// parseBundle returns the certificates of a PEM file and their earliest expiry.
// Unlike AppendCertsFromPEM it refuses a file that is damaged or half written.
func parseBundle(text []byte) (*x509.CertPool, time.Time, error) {
	pool := x509.NewCertPool()
	var expiries []time.Time
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue // the key may be in the same file
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, time.Time{}, err
		}
		pool.AddCert(c)
		expiries = append(expiries, c.NotAfter)
	}
	if len(expiries) == 0 || len(expiries) != bytes.Count(text, []byte("-----BEGIN CERTIFICATE-----")) {
		return nil, time.Time{}, errors.New("must hold one or more complete certificates in PEM format")
	}
	return pool, slices.MinFunc(expiries, time.Time.Compare), nil
}

// Expiries returns the earliest expiry in each loaded file, under "cert" and "ca".
func (t *TLS) Expiries() map[string]time.Time {
	expiries := map[string]time.Time{}
	if c := t.certificate.Load(); c != nil {
		expiries["cert"] = c.expires
	}
	if a := t.authorities.Load(); a != nil {
		expiries["ca"] = a.expires
	}
	return expiries
}

// Covers fails if there is a certificate and it is not valid for the name that clients of a URL expect.
func (t *TLS) Covers(address string) error {
	c := t.certificate.Load()
	if c == nil {
		return nil
	}
	u, err := url.Parse(address)
	if err != nil {
		return err
	}
	return c.Leaf.VerifyHostname(cmp.Or(t.files.ServerName, u.Hostname()))
}

// roots is nil for the system's authorities.
func (t *TLS) roots() *x509.CertPool {
	if a := t.authorities.Load(); a != nil {
		return a.pool
	}
	return nil
}

// ServerConfig returns a listener's configuration, which follows reloads, or nil without a certificate.
func (t *TLS) ServerConfig(clients tls.ClientAuthType) *tls.Config {
	if t.files.Cert == "" {
		return nil
	}

	tickets := &tls.Config{MinVersion: tls.VersionTLS12} // holds and rotates the keys
	issueTicket := func(connection tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
		// A client certificate is verified against the current files every time.
		// After a resumption, nginx would give up its ticket without saving the new one.
		if len(connection.PeerCertificates) > 0 || connection.DidResume {
			return []byte{}, nil
		}
		return tickets.EncryptTicket(connection, session)
	}

	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		// nginx opens a connection for each request of a flood, and keeps up only if it can skip the key exchange,
		// as a resumed session of TLS 1.2 does.
		resumes := !slices.Contains(hello.SupportedVersions, tls.VersionTLS13)

		return &tls.Config{
			MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"},
			Certificates: []tls.Certificate{t.certificate.Load().Certificate},
			ClientAuth:   clients, ClientCAs: t.roots(),
			SessionTicketsDisabled: !resumes, WrapSession: issueTicket, UnwrapSession: tickets.DecryptTicket,
		}, nil
	}}
}

// ClientConfig returns a client's configuration with the authorities trusted now.
// Its client certificate follows reloads.
func (t *TLS) ClientConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, RootCAs: t.roots(), ServerName: t.files.ServerName,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if c := t.certificate.Load(); c != nil {
				return &c.Certificate, nil
			}
			return &tls.Certificate{}, nil
		},
	}
}
