//go:build integration && slips

package operations

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/buckets/buckettest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness"
)

// topicKinds has the configs of the topics in TestSlipsAreUndone. Kafka refuses to trim a topic that is only compacted.
var topicKinds = map[string]string{
	"plain":     "-c max.message.bytes=500000",
	"compacted": "-c cleanup.policy=compact,delete -c min.cleanable.dirty.ratio=0",
	"tiered":    "-c remote.storage.enable=true -c local.retention.bytes=1",
	"indexed":   "-c key.index.enable=true",
	"timed":     "-c timed.delivery.enable=true",
}

// slips is a cluster whose topics are deleted, trimmed and expired with Kafka's tools.
type slips struct {
	ledger
	fault    string
	kills    int
	store    *buckettest.Server
	admin    *kadm.Client
	topics   []string
	restored map[string][]string // the topics with each one's trimmed and expired records
}

// TestSlipsAreUndone takes five kinds of topics through three slips, while producers write to them.
func TestSlipsAreUndone(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"no-fault", "dead-node", "kill-one", "kill-all"} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			s := startSlips(t, fault)
			s.undoDeletion()
			s.undoTrim()
			s.undoRetention()
			if fault == "dead-node" {
				s.Nodes[0].Start()
			}
			s.AwaitHealthy()
			s.expectAll()
		})
	}
}

func startSlips(t *testing.T, fault string) *slips {
	c := newCluster(t)
	s := &slips{ledger: ledger{cluster: c, sent: map[string]sentRecord{}}, fault: fault, store: buckettest.Start(t, "s3"),
		topics: slices.Sorted(maps.Keys(topicKinds)), restored: map[string][]string{}}
	c.Env = slices.Clone(buckettest.Environment)
	flags := []string{"--bucket", s.store.URL}
	for _, setting := range []string{
		"auto.create.topics.enable=false", "group.initial.rebalance.delay.ms=0", "log.cleaner.backoff.ms=500",
		"log.retention.check.interval.ms=500", "remote.log.manager.task.interval.ms=500",
		"group.share.min.heartbeat.interval.ms=500", "group.share.heartbeat.interval.ms=500",
		"offsets.topic.num.partitions=3", "share.coordinator.state.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
	} {
		flags = append(flags, "--set", setting)
	}
	c.Add(flags...).Start()
	for range 2 {
		c.Add(append(slices.Clone(flags), "--join", c.Nodes[0].Address)...).Start()
	}
	c.AwaitHealthy()
	s.seeds = c.Addresses()
	client := c.Client()
	c.Cleanup(client.Close)
	s.admin = kadm.NewClient(client)
	for topic, configs := range topicKinds {
		c.Run("gregor topic create %s -p %d -r 3 -c internal.segment.bytes=10000 %s", topic, slipPartitions, configs)
	}
	return s
}

// fill writes until the compacted topic has holes, and the tiered one has records that are only in the bucket.
func (s *slips) fill() {
	ends := s.offsets(latestOffset, "tiered")
	records := newRecords(150)
	var superseded []*kgo.Record
	for _, r := range records {
		if r.Topic == "compacted" {
			superseded = append(superseded, &kgo.Record{Topic: r.Topic, Key: r.Key, Value: fmt.Append(nil, "old-", harness.Unique())})
		}
	}
	s.write(superseded, mayExist)
	s.write(records, mustExist)
	s.Eventually("records are compacted", func() bool {
		return strings.Count(output(s.cluster, "gregor consume compacted -e"), "old-") < len(superseded)
	})
	s.awaitBeyond(earliestLocalOffset, ends, 1)
}

// The special timestamps of ListOffsets.
const latestOffset, earliestOffset, earliestLocalOffset = -1, -2, -4

func (s *slips) offsets(timestamp int64, topics ...string) (listed kadm.ListedOffsets) {
	harness.Retry(s.T, func() (err error) {
		if listed, err = s.admin.ListOffsetsAfterMilli(s.Context(), timestamp, topics...); err != nil {
			return err
		}
		return listed.Error()
	})
	return listed
}

// awaitBeyond waits until an offset of each partition has passed an earlier one by some distance.
func (s *slips) awaitBeyond(timestamp int64, earlier kadm.ListedOffsets, distance int64) {
	harness.Retry(s.T, func() (err error) {
		s.offsets(timestamp, slices.Collect(maps.Keys(earlier))...).Each(func(o kadm.ListedOffset) {
			if want := earlier[o.Topic][o.Partition].Offset + distance; o.Offset < want {
				err = fmt.Errorf("the offset for the timestamp %d is %+v, want %d", timestamp, o, want)
			}
		})
		return err
	})
}

// kill is called after each step of a slip and its undoing.
func (s *slips) kill() {
	switch s.kills++; s.fault {
	case "kill-one":
		victim := s.Nodes[(s.kills+s.kills/3)%3] // each node gets each step
		victim.Kill()
		victim.Start()
	case "kill-all":
		for _, n := range s.Nodes {
			n.Kill()
		}
		startAll(s.cluster)
	}
}

// commit makes a slip while two transactions are open and delayed records are pending. One transaction commits afterwards.
func (s *slips) commit(slip func()) {
	var ends []func(bool) error
	for _, id := range []string{"commits", "aborts"} {
		client := s.producer(id)
		defer client.Close()
		end, err := s.begin(client)
		s.Check(err)
		ends = append(ends, end)
	}
	s.writeDelayed()
	slip()
	s.Check(ends[0](true))
	s.Check(ends[1](false))
	s.kill()
}

func (s *slips) runTool(class, format string, arguments ...any) {
	s.Run("%s --bootstrap-server $GREGOR_BOOTSTRAP %s", javaTool(class), fmt.Sprintf(format, arguments...))
}

// restore restores all entries that have not been restored yet, side by side. Each topic must have one with the cause.
func (s *slips) restore(cause wire.TrashCause) {
	holds := strings.HasPrefix(s.fault, "kill")
	s.store.Stalled.Store(holds) // so that the kill finds the tiered topic's restore running
	commands, covered := map[string]*harness.Process{}, map[string]bool{}
	for _, e := range trashEntries(s.cluster) {
		if e.Restore != nil {
			continue
		}
		if e.Cause != cause || e.Gone != "" || e.Lacking != nil {
			s.Fatalf("want a whole entry with the cause %s, got %+v", cause, e)
		}
		command := exec.Command(s.Binary, "trash", "restore", e.ID, "--timeout", "100s")
		command.Env = s.Environment()
		commands[e.ID], covered[e.Topic] = harness.Launch(s.T, command), true
		if cause != wire.TopicDeleted {
			s.restored[e.Topic] = append(s.restored[e.Topic], e.Topic+"-restored-"+e.ID)
		}
	}
	if len(covered) != len(s.topics) {
		s.Fatalf("only these topics have new entries: %v", covered)
	}
	if holds {
		s.Eventually("all restores have begun", func() bool {
			return !slices.ContainsFunc(trashEntries(s.cluster), func(e wire.TrashEntry) bool { return commands[e.ID] != nil && e.Restore == nil })
		})
		s.kill()
		s.store.Stalled.Store(false)
	}
	for id, command := range commands {
		s.Eventually("the restore of "+id+" has ended", func() bool { return !command.Running() })
		s.Logf("$ gregor trash restore %s\n%s", id, command.Log())
		s.Check(command.Err())
	}
	s.kill()
}

func (s *slips) expectAll() {
	for _, topic := range s.topics {
		harness.Retry(s.T, func() error { return s.check(topic, s.restored[topic]) })
	}
}

// describe returns what a deleted topic must get back, besides its records.
func (s *slips) describe() (text string) {
	harness.Retry(s.T, func() error {
		var lines []string
		resources, err := s.admin.DescribeTopicConfigs(s.Context(), s.topics...)
		for _, r := range resources {
			if r.Err != nil {
				return r.Err
			}
			for _, config := range r.Configs {
				lines = append(lines, fmt.Sprintln(r.Name, config.Key, config.MaybeValue(), config.Source))
			}
		}
		if err != nil {
			return err
		}
		positions, err := s.admin.FetchOffsets(s.Context(), "idle")
		positions.Each(func(o kadm.OffsetResponse) { lines = append(lines, fmt.Sprintln("idle", o.Topic, o.Partition, o.At)) })
		slices.Sort(lines)
		text = strings.Join(lines, "")
		return err
	})
	return text
}

func (s *slips) undoDeletion() {
	s.Run("gregor config set --group workers share.auto.offset.reset=earliest share.isolation.level=read_committed")
	groups := []javaGroup{
		s.startGroup("readers", "ConsoleConsumer", "--from-beginning --isolation-level read_committed --include '"+strings.Join(s.topics, "|")+
			"' --command-property auto.commit.interval.ms=200 --command-property heartbeat.interval.ms=500", s.topics...),
		s.startGroup("workers", "ConsoleShareConsumer", "--topic plain", "plain"),
	}
	s.fill()
	ends := s.offsets(latestOffset, s.topics...)
	s.Check(s.admin.CommitAllOffsets(s.Context(), "idle", ends.Offsets()))
	s.Eventually("the group has committed", s.Succeeds("gregor group describe readers | grep -x 'lag *0'"))
	s.Eventually("the share group has acknowledged", s.Succeeds("gregor group describe workers | grep -x 'lag *0'"))
	early := []map[string]int{s.awaitAll(groups[0]), s.awaitAll(groups[1])}
	described := s.describe()

	stop := s.startLoad()
	if s.fault == "dead-node" {
		s.Nodes[0].Kill()
		for _, topic := range s.topics {
			awaitPartitions(s.cluster, topic, "the dead node is out of sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 2 })
		}
	}
	s.awaitBeyond(latestOffset, ends, 3)
	s.commit(func() { s.runTool("TopicCommand", "--delete --topic '%s'", strings.Join(s.topics, "|")) })
	s.restore(wire.TopicDeleted)
	stop()

	s.expectAll()
	if now := s.describe(); now != described {
		s.Errorf("the configs and positions are\n%s\nwant\n%s", now, described)
	}
	for i, g := range groups {
		counts := s.awaitAll(g)
		for value, n := range early[i] {
			if strings.HasPrefix(value, "value-") && counts[value] != n {
				s.Fatalf("%s has started over, and got %s again: %+v", g.name, value, s.snapshot()[value])
			}
		}
		g.process.Kill()
	}
}

func (s *slips) undoTrim() {
	var partitions []string
	for _, topic := range s.topics {
		for n := range slipPartitions {
			partitions = append(partitions, fmt.Sprintf(`{"topic":%q,"partition":%d,"offset":-1}`, topic, n))
		}
	}
	s.Check(os.WriteFile(s.Home+"/trim.json", fmt.Appendf(nil, `{"version":1,"partitions":[%s]}`, strings.Join(partitions, ",")), 0o600))
	s.awaitBeyond(earliestLocalOffset, s.offsets(earliestOffset, "tiered"), 1)
	stop := s.startLoad()
	s.commit(func() {
		ends := s.offsets(latestOffset, s.topics...)
		s.runTool("DeleteRecordsCommand", "--offset-json-file trim.json")
		s.awaitBeyond(earliestOffset, ends, 0)
	})
	s.restore(wire.RecordsTrimmed)
	stop()
	s.expectAll()
}

func (s *slips) undoRetention() {
	s.fill()
	stop := s.startLoad()
	var ends kadm.ListedOffsets
	s.commit(func() {
		ends = s.offsets(latestOffset, s.topics...)
		for _, topic := range s.topics {
			s.runTool("ConfigCommand", "--alter --topic %s --add-config retention.ms=1", topic)
		}
	})
	s.awaitBeyond(earliestOffset, ends, 0)
	for _, topic := range s.topics {
		s.Run("gregor topic alter %s -c retention.ms=-1 --timeout 100s", topic)
	}
	s.restore(wire.RetentionShortened)
	stop()
	for _, e := range trashEntries(s.cluster) {
		if e.Restore == nil { // a leader had not applied the longer retention yet
			s.Run("gregor trash restore %s --timeout 100s", e.ID)
			s.restored[e.Topic] = append(s.restored[e.Topic], e.Topic+"-restored-"+e.ID)
		}
	}
}

// A consumer creates its deleted topic again, and has the position 0 there. It must not keep that in the restored topic.
func TestSlipIsUndoneAfterAutomaticCreation(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--set", "group.initial.rebalance.delay.ms=0", "--set", "offsets.topic.num.partitions=1")
	l := &ledger{cluster: c, seeds: c.Addresses()}
	c.Run("gregor topic create orders -p 1 && gregor produce orders before")
	var groups []javaGroup
	for _, protocol := range []string{"classic", "consumer"} {
		groups = append(groups, l.startGroup(protocol, "ConsoleConsumer", "--topic orders --from-beginning --command-property metadata.max.age.ms=300000 "+
			"--command-property auto.commit.interval.ms=200 --command-property group.protocol="+protocol))
	}
	awaitCommitted := func(offset int) {
		for _, g := range groups {
			c.Eventually(g.name+" has committed", c.Succeeds(fmt.Sprintf("gregor group describe %s | grep -E '^orders +0 +%d '", g.name, offset)))
		}
	}
	awaitCommitted(1)
	undo := c.Find(c.Run("gregor topic delete orders"), `gregor trash restore \w+`)
	awaitCommitted(0)
	c.Find(runRefused(c, undo), "--replace")
	c.Run("%s --replace --timeout 100s && gregor produce orders after", undo)
	awaitCommitted(2)
	for _, g := range groups {
		c.Eventually(g.name+" has got the new record", func() bool { return strings.Contains(g.process.Log(), "after") })
		if got := g.process.Log(); strings.Count(got, "before") != 1 {
			t.Errorf("the group %s has got %q", g.name, got)
		}
	}
}
