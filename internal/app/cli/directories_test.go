package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// eventually repeats a command until its output contains text.
func eventually(t *testing.T, text string, args ...string) {
	t.Helper()
	end := time.Now().Add(time.Minute)
	for ; !strings.Contains(run("", args...).text(), text); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%v: %q is missing from:\n%s", args, text, run("", args...).text())
		}
	}
}

// startProcess runs a node in its own process, and returns a function that kills it.
func startProcess(t *testing.T, args ...string) (client *kgo.Client, kill func()) {
	address := freeAddress(t)
	node := process(t, append([]string{"start", "--listen", address, "--http", "off"}, args...)...)
	t.Setenv("GREGOR_BOOTSTRAP", address)
	eventually(t, address, "cluster", "describe", "-o", "json")
	eventually(t, "serving", "cluster", "describe")
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client, func() {
		node.Kill()
	}
}

func TestProcessKeepsServingWhenADirectoryFails(t *testing.T) {
	if ranInOwnProcess(t) {
		return
	}
	dir := t.TempDir()
	second := filepath.Join(dir, "b")
	args := []string{"--data-dir", filepath.Join(dir, "a"), "--extra-data-dir", second}
	client, kill := startProcess(t, args...)
	must(t, "", "topic", "create", "t", "--partitions", "3")
	for _, p := range []string{"0", "1", "2"} {
		must(t, "", "produce", "t", "-p", p, "before")
	}
	var move kadm.AlterReplicaLogDirsReq
	move.Add(second, kadm.TopicsSet{"t": {2: {}}})
	if _, err := kadm.NewClient(client).AlterAllReplicaLogDirs(t.Context(), move); err != nil {
		t.Fatal(err)
	}
	for names := []string(nil); len(names) == 0; names, _ = filepath.Glob(filepath.Join(dir, "a/logs/t-2.*-delete")) {
		must(t, "", "produce", "t", "-p", "2", "during")
	}
	if err := os.Rename(second, second+".unmounted"); err != nil {
		t.Fatal(err)
	}
	for range 2 { // while the node runs, and after its restart
		eventually(t, second, "health")
		must(t, "", "produce", "t", "-p", "0", "after")
		if r := run("", "produce", "t", "-p", "2", "lost", "--timeout", "300ms"); r.status == 0 {
			t.Fatal("a partition in the failed directory accepts records")
		}
		kill()
		_, kill = startProcess(t, args...)
	}
	kill()
	if err := os.Rename(second+".unmounted", second); err != nil {
		t.Fatal(err)
	}
	startProcess(t, args...)
	if out := must(t, "", "consume", "t", "--from-beginning", "--until", "end"); strings.Count(out, "before") != 3 ||
		strings.Count(out, "after") != 2 || !strings.Contains(out, "during") || strings.Contains(out, "lost") {
		t.Fatalf("the topic has %q", out)
	}
}

func TestLogLevelCanBeChanged(t *testing.T) {
	client, _ := startProcess(t, "--data-dir", t.TempDir(), "--node-id", "1", "--log-level", "warn")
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
