package streams_test

import (
	"context"
	"hash/crc32"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/streamstest"
)

// notRepeatable matches the recordings whose results depend on more than the input and the changelogs: on the wall
// clock, on a store without a changelog, on the order of reads, or on the fields of a processor.
var notRepeatable = regexp.MustCompile(`wall.clock|op/unlogged|lru|proc/cancels`)

// An exactly-once app runs the recorded topologies on a real node. At random points, it restarts with the same state
// directory, an older one or none. Its results must be those of an undisturbed run.
//
// Each round runs another eighth of the topologies.
func TestRestartsDoNotChangeResults(t *testing.T) {
	t.Parallel()
	var running sync.WaitGroup
	defer running.Wait()
	slots := make(chan struct{}, 8) // the apps mostly wait
	chosen := func(name string, seed int) bool {
		return seed < rounds && (int(crc32.ChecksumIEEE([]byte(name)))+seed)%8 == 0 && !notRepeatable.MatchString(name)
	}
	read(t, "../../testdata/java-4.4-rocksdb.jsonl.gz", chosen, func(r recording) {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(r.Name, func(t *testing.T) { runWithRestarts(t, r) })
		})
	})
}

func runWithRestarts(t *testing.T, r recording) {
	random := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(r.Name))), uint64(r.Seed)))
	onDisk := random.IntN(3) > 0
	build := func(b *streams.Builder) {
		if onDisk {
			streams.WithDefaultBackend(diskstore.Pebble)(b)
		}
		recorded[family(r.Name)](b, r.Name)
	}
	config := streams.Config{ApplicationID: "app", Errors: errorHandlers(r.Name), CommitInterval: time.Microsecond,
		EmitInterval: -1, DiskStoreMemory: 8 << 20, GroupProtocol: streams.GroupProtocol(random.IntN(2))}
	topology := topologyOf(t, build)
	undisturbed := streamstest.NewDriver(t, topology, streamstest.WithConfig(config))
	steps := slices.DeleteFunc(r.Steps, func(s step) bool { return s.Topic == "" })
	topics := map[string]int32{"out": 1, "other": 1}
	for _, topic := range raw(undisturbed).Sources() {
		if !strings.HasPrefix(topic, "app-") {
			topics[topic] = 1
		}
	}
	for _, s := range steps {
		topics[s.Topic] = 1
	}
	c := startCluster(t, topics)

	dirs := []string{t.TempDir(), t.TempDir()}
	config.StateDir = dirs[0]
	app := c.run(config, build)
	restarts := random.Perm(len(steps))[:4]
	hasOneInput := len(raw(undisturbed).Sources()) == 1
	hasGlobals := strings.Contains(topology.Describe(), "for global store")
	for i, s := range steps {
		if slices.Contains(restarts, i) {
			c.waitUntilCommitted(app)
			app.close()
			config.StateDir = append(dirs, t.TempDir())[random.IntN(3)]
			app = c.run(config, build)
		}
		c.check(nil, feed(undisturbed, s))
		offset := c.sendStep(s)
		if !hasOneInput { // this determines the order
			c.waitUntilCommitted(app)
		}
		if hasGlobals {
			app.waitForGlobalRecord(topology, s.Topic, offset)
		}
	}
	c.waitUntilCommitted(app)
	if got, want := c.committedResults(), results(undisturbed); !slices.EqualFunc(got, want, sameResult) {
		t.Errorf("seed %d, restarts before the steps %v\n got %v\nwant %v", r.Seed, restarts, got, want)
	}
}

func (c *cluster) sendStep(s step) (offset int64) {
	r := &kgo.Record{Topic: s.Topic, Timestamp: time.UnixMilli(s.Time)}
	if s.Key != nil {
		r.Key = []byte(*s.Key)
	}
	if s.Value != nil {
		r.Value = []byte(*s.Value)
	}
	c.check(c.client.ProduceSync(c.t.Context(), r).First())
	return r.Offset
}

// waitForGlobalRecord waits until a record has been processed, if its topic is that of a global store.
func (r *instance) waitForGlobalRecord(topology *streams.Topology, topic string, offset int64) {
	source := regexp.MustCompile(`generate tasks\)\s+Source: (\S+) \(topics: \[` + topic + `\]`).FindStringSubmatch(topology.Describe())
	waitUntil(r.t, "the global store", func() bool {
		return source == nil || slices.ContainsFunc(r.app.Metrics().Tasks[0].Nodes, func(n streams.NodeMetrics) bool {
			return n.Name == source[1] && n.Processed > offset
		})
	})
}

// waitUntilCommitted waits until an application's only instance has committed all input, and that of its internal topics.
func (c *cluster) waitUntilCommitted(r *instance) {
	c.t.Helper()
	waitUntil(c.t, "the commit of all input", func() bool {
		if r.app.State() == streams.StateFailed {
			c.t.Fatal(r.wantFailure())
		}
		m := r.app.Metrics()
		for _, task := range m.Tasks {
			for _, in := range task.Inputs {
				ends, err := c.admin.ListEndOffsets(c.t.Context(), in.Topic)
				if end, ok := ends.Lookup(in.Topic, in.Partition); err != nil || !ok || end.Err != nil || in.Committed < end.Offset {
					return false
				}
			}
		}
		return len(m.Tasks) > 0 && len(m.Restoring) == 0
	})
}

// committedResults returns the committed records in "out".
func (c *cluster) committedResults() (all []result) {
	end := c.sendStep(step{Topic: "out"})
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	c.check(nil, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for {
		fetches := client.PollFetches(ctx)
		c.check(nil, fetches.Err())
		for r := range fetches.RecordsAll() {
			if r.Offset == end {
				return all
			}
			all = append(all, result{text(r.Key), text(r.Value), r.Timestamp.UnixMilli()})
		}
	}
}
