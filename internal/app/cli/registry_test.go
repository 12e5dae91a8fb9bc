package cli

import (
	"bufio"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/cli/serve"
)

func TestRegistryForAnotherCluster(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.set("GREGOR_BOOTSTRAP", gregortest.Start(t).Addr())
	schema := filepath.Join(t.TempDir(), "order.avsc")
	if err := os.WriteFile(schema, []byte(`"long"`), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := sh.run("", "registry", "--listen", "0.0.0.0:0"); r.status != 2 || !strings.Contains(r.stderr, "--insecure") {
		t.Error(r.text())
	}
	// The second instance has to find what the first one has stored.
	for _, args := range [][]string{{"register", "orders-value", schema}, {"list"}} {
		ctx, stop := context.WithCancel(t.Context())
		messages, stderr := io.Pipe()
		cmd := serve.Registry()
		cmd.SetArgs([]string{"--listen", "127.0.0.1:0"})
		cmd.SetErr(stderr)
		go func() { stderr.CloseWithError(cmd.ExecuteContext(sh.env.Context(ctx))) }()
		lines := bufio.NewReader(messages)
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		_, url, _ := strings.Cut(strings.TrimSpace(line), " is at ")
		if r := sh.run("", append([]string{"schema", "--registry", url}, args...)...); !strings.Contains(r.stdout, "orders-value") {
			t.Error(r.text())
		}
		stop()
		_, _ = io.Copy(io.Discard, lines)
	}
}
