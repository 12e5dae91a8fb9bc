package host_test

import (
	"bytes"
	"crypto/tls"
	"encoding/base64"
	"net"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/rotation"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/service/kit"
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// rotate begins a rotation, and returns a function that takes it to a phase.
func rotate(t *testing.T, d *daemon.Daemon) func(metadata.RotationPhase) {
	address, err := host.LocalAddress(d.Keys.Secrets.Dir)
	succeed(t, err)
	client := rotation.Client{Dir: d.Keys.Secrets.Dir, Node: address}
	next, err := pki.NewAuthority(d.Node.ClusterID())
	succeed(t, err)
	_, err = client.Begin(t.Context(), next, false)
	succeed(t, err)
	reach := func(phase metadata.RotationPhase) {
		t.Helper()
		_, err := client.Send(t.Context(), rotation.Command{Phase: phase, New: next.Fingerprint()})
		succeed(t, err)
		_, err = client.Await(t.Context(), func(kafka.NodeID) bool { return true })
		succeed(t, err)
	}
	reach(metadata.RotationTrusting)
	return reach
}

// presenting returns a function that connects with a certificate, even if the node does not ask for its authority.
func presenting(t *testing.T, d *daemon.Daemon, file string) func() net.Conn {
	pair, err := tls.LoadX509KeyPair(file, file)
	succeed(t, err)
	settings := &tls.Config{InsecureSkipVerify: true, ClientSessionCache: tls.NewLRUClientSessionCache(1),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }}
	return func() net.Conn {
		conn, err := tls.Dial("tcp", d.Addresses()[0].String(), settings)
		succeed(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
}

func isServed(conn net.Conn) bool {
	_, err := conn.Write(wire.AppendRequest(nil, 0, "test", kmsg.NewPtrDescribeClusterRequest()))
	if err == nil {
		_, err = wire.NewFrameReader(conn).Next()
	}
	return err == nil
}

func TestOldCertificatesEndWithTheirAuthority(t *testing.T) {
	t.Parallel()
	d := apptest.Start(t, apptest.Secure(t, ""))
	for _, name := range []string{pki.NodeFile, pki.AdminFile} {
		connect := presenting(t, d, filepath.Join(d.Keys.Secrets.Dir, name))
		open := connect()
		reach := rotate(t, d)
		reach(metadata.RotationSwitched)
		if !isServed(open) || !isServed(connect()) {
			t.Errorf("the old %s is refused too early", name)
		}
		reach(metadata.RotationFinished)
		if isServed(open) || isServed(connect()) {
			t.Errorf("the old %s still works", name)
		}
	}
}

func TestTokensEndWithTheAuthority(t *testing.T) {
	t.Parallel()
	d := apptest.Start(t, apptest.Secure(t, ""))
	create := func() *kmsg.CreateDelegationTokenResponse {
		client, err := kgo.NewClient(apptest.AsAdmin(t, d)...)
		succeed(t, err)
		defer client.Close()
		token, err := kmsg.NewPtrCreateDelegationTokenRequest().RequestWith(t.Context(), client)
		succeed(t, err)
		return token
	}
	logIn := func(id string, password []byte) error {
		login := apptest.AdminLogin(t, d)
		login.SASL = &kit.SASL{Mechanism: "SCRAM-SHA-256", User: id, Password: base64.StdEncoding.EncodeToString(password), Token: true}
		login, err := kit.ParseClientProperties(login.JavaProperties()) // as commands read it
		succeed(t, err)
		options, err := login.Options()
		succeed(t, err)
		return apptest.Ping(t, d.Addresses()[0].String(), options...)
	}
	oldToken, oldSecret := create(), d.Node.API.TokenSecret()
	reach := rotate(t, d)
	reach(metadata.RotationSwitched)
	succeed(t, logIn(oldToken.TokenID, oldToken.HMAC))
	reach(metadata.RotationFinished)
	if logIn(oldToken.TokenID, oldToken.HMAC) == nil || d.Node.Image().TokenCount() > 0 {
		t.Error("a token has outlived the authority")
	}
	token := create()
	succeed(t, logIn(token.TokenID, token.HMAC))
	if logIn(token.TokenID, oldSecret.Password(auth.ParseTokenID(token.TokenID))) == nil {
		t.Error("the old key gives the password of a new token")
	}
}

func TestNodesJoinInEachPhaseOfARotation(t *testing.T) {
	t.Parallel()
	first := apptest.Start(t, apptest.Secure(t, ""))
	nodes := []*daemon.Daemon{first}
	rotate(t, first)(metadata.RotationCancelled)
	reach := rotate(t, first)
	wanted := pki.Trust{Issuer: first.Keys.Secrets.Trust().Next}.Bundle()
	for _, phase := range []metadata.RotationPhase{metadata.RotationSwitched, metadata.RotationFinished} {
		invitation, err := host.Invite(first.Keys.Secrets.Dir, []string{first.Addresses()[0].String()})
		succeed(t, err)
		nodes = append(nodes, apptest.Start(t, apptest.Secure(t, invitation)))
		reach(phase)
	}
	for i, d := range nodes {
		if !bytes.Equal(d.Keys.Secrets.Trust().Bundle(), wanted) {
			t.Errorf("node %d does not trust just the new authority", i)
		}
	}
}
