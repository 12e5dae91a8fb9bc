package connecttest

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

// Process is a node or worker that runs as a separate process. If the test fails, the end of its log is printed.
type Process struct {
	*harness.Process // of the latest start

	URL     string // the base URL of the Connect REST API
	Address string // the Kafka address; empty for a worker

	t    testing.TB
	args []string
	log  string
}

// startProcess runs a command until the test ends, and waits for its REST API to respond.
func startProcess(t testing.TB, url string, args ...string) *Process {
	t.Helper()
	p := &Process{URL: url, t: t, args: args, log: filepath.Join(t.TempDir(), "log")}
	p.Start()
	t.Cleanup(func() {
		p.Kill()
		if text, err := os.ReadFile(p.log); err == nil && t.Failed() {
			t.Logf("end of the log for %s:\n%s", url, text[max(0, len(text)-8000):])
		}
	})
	client := &http.Client{Timeout: 10 * time.Second}
	Eventually(t, func() bool {
		response, err := client.Get(url + "/health")
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode == http.StatusOK
	}, "the process did not start: "+strings.Join(args, " "))
	return p
}

// Start restarts the process after Kill. It does not wait for the process to become ready.
func (p *Process) Start() {
	p.t.Helper()
	process, err := harness.Start(exec.Command(p.args[0], p.args[1:]...), p.log)
	if err != nil {
		p.t.Fatal(err)
	}
	p.Process = process
}

// Children returns the ids of the processes that the process has started. It works only on Linux.
func (p *Process) Children() (pids []int) {
	stats, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, name := range stats {
		text, _ := os.ReadFile(name)
		var pid, parent int
		var state string
		_, _ = fmt.Sscan(string(text), &pid)
		_, _ = fmt.Sscan(string(text[bytes.LastIndexByte(text, ')')+1:]), &state, &parent)
		if parent == p.PID() && state != "Z" {
			pids = append(pids, pid)
		}
	}
	return pids
}

// StartNode runs "gregor start" on free ports with the given extra flags. The gregor argument is the binary's path.
func StartNode(t testing.TB, gregor string, flags ...string) *Process {
	t.Helper()
	node := harness.NewBroker(gregor, t.TempDir(), flags...)
	p := startProcess(t, "http://"+node.HTTP+"/connect", node.Command().Args...)
	p.Address = node.Address
	harness.Retry(t, node.Ready)
	return p
}

// StartGregorConnect runs "gregor connect". The properties are additional lines for its configuration file.
func StartGregorConnect(t testing.TB, gregor, broker string, properties ...string) *Process {
	t.Helper()
	url, file := workerProperties(t, broker, "gregor", append([]string{"connector.state.dir=" + t.TempDir()}, properties...))
	return startProcess(t, url, gregor, "connect", "--config", file)
}

// StartKafkaConnect is like StartGregorConnect, but runs a Kafka Connect worker with the file connectors and Debezium's
// PostgreSQL connector. It uses the same JVM options as Kafka's connect-distributed.sh.
func StartKafkaConnect(t testing.TB, broker string, properties ...string) *Process {
	t.Helper()
	jars := os.Getenv("GREGOR_CONNECT_JARS")
	if jars == "" {
		t.Fatal("Kafka Connect is not installed; use make integration")
	}
	url, file := workerProperties(t, broker, "java", append([]string{"plugin.discovery=service_load",
		"config.storage.replication.factor=-1", "offset.storage.replication.factor=-1", "status.storage.replication.factor=-1"}, properties...))
	return startProcess(t, url, "java", "-Xms256M", "-Xmx2G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
		"-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", filepath.Join(jars, "*"),
		"org.apache.kafka.connect.cli.ConnectDistributed", file)
}

// workerProperties writes a worker's configuration file. Both converters default to StringConverter.
func workerProperties(t testing.TB, broker, group string, more []string) (url, file string) {
	t.Helper()
	url, file = "http://"+harness.Address(), filepath.Join(t.TempDir(), "worker.properties")
	lines := append([]string{
		"bootstrap.servers=" + broker, "listeners=" + url, "group.id=" + group,
		"config.storage.topic=" + group + "-configs", "offset.storage.topic=" + group + "-offsets", "status.storage.topic=" + group + "-status",
		"key.converter=org.apache.kafka.connect.storage.StringConverter", "value.converter=org.apache.kafka.connect.storage.StringConverter",
	}, more...)
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return url, file
}
