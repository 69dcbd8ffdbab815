package credentials

import (
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
)

// allowResumption makes a connection accept and issue session tickets.
//
// nginx keeps one session for each address, so the nodes behind an address need the same ticket
// keys. Such a key decrypts its sessions. It therefore takes both the certificate's private key and
// a cluster secret to derive one, and replacing either ends its use.
func allowResumption(config *tls.Config, own *certificate, secrets *Secrets) error {
	var keys [][32]byte
	for _, secret := range secrets.sealing() {
		key, err := hkdf.Key(sha256.New, own.keyPEM, []byte(secret), "weir session tickets", 32)
		if err != nil {
			return err
		}
		keys = append(keys, [32]byte(key))
	}
	config.SetSessionTicketKeys(keys)

	config.WrapSession = func(connection tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
		// A client certificate is verified against the current files every time.
		// After a resumption, nginx would give up its ticket without saving the new one.
		if len(connection.PeerCertificates) > 0 || connection.DidResume {
			return []byte{}, nil
		}
		return config.EncryptTicket(connection, session)
	}
	return nil
}
