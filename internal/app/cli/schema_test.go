package cli

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/registry"
)

// startRegistry starts a schema registry for the broker's cluster and returns its URL.
func startRegistry(t *testing.T, broker *gregortest.Broker) string {
	t.Helper()
	g := registry.New(registry.Options{Client: kit.Clients(broker.Addr(), nil), Logger: slog.New(slog.DiscardHandler)})
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { g.Serve(w, r, r.URL.EscapedPath(), nil) }))
	t.Cleanup(func() {
		web.Close()
		g.Close()
	})
	return web.URL
}

func TestSubjectCompletion(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	broker := gregortest.Start(t)
	sh.set("GREGOR_BOOTSTRAP", broker.Addr())
	sh.set(command.RegistryVariable, startRegistry(t, broker))
	if r := sh.run(`"int"`, "schema", "register", "orders-value", "-", "--type", "avro"); r.status != 0 {
		t.Fatal(r.text())
	}
	for _, command := range []string{"show", "delete", "check", "register"} {
		if r := sh.run("", "__complete", "schema", command, ""); !slices.Contains(strings.Split(r.stdout, "\n"), "orders-value") {
			t.Errorf("%s: %s", command, r.text())
		}
	}
}

func TestNoRegistry(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.set(command.RegistryVariable, "http://127.0.0.1:1")
	if r := sh.run("", "schema", "list"); r.status != 1 || !strings.Contains(r.stderr, "connection refused; start a node") {
		t.Errorf("without a registry: %+v", r)
	}
}
