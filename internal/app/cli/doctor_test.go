package cli

import (
	"archive/zip"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from\n%.3000s", part, text)
		}
	}
}

func TestDoctorWorksWithoutANode(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte("log.retention.hours=soon\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := run("", "doctor", "-b", freeAddress(t), "--config", file, "--data-dir", filepath.Join(file, "data"))
	contains(t, r.stdout, "✗ settings", "log.retention.hours", "✗ disk", "✗ cluster", "connection refused")
	if r.status != 1 {
		t.Errorf("exit status %d", r.status)
	}
}

func TestDoctorLoadsOnlyAVolumeThatNoNodeUses(t *testing.T) {
	t.Parallel()
	dir, nowhere := t.TempDir(), freeAddress(t)
	r := run("", "doctor", "-b", nowhere, "--data-dir", dir)
	contains(t, r.stdout, "a flush takes", "✓ volume", "one Java producer", "which it writes twice", "ack.durability=memory")
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the directory has %v: %v", left, err)
	}

	d, err := daemon.Start(t.Context(), host.Config{FS: vfs.OS(false), Dir: dir, Static: config.Static{"listeners": "127.0.0.1:0"}},
		web.Config{Address: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	sh := newShell(t)
	for hint, args := range map[string][]string{
		"while the node is stopped": {"doctor", "-b", nowhere, "--data-dir", dir},
		"give the --data-dir":       {"doctor", "-b", d.Addresses()[0].String(), "--console", d.Web.URL()},
	} {
		r := sh.run("", args...)
		if contains(t, r.stdout, "a flush takes", "one Java producer", hint); strings.Contains(r.stdout, "✓ volume") {
			t.Errorf("%v has loaded the volume:\n%s", args, r.stdout)
		}
	}
}

// profiler is held by the test that profiles this process, which takes one profile at a time.
var profiler sync.Mutex

// support runs "gregor support" for a node in this process.
func (sh *shell) support(file, console, dataDir string) {
	sh.t.Helper()
	profiler.Lock()
	defer profiler.Unlock()
	sh.must("", "support", file, "--console", console, "--data-dir", dataDir, "--seconds", "1")
}

func TestSupportArchiveHasNoRecordsOrSecrets(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	d, err := daemon.Start(t.Context(), host.Config{FS: vfs.NewMemory(), Dir: "/data",
		Static: config.Static{"listeners": "127.0.0.1:0", "delegation.token.secret.key": "hunter2"}}, web.Config{Address: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	sh.set("GREGOR_BOOTSTRAP", d.Addresses()[0].String())
	sh.must("", "topic", "create", "orders")
	sh.must("", "produce", "orders", "-k", "hunter2", "hunter2")
	dir := t.TempDir()
	name := filepath.Join(dir, "support.zip")
	sh.support(name, d.Web.URL(), dir)
	archive, err := zip.OpenReader(name)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	files := map[string]string{}
	for _, f := range archive.File {
		r, _ := f.Open()
		text, _ := io.ReadAll(r)
		if files[f.Name] = string(text); strings.Contains(files[f.Name], "hunter2") {
			t.Errorf("%s contains a secret", f.Name)
		}
	}
	contains(t, files["doctor.txt"], "1 node, 1 topic and 0 groups, without problems")
	contains(t, files["settings-0.json"], `"delegation.token.secret.key": "•••"`)
	contains(t, files["cluster.json"]+files["metrics-after.txt"]+files["goroutines.txt"], "orders", "gregor_", "goroutine")
}

func TestConsoleForAnyCluster(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b, address := sh.start(), freeAddress(t)
	sh.must("", "topic", "create", "orders")
	sh.must("{\"n\":1}\n{\"n\":2}\n{}\n", "produce", "orders")
	r := sh.run("", "consume", "orders", "-e", "--where", "value.n > 1")
	if contains(t, r.stderr, "no value.n in 1 record"); r.stdout != "{\"n\":2}\n" {
		t.Errorf("consume --where printed %q", r.stdout)
	}
	contains(t, sh.run("", "console", "--http", "0.0.0.0:0").stderr, "loopback")
	sh.process("console", "-b", b.Addr(), "--http", address)
	send := func(method, path, host string) string {
		request, _ := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, nil)
		request.Host = host
		response, err := http.DefaultClient.Do(request)
		for deadline := time.Now().Add(20 * time.Second); err != nil && time.Now().Before(deadline); {
			time.Sleep(10 * time.Millisecond)
			response, err = http.DefaultClient.Do(request)
		}
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return string(text)
	}
	contains(t, send("GET", "/v1/topics", ""), `"name":"orders"`, `"records":3`)
	contains(t, send("GET", "/v1/topics/orders/records?q=value.n==1", ""), `"offset":"0"`)
	contains(t, send("DELETE", "/v1/topics/orders", ""), "read_only")
	contains(t, send("GET", "/v1/topics", "rebound.example"), "unknown_host")
}
