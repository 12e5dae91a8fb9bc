package serve

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/internal/app/setup"
)

func TestFlagsFromEnvironment(t *testing.T) {
	c := Start(nil)
	if err := c.ParseFlags([]string{"--data-dir", "/flag"}); err != nil {
		t.Fatal(err)
	}
	rest, err := flagsFromEnvironment(c.Flags(), []string{"GREGOR_DATA_DIR=/environment", "GREGOR_LISTEN=a:1,b:2", "GREGOR_JOIN=c:3", "GREGOR_LOG_LEVEL=debug",
		"GREGOR_BOOTSTRAP=x:1", "GREGOR_NUM_PARTITIONS=3", "PATH=/bin"})
	if err != nil || !slices.Equal(rest, []string{"GREGOR_NUM_PARTITIONS=3"}) {
		t.Errorf("%q, %v", rest, err)
	}
	for name, want := range map[string]string{"data-dir": "/flag", "listen": "[a:1,b:2]", "join": "[c:3]", "log-level": "debug"} {
		if got := c.Flag(name).Value.String(); got != want {
			t.Errorf("--%s is %q, want %q", name, got, want)
		}
	}
	if _, err := flagsFromEnvironment(c.Flags(), []string{"GREGOR_INSECURE=perhaps"}); err == nil ||
		err.Error() != `GREGOR_INSECURE: --insecure must be true or false, not "perhaps"` {
		t.Errorf("a variable with an invalid boolean: %v", err)
	}
	if _, err := flagsFromEnvironment(c.Flags(), []string{"GREGOR_NODE_ID=first"}); err == nil ||
		err.Error() != `GREGOR_NODE_ID: --node-id must be a number, not "first"` {
		t.Errorf("an invalid value: %v", err)
	}
}

func TestTerminalLogIsReadable(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(&terminalHandler{out: &out, mu: new(sync.Mutex), level: slog.LevelInfo})
	log.Debug("hidden")
	log.With("node", 1).WithGroup("disk").Warn("disk full", "path", "/my data", "free", 0)
	if got := out.String(); !strings.HasSuffix(got, ` WARN  disk full  node=1  disk.path="/my data"  disk.free=0`+"\n") {
		t.Errorf("%q", got)
	}
}

func TestVariablesRankBelowFlags(t *testing.T) {
	c := Start(nil)
	if err := c.ParseFlags([]string{"--data-dir", "/flag"}); err != nil {
		t.Fatal(err)
	}
	rest, err := flagsFromEnvironment(c.Flags(), []string{"GREGOR_SET=log.dirs=/variable,num.partitions=3", "GREGOR_DATA_DIRR=/x"})
	if err != nil {
		t.Fatal(err)
	}
	static, notices, err := setup.Options{NodeID: -1, DataDir: "/flag", Environ: rest, Flags: []string{"data-dir"}}.Resolve()
	if err != nil || static["log.dirs"] != "/flag" || static["num.partitions"] != "3" {
		t.Errorf("%v, %v", static, err)
	}
	if len(notices) != 1 || !strings.HasSuffix(notices[0], "did you mean GREGOR_DATA_DIR?") {
		t.Errorf("%q", notices)
	}
}

func TestFirstCommandReachesTheNode(t *testing.T) {
	for addresses, want := range map[string]string{
		"127.0.0.1:9092":                 "gregor topic create hello",
		"127.0.0.1:9093":                 "gregor topic create hello -b 127.0.0.1:9093",
		"127.0.0.1:9093 127.0.0.1:9092":  "gregor topic create hello",
		"kafka.example.org:9092 [::1]:1": "gregor topic create hello -b kafka.example.org:9092",
	} {
		if got := firstCommand(strings.Fields(addresses)); got != want {
			t.Errorf("%s: got %q, want %q", addresses, got, want)
		}
	}
}
