package cli

import (
	"archive/zip"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
)

func TestLogsOfAllNodesReachTheSupportFile(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	first, second, console := freeAddress(t), freeAddress(t), freeAddress(t)
	sh.set("GREGOR_BOOTSTRAP", first)
	sh.process("start", "--listen", first, "--http", console, "--data-dir", t.TempDir(), "--log-level", "warn")
	sh.eventually("serving", "cluster", "describe")
	sh.must("", "topic", "create", "orders", "-p", "1")
	other := sh.process("start", "--listen", second, "--http", "off", "--data-dir", t.TempDir(), "--join", first)
	sh.eventually("Measured 2 nodes", "top", "--for", "100ms")
	produce := func(clientID string) {
		apptest.CatchUp(t, nil, first, second)
		client, err := kgo.NewClient(kgo.SeedBrokers(first), kgo.ClientID(clientID))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		record := &kgo.Record{Topic: "orders", Key: []byte("hunter2"), Value: []byte("hunter2")}
		if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	produce("unlogged-before")
	contains(t, sh.must("", "config", "set", "--broker", "0", "log.level=debug"), "broker 0: set log.level=debug")
	produce("any\nclient")
	sh.must("", "config", "set", "--broker", "0", "my.plugin=hunter2")
	contains(t, sh.must("", "config", "set", "--broker-defaults", "log.level=warn"), "but on broker 0 it has no effect")
	sh.must("", "config", "unset", "--broker-defaults", "log.level")
	sh.must("", "config", "unset", "--broker", "0", "log.level")
	produce("unlogged-after")
	contains(t, sh.must("", "config", "set", "--broker-defaults", "log.requests.client.id=chosen"), "all brokers: set ")
	produce("chosen")
	produce("unlogged-other")

	file := sh.supportFile(console)
	log := file("node-0/log.txt")
	contains(t, log, "to=DEBUG", "to=WARN", `client_id="any\nclient"`, "client_id=chosen address=127", "api=Produce", "topics=orders")
	if strings.Contains(log, "unlogged") || strings.Contains(log, "hunter2") {
		t.Errorf("the log has too much:\n%s", log)
	}
	contains(t, file("node-1/log.txt"), "logging a client's requests")
	contains(t, file("node-1/metrics-after.txt"), "gregor_requests_total")
	if file("node-0/cpu.pprof") == "" || file("node-1/cpu.pprof") == "" || file("missing.txt") != "" {
		t.Errorf("a part is missing: %s", file("missing.txt"))
	}

	other.Kill()
	sh.eventually("fenced", "cluster", "describe")
	contains(t, sh.supportFile(console)("missing.txt"), "the log, metrics and profiles of node 1: it is down")
	r := sh.run("", "top", "--for", "100ms")
	contains(t, r.stdout+r.stderr, "only 1 of 2 nodes", "node 1 is not counted: it is down")
	if r.status != 1 {
		t.Errorf("top has the exit status %d", r.status)
	}
}

// supportFile runs "gregor support", and returns a function that reads a part. An absent part is empty.
func (sh *shell) supportFile(console string) func(name string) string {
	dir := sh.t.TempDir()
	name := filepath.Join(dir, "support.zip")
	r := sh.run("", "support", name, "--console", "http://"+console, "--data-dir", dir, "--seconds", "1")
	archive, err := zip.OpenReader(name)
	if err != nil {
		sh.t.Fatal(err, r.stderr)
	}
	sh.t.Cleanup(func() { _ = archive.Close() })
	return func(name string) string {
		data, _ := fs.ReadFile(archive, name)
		return string(data)
	}
}

func TestSetIsNotSaidOfAConfigWithoutEffect(t *testing.T) {
	t.Parallel()
	address := gregortest.Start(t).Addr()
	for line, want := range map[string]string{ // any order
		"config set --broker 0 root=DEBUG":                   "no effect: the key for the log level is log.level",
		"config set --broker 0 log.level=debug":              "no effect: the program that embeds",
		"config set --broker 0 log.level=loud":               "loud",
		"config set --broker 0 log.requests.address=laptop":  "no effect: it is not an IP address",
		"config set --broker-defaults num.io.threads=9":      "no effect",
		"config set --group g streams.num.warmup.replicas=1": "no effect",
	} {
		r := run("", append(strings.Fields(line), "-b", address)...)
		if !strings.Contains(r.stdout+r.stderr, want) || strings.Contains(r.stdout, ": set ") {
			t.Errorf("%s: %+v", line, r)
		}
	}
}
