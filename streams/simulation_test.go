package streams_test

import (
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
)

// These tests and those of batch_test.go run on a Simulation, which only the tests in this directory can reach.

// Without IdleTimeout, the partition of the first record would keep all windows open for ever.
func TestQuietPartitionReleasesWhatItHolds(t *testing.T) {
	t.Parallel()
	start := time.UnixMilli(0)
	topology := topologyOf(t, countBehindJoin)
	sim := streams.NewSimulation(t, rand.New(rand.NewPCG(1, 1)), topology, streams.Config{ApplicationID: "app"}, 2, start)
	defer sim.Close()
	sim.Write(engine.Message{Topic: "L", Partition: 0, Key: []byte("quiet"), Value: []byte("v")})
	for second := range int64(120) {
		for _, topic := range []string{"L", "R"} {
			sim.Write(engine.Message{Topic: topic, Partition: 1, Key: fmt.Append(nil, second), Value: []byte("v"), Timestamp: 1000 * second})
		}
		for range 5 {
			sim.Step(ms(200))
		}
	}
	results := sim.Read("out")
	if len(results) < 20 || string(results[0].Value) != "6" {
		t.Errorf("got %d windows, which begin with %v", len(results), results[:min(len(results), 1)])
	}
}

// The producer of one partition pauses for 40 seconds, and then sends what it has buffered.
func TestPausedPartitionGivesWayOnlyIfTheNextWindowIsDue(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]streams.TimeWindows{
		"within its grace period": streams.Tumbling(10 * time.Second).WithGrace(time.Minute),
		"within its size":         streams.Tumbling(100 * time.Second).WithGrace(0),
		"due":                     streams.Tumbling(10 * time.Second).WithGrace(0),
	} {
		topology := topologyOf(t, func(b *streams.Builder) {
			windows := stream(b, "in").GroupByKey().WindowedBy(streams.Hopping(10*time.Second,
				5*time.Second).WithGrace(0)).EmitOnWindowClose()
			counted := streams.CountByWindow(windows, streams.NewWindowStore("first", plain, serde.Int64)).ToStream()
			texts := streams.Map(counted, func(_ streams.Windowed[string], n int64) (string, string) { return "all", fmt.Sprint(n) })
			texts.To(topicOf("out"))
			streams.ReduceByWindow(texts.GroupByKey().WindowedBy(next), addUp, streams.NewWindowStore("second", plain, plain))
		})
		var log deployLog
		config := streams.Config{ApplicationID: "app", Logger: log.logger(t)}
		sim := streams.NewSimulation(t, rand.New(rand.NewPCG(1, 1)), topology, config, 2, time.UnixMilli(0))
		var sent [2]int64
		for second := range int64(90) {
			for p := range sent {
				for isPaused := p == 1 && second > 22 && second < 62; !isPaused && sent[p] <= second; sent[p]++ {
					sim.Write(engine.Message{Topic: "in", Partition: int32(p), Key: fmt.Append(nil, p), Value: []byte("v"), Timestamp: 1000 * sent[p]})
				}
			}
			for range 5 {
				sim.Step(ms(200))
			}
		}
		sim.Close()
		isIncomplete := slices.ContainsFunc(sim.Read("out"), func(r *kgo.Record) bool { return string(r.Value) != "10" })
		if isTold := log.has("after a pause"); isIncomplete != (name == "due") || isTold != isIncomplete {
			t.Errorf("%s: windows are incomplete: %v; the log says so: %v", name, isIncomplete, isTold)
		}
	}
}

func countBehindJoin(b *streams.Builder) {
	within := streams.JoinWindow{Before: time.Second, After: 3 * time.Second, Grace: 2 * time.Second}
	joined := streams.LeftJoinStreams(stream(b, "L"), stream(b, "R"), within, func(_, l string, _ *string) string { return l })
	rekeyed := streams.SelectKey(joined, func(_, _ string) string { return "all" }).WithSerdes(plain, plain)
	windows := rekeyed.GroupByKey().WindowedBy(streams.Tumbling(5 * time.Second).WithGrace(0)).EmitOnWindowClose()
	counted := streams.CountByWindow(windows, streams.NewWindowStore("counts", plain, serde.Int64)).ToStream()
	streams.Map(counted, func(w streams.Windowed[string], n int64) (string, string) { return w.Key, fmt.Sprint(n) }).To(topicOf("out"))
}

func addUp(x, y string) string { return strconv.Itoa(atoi(x) + atoi(y)) }

var plain = serde.String

func topicOf(name string) streams.Topic[string, string] { return streams.NewTopic(name, plain, plain) }

func stream(b *streams.Builder, name string) *streams.Stream[string, string] {
	return streams.StreamFrom(b, topicOf(name))
}

func kv(name string) streams.KVStore[string, string] { return streams.NewKVStore(name, plain, plain) }

func topologyOf(t *testing.T, build func(*streams.Builder)) *streams.Topology {
	b := streams.NewBuilder()
	build(b)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return topology
}

func ms(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func atoi(v string) int {
	n, err := strconv.Atoi(v)
	if err != nil {
		panic(err)
	}
	return n
}

func printed(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

// deployLog keeps the log of an instance.
type deployLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *deployLog) logger(t *testing.T) *slog.Logger {
	return slog.New(slog.NewTextHandler(io.MultiWriter(l, t.Output()), nil))
}

func (l *deployLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *deployLog) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}
