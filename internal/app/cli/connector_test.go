package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

func TestConnectorCommands(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	dir := t.TempDir()
	d, err := daemon.Start(t.Context(), host.Config{Static: config.Static{"listeners": "PLAINTEXT://127.0.0.1:0", worker.FilesSetting: dir,
		"group.initial.rebalance.delay.ms": "0"}, FS: vfs.NewMemory(), Dir: "/data"},
		web.Config{Address: "127.0.0.1:0", Connectors: testConnectors("4.4.0", 0, 0)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	sh.set("GREGOR_BOOTSTRAP", d.Addresses()[0].String())
	sh.set(command.ConnectVariable, d.Web.URL()+"/connect")
	write := func(name, text string) string {
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	in := write("in", "one\ntwo\n")
	for _, c := range []struct {
		stdin, command, want string
		status               int
	}{
		{"", "list", "! gregor: no connectors\n", 0},
		{"", "list -o json", "[]\n", 0},
		{"", "create " + write("a.json", `{"name": "read", "config": {"connector.class": "FileStreamSource", "file": "`+in+`", "topic": "t", "tasks.max": 1}}`), "created connector read", 0},
		{"", "create " + filepath.Join(dir, "a.json"), "Connector read already exists", 1},
		{"", "create " + write("b.properties", "name=write\nconnector.class=FileStreamSink\nfile="+dir+"/out\ntopics=t\n"), "created connector write", 0},
		{`{"connector.class": "FileStreamSink", "name": "broken", "file": "` + dir + `", "topics": "t"}`, "create -", "created connector broken", 0},
		{"", "create name=trades connector.class=DatagenConnector kafka.topic=trades quickstart=Stock_Trades iterations=1", "created connector trades", 0},
		{"", "create name=own connector.class=DatagenConnector kafka.topic=own schema.string={}", "only the kinds of records in quickstart", 1},
		{"", "check " + filepath.Join(dir, "a.json"), "the file " + in + " exists", 0},
		{"", "check " + filepath.Join(dir, "b.properties") + " file=" + dir, "is a directory", 1},
		{"", "check name=x connector.class=FileStreamSink topics=t", `Missing required configuration "file"`, 1},
		{"", "check name=x connector.class=DatagenConnector kafka.topic=t", "no connection was tested", 0},
		{"", "check name=x", `add the key "connector.class"`, 1},
		{"", "delete trades --drop-slot", "has no replication slot", 1},
		{"", "delete trades", "trades: deleted", 0},
		{`{"connector.class": "FileStreamSink", "file": "x"}`, "create -", `add the key "name"`, 1},
		{`{"connector.class": "FileStreamSink", "name": "x", "file": "/etc/x", "topics": "t"}`, "create -", "connectors may only use files in", 1},
		{`{"connector.class": "Unknown", "name": "x"}`, "create -", "there is no such connector", 1},
		{"", "create " + filepath.Join(dir, "b.properties") + " --replace", "replaced connector write", 0},
		{"", "create --replace name=short connector.class=FileStreamSink topics=t file=" + dir + "/short", "created connector short", 0},
		{"", "create " + filepath.Join(dir, "b.properties") + " name=copy file=" + dir + "/copy", "created connector copy", 0},
		{"", "create connector.class=FileStreamSink topics=t", `add the key "name"`, 1},
		{"", "create name=x topics", `invalid config "topics": use key=value`, 2},
		{"nonsense\nFileStreamSinkConnector\nasked\n\nt\n\n/etc/x\n" + dir + "/asked\n", "create", "created connector asked", 0},
		{"1\n", "create", "the input ended before the last question", 1},
		{"", "set short file=/etc/x", "connectors may only use files in", 1},
		{"", "set short topics", `invalid config "topics": use key=value`, 2},
		{"", "set short errors.tolerance=all tasks.max=", "short", 0},
		{"", "status nothing", "No status found for connector nothing", 1},
		{"", "pause nothing", "Unknown connector nothing", 1},
		{"", "offsets read --reset", "must be in the STOPPED state", 1},
		{"", "status", "missing connector", 2},
	} {
		if r := sh.run(c.stdin, append([]string{"connector"}, strings.Fields(c.command)...)...); r.status != c.status || !strings.Contains(r.text(), c.want) {
			t.Errorf("%s: want %d %q, got %s", c.command, c.status, c.want, r.text())
		}
	}
	sh.untilOutput("task 0: open "+dir, "connector", "status", "broken")
	sh.untilOutput("read source running 1/1 running -", "connector", "list")
	sh.untilOutput("broken sink running 0/1 running open "+dir+": is a directory", "connector", "list")
	sh.untilOutput("position=8", "connector", "offsets", "read")
	for _, c := range [][2]string{{"pause", "paused"}, {"resume", "running"}, {"restart", "running"}, {"stop", "stopped"}} {
		if r := sh.run("", "connector", c[0], "read"); r.status != 0 {
			t.Errorf("%s: %s", c[0], r.text())
		}
		sh.untilOutput("read is a source and is "+c[1], "connector", "status", "read")
	}
	sh.says("connector offsets read --reset --dry-run", "connector read would lose 1 position", "position=", "cannot be undone")
	if r := sh.run("", "connector", "offsets", "read", "--reset"); !strings.Contains(r.stdout, "starts from the beginning") {
		t.Error(r.text())
	}
	if r := sh.run("", "__complete", "connector", "delete", ""); !slices.Contains(strings.Split(r.stdout, "\n"), "write") {
		t.Error(r.text())
	}
	for _, name := range []string{"read", "write", "broken", "short", "copy", "asked"} {
		if r := sh.run("", "connector", "delete", name); r.status != 0 {
			t.Error(r.text())
		}
	}
	sh.untilOutput("no connectors", "connector", "list")
	sh.set(command.ConnectVariable, "http://127.0.0.1:1")
	if r := sh.run("", "connector", "list"); r.status != 1 || !strings.Contains(r.stderr, "connection refused; start a node") {
		t.Error(r.text())
	}
}
