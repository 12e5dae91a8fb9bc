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
	if ranInOwnProcess(t) {
		return
	}
	first, second, console := freeAddress(t), freeAddress(t), freeAddress(t)
	t.Setenv("GREGOR_BOOTSTRAP", first)
	process(t, "start", "--listen", first, "--http", console, "--data-dir", t.TempDir(), "--log-level", "warn")
	eventually(t, "serving", "cluster", "describe")
	must(t, "", "topic", "create", "orders", "-p", "1")
	other := process(t, "start", "--listen", second, "--http", "off", "--data-dir", t.TempDir(), "--join", first)
	eventually(t, "Measured 2 nodes", "top", "--for", "100ms")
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
	contains(t, must(t, "", "config", "set", "--broker", "0", "log.level=debug"), "broker 0: set log.level=debug")
	produce("any\nclient")
	must(t, "", "config", "set", "--broker", "0", "my.plugin=hunter2")
	contains(t, must(t, "", "config", "set", "--broker-defaults", "log.level=warn"), "but on broker 0 it has no effect")
	must(t, "", "config", "unset", "--broker-defaults", "log.level")
	must(t, "", "config", "unset", "--broker", "0", "log.level")
	produce("unlogged-after")
	contains(t, must(t, "", "config", "set", "--broker-defaults", "log.requests.client.id=chosen"), "all brokers: set ")
	produce("chosen")
	produce("unlogged-other")

	file := supportFile(t, console)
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
	eventually(t, "fenced", "cluster", "describe")
	contains(t, supportFile(t, console)("missing.txt"), "the log, metrics and profiles of node 1: it is down")
	r := run("", "top", "--for", "100ms")
	contains(t, r.stdout+r.stderr, "only 1 of 2 nodes", "node 1 is not counted: it is down")
	if r.status != 1 {
		t.Errorf("top has the exit status %d", r.status)
	}
}

// supportFile runs "gregor support", and returns a function that reads a part. An absent part is empty.
func supportFile(t *testing.T, console string) func(name string) string {
	dir := t.TempDir()
	name := filepath.Join(dir, "support.zip")
	r := run("", "support", name, "--console", "http://"+console, "--data-dir", dir, "--seconds", "1")
	archive, err := zip.OpenReader(name)
	if err != nil {
		t.Fatal(err, r.stderr)
	}
	t.Cleanup(func() { _ = archive.Close() })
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
