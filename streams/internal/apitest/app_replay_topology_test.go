package streams_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
)

// This file makes the topologies and inputs of TestEveryRunGivesTheSameResults. Values are numbers. Joins mix them, and
// windows add them up, so a wrong partner changes a result, but the order within a window does not.

const replayKeys = 8

type numbers = *streams.Stream[string, string]

func parseNumber(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

func mix(_, x, y string) string { return strconv.Itoa((31*parseNumber(x) + parseNumber(y)) % 100_003) }

func addUp(x, y string) string { return strconv.Itoa(parseNumber(x) + parseNumber(y)) }

func mixOptional(key string, x, y *string) string {
	orNone := func(v *string) string {
		if v == nil {
			return "7"
		}
		return *v
	}
	return mix(key, orNone(x), orNone(y))
}

// replayTopology builds a random topology, and describes it.
type replayTopology struct {
	random  *rand.Rand
	b       *streams.Builder
	steps   []string
	perCall time.Duration // how long each record of the topic "a" takes
}

func (g *replayTopology) choose(options ...string) string {
	chosen := options[g.random.IntN(len(options))]
	g.steps = append(g.steps, chosen)
	return chosen
}

func (g *replayTopology) rekey(s numbers) numbers {
	salt := g.random.IntN(1000)
	byValue := func(_, v string) string { return fmt.Sprint("k", (parseNumber(v)+salt)/3%replayKeys) }
	return streams.SelectKey(s, byValue).WithSerdes(plain, plain)
}

func (g *replayTopology) build(output string) {
	if g.choose("in memory", "on disk") == "on disk" {
		streams.WithDefaultBackend(diskstore.Pebble)(g.b)
	}
	s := stream(g.b, "a").Peek(func(_, _ string) { time.Sleep(g.perCall) })
	if g.choose("all records", "filtered") == "filtered" {
		s = s.Filter(func(_, v string) bool { return parseNumber(v)%5 > 0 })
	}
	g.cacheBeside(s.GroupByKey(), "first")
	s = g.joinTable(s)
	s = g.joinStream(s)
	grouped := g.rekey(s).Repartition().GroupByKey()
	g.cacheBeside(grouped, "last")
	results := g.addUpWindows(grouped)
	withWindow := func(w streams.Windowed[string]) string {
		return fmt.Sprintf("%s %d %d", w.Key, w.Start.UnixMilli(), w.End.UnixMilli())
	}
	streams.ToStreamWithKey(results, withWindow).To(topicOf(output))
}

func (g *replayTopology) cacheBeside(grouped *streams.GroupedStream[string, string], name string) {
	if cached := "a cache in the " + name + " tasks"; g.choose("no cache", cached) == cached {
		grouped.Count(counts(name).WithCaching()).ToStream().ForEach(func(string, int64) {})
	}
}

func (g *replayTopology) joinTable(s numbers) numbers {
	var table *streams.Table[string, string]
	switch g.choose("no table", "table", "repartitioned table", "table of sums", "cached sums") {
	case "no table":
		return s
	case "table":
		return streams.JoinStreamTable(g.rekey(s), streams.TableFrom(g.b, topicOf("rows"), kv("rows")), mix).WithSerdes(plain, plain)
	case "repartitioned table":
		next := func(key, _ string) string { return fmt.Sprint("k", (parseNumber(key[1:])+1)%replayKeys) }
		table = streams.SelectKey(stream(g.b, "rows"), next).ToTable(kv("rows"))
	case "cached sums":
		table = g.rekey(stream(g.b, "rows")).GroupByKey().Reduce(addUp, kv("rows").WithCaching())
	case "table of sums":
		table = g.rekey(stream(g.b, "rows")).GroupByKey().Reduce(addUp, kv("rows"))
	}
	if g.choose("looked up directly", "looked up by a new key") != "looked up directly" {
		s = g.rekey(s)
	}
	return streams.JoinStreamTable(s, table, mix).WithSerdes(plain, plain)
}

func (g *replayTopology) joinStream(s numbers) numbers {
	kind := g.choose("no second stream", "merge", "inner join", "left join", "outer join")
	if kind == "no second stream" {
		return s
	}
	other := stream(g.b, "b")
	if g.choose("second stream as it is", "second stream with new keys") != "second stream as it is" {
		other = g.rekey(other)
	}
	within := streams.Within(150 * time.Millisecond).WithGrace(0)
	switch kind {
	case "merge":
		return s.Merge(other)
	case "inner join":
		return streams.JoinStreams(g.rekey(s), other, within, mix)
	}
	if kind == "left join" {
		return streams.LeftJoinStreams(g.rekey(s), other, within, func(key, x string, y *string) string { return mixOptional(key, &x, y) })
	}
	return streams.OuterJoinStreams(g.rekey(s), other, within, mixOptional)
}

func (g *replayTopology) addUpWindows(grouped *streams.GroupedStream[string, string]) *streams.Table[streams.Windowed[string], string] {
	kind := g.choose("tumbling", "hopping", "sliding", "sessions")
	emit := g.choose("every update", "cached", "on close", "cached and suppressed")
	cached := emit == "cached" || emit == "cached and suppressed"
	var results *streams.Table[streams.Windowed[string], string]
	if kind == "sessions" {
		windows := grouped.WindowedBySession(streams.Sessions(60 * time.Millisecond).WithGrace(0))
		store := streams.NewSessionStore("sums", plain, plain)
		if emit == "on close" {
			windows = windows.EmitOnWindowClose()
		} else if cached {
			store = store.WithCaching()
		}
		results = streams.ReduceBySession(windows, addUp, store)
	} else {
		windows := map[string]*streams.WindowedStream[string, string]{
			"tumbling": grouped.WindowedBy(streams.Tumbling(500 * time.Millisecond).WithGrace(0)),
			"hopping":  grouped.WindowedBy(streams.Hopping(600*time.Millisecond, 200*time.Millisecond).WithGrace(0)),
			"sliding":  grouped.WindowedBySliding(streams.Sliding(100 * time.Millisecond).WithGrace(0)),
		}[kind]
		store := streams.NewWindowStore("sums", plain, plain)
		if emit == "on close" {
			windows = windows.EmitOnWindowClose()
		} else if cached {
			store = store.WithCaching()
		}
		results = streams.ReduceByWindow(windows, addUp, store)
	}
	if emit == "cached and suppressed" {
		return results.Suppress(streams.UntilWindowCloses(streams.BufferConfig{}))
	}
	return results
}

func buildReplay(b *streams.Builder, seed uint64, output string, perCall time.Duration) (steps []string) {
	g := &replayTopology{random: rand.New(rand.NewPCG(seed, 1)), b: b, perCall: perCall}
	g.build(output)
	return g.steps
}

type replayRecord struct {
	topic, key, value string
	at                time.Time
}

// replayInput returns about 20 seconds of records, in time order.
func replayInput(seed uint64, start time.Time) (records []replayRecord) {
	random := rand.New(rand.NewPCG(seed, 2))
	at := start
	for range 1000 {
		at = at.Add(time.Duration(1+random.IntN(40)) * time.Millisecond)
		topic := []string{"a", "a", "a", "b", "b", "rows"}[random.IntN(6)]
		records = append(records, replayRecord{topic, fmt.Sprint("k", random.IntN(replayKeys)), fmt.Sprint(random.IntN(10_000)), at})
	}
	return records
}
