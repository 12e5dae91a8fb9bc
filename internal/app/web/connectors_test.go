package web_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

func untilFile(t *testing.T, name, want string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		got, _ := os.ReadFile(name)
		if string(got) == want {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s contains %q, want %q", name, got, want)
		}
	}
}

func appendLine(t *testing.T, name, line string) {
	t.Helper()
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString(line + "\n"); err != nil {
		t.Fatal(err)
	}
}

// TestConnectorsInCluster creates connectors through each node, and then stops a node.
func TestConnectorsInCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
	nodes := make([]*daemon.Daemon, 3)
	for i := range nodes {
		c := host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}
		if i > 0 {
			c.Static["join"] = nodes[0].Addresses()[0].String()
		}
		nodes[i] = apptest.StartConnectors(t, c, dir)
	}
	web := &http.Client{Transport: &http.Transport{}}
	defer web.CloseIdleConnections()
	for request, want := range map[string]string{"GET /connectors": "200 []", "GET /connectors?expand=status": "200 {}", "GET /health": "healthy", "GET /connector-plugins": "FileStreamSinkConnector"} {
		apptest.UntilConnect(t, web, nodes[1], "", request, "", want)
	}
	if !nodes[1].Web.WorkerIsIdle() {
		t.Error("GET requests started the worker")
	}
	apptest.UntilConnect(t, web, nodes[1], "", "PUT /connectors/read/config", apptest.FileConnector("Source", in, "lines"), "201")
	apptest.UntilConnect(t, web, nodes[2], "", "PUT /connectors/write/config", apptest.FileConnector("Sink", out, "lines"), "201")
	apptest.UntilConnect(t, web, nodes[0], "", "GET /connectors", "", `["read","write"]`)
	appendLine(t, in, "one")
	untilFile(t, out, "one\n")
	for i, d := range nodes { // one node leads the worker group; the others forward the request to it
		apptest.UntilConnect(t, web, d, "", fmt.Sprintf("PUT /connectors/more-%d/config", i), apptest.FileConnector("Sink", fmt.Sprint(out, i), "lines"), "201")
		untilFile(t, fmt.Sprint(out, i), "one\n")
	}
	if err := nodes[2].Close(); err != nil {
		t.Fatal(err)
	}
	appendLine(t, in, "two")
	for _, name := range []string{out, out + "0", out + "1", out + "2"} {
		untilFile(t, name, "one\ntwo\n")
	}
}

// TestConnectorMetrics reads the metrics of a node that runs a source and a failing sink.
func TestConnectorMetrics(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := filepath.Join(dir, "in")
	d := apptest.StartConnectors(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}, dir)
	apptest.UntilConnect(t, http.DefaultClient, d, "", "PUT /connectors/read/config", apptest.FileConnector("Source", in, "lines"), "201")
	appendLine(t, in, "one\ntwo")
	apptest.UntilConnect(t, http.DefaultClient, d, "", "PUT /connectors/write/config", `{"connector.class":"FileStreamSink","file":"`+dir+`/out","topics":"lines","value.converter":"JsonConverter"}`, "201")
	apptest.UntilConnect(t, http.DefaultClient, d, "", "GET /connectors/write/status", "", "FAILED")
	for _, want := range []string{
		`kafka_connect_worker_connector_count 2`, `kafka_connect_worker_task_count 2`, `kafka_connect_connector_status{connector="read",status="running"} 1`,
		`kafka_connect_connector_task_status{connector="read",status="running",task="0"} 1`, `kafka_connect_source_task_source_record_write_total{connector="read",task="0"} 2`,
		`kafka_connect_connector_task_status{connector="write",status="failed",task="0"} 1`, `kafka_connect_task_error_total_record_errors{connector="write",task="0"} 1`,
		`gregor_connector_last_commit_timestamp_seconds{connector="write",task="0"} 0`, `gregor_connector_processes 1`, `gregor_connector_process_crashes_total 0`,
	} {
		waitUntil(t, "the metrics page has "+want, func() bool {
			d.Web.WorkerLock().RLock() // simulate a concurrent metrics request
			defer d.Web.WorkerLock().RUnlock()
			_, page := apptest.Get(t, http.DefaultClient, d.Web.URL()+"/metrics", "", "")
			return strings.Contains(page, want+"\n")
		})
	}
}

// TestConnectorsAfterRestart checks that connectors resume after a node restarts, without waiting for an API request.
func TestConnectorsAfterRestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
	c := host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}
	d := apptest.StartConnectors(t, c, dir)
	apptest.UntilConnect(t, http.DefaultClient, d, "", "PUT /connectors/read/config", apptest.FileConnector("Source", in, "lines"), "201")
	apptest.UntilConnect(t, http.DefaultClient, d, "", "PUT /connectors/write/config", apptest.FileConnector("Sink", out, "lines"), "201")
	appendLine(t, in, "one")
	untilFile(t, out, "one\n")
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	appendLine(t, in, "two")
	apptest.StartConnectors(t, c, dir)
	untilFile(t, out, "one\ntwo\n")
}

// TestConnectorsInSecureCluster checks user permissions, and that connectors and nodes can use the cluster.
func TestConnectorsInSecureCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
	first := apptest.StartConnectors(t, apptest.Secure(t, ""), dir)
	invitation, err := host.Invite(first.Keys.Secrets.Dir, []string{first.Addresses()[0].String()})
	if err != nil {
		t.Fatal(err)
	}
	second := apptest.StartConnectors(t, apptest.Secure(t, invitation), dir)
	client, err := kgo.NewClient(append(apptest.AsAdmin(t, first), kgo.SeedBrokers(first.Addresses()[0].String()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for user, operation := range map[string]kadm.ACLOperation{"operator": kadm.OpAlter, "monitor": kadm.OpDescribe, "other": kadm.OpCreate} {
		if altered, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Password: "secret"}}); err != nil || altered.Error() != nil {
			t.Fatal(altered, err)
		}
		if results, err := admin.CreateACLs(t.Context(), kadm.NewACLs().Clusters().Allow("User:"+user).AllowHosts().Operations(operation)); err != nil || results[0].Err != nil {
			t.Fatal(results, err)
		}
	}
	web := apptest.WebClient(t, first)
	apptest.UntilConnect(t, web, first, "operator", "PUT /connectors/read/config", apptest.FileConnector("Source", in, "lines"), "201")
	apptest.UntilConnect(t, web, second, "operator", "PUT /connectors/write/config", apptest.FileConnector("Sink", out, "lines"), "201")
	appendLine(t, in, "one")
	untilFile(t, out, "one\n")
	reader, err := kgo.NewClient(append(apptest.AsAdmin(t, first), kgo.SeedBrokers(first.Addresses()[0].String()), kgo.ConsumeTopics("lines"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	fetches := reader.PollFetches(t.Context())
	if records := fetches.Records(); len(records) != 1 || string(records[0].Value) != "\x00\x00\x00\x00\x01\x06one" {
		t.Errorf("the topic has %v, %v", records, fetches.Err())
	}
	for _, c := range []struct{ user, request, want string }{
		{"", "GET /connectors", "401 "},
		{"other", "GET /connectors", "403 "},
		{"monitor", "GET /connectors", `200 ["read","write"]`},
		{"monitor", "GET /connectors/read/status", "200 "},
		{"monitor", "GET /connectors?expand=status", "200 "},
		{"monitor", "GET /connectors?expand=status&expand=info", "403 "},
		{"monitor", "GET /connectors/read", "403 "},
		{"monitor", "GET /connectors/read/config", "403 "},
		{"monitor", "GET /connectors/read/tasks", "403 "},
		{"monitor", "DELETE /connectors/read", "403 "},
		{"monitor", "PUT /connectors/new/config", "403 "},
		{"operator", "GET /connectors/read/config", "200 "},
		{"operator", "DELETE /connectors/read", "204 "},
	} {
		if got := apptest.Send(t, web, second.Web.URL()+"/connect", c.user, c.request, apptest.FileConnector("Source", in, "lines")); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s as %q: %s, want %s", c.request, c.user, got, c.want)
		}
	}
}

// TestConnectorsMayNotUseFiles tries to read and write files outside connector.files.dir.
func TestConnectorsMayNotUseFiles(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	appendLine(t, secret, "password=x")
	dir := t.TempDir()
	if err := os.Symlink(filepath.Dir(secret), filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(filepath.Dir(secret), "new"), filepath.Join(dir, "dangling")); err != nil {
		t.Fatal(err)
	}
	for _, allowed := range []string{"", dir} {
		d := apptest.StartConnectors(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}, allowed)
		for _, name := range []string{secret, filepath.Dir(secret) + "/new", dir + "/../" + filepath.Base(filepath.Dir(secret)) + "/secret", dir + "/link/secret", dir + "/link/new", dir + "/dangling", "relative"} {
			for _, kind := range []string{"Source", "Sink"} {
				if got := apptest.Send(t, http.DefaultClient, d.Web.URL()+"/connect", "", "PUT /connectors/c/config", apptest.FileConnector(kind, name, "t")); !strings.HasPrefix(got, "400 ") || !strings.Contains(got, "may") {
					t.Errorf("connector.files.dir=%s: %s of %s: %s", allowed, kind, name, got)
				}
			}
		}
		if got := apptest.Send(t, http.DefaultClient, d.Web.URL()+"/connect", "", "PUT /connectors/c/config", apptest.FileConnector("Source", dir+"/in", "t")); strings.HasPrefix(got, "201 ") != (allowed == dir) {
			t.Errorf("connector.files.dir=%s: %s", allowed, got)
		}
	}
}
