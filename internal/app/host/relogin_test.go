package host_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
)

// rawClient sends individual requests on one connection.
type rawClient struct {
	t    *testing.T
	conn net.Conn
}

func dialRaw(t *testing.T, address string) *rawClient {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &rawClient{t, conn}
}

// call returns the response, or an error if the node closes the connection.
func (c *rawClient) call(req kmsg.Request) (kmsg.Response, error) {
	if _, err := c.conn.Write(wire.AppendRequest(nil, 1, "raw", req)); err != nil {
		return nil, err
	}
	var size [4]byte
	if _, err := io.ReadFull(c.conn, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(c.conn, frame); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	body := frame[4:] // after the correlation id
	if resp.IsFlexible() {
		body = body[1:]
	}
	return resp, resp.ReadFrom(body)
}

// logIn authenticates, and returns the broker's error code and the session lifetime in milliseconds.
func (c *rawClient) logIn(m sasl.Mechanism) (kafka.ErrorCode, int64) {
	c.t.Helper()
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Version, handshake.Mechanism = 1, m.Name()
	resp, err := c.call(handshake)
	if err != nil {
		c.t.Fatal(err)
	}
	if code := resp.(*kmsg.SASLHandshakeResponse).ErrorCode; code != 0 {
		return kafka.ErrorCode(code), 0
	}
	session, message, err := m.Authenticate(c.t.Context(), "")
	for done := false; ; {
		if err != nil {
			c.t.Fatal(err)
		}
		authenticate := kmsg.NewPtrSASLAuthenticateRequest()
		authenticate.Version, authenticate.SASLAuthBytes = 2, message
		if resp, err = c.call(authenticate); err != nil {
			c.t.Fatal(err)
		}
		answer := resp.(*kmsg.SASLAuthenticateResponse)
		if answer.ErrorCode == 0 {
			done, message, err = session.Challenge(answer.SASLAuthBytes)
		}
		if done || answer.ErrorCode != 0 {
			return kafka.ErrorCode(answer.ErrorCode), answer.SessionLifetimeMillis
		}
	}
}

// awaitClose waits until the node closes the connection.
func (c *rawClient) awaitClose() {
	c.t.Helper()
	if n, err := c.conn.Read(make([]byte, 1)); err == nil {
		c.t.Errorf("received %d bytes", n)
	}
}

func (c *rawClient) metadata() error {
	_, err := c.call(kmsg.NewPtrMetadataRequest())
	return err
}

func TestReauthentication(t *testing.T) {
	t.Parallel()
	d := startWithUsers(t, config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,SHORT://127.0.0.1:0,ENDLESS://127.0.0.1:0",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SHORT:SASL_PLAINTEXT,ENDLESS:SASL_PLAINTEXT",
		"connections.max.reauth.ms":      "600000", "listener.name.short.plain.connections.max.reauth.ms": "1", "listener.name.endless.connections.max.reauth.ms": "0"})
	password := func(user, password string) sasl.Mechanism {
		return plain.Auth{User: user, Pass: password}.AsMechanism()
	}
	alice := password("alice", "secret")
	address := func(i int) string { return d.Addresses()[i].String() }
	for name, c := range map[string]struct {
		login sasl.Mechanism
		want  kafka.ErrorCode
	}{
		"same user":             {alice, kafka.None},
		"wrong password":        {password("alice", "wrong"), kafka.SaslAuthenticationFailed},
		"other user":            {password("bob", "secret"), kafka.SaslAuthenticationFailed},
		"other mechanism":       {logins("alice", "secret")["SCRAM-SHA-512"], kafka.SaslAuthenticationFailed},
		"unsupported mechanism": {oauth.Auth{Token: "token"}.AsMechanism(), kafka.UnsupportedSaslMechanism},
	} {
		client := dialRaw(t, address(1))
		if code, lifetime := client.logIn(alice); code != kafka.None || lifetime <= 0 || lifetime > 600000 {
			t.Fatalf("first login: %v, %d ms", code, lifetime)
		}
		if err := client.metadata(); err != nil {
			t.Fatal(err)
		}
		if code, _ := client.logIn(c.login); code != c.want {
			t.Errorf("%s: %v", name, code)
		}
		if err := client.metadata(); (err == nil) != (c.want == kafka.None) {
			t.Errorf("%s: the next request: %v", name, err)
		}
	}
	var answers []string
	for _, guess := range []string{"secret", "wrong"} {
		client := dialRaw(t, address(1))
		if code, _ := client.logIn(alice); code != kafka.None {
			t.Fatal(code)
		}
		handshake, authenticate := kmsg.NewPtrSASLHandshakeRequest(), kmsg.NewPtrSASLAuthenticateRequest()
		handshake.Version, handshake.Mechanism = 1, "PLAIN"
		authenticate.Version, authenticate.SASLAuthBytes = 2, []byte("\x00bob\x00"+guess)
		if _, err := client.call(handshake); err != nil {
			t.Fatal(err)
		}
		resp, err := client.call(authenticate)
		if err != nil {
			t.Fatal(err)
		}
		answers = append(answers, *resp.(*kmsg.SASLAuthenticateResponse).ErrorMessage)
	}
	if answers[0] != answers[1] {
		t.Errorf("alice can guess bob's password: %q", answers)
	}
	short := dialRaw(t, address(2))
	if code, _ := short.logIn(alice); code != kafka.None {
		t.Fatal(code)
	}
	for short.metadata() == nil {
		time.Sleep(time.Millisecond) // until the session expires
	}
	endless := dialRaw(t, address(3))
	if code, lifetime := endless.logIn(alice); code != kafka.None || lifetime != 0 {
		t.Errorf("without a limit: %v, %d ms", code, lifetime)
	}
	if code, _ := endless.logIn(alice); code != kafka.IllegalSaslState {
		t.Errorf("without a limit, again: %v", code)
	}
	if err := endless.metadata(); err != nil {
		t.Error(err)
	}
}

// The session expires with the token. franz-go reauthenticates before then, so no record is delayed or lost.
func TestProduceWithShortTokens(t *testing.T) {
	t.Parallel()
	p := oauthtest.StartProvider(t)
	static := p.Settings()
	static["sasl.oauthbearer.clock.skew.seconds"] = "0"
	d := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static})
	var logins atomic.Int32
	client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
		kgo.SASL(oauth.Oauth(func(context.Context) (oauth.Auth, error) {
			logins.Add(1)
			return oauth.Auth{Token: p.Token(t, "kafka", 4*time.Second)}, nil
		})))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	// franz-go opens up to three connections to a broker, so six logins must include reauthentications.
	for logins.Load() < 6 {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func TestCredentialChangeClosesConnections(t *testing.T) {
	t.Parallel()
	d := startWithUsers(t, config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"})
	manager, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()))
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	alter := func(remove []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) {
		t.Helper()
		altered, err := kadm.NewClient(manager).AlterUserSCRAMs(t.Context(), remove, set)
		if err == nil {
			err = altered.Error()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	alice, bob := dialRaw(t, d.Addresses()[1].String()), dialRaw(t, d.Addresses()[1].String())
	for client, m := range map[*rawClient]sasl.Mechanism{alice: plain.Auth{User: "alice", Pass: "secret"}.AsMechanism(), bob: logins("bob", "secret")["SCRAM-SHA-512"]} {
		if code, _ := client.logIn(m); code != kafka.None {
			t.Fatal(code)
		}
	}
	alter(nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Password: "new"}})
	alice.awaitClose()
	if err := bob.metadata(); err != nil {
		t.Errorf("bob lost his connection although only alice's password changed: %v", err)
	}
	alter([]kadm.DeleteSCRAM{{User: "bob", Mechanism: kadm.ScramSha512}}, nil)
	bob.awaitClose()
}
