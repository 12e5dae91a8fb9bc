package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/cli/serve"
)

// startConsoleCommand runs "gregor console", and returns a function that sends a request to it.
func (sh *shell) startConsoleCommand(args ...string) func(request, body string) string {
	ctx, stop := context.WithCancel(sh.t.Context())
	messages, stderr := io.Pipe()
	cmd := serve.Console()
	cmd.SetArgs(append(args, "--http", "127.0.0.1:0"))
	cmd.SetErr(stderr)
	ctx = sh.env.Context(ctx)
	go func() { stderr.CloseWithError(cmd.ExecuteContext(ctx)) }()
	lines := bufio.NewReader(messages)
	sh.t.Cleanup(func() {
		stop()
		_, _ = io.Copy(io.Discard, lines)
	})
	line, _ := lines.ReadString('\n')
	_, address, found := strings.Cut(strings.TrimSpace(line), " is at ")
	if !found {
		sh.t.Fatal(line)
	}
	return func(request, body string) string {
		method, path, _ := strings.Cut(request, " ")
		r, err := http.NewRequestWithContext(sh.t.Context(), method, address+path, strings.NewReader(body))
		if err != nil {
			sh.t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			sh.t.Fatal(err)
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if err != nil {
			sh.t.Fatal(err)
		}
		return fmt.Sprint(response.StatusCode, " ", string(text))
	}
}

func TestConsoleForAnotherClusterUsesItsRegistry(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	broker := gregortest.Start(t)
	sh.set("GREGOR_BOOTSTRAP", broker.Addr())
	open, err := url.Parse(startRegistry(t, broker))
	if err != nil {
		t.Fatal(err)
	}
	guarded := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ann" || password != "se:cret" {
			http.Error(w, "log in", http.StatusUnauthorized)
			return
		}
		httputil.NewSingleHostReverseProxy(open).ServeHTTP(w, r)
	}))
	t.Cleanup(guarded.Close)
	registry := strings.Replace(guarded.URL, "//", "//ann:se%3Acret@", 1)
	file := writeSchema(t, "fee.avsc", []byte(`{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}`))
	if r := sh.run("2.5", "produce", "fees", "--create", "--value-schema", file, "--registry", registry); r.status != 0 {
		t.Fatal(r.text())
	}
	if r := sh.run("", "console", "--registry", guarded.URL); r.status != 1 || !strings.Contains(r.stderr, "log in") {
		t.Error(r.text())
	}

	without, reading := sh.startConsoleCommand(), sh.startConsoleCommand("--registry", registry)
	changing := sh.startConsoleCommand("--registry", registry, "--allow-changes")
	const text = `{"schema":"\"string\""}`
	for _, c := range []struct {
		send                func(request, body string) string
		request, body, want string
	}{
		{without, "GET /v1/session", "", `"features":["messages","sql"]`},
		{without, "GET /registry/subjects", "", "--registry URL"},
		{reading, "GET /v1/session", "", `"features":["messages","sql","schemas"]`},
		{reading, "GET /v1/topics/fees", "", `"schema":"fees-value"`},
		{reading, "GET /v1/topics/fees/records?q=value%3E1", "", `"text":"2.50"`},
		{reading, "GET /registry/schemas?subjectPrefix=fees", "", `200 [{"subject":"fees-value"`},
		{reading, "POST /registry/compatibility/subjects/fees-value/versions/1", text, `200 {"is_compatible":true}`},
		{reading, "POST /registry/subjects/new/versions", text, "read-only"},
		{reading, "POST /registry/compatibility/%2e%2e/subjects/new/versions", text, "invalid path"},
		{reading, "DELETE /registry/subjects/fees-value", "", "read-only"},
		{changing, "POST /registry/subjects/new/versions", text, `"id":2`},
		{changing, "POST /v1/topics/fees/records", `{"value":{"format":"schema","text":"3"}}`, `"fits":"fees-value v1"`},
	} {
		if got := c.send(c.request, c.body); !strings.Contains(got, c.want) {
			t.Errorf("%s: %q is missing from %s", c.request, c.want, got)
		}
	}
}
