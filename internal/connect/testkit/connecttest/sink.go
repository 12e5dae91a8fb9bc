package connecttest

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

// Redis is a Redis server.
type Redis struct{ server }

// StartRedis starts a server that requires no password. The server's data survives a call to Kill.
func StartRedis(t testing.TB) *Redis {
	t.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil {
		t.Fatal("Redis is not installed; use make integration")
	}
	r := &Redis{newServer(t, "redis")}
	r.Start()
	t.Cleanup(r.Kill)
	return r
}

// Start starts the server. Tests can call it after Kill.
func (r *Redis) Start() {
	r.t.Helper()
	r.launch(r.command("redis-server", "--bind", "127.0.0.1", "--port", strconv.Itoa(r.Port), "--dir", r.dir, "--appendonly", "yes", "--appendfsync", "always"))
	Eventually(r.t, func() bool { return r.Query("PING") == "PONG" }, "Redis did not start")
}

// Query runs a command, and returns its result. If the result is a list, each element is on a separate line.
func (r *Redis) Query(args ...string) string {
	out, _ := exec.Command("redis-cli", append([]string{"-p", strconv.Itoa(r.Port)}, args...)...).CombinedOutput()
	return strings.TrimSpace(string(out))
}

// OpenSearch is an OpenSearch server.
type OpenSearch struct {
	server
	program string
}

// StartOpenSearch starts a server without authentication. program is the path of the Java source file that starts it.
func StartOpenSearch(t testing.TB, program string) *OpenSearch {
	t.Helper()
	o := &OpenSearch{newServer(t, "opensearch"), program}
	o.Start()
	t.Cleanup(o.Kill)
	return o
}

// URL returns the address of the server.
func (o *OpenSearch) URL() string { return fmt.Sprintf("http://127.0.0.1:%d", o.Port) }

// Start starts the server. Tests can call it after Kill.
func (o *OpenSearch) Start() {
	o.t.Helper()
	jars := os.Getenv("GREGOR_OPENSEARCH")
	if jars == "" {
		o.t.Fatal("OpenSearch is not installed; use make integration")
	}
	o.launch(exec.Command("java", "-Xmx512m", "-cp", jars+"/*", o.program, o.dir, strconv.Itoa(o.Port), strconv.Itoa(harness.Port())))
	Eventually(o.t, func() bool {
		response, err := http.Get(o.URL() + "/_cluster/health?wait_for_status=yellow")
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode == http.StatusOK
	}, "OpenSearch did not start")
}
