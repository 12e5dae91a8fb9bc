package web_test

import (
	"encoding/base64"
	"encoding/hex"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func TestLogsHoldOnlyTheHashOfAKey(t *testing.T) {
	t.Parallel()
	const key, records = "gregor.samsa", "/v1/topics/events/records?key=gregor.samsa"
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	c := apptest.Secure(t, "")
	c.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: 2 * slog.LevelDebug}))
	d := apptest.StartHTTP(t, c)
	stranger, password := &apptest.Browser{T: t, Daemon: d, Client: apptest.WebClient(t, d)}, apptest.AdminLogin(t, d).SASL.Password
	as := func(user, password string) *apptest.Browser {
		return stranger.With("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
	}
	owner := as(host.AdminUser, password)
	owner.Want("POST /v1/users", `{"name":"ann","password":"secret"}`, "200 ")
	owner.Want("POST /v1/topics", `{"name":"events","partitions":2,"config":{"key.index.enable":"true"}}`, "200 ")
	for b, status := range map[*apptest.Browser]string{owner: "200 ", as("ann", "secret"): "403 ", stranger: "401 "} {
		b.With("If-None-Match", "*").Want("POST /rest"+records, "v", status)
		b.Want("GET /rest"+records, "", status)
		b.Want("GET "+records, "", status)
	}
	owner.With("If-Match", `"7"`).Want("POST /rest"+records, "v", "412 ")
	for _, partition := range []string{"0", "1"} { // the broker refuses one of them, with the key in its message
		owner.Text("POST /rest"+records+"&partition="+partition, "v")
	}
	erase := func(user, password string) (wire.Erased, error) {
		client := stranger.Kafka(append([]kgo.Opt{kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())}, apptest.AsAdmin(t, d)...)...)
		return admin.New(client, time.Minute).Erase(t.Context(), "events", []byte(key), func(wire.Erased) {})
	}
	if _, err := erase("ann", "secret"); err == nil || !strings.Contains(err.Error(), "Delete") {
		t.Fatalf("without the permission: %v", err)
	}
	state, err := erase(host.AdminUser, password)
	if err != nil || !state.Done || state.KeyHash == "" {
		t.Fatal(state, err)
	}
	owner.Until("GET /v1/audit", "admin erased a key from events")
	owner.Want("GET /metrics", "", "gregor_append_conflicts_total 1", "gregor_conditional_appends_total 1", "gregor_erasure_age_seconds 0")
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	audit := apptest.ReadFile(t, c.FS, "/data/audit.log")
	logged, err := os.ReadFile(log.Name())
	if err != nil || len(logged) == 0 || !strings.Contains(audit, state.KeyHash) || !strings.Contains(audit, `"Delete"`) {
		t.Fatalf("the log has %d bytes (%v), and the audit log:\n%s", len(logged), err, audit)
	}
	for line := range strings.Lines(audit + string(logged)) {
		for _, form := range []string{key, base64.StdEncoding.EncodeToString([]byte(key)), hex.EncodeToString([]byte(key))} {
			if strings.Contains(line, form) {
				t.Errorf("the key is in %s", line)
			}
		}
	}
}

func TestEachRouteRefusesAQueryThatDoesNotParse(t *testing.T) {
	t.Parallel()
	d := apptest.StartHTTP(t, apptest.Secure(t, ""))
	login := base64.StdEncoding.EncodeToString([]byte(host.AdminUser + ":" + apptest.AdminLogin(t, d).SASL.Password))
	b := (&apptest.Browser{T: t, Daemon: d, Client: apptest.WebClient(t, d)}).With("Authorization", "Basic "+login)
	b.Want("POST /v1/topics", `{"name":"plain","partitions":1}`, "200 ")
	for _, route := range []string{
		"POST /rest/v1/topics/plain/records", "GET /rest/v1/topics/plain/records", "GET /rest/topics", "GET /v1/topics",
		"GET /connect/connectors", "GET /metrics",
	} {
		for _, query := range []string{"?key=a;b", "?key=50%"} {
			b.Want(route+query, "", "400 ", "invalid query")
		}
	}
	b.Want("POST /rest/v1/topics/plain/records?key=a%3Bb", "1", "200 ", `"offset":0`)
}
