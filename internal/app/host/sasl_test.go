package host_test

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
)

// logins returns the mechanisms with which a client can log in.
func logins(user, password string) map[string]sasl.Mechanism {
	return map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: user, Pass: password}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: user, Pass: password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: user, Pass: password}.AsSha512Mechanism(),
	}
}

// startWithUsers starts a node with two users, alice and bob. Their password is "secret". alice can log in with both
// SCRAM mechanisms, and bob only with SCRAM-SHA-512.
func startWithUsers(t *testing.T, static config.Static) *daemon.Daemon {
	t.Helper()
	d := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static})
	client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	altered, err := kadm.NewClient(client).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{
		{User: "alice", Mechanism: kadm.ScramSha256, Password: "secret"},
		{User: "alice", Mechanism: kadm.ScramSha512, Password: "secret"},
		{User: "bob", Mechanism: kadm.ScramSha512, Password: "secret"},
	})
	if err == nil {
		err = altered.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestLogins(t *testing.T) {
	t.Parallel()
	ca := pkitest.NewAuthority(t)
	file := filepath.Join(t.TempDir(), "server.pem")
	apptest.WriteFile(t, file, ca.Issue(t, pkitest.CertificateFor("server", time.Now().Add(time.Hour))))
	d := startWithUsers(t, config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0",
		"ssl.keystore.location": file, "connection.failed.authentication.delay.ms": "1"})
	old := kversion.Stable()
	old.SetMaxKeyVersion(kmsg.SASLHandshake.Int16(), 0)
	for i, options := range [][]kgo.Opt{nil, {kgo.MaxVersions(old)}, {kgo.DialTLSConfig(ca.Client(t, ""))}} {
		address := d.Addresses()[1+i/2].String()
		try := func(m sasl.Mechanism) error { return apptest.Ping(t, address, append(options, kgo.SASL(m))...) }
		for name, m := range logins("alice", "secret") {
			if err := try(m); err != nil {
				t.Errorf("%d: %s: %v", i, name, err)
			}
		}
		for _, wrong := range []map[string]sasl.Mechanism{logins("alice", "Secret"), logins("eve", "secret")} {
			for name, m := range wrong {
				// Before version 1 of SaslHandshake, the node cannot return an error for a failed login; it can only
				// close the connection.
				if err := try(m); err == nil || i != 1 && !errors.Is(err, kerr.SaslAuthenticationFailed) {
					t.Errorf("%d: %s with a wrong user name or password: %v", i, name, err)
				}
			}
		}
		for name, m := range logins("bob", "secret") {
			if err := try(m); (err == nil) == (name == "SCRAM-SHA-256") {
				t.Errorf("%d: %s without a credential for SCRAM-SHA-256: %v", i, name, err)
			}
		}
		if err := try(oauth.Auth{Token: "token"}.AsMechanism()); err == nil {
			t.Errorf("%d: the node accepted OAUTHBEARER", i)
		}
		if err := apptest.Ping(t, address, options...); err == nil {
			t.Errorf("%d: the node accepted a client that did not log in", i)
		}
	}
}

// Nodes without certificates connect as the super user ANONYMOUS, so no client may log in under that name.
func TestNoLoginAsAnonymous(t *testing.T) {
	t.Parallel()
	d := startWithUsers(t, config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "connection.failed.authentication.delay.ms": "1"})
	client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	altered, err := kadm.NewClient(client).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "ANONYMOUS", Mechanism: kadm.ScramSha256, Password: "secret"}})
	if err != nil || altered.Error() != nil {
		t.Fatal(err, altered.Error())
	}
	for _, name := range []string{"PLAIN", "SCRAM-SHA-256"} {
		if err := apptest.Ping(t, d.Addresses()[1].String(), kgo.SASL(logins("ANONYMOUS", "secret")[name])); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestProduceAndConsumeAfterLogin(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	d := startWithUsers(t, config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"})
	address := d.Addresses()[1].String()
	// Clients that connect and do nothing must not lock out other clients.
	for range 300 {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.SASL(logins("alice", "secret")["SCRAM-SHA-512"]), kgo.AllowAutoTopicCreation(),
		kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	value := strings.Repeat("x", 500_000)
	if err := client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
		t.Fatal(err)
	}
	fetches := client.PollFetches(ctx)
	if records := fetches.Records(); fetches.Err() != nil || len(records) != 1 || string(records[0].Value) != value {
		t.Errorf("consumed %d records: %v", len(records), fetches.Err())
	}
}
