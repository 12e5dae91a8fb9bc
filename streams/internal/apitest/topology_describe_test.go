package streams_test

import (
	"bufio"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// The expected descriptions were printed by Apache Kafka 4.4 for the same calls. An application can move between Java
// and Go only if the names of its nodes, stores and topics are the same.
func TestDescribeMatchesJava(t *testing.T) {
	want := descriptions(t)
	for name, build := range described {
		t.Run(name, func(t *testing.T) {
			b := streams.NewBuilder()
			build(b)
			topology, err := b.Build()
			if err != nil {
				t.Fatal(err)
			}
			// Java prints the stores of a node in arbitrary order.
			if got, want := sortStores(topology.Describe()), sortStores(want[name]); got != want {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
	for name := range want {
		if described[name] == nil {
			t.Errorf("no topology named %q", name)
		}
	}
}

var storeList = regexp.MustCompile(`\(stores: \[[^\]]*`)

func sortStores(description string) string {
	return storeList.ReplaceAllStringFunc(description, func(list string) string {
		head, names, _ := strings.Cut(list, "[")
		all := strings.Split(names, ", ")
		slices.Sort(all)
		return head + "[" + strings.Join(all, ", ")
	})
}

func descriptions(t *testing.T) map[string]string {
	f, err := os.Open("../../testdata/descriptions.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	all, name := map[string]string{}, ""
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if n, ok := strings.CutPrefix(lines.Text(), "# "); ok {
			name = n
			continue
		}
		all[name] += lines.Text() + "\n"
	}
	return all
}

var plain = serde.String

func topicOf(name string) streams.Topic[string, string] { return streams.NewTopic(name, plain, plain) }

func stream(b *streams.Builder, name string) *streams.Stream[string, string] {
	return streams.StreamFrom(b, topicOf(name))
}

func table(b *streams.Builder, name string, opts ...streams.Option) *streams.Table[string, string] {
	return streams.TableFrom(b, topicOf(name), opts...)
}

func yes(_, _ string) bool                         { return true }
func value(_, v string) string                     { return v }
func same(v string) string                         { return v }
func last(_, v string) string                      { return v }
func first(_, a, _ string) string                  { return a }
func start() string                                { return "" }
func bothValues(_, v string) (string, string)      { return v, v }
func firstOf(_ string, a string, _ *string) string { return a }
func firstOfTwo(_ string, a, _ *string) string     { return *a }
func own(_, v string) (string, bool)               { return v, true }

func kv(name string) streams.KVStore[string, string] { return streams.NewKVStore(name, plain, plain) }
func counts(name string) streams.KVStore[string, int64] {
	return streams.NewKVStore(name, plain, serde.Int64)
}
func windowKey(w streams.Windowed[string]) string { return w.Key }

func toOut[V any](t *streams.Table[string, V], topic string) {
	end(t.ToStream(), topic)
}

// end writes a stream to a topic. The serde of its values does not matter here.
func end[V any](s *streams.Stream[string, V], topic string) {
	s.To(streams.NewTopic(topic, plain, serde.JSON[V]()))
}

func endWindows[V any](t *streams.Table[streams.Windowed[string], V]) {
	end(streams.ToStreamWithKey(t, windowKey), "out")
}

type passing struct {
	c *streams.ProcessorContext[string, string]
}

func (p *passing) Init(c *streams.ProcessorContext[string, string]) error { p.c = c; return nil }
func (p *passing) Process(r streams.Record[string, string]) error         { return p.c.Forward(r) }

func pass() streams.Processor[string, string, string, string] { return &passing{} }

type unchanged struct{}

func (unchanged) Init(*streams.ProcessorContext[string, string]) error { return nil }
func (unchanged) Transform(_ string, row *string) (*string, error)     { return row, nil }

var within = streams.Within(ms(10)).WithGrace(0)

var described = map[string]func(b *streams.Builder){
	"stateless": func(b *streams.Builder) {
		s := stream(b, "in").Filter(yes).FilterNot(yes).Peek(func(_, _ string) {})
		s = streams.FlatMapValues(streams.MapValues(s, same), func(v string, emit func(string)) { emit(v) })
		m := streams.FlatMap(streams.Map(s, bothValues), func(k, v string, emit func(string, string)) { emit(k, v) })
		streams.SelectKey(m, value).To(topicOf("out"))
		s.ForEach(func(_, _ string) {})
		s.Print(os.Stderr, "")
		s.Merge(stream(b, "in2")).To(topicOf("out2"))
	},
	"stateless-named": func(b *streams.Builder) {
		s := streams.MapValues(stream(b, "in").Filter(yes, streams.WithName("f")), same, streams.WithName("m"))
		streams.SelectKey(s, value, streams.WithName("sk")).To(topicOf("out"), streams.WithName("sink"))
	},
	"split": func(b *streams.Builder) {
		p := stream(b, "in").Split()
		one, two, rest := p.Branch(yes), p.Branch(yes), p.DefaultBranch()
		rest.To(topicOf("out0"))
		one.To(topicOf("out1"))
		two.To(topicOf("out2"))
	},
	"split-named": func(b *streams.Builder) {
		p := stream(b, "in").Split(streams.WithName("s-"))
		x, rest := p.Branch(yes, streams.WithName("x")), p.DefaultBranch(streams.WithName("rest"))
		x.To(topicOf("o1"))
		rest.To(topicOf("o2"))
	},
	"same-topic-twice": func(b *streams.Builder) {
		stream(b, "in").To(topicOf("o1"))
		streams.MapValues(stream(b, "in"), same).To(topicOf("o2"))
	},
	"two-topics": func(b *streams.Builder) {
		streams.StreamFromTopics(b, []streams.Topic[string, string]{topicOf("y"), topicOf("x")}).To(topicOf("out"))
	},
	"pattern": func(b *streams.Builder) {
		streams.StreamFromPattern(b, regexp.MustCompile("in-.*"), topicOf("")).To(topicOf("out"))
	},
	"repartition":       func(b *streams.Builder) { stream(b, "in").Repartition().To(topicOf("out")) },
	"repartition-named": func(b *streams.Builder) { stream(b, "in").Repartition(streams.WithName("rep")).To(topicOf("out")) },
	"count":             func(b *streams.Builder) { toOut(stream(b, "in").GroupByKey().Count(counts("")), "out") },
	"count-default": func(b *streams.Builder) {
		toOut(stream(b, "in").GroupByKey().Count(streams.KVStore[string, int64]{}), "out")
	},
	"count-named": func(b *streams.Builder) {
		toOut(stream(b, "in").GroupByKey().Count(counts("st"), streams.WithName("c")), "out")
	},
	"groupBy-count":       func(b *streams.Builder) { toOut(streams.GroupBy(stream(b, "in"), value).Count(counts("")), "out") },
	"groupBy-count-store": func(b *streams.Builder) { toOut(streams.GroupBy(stream(b, "in"), value).Count(counts("st")), "out") },
	"groupBy-named-count": func(b *streams.Builder) {
		toOut(streams.GroupBy(stream(b, "in"), value, streams.WithName("g")).Count(counts("")), "out")
	},
	"groupBy-named-two": func(b *streams.Builder) {
		g := streams.GroupBy(stream(b, "in"), value, streams.WithName("g"))
		toOut(g.Count(counts("")), "o1")
		toOut(g.Reduce(last, kv("")), "o2")
	},
	"groupBy-two": func(b *streams.Builder) {
		g := streams.GroupBy(stream(b, "in"), value)
		toOut(g.Count(counts("")), "o1")
		toOut(g.Reduce(last, kv("")), "o2")
	},
	"reduce-aggregate": func(b *streams.Builder) {
		g := stream(b, "in").GroupByKey()
		toOut(g.Reduce(last, kv("")), "o1")
		toOut(streams.Aggregate(g, start, first, kv("")), "o2")
	},
	"windows-count": func(b *streams.Builder) {
		endWindows(streams.CountByWindow(stream(b, "in").GroupByKey().WindowedBy(streams.Tumbling(ms(10)).WithGrace(0)),
			streams.NewWindowStore("", plain, serde.Int64)))
	},
	"windows-reduce": func(b *streams.Builder) {
		endWindows(streams.ReduceByWindow(stream(b, "in").GroupByKey().WindowedBy(streams.Tumbling(ms(10)).WithGrace(0)), last,
			streams.NewWindowStore("", plain, plain)))
	},
	"sliding-count": func(b *streams.Builder) {
		endWindows(streams.CountByWindow(stream(b, "in").GroupByKey().WindowedBySliding(streams.Sliding(ms(10)).WithGrace(0)),
			streams.NewWindowStore("", plain, serde.Int64)))
	},
	"sliding-aggregate": func(b *streams.Builder) {
		endWindows(streams.AggregateByWindow(stream(b, "in").GroupByKey().WindowedBySliding(streams.Sliding(ms(10)).WithGrace(0)), start,
			first, streams.NewWindowStore("", plain, plain)))
	},
	"sessions-count": func(b *streams.Builder) {
		endWindows(streams.CountBySession(stream(b, "in").GroupByKey().WindowedBySession(streams.Sessions(ms(10)).WithGrace(0)),
			streams.NewSessionStore("", plain, serde.Int64)))
	},
	"sessions-reduce": func(b *streams.Builder) {
		endWindows(streams.ReduceBySession(stream(b, "in").GroupByKey().WindowedBySession(streams.Sessions(ms(10)).WithGrace(0)), last,
			streams.NewSessionStore("", plain, plain)))
	},
	"cogroup": func(b *streams.Builder) {
		g := streams.GroupBy(stream(b, "L"), value)
		c := streams.CogroupWith(streams.Cogroup(g, first), stream(b, "R").GroupByKey(), first)
		toOut(c.Aggregate(start, kv("")), "out")
	},
	"cogroup-windows-named": func(b *streams.Builder) {
		g := stream(b, "L").GroupByKey()
		c := streams.CogroupWith(streams.Cogroup(g, first), stream(b, "R").GroupByKey(), first)
		endWindows(streams.AggregateCogroupByWindow(c, streams.Tumbling(ms(10)).WithGrace(0), start,
			streams.NewWindowStore("st", plain, plain), streams.WithName("n")))
	},
	"table":       func(b *streams.Builder) { toOut(table(b, "in"), "out") },
	"table-store": func(b *streams.Builder) { toOut(table(b, "in", kv("st")), "out") },
	"table-ops": func(b *streams.Builder) {
		toOut(streams.MapTableValues(table(b, "in").Filter(yes).FilterNot(yes), last), "out")
	},
	"table-ops-stored": func(b *streams.Builder) {
		toOut(streams.MapTableValues(table(b, "in").Filter(yes, kv("f")), last, streams.WithName("mv"), kv("m")), "out")
	},
	"table-ops-unnamed-materialized": func(b *streams.Builder) {
		toOut(streams.MapTableValues(table(b, "in").Filter(yes, kv("")), last, kv("")), "out")
	},
	"toTable":         func(b *streams.Builder) { toOut(stream(b, "in").ToTable(), "out") },
	"toTable-rekeyed": func(b *streams.Builder) { toOut(streams.SelectKey(stream(b, "in"), value).ToTable(), "out") },
	"toTable-named": func(b *streams.Builder) {
		toOut(streams.SelectKey(stream(b, "in"), value).ToTable(streams.WithName("tt"), kv("st")), "out")
	},
	"table-groupBy": func(b *streams.Builder) {
		toOut(streams.GroupTableBy(table(b, "in"), bothValues).Count(counts("")), "out")
	},
	"table-groupBy-named": func(b *streams.Builder) {
		toOut(streams.GroupTableBy(table(b, "in"), bothValues, streams.WithName("g")).Reduce(last, last, kv("st"), streams.WithName("r")), "out")
	},
	"table-groupBy-aggregate": func(b *streams.Builder) {
		toOut(streams.AggregateTable(streams.GroupTableBy(table(b, "in"), bothValues), start, first, first, kv("")), "out")
	},
	"table-groupBy-reduce": func(b *streams.Builder) {
		toOut(streams.GroupTableBy(table(b, "in"), bothValues).Reduce(last, last, kv("")), "out")
	},
	"suppress": func(b *streams.Builder) {
		t := streams.CountByWindow(stream(b, "in").GroupByKey().WindowedBy(streams.Tumbling(ms(10)).WithGrace(0)),
			streams.NewWindowStore("", plain, serde.Int64))
		endWindows(t.Suppress(streams.UntilWindowCloses(streams.BufferConfig{})))
	},
	"suppress-named": func(b *streams.Builder) {
		toOut(table(b, "in").Suppress(streams.UntilTimeLimit(ms(5), streams.BufferConfig{}), streams.WithName("sup")), "out")
	},
	"ss-inner": func(b *streams.Builder) {
		end(streams.JoinStreams(stream(b, "L"), stream(b, "R"), within, first), "out")
	},
	"ss-left": func(b *streams.Builder) {
		end(streams.LeftJoinStreams(stream(b, "L"), stream(b, "R"), within, firstOf), "out")
	},
	"ss-outer": func(b *streams.Builder) {
		end(streams.OuterJoinStreams(stream(b, "L"), stream(b, "R"), within, firstOfTwo), "out")
	},
	"ss-outer-named": func(b *streams.Builder) {
		end(streams.OuterJoinStreams(stream(b, "L"), stream(b, "R"), within, firstOfTwo, streams.WithName("j"), streams.WithStoreName("st")), "out")
	},
	"ss-left-named": func(b *streams.Builder) {
		end(streams.LeftJoinStreams(stream(b, "L"), stream(b, "R"), within, firstOf, streams.WithName("j"), streams.WithStoreName("j")), "out")
	},
	"ss-inner-named": func(b *streams.Builder) {
		end(streams.JoinStreams(stream(b, "L"), stream(b, "R"), within, first, streams.WithName("j"), streams.WithStoreName("j")), "out")
	},
	"ss-rekeyed": func(b *streams.Builder) {
		end(streams.JoinStreams(streams.SelectKey(stream(b, "L"), value), streams.SelectKey(stream(b, "R"), value), within, first), "out")
	},
	"ss-rekeyed-left": func(b *streams.Builder) {
		end(streams.LeftJoinStreams(streams.SelectKey(stream(b, "L"), value), streams.SelectKey(stream(b, "R"), value), within, firstOf), "out")
	},
	"ss-rekeyed-outer": func(b *streams.Builder) {
		end(streams.OuterJoinStreams(streams.SelectKey(stream(b, "L"), value), streams.SelectKey(stream(b, "R"), value), within, firstOfTwo), "out")
	},
	"ss-rekeyed-named": func(b *streams.Builder) {
		end(streams.JoinStreams(streams.SelectKey(stream(b, "L"), value), streams.SelectKey(stream(b, "R"), value), within, first,
			streams.WithName("j"), streams.WithStoreName("j")), "out")
	},
	"ss-self": func(b *streams.Builder) {
		s := stream(b, "in")
		end(streams.JoinStreams(s, s, within, first), "out")
	},
	"st-inner": func(b *streams.Builder) {
		r := table(b, "R")
		end(streams.JoinStreamTable(stream(b, "L"), r, first), "out")
	},
	"st-left": func(b *streams.Builder) {
		r := table(b, "R")
		end(streams.LeftJoinStreamTable(stream(b, "L"), r, firstOf), "out")
	},
	"st-rekeyed": func(b *streams.Builder) {
		r := table(b, "R")
		end(streams.JoinStreamTable(streams.SelectKey(stream(b, "L"), value), r, first), "out")
	},
	"st-rekeyed-left": func(b *streams.Builder) {
		r := table(b, "R")
		end(streams.LeftJoinStreamTable(streams.SelectKey(stream(b, "L"), value), r, firstOf), "out")
	},
	"st-rekeyed-named": func(b *streams.Builder) {
		r := table(b, "R")
		end(streams.JoinStreamTable(streams.SelectKey(stream(b, "L"), value), r, first, streams.WithName("j")), "out")
	},
	"st-grace": func(b *streams.Builder) {
		r := table(b, "R", kv("rv").WithHistory(time.Second))
		end(streams.JoinStreamTable(stream(b, "L"), r, first, streams.WithName("j"), streams.WithJoinGrace(ms(5))), "out")
	},
	"st-on-computed": func(b *streams.Builder) {
		r := streams.MapTableValues(table(b, "R").Filter(yes), last)
		end(streams.JoinStreamTable(stream(b, "L"), r, first), "out")
	},
	"sg-inner": func(b *streams.Builder) {
		r := streams.GlobalTableFrom(b, topicOf("R"))
		end(streams.JoinStreamGlobalTable(stream(b, "L"), r, own, first), "out")
	},
	"sg-left-store": func(b *streams.Builder) {
		r := streams.GlobalTableFrom(b, topicOf("R"), kv("gs"))
		end(streams.LeftJoinStreamGlobalTable(stream(b, "L"), r, own, firstOf), "out")
	},
	"tt-inner": func(b *streams.Builder) { toOut(streams.JoinTables(table(b, "L"), table(b, "R"), first), "out") },
	"tt-left-store": func(b *streams.Builder) {
		toOut(streams.LeftJoinTables(table(b, "L"), table(b, "R"), firstOf, kv("st")), "out")
	},
	"tt-outer-named": func(b *streams.Builder) {
		toOut(streams.OuterJoinTables(table(b, "L"), table(b, "R"), firstOfTwo, streams.WithName("n")), "out")
	},
	"tt-inner-materialized": func(b *streams.Builder) {
		toOut(streams.JoinTables(table(b, "L"), table(b, "R"), first, kv("")), "out")
	},
	"tt-chained": func(b *streams.Builder) {
		l, r, q := table(b, "L"), table(b, "R"), table(b, "Q")
		toOut(streams.JoinTables(streams.JoinTables(l, r, first), q, first), "out")
	},
	"fk-inner": func(b *streams.Builder) {
		toOut(streams.JoinTablesOnForeignKey(table(b, "L"), table(b, "R"), own, first), "out")
	},
	"fk-left-store": func(b *streams.Builder) {
		toOut(streams.LeftJoinTablesOnForeignKey(table(b, "L"), table(b, "R"), own, firstOf, kv("st")), "out")
	},
	"fk-named": func(b *streams.Builder) {
		toOut(streams.JoinTablesOnForeignKey(table(b, "L"), table(b, "R"), own, first, streams.WithName("n"), kv("st")), "out")
	},
	"process": func(b *streams.Builder) {
		s := streams.Process(stream(b, "in"), pass, streams.WithStores(kv("st"))).WithSerdes(plain, plain)
		toOut(s.GroupByKey().Count(counts("")), "out")
	},
	"processValues": func(b *streams.Builder) {
		toOut(streams.ProcessValues(stream(b, "in"), pass).GroupByKey().Count(counts("")), "out")
	},
	"two-groups": func(b *streams.Builder) {
		stream(b, "a").To(topicOf("x"))
		toOut(stream(b, "b").GroupByKey().Count(counts("")), "y")
		toOut(streams.GroupBy(stream(b, "c"), value).Count(counts("")), "z")
	},
	"transformValues-table": func(b *streams.Builder) {
		toOut(streams.TransformTableValues(table(b, "in"), func() streams.ValueTransformer[string, string, string] { return unchanged{} }), "out")
	},
	"toStream-mapper": func(b *streams.Builder) { end(streams.ToStreamWithKey(table(b, "in"), same), "out") },
	"dynamic-sink": func(b *streams.Builder) {
		stream(b, "in").ToFunc(topicOf(""), func(streams.Record[string, string]) string { return "x" })
	},
	"shared-store": func(b *streams.Builder) {
		st := kv("st")
		streams.Process(stream(b, "a"), pass, streams.WithStores(st)).To(topicOf("x"))
		streams.Process(stream(b, "b"), pass, streams.WithStores(st)).To(topicOf("y"))
	},
}
