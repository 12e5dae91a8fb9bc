//go:build integration

package plugin_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// TestPythonExample runs the example connectors: one writes files to a topic, and the other sends them to a web server.
// The server is unavailable at first, and rejects one of the files.
func TestPythonExample(t *testing.T) {
	program, err := filepath.Abs("../../../examples/plugin")
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var received []string
	failures := 3
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		body, err := io.ReadAll(r.Body)
		switch {
		case err != nil || r.Header.Get("Authorization") != "Bearer hidden":
			http.Error(w, "a token is missing", http.StatusUnauthorized)
		case failures > 0:
			failures--
			http.Error(w, "wait", http.StatusServiceUnavailable)
		case string(body) == "bad":
			http.Error(w, "bad", http.StatusBadRequest)
		default:
			received = append(received, string(body))
		}
	}))
	defer server.Close()
	broker, dir := gregortest.Start(t), t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	start := func() (api rest, stop func()) {
		url, stop := workertest.StartWith(t, broker.Addr(), func(o *worker.Options) { o.PluginPath, o.Files = []string{program}, dir })
		api = rest{t, url}
		api.until("/health", "healthy")
		return api, stop
	}
	api, stop := start()
	if got := api.call("PUT", "/connectors/files/config", config("connector.class", "FolderSource", "folder", "/etc", "topic", "files")); !strings.HasPrefix(got, "400") {
		t.Errorf("got %s for a folder that connectors may not use", got)
	}
	write("1", "first\x00")
	write("2", "bad")
	api.call("PUT", "/connectors/files/config", config("connector.class", "FolderSource", "folder", dir, "topic", "files"))
	api.call("PUT", "/connectors/web/config", config("connector.class", "HttpSink", "topics", "files", "url", server.URL, "token", "hidden", "value.converter", "JsonConverter",
		"errors.tolerance", "all", "errors.deadletterqueue.topic.name", "refused"))
	refused := consume(t, broker.Addr(), "refused", 1)
	if want := consume(t, broker.Addr(), "files", 2)[1]; string(refused[0].Value) != string(want.Value) {
		t.Errorf("the dead letter is %s, want %s", refused[0].Value, want.Value)
	}
	api.until("/connectors/files/offsets", `{"last":"2"}`)
	stop()
	write("3", "last")
	start()
	connecttest.Eventually(t, func() bool {
		mu.Lock()
		defer mu.Unlock()
		return slices.Contains(received, "last")
	}, "the sink did not get the file that was written while the worker was stopped")
	consume(t, broker.Addr(), "files", 3)
	if !slices.Contains(received, "first\x00") || slices.Contains(received, "bad") {
		t.Errorf("the server received %q", received)
	}
}
