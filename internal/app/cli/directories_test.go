package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startProcess runs a node in its own process, and returns a function that kills it.
func (sh *shell) startProcess(args ...string) (client *kgo.Client, kill func()) {
	address := freeAddress(sh.t)
	node := sh.process(append([]string{"start", "--listen", address, "--http", "off"}, args...)...)
	sh.set("GREGOR_BOOTSTRAP", address)
	sh.eventually("serving", "cluster", "describe")
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		sh.t.Fatal(err)
	}
	sh.t.Cleanup(client.Close)
	return client, func() {
		node.Kill()
	}
}

func TestProcessKeepsServingWhenADirectoryFails(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	dir := t.TempDir()
	second := filepath.Join(dir, "b")
	args := []string{"--data-dir", filepath.Join(dir, "a"), "--extra-data-dir", second}
	client, kill := sh.startProcess(args...)
	sh.must("", "topic", "create", "t", "--partitions", "3")
	for _, p := range []string{"0", "1", "2"} {
		sh.must("", "produce", "t", "-p", p, "before")
	}
	var move kadm.AlterReplicaLogDirsReq
	move.Add(second, kadm.TopicsSet{"t": {2: {}}})
	if _, err := kadm.NewClient(client).AlterAllReplicaLogDirs(t.Context(), move); err != nil {
		t.Fatal(err)
	}
	for names := []string(nil); len(names) == 0; names, _ = filepath.Glob(filepath.Join(dir, "a/logs/t-2.*-delete")) {
		sh.must("", "produce", "t", "-p", "2", "during")
	}
	if err := os.Rename(second, second+".unmounted"); err != nil {
		t.Fatal(err)
	}
	for range 2 { // while the node runs, and after its restart
		sh.eventually(second, "health")
		sh.must("", "produce", "t", "-p", "0", "after")
		if r := sh.run("", "produce", "t", "-p", "2", "lost", "--timeout", "300ms"); r.status == 0 {
			t.Fatal("a partition in the failed directory accepts records")
		}
		kill()
		_, kill = sh.startProcess(args...)
	}
	kill()
	if err := os.Rename(second+".unmounted", second); err != nil {
		t.Fatal(err)
	}
	sh.startProcess(args...)
	if out := sh.must("", "consume", "t", "--from-beginning", "--until", "end"); strings.Count(out, "before") != 3 ||
		strings.Count(out, "after") != 2 || !strings.Contains(out, "during") || strings.Contains(out, "lost") {
		t.Fatalf("the topic has %q", out)
	}
}

func TestLogLevelCanBeChanged(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	client, _ := sh.startProcess("--data-dir", t.TempDir(), "--node-id", "1", "--log-level", "warn")
	for _, c := range []struct {
		logger, level string
		refused       bool
		want          string
	}{{"root", "LOUD", true, "WARN"}, {"kafka.log", "DEBUG", true, "WARN"}, {"root", "DEBUG", false, "DEBUG"}} {
		altered, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "1",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: c.logger, Value: &c.level}},
		}}}).RequestWith(t.Context(), client)
		if err != nil || (altered.Resources[0].ErrorCode != 0) != c.refused {
			t.Fatalf("%+v: %v, %+v", c, err, altered)
		}
		described, err := (&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "1"}}}).RequestWith(t.Context(), client)
		if err != nil || *described.Resources[0].Configs[0].Value != c.want {
			t.Fatalf("%+v: %v, %+v", c, err, described)
		}
	}
}
