// Package registrytest provides a schema registry for unit tests. It needs no broker, and answers only the requests
// that serdes send. It validates schemas like Gregor's registry, with the compatibility level BACKWARD.
package registrytest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde/internal/remote"
	"github.com/gregorhq/gregor/streams/serde/registry"
)

// A Registry keeps schemas in memory, and serves them on the loopback interface.
type Registry struct {
	// URL is the address of the registry.
	URL string
	// Client is a client with the application id "test".
	Client *registry.Client

	isDown atomic.Bool
	mu     sync.Mutex
	store  store
}

// Start starts an empty registry, and stops it when the test ends.
func Start(t testing.TB) *Registry {
	t.Helper()
	g := &Registry{store: store{subjects: map[string][]int{}}}
	server := httptest.NewServer(g.routes())
	t.Cleanup(server.Close)
	client, err := registry.NewClient(t.Context(), registry.Config{URL: server.URL, ApplicationID: "test"})
	if err != nil {
		t.Fatal(err)
	}
	g.URL, g.Client = server.URL, client
	return g
}

// SetDown begins or ends an outage, during which the registry answers with the status 503.
func (g *Registry) SetDown(isDown bool) { g.isDown.Store(isDown) }

func (g *Registry) routes() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /schemas/ids/{id}", g.handler(func(r *http.Request) (remote.Entry, error) {
		id, _ := strconv.Atoi(r.PathValue("id")) // no schema has the id 0
		return g.store.byID(id)
	}))
	mux.Handle("GET /subjects/{subject}/versions/{version}", g.handler(func(r *http.Request) (remote.Entry, error) {
		version, _ := strconv.Atoi(r.PathValue("version"))
		return g.store.byVersion(r.PathValue("subject"), version)
	}))
	mux.Handle("POST /subjects/{subject}", g.schemaHandler(g.store.find))
	mux.Handle("POST /subjects/{subject}/versions", g.schemaHandler(g.store.add))
	return mux
}

// schemaHandler serves a request whose body is a schema.
func (g *Registry) schemaHandler(answer func(subject string, s parsed) (remote.Entry, error)) http.Handler {
	return g.handler(func(r *http.Request) (entry remote.Entry, err error) {
		if err := json.NewDecoder(r.Body).Decode(&entry); err != nil {
			return entry, err
		}
		loaded, err := schema.Load(entry.Stored(), func(r schema.Reference) (schema.Stored, error) {
			target, err := g.store.byVersion(r.Subject, r.Version)
			return target.Stored(), err
		})
		if err != nil {
			return entry, err
		}
		return answer(r.PathValue("subject"), parsed{loaded, entry.References})
	})
}

func (g *Registry) handler(answer func(*http.Request) (remote.Entry, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if g.isDown.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		entry, err := answer(r)
		if err == nil {
			_ = json.NewEncoder(w).Encode(entry)
			return
		}
		refused, ok := err.(refusal)
		if !ok {
			refused = refusal{codeInvalidSchema, err.Error()}
		}
		w.WriteHeader(refused.Code / 100)
		_ = json.NewEncoder(w).Encode(refused)
	})
}
