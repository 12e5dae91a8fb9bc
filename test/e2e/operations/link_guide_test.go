//go:build integration && links

package operations

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

// shop has a client of each kind. Its files outlive their moves from one cluster to another.
type shop struct {
	dir                   string
	lines, jobs, payments int // that were written
	done                  map[string]int
}

// TestLinkGuideThereAndBack types the commands of the migration guide, with a node of Kafka as the old cluster.
func TestLinkGuideThereAndBack(t *testing.T) {
	old, c := startOneKafka(t), startCluster(t, 1)
	s := &shop{dir: t.TempDir(), done: map[string]int{}}
	old.Run("gregor topic create lines jobs payments -p 1")
	old.Run("gregor config set --group workers share.auto.offset.reset=earliest share.isolation.level=read_committed")
	old.Run("gregor quota set user=shop --produce 1MB")
	s.work(old, "cents")

	old.Run("gregor group describe workers")
	announced := 0
	for _, command := range guideCommands(c, old) {
		switch {
		case strings.HasPrefix(command, "gregor connect "):
			s.work(c, "refunded_euros")
			if s.repeats() != announced {
				t.Errorf("the promotion has announced %d repeated jobs, but they were done %v times", announced, s.done)
			}
			if lines := committed(c, "lines"); len(lines) != s.lines {
				t.Errorf("after the move, the source connector has written %q", lines)
			}
			worker := exec.Command("sh", "-c", "exec "+command)
			worker.Env, worker.Dir = c.Environment(), c.Home
			harness.Launch(t, worker)
		case strings.Contains(command, "connector offsets"):
			c.Eventually("no records remain", func() bool {
				out, err := c.Try(command)
				return err == nil && strings.Contains(out, "\n0 records remain")
			})
			time.Sleep(10 * time.Second) // as the guide says
		case strings.Contains(command, "connector create"), strings.Contains(command, "--dry-run"), strings.Contains(command, "verify"):
			c.Eventually("the command succeeds", c.Succeeds(command))
		case command == "gregor link promote old":
			out := c.Run("%s", command)
			c.Find(out, "quota user=shop producer_byte_rate: 1000000 on the source, none here")
			c.Find(out, "transaction.max.timeout.ms: 3600000 on the source, 900000 here")
			c.Find(c.Run("gregor config get --topic lines segment.ms"), "86400000")
			c.Find(c.Run("gregor config get --group workers share.isolation.level"), "read_committed")
			if _, rest, found := strings.Cut(out, "group workers in jobs-0: lag 15 on the source, lag "); found {
				_, _ = fmt.Sscan(rest, &announced)
				announced -= 15
			}
			if strings.Contains(out, "not checked") {
				t.Error("the promotion has left something unchecked")
			}
		default:
			c.Run("%s", command)
		}
	}
	c.Nodes[0].Kill()
	s.work(old, "tax")
}

// guideCommands returns the commands from the first step of the move to the last of the way back, with the tests' addresses.
func guideCommands(c, old *cluster) (commands []string) {
	page, err := os.ReadFile("../../../docs/start/migrate.md")
	c.Check(err)
	text, _, _ := strings.Cut(string(page), "## Choose what to copy")
	text = strings.NewReplacer("old:9092", old.Nodes[0].Address, "new:9092", c.Nodes[0].Address, "127.0.0.1:8093", harness.Address(),
		"\\\n", "", "\n   ", "\n").Replace(text)
	for _, block := range regexp.MustCompile("(?s)```(sh|console)\n(.*?)```").FindAllStringSubmatch(text, -1) {
		for _, line := range regexp.MustCompile(`(?s:cat .*?\nEOF)|.+`).FindAllString(block[2], -1) {
			if command, prompted := strings.CutPrefix(line, "$ "); prompted || block[1] == "sh" {
				commands = append(commands, command)
			}
		}
	}
	return commands
}

func startOneKafka(t *testing.T) *cluster {
	c := newCluster(t)
	n := c.Add()
	file := configureKafka(n, "process.roles=broker,controller", "node.id=0", "controller.quorum.voters=0@"+n.HTTP,
		"listeners=PLAINTEXT://"+n.Address+",CONTROLLER://"+n.HTTP, "controller.listener.names=CONTROLLER",
		"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
		"share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
		"share.coordinator.state.topic.num.partitions=2", "transaction.max.timeout.ms=3600000", "log.roll.hours=24")
	c.Run("'%s' format -t 5L6g3nShT-eMCtK--X86sw -c %s", strings.Join(java(newestJars, "kafka.tools.StorageTool"), "' '"), file)
	n.LaunchCommand(java(newestJars, "kafka.Kafka", file))
	awaitInSync(c)
	return c
}

// work starts all clients on a cluster, lets them do something new, checks that they have missed nothing, and stops them.
func (s *shop) work(c *cluster, field string) {
	stopConnect := s.startConnect(c)
	s.pay(c, field)
	s.doJobs(c)
	c.Eventually("the sink has every line", func() bool {
		out, _ := os.ReadFile(filepath.Join(s.dir, "out"))
		return len(slices.Compact(slices.Sorted(slices.Values(strings.Fields(string(out)))))) == s.lines
	})
	c.Eventually("the topic has every line", func() bool {
		return len(slices.Compact(slices.Sorted(slices.Values(committed(c, "lines"))))) == s.lines
	})
	stopConnect()
}

// startConnect starts Java's Connect. It creates the connectors only the first time.
func (s *shop) startConnect(c *cluster) (stop func()) {
	var text string
	first := s.lines == 0
	s.lines += 10
	for n := range s.lines {
		text += fmt.Sprintf("line-%d\n", n)
	}
	in, address, file := filepath.Join(s.dir, "in"), harness.Address(), filepath.Join(s.dir, "worker.properties")
	c.Check(os.WriteFile(in, []byte(text), 0o600))
	properties := []string{"bootstrap.servers=" + c.Nodes[0].Address, "listeners=http://" + address, "group.id=java", "plugin.discovery=service_load",
		"key.converter=org.apache.kafka.connect.storage.StringConverter", "value.converter=org.apache.kafka.connect.storage.StringConverter",
		"offset.storage.partitions=1", "status.storage.partitions=1", "offset.flush.interval.ms=500", "scheduled.rebalance.max.delay.ms=0"}
	for kind, topic := range map[string]string{"config": "_connect-configs", "offset": "_connect-offsets", "status": "_connect-status"} {
		properties = append(properties, kind+".storage.topic="+topic, kind+".storage.replication.factor=1")
	}
	c.Check(os.WriteFile(file, []byte(strings.Join(properties, "\n")), 0o600))
	line := java("GREGOR_MIRROR_JARS", "org.apache.kafka.connect.cli.ConnectDistributed", file)
	worker := harness.Launch(c.T, exec.Command(line[0], line[1:]...))
	for name, config := range map[string]map[string]string{
		"source": {"connector.class": "FileStreamSource", "file": in, "topic": "lines"},
		"sink":   {"connector.class": "FileStreamSink", "file": filepath.Join(s.dir, "out"), "topics": "lines"},
	} {
		if first {
			harness.Retry(c.T, func() error { return connecttest.Call("PUT", "http://"+address+"/connectors/"+name+"/config", config) })
		}
	}
	return func() { _ = worker.Stop(harness.Patience) } // Java exits with the signal's status
}

// pay writes a record with a new Avro schema, and decodes all so far.
func (s *shop) pay(c *cluster, field string) {
	address := harness.Address()
	command := exec.Command(c.Binary, "registry", "--listen", address)
	command.Env = c.Environment()
	registry := harness.Launch(c.T, command)
	defer registry.Kill()
	c.Run(`echo '{"type":"record","name":"Payment","fields":[{"name":"%s","type":"int","default":0}]}' > payment.avsc`, field)
	c.Eventually("the registry answers", c.Succeeds("gregor schema register payments-value payment.avsc --registry http://"+address))
	c.Run(`gregor produce payments '{"%s":700}' --value-schema payment.avsc --registry http://%s`, field, address)
	s.payments++
	want := []string{`{"cents":700}`, `{"refunded_euros":700}`, `{"tax":700}`}[:s.payments]
	if got := strings.Fields(c.Run("gregor consume payments -e --decode schema --registry http://%s 2>/dev/null", address)); !slices.Equal(got, want) {
		c.Errorf("the payments are %q, want %q", got, want)
	}
}

// doJobs works off a share group's jobs, and leaves 15 new ones waiting.
func (s *shop) doJobs(c *cluster) {
	add := func(n int) {
		c.Run("seq %d %d | gregor produce jobs", s.jobs+1, s.jobs+n)
		s.jobs += n
	}
	add(10)
	worker := c.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(200*time.Millisecond))
	c.Eventually("all jobs are done", func() bool {
		ctx, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()
		for r := range worker.PollFetches(ctx).RecordsAll() {
			r.Ack(kgo.AckAccept)
			s.done[string(r.Value)]++
		}
		return len(s.done) == s.jobs
	})
	c.Check(worker.FlushAcks(c.Context()))
	worker.Close()
	add(15)
}

func (s *shop) repeats() (sum int) {
	for _, times := range s.done {
		sum += times - 1
	}
	return sum
}
