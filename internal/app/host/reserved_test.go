package host_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// One listener trusts Kubernetes, whose API server is down. The names of service accounts are reserved on all of them.
func TestPasswordsAndCertificatesCannotProveReservedNames(t *testing.T) {
	t.Parallel()
	const account = "system:serviceaccount:shop:web"
	ca, dir, later := pkitest.NewAuthority(t), t.TempDir(), time.Now().Add(time.Hour)
	apptest.WriteFile(t, dir+"/token", "a.b.c")
	apptest.WriteFile(t, dir+"/ca.crt", ca.PEM)
	c := host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{
		"listeners":                      "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0,PODS://127.0.0.1:0",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SSL:SSL,PODS:SASL_PLAINTEXT",
		"ssl.keystore.certificate.chain": ca.Issue(t, pkitest.CertificateFor("server", later)),
		"ssl.truststore.certificates":    ca.PEM, "ssl.client.auth": "required", "ssl.principal.mapping.rules": "RULE:^CN=([^,]*).*$/$1/",
		"connection.failed.authentication.delay.ms": "1",
	}}
	before := apptest.Start(t, c)
	client, err := kgo.NewClient(kgo.SeedBrokers(before.Addresses()[0].String()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, user := range []string{"alice", account} {
		if err := admin.New(client, time.Minute).Access.CreateUser(t.Context(), user, "secret", false); err != nil {
			t.Fatal(err)
		}
	}
	if err := before.Close(); err != nil {
		t.Fatal(err)
	}

	c.Static["listener.name.pods.sasl.oauthbearer.kubernetes.audience"] = "gregor"
	c.Static["sasl.oauthbearer.kubernetes.url"], c.Static["sasl.oauthbearer.kubernetes.directory"] = "https://127.0.0.1:1", dir
	d := apptest.Start(t, c)
	for user, allowed := range map[string]bool{"alice": true, account: false} {
		for _, login := range []kgo.Opt{kgo.SASL(scram.Auth{User: user, Pass: "secret"}.AsSha512Mechanism()),
			kgo.SASL(plain.Auth{User: user, Pass: "secret"}.AsMechanism())} {
			err := apptest.Ping(t, d.Addresses()[1].String(), login)
			if (err == nil) != allowed || err != nil && !strings.Contains(err.Error(), "reserved") {
				t.Errorf("the password of %s: got %v", user, err)
			}
		}
	}
	for user, allowed := range map[string]bool{"alice": true, account: false, "issuer:partner:alice": true} {
		secure := ca.Client(t, ca.Issue(t, pkitest.CertificateFor(user, later)))
		if err := apptest.Ping(t, d.Addresses()[2].String(), kgo.DialTLSConfig(secure)); (err == nil) != allowed {
			t.Errorf("the certificate of %s: got %v", user, err)
		}
	}
}
