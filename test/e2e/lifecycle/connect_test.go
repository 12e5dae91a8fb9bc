//go:build integration

package lifecycle

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

// connector is a connector with a worker of its own, so that the cell can freeze it and read its log.
type connector struct {
	*cell
	config  map[string]string
	worker  *harness.Process
	earlier string // what earlier workers have logged
	address string // the connector's URL
	state   string // a directory that outlasts the workers
}

func (c *cell) connector(class string, configs ...map[string]string) *connector {
	n := &connector{cell: c, state: c.TempDir(), config: map[string]string{"connector.class": class}}
	for _, config := range configs {
		maps.Copy(n.config, config)
	}
	return n
}

func (n *connector) start() {
	isNew := n.worker == nil
	if !isNew {
		n.earlier += n.worker.Log()
	}
	const properties = `bootstrap.servers=%s
listeners=http://%s
connector.state.dir=%[4]s
group.id=worker.%[3]s
config.storage.topic=configs.%[3]s
offset.storage.topic=offsets.%[3]s
status.storage.topic=status.%[3]s
offset.storage.partitions=1
status.storage.partitions=1
offset.flush.interval.ms=200
heartbeat.interval.ms=200
session.timeout.ms=120000
scheduled.rebalance.max.delay.ms=0
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
`
	address, file := harness.Address(), filepath.Join(n.TempDir(), "worker.properties")
	n.Check(os.WriteFile(file, fmt.Appendf(nil, properties, n.Nodes[0].Address, address, n.topic, n.state), 0o600))
	n.worker, n.address = n.launch("connect", "--config", file), "http://"+address+"/connectors/"+n.topic
	harness.Retry(n.T, func() error {
		if isNew {
			return connecttest.Call("PUT", n.address+"/config", n.config)
		}
		return connecttest.Call("GET", n.address+"/status", nil)
	})
}

func (n *connector) stop() {
	if n.happened {
		n.worker.Kill()
		return
	}
	n.Check(n.worker.Stop(harness.Patience))
}

func (n *connector) hold() func() { return n.freeze(n.worker) }

// problems returns the tables' problems that "gregor status" shows for a node's connector. No task may have failed.
func (n *connector) problems() (problems []string) {
	var status struct {
		Tasks      []struct{ State, Trace string }
		Mismatches []struct{ Table, Reason string }
	}
	response, body := n.send("GET", n.address+"/status", "")
	if response.StatusCode != http.StatusOK || json.Unmarshal(body, &status) != nil {
		n.Fatalf("the status is %s", body)
	}
	for _, task := range status.Tasks {
		if task.State == "FAILED" {
			n.Fatalf("the task has failed: %s", task.Trace)
		}
	}
	for _, m := range status.Mismatches {
		problems = append(problems, m.Table+": "+m.Reason)
	}
	return problems
}

// warnings returns the worker's warnings and errors, without the fields before their messages.
func (n *connector) warnings() (warnings []string) {
	if problems := n.problems(); problems != nil {
		n.Fatalf("problems although the connector reads no table: %q", problems)
	}
	log := n.earlier + n.worker.Log()
	for _, line := range append(linesWith(log, "level=WARN"), linesWith(log, "level=ERROR")...) {
		_, message, _ := strings.Cut(line, "msg=")
		warnings = append(warnings, message)
	}
	return warnings
}

// sinkToFile stands for all sinks, because the worker reads topics for them.
type sinkToFile struct{ *connector }

func fileSink(c *cell) reader {
	file := filepath.Join(c.TempDir(), "out")
	return sinkToFile{c.connector("FileStreamSink", map[string]string{"topics": c.topic, "file": file, "data.loss.policy": "continue"})}
}

func (s sinkToFile) poll() output {
	text, _ := os.ReadFile(s.config["file"]) // the task creates it
	return output{values: strings.Fields(string(text)), warnings: s.warnings(), knowsTopic: s.mode == running}
}

// mirrorOf returns a mirror within the cell's cluster. The copy's name is the alias, a dot, and the topic.
func (c *cell) mirrorOf(alias, topic string) *connector {
	return c.connector("MirrorSource", map[string]string{
		"source.cluster.bootstrap.servers": c.Nodes[0].Address, "source.cluster.alias": alias, "topics": topic,
		"refresh.topics.interval.seconds": "1", "sync.topic.configs.enabled": "false", "sync.topic.acls.enabled": "false",
		"data.loss.policy": "continue",
	})
}

// mirrorReader is a mirror whose source is the cell's topic.
type mirrorReader struct{ *connector }

func mirror(c *cell) reader { return mirrorReader{c.mirrorOf("copy", c.topic)} }

func (m mirrorReader) poll() output {
	copied, _ := m.Try("gregor consume copy." + m.topic + " -e 2>/dev/null") // the task creates the topic
	return output{values: strings.Fields(copied), warnings: m.warnings(), knowsTopic: true}
}
