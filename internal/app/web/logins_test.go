package web_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/service/console"
)

// logInToKafka authenticates on the Kafka port of a secure node.
func logInToKafka(t *testing.T, d *daemon.Daemon, m sasl.Mechanism) error {
	t.Helper()
	connection := apptest.AdminLogin(t, d)
	connection.SASL = nil
	options, err := connection.Options()
	if err != nil {
		t.Fatal(err)
	}
	return apptest.Ping(t, connection.Bootstrap[0], append(options, kgo.SASL(m))...)
}

func TestSubjectNamedAdminIsNotTheAdmin(t *testing.T) {
	t.Parallel()
	d, claims, token := startWithProvider(t)
	for subject, accepted := range map[string]bool{"ann": true, "admin": false} {
		claims(map[string]any{"sub": subject, "groups": []string{"admin"}})
		if err := logInToKafka(t, d, oauth.Auth{Token: token(time.Hour)}.AsMechanism()); (err == nil) != accepted {
			t.Errorf("%s on the Kafka port: %v", subject, err)
		}
		want := map[bool]string{true: "403", false: "401"}[accepted]
		b := browserWithJar(t, d)
		b.With("Authorization", "Bearer "+token(time.Hour)).Want("GET /v1/users", "", want)
		b.Open("GET /login/start", "")
		b.Want("GET /v1/users", "", want)
	}
}

func TestFailedLoginIsAuditedWithItsUser(t *testing.T) {
	t.Parallel()
	d, claims, token := startWithProvider(t)
	stranger := &apptest.Browser{T: t, Daemon: d, Client: apptest.WebClient(t, d)}
	operator := stranger.LogIn("admin", apptest.AdminLogin(t, d).SASL.Password)
	for _, user := range []string{"scram", "plain", "form"} {
		operator.Want("POST /v1/users", `{"name":"`+user+`"}`, "200")
	}
	_ = logInToKafka(t, d, scram.Auth{User: "scram", Pass: "wrong"}.AsSha512Mechanism())
	_ = logInToKafka(t, d, plain.Auth{User: "plain", Pass: "wrong"}.AsMechanism())
	stranger.Want("POST /v1/session", `{"user":"form","password":"wrong"}`, "401")
	stranger.Want("POST /v1/session", `{"user":"hunter2","password":"in the wrong field"}`, "401")
	claims(map[string]any{"sub": "bearer"})
	_ = logInToKafka(t, d, oauth.Auth{Token: token(-time.Hour)}.AsMechanism())
	claims(map[string]any{"sub": "header"})
	stranger.With("Authorization", "Bearer "+token(-time.Hour)).Want("GET /v1/session", "", "401")
	claims(map[string]any{"sub": "redirect", "groups": 7})
	browserWithJar(t, d).Want("GET /login/start", "", "403")

	operator.Want("POST /v1/roles", `{"name":"last"}`, "200")
	operator.Until("GET /v1/audit", "created the role last")
	entries := apptest.Fetch[console.List[console.AuditEntry]](operator, "GET /v1/audit", "").Items
	for _, user := range []string{"scram", "plain", "form", "bearer", "header", "redirect"} {
		if !slices.ContainsFunc(entries, func(e console.AuditEntry) bool {
			return e.Type == "authentication" && e.Principal == "User:"+user && strings.Contains(e.Sentence, user)
		}) {
			t.Errorf("no entry has the user %s", user)
		}
	}
	if text := operator.Text("GET /v1/audit", ""); strings.Contains(text, "hunter2") {
		t.Errorf("the log has a name that may be a password: %s", text)
	}
}
