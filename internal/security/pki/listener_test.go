package pki

import (
	"crypto"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
)

func TestClientCertificates(t *testing.T) {
	ca, other := pkitest.NewAuthority(t), pkitest.NewAuthority(t)
	later := time.Now().Add(time.Hour)
	valid := ca.Issue(t, pkitest.CertificateFor("Alice", later))
	for _, c := range []struct{ auth, rules, certificate, user string }{ // user is "-" if authentication must fail
		{"none", "", valid, ""}, {"requested", "", "", ""}, {"requested", "", valid, "CN=Alice,O=Acme"}, {"required", "", valid, "CN=Alice,O=Acme"},
		{"required", "RULE:^CN=([^,]+),.*$/$1/L", valid, "alice"}, {"required", "RULE:^CN=(bob)$/$1/", valid, "-"},
		{"required", "", "", "-"}, {"required", "", other.Issue(t, pkitest.CertificateFor("Alice", later)), "-"},
		{"requested", "", other.Issue(t, pkitest.CertificateFor("Alice", later)), "-"},
		{"required", "", ca.Issue(t, pkitest.CertificateFor("Alice", time.Now().Add(-time.Hour))), "-"},
	} {
		// Listener-prefixed keys override unprefixed ones.
		static := config.Static{"ssl.keystore.certificate.chain": ca.Issue(t, pkitest.CertificateFor("server", later)), "ssl.client.auth": "none",
			"listener.name.out.ssl.client.auth": c.auth, "ssl.truststore.certificates": ca.PEM}
		if c.rules != "" {
			static["listener.name.out.ssl.principal.mapping.rules"] = c.rules
		}
		identity, err := Load(static, "OUT", NewProcessorShare())
		if err != nil {
			t.Error(err)
			continue
		}
		socket, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		go func() {
			if client, err := tls.Dial("tcp", socket.Addr().String(), ca.Client(t, c.certificate)); err == nil {
				_, _ = client.Read(make([]byte, 1)) // until the server closes the connection
				_ = client.Close()
			}
		}()
		nc, err := (identity.Listen(socket)).Accept()
		if err != nil {
			t.Fatal(err)
		}
		_, user, err := nc.(*Conn).Authenticate()
		if err != nil {
			user = "-"
		}
		if user != c.user {
			t.Errorf("%s %s: user %q, want %q: %v", c.auth, c.rules, user, c.user, err)
		}
		_ = nc.Close()
	}
}

// observedKey is a private key that records how many ProcessorShare slots were held each time it was used.
type observedKey struct {
	crypto.Signer
	work   ProcessorShare
	shares *[]int
}

func (k observedKey) Sign(random io.Reader, digest []byte, o crypto.SignerOpts) ([]byte, error) {
	*k.shares = append(*k.shares, len(k.work))
	return k.Signer.Sign(random, digest, o)
}

// TestHandshakesNeedShares checks that a handshake signs only while it holds a ProcessorShare slot, even if the client
// has to repeat its first message (HelloRetryRequest).
func TestHandshakesNeedShares(t *testing.T) {
	text := []byte(pkitest.NewAuthority(t).Issue(t, pkitest.CertificateFor("server", time.Now().Add(time.Hour))))
	for _, repeated := range []bool{false, true} {
		pair, err := tls.X509KeyPair(text, text)
		if err != nil {
			t.Fatal(err)
		}
		var shares []int
		work := NewProcessorShare()
		pair.PrivateKey = observedKey{pair.PrivateKey.(crypto.Signer), work, &shares}
		config := &tls.Config{Certificates: []tls.Certificate{pair}, SessionTicketsDisabled: true}
		if repeated {
			config.CurvePreferences = []tls.CurveID{tls.CurveP521}
		}
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		failed := make(chan error, 1)
		go func() {
			client, err := tls.Dial("tcp", listener.Addr().String(), &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.CurveP384, tls.CurveP521}})
			if err == nil {
				defer client.Close()
			}
			failed <- err
		}()
		socket, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		server := tls.Server(&tlsSocket{Conn: socket, work: work}, config)
		if err := errors.Join(server.Handshake(), <-failed); err != nil {
			t.Fatal(err)
		}
		if server.ConnectionState().HelloRetryRequest != repeated || !slices.Equal(shares, []int{1}) {
			t.Errorf("HelloRetryRequest=%v: slots held while signing: got %v, want [1]", repeated, shares)
		}
	}
}
