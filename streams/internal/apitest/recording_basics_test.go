package streams_test

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// The recording_*_test.go files define the topologies whose results were recorded with Java Kafka Streams. Values are
// pointers, so that functions receive nulls, as in Java.

type str = *string

var (
	strs  = serde.Nullable(serde.String)
	in    = streams.NewTopic("in", strs, strs)
	left  = streams.NewTopic("L", strs, strs)
	right = streams.NewTopic("R", strs, strs)
	out   = streams.NewTopic("out", strs, strs)
)

func s(v string) str { return &v }

// plus concatenates strings like Java: null becomes "null".
func plus(parts ...any) str {
	var b strings.Builder
	for _, p := range parts {
		switch p := p.(type) {
		case string:
			b.WriteString(p)
		case str:
			b.WriteString(printed(p))
		default:
			fmt.Fprint(&b, p)
		}
	}
	return s(b.String())
}

// javaHash returns the same hash as Java's String.hashCode.
func javaHash(v string) (h int32) {
	for _, c := range utf16.Encode([]rune(v)) {
		h = 31*h + int32(c)
	}
	return h
}

func emptyAgg() str                               { return s("") }
func agg(_ str, v, a str) str                     { return plus(a, "|", v) }
func subtract(_ str, v, a str) str                { return plus(a, "-", v) }
func mergeSessions(_ str, x, y str) str           { return plus("(", x, "&", y, ")") }
func joined(_ str, a, b str) str                  { return plus(a, "+", b) }
func keyed(name string) streams.KVStore[str, str] { return streams.NewKVStore(name, strs, strs) }

// missing dereferences the row from the other side of a join. It returns nil if there is no row.
func missing(p *str) str {
	if p == nil {
		return nil
	}
	return *p
}

func counted[K any](t *streams.Table[K, int64]) *streams.Stream[K, str] {
	return streams.MapValuesWithKey(t.ToStream(), func(_ K, n int64) str { return s(strconv.FormatInt(n, 10)) })
}

func finish(t *streams.Table[str, str]) { t.ToStream().To(out) }

// finishWindows writes a windowed table to the output topic, with its keys formatted as in the recordings.
func finishWindows(t *streams.Table[streams.Windowed[str], str]) {
	streams.Map(t.ToStream(), func(w streams.Windowed[str], v str) (str, str) {
		return plus(w.Key, "@", w.Start.UnixMilli(), "/", w.End.UnixMilli()), v
	}).To(out)
}

func ms(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func atoi(v string) int {
	n, err := strconv.Atoi(v)
	if err != nil {
		panic(err)
	}
	return n
}

// number returns the number that follows mark in name, for example 10 after "g" in "tumbling20-g10". It returns 0 if
// the name does not contain the mark.
func number(name, mark string) int {
	i := strings.LastIndex(name, mark)
	if i < 0 {
		return 0
	}
	digits := name[i+len(mark):]
	end := 0
	for end < len(digits) && digits[end] >= '0' && digits[end] <= '9' {
		end++
	}
	return atoi(digits[:end])
}

// recorded maps each family of recordings (see the family function) to a function that builds a topology by name.
var recorded = map[string]func(b *streams.Builder, name string){
	"stateless":    stateless,
	"repartition":  repartitioned,
	"agg":          aggregations,
	"table":        tables,
	"window":       func(b *streams.Builder, name string) { windows(b, name, false) },
	"window-final": func(b *streams.Builder, name string) { windows(b, name, true) },
}

func stateless(b *streams.Builder, name string) {
	switch name {
	case "stateless/filter-map":
		kept := streams.StreamFrom(b, in).Filter(func(_, v str) bool { return v != nil && javaHash(*v)%3 != 0 })
		streams.MapValues(kept, func(v str) str { return s(strings.ToUpper(*v)) }).To(out)
	case "stateless/flatMapValues":
		streams.FlatMapValues(streams.StreamFrom(b, in), func(v str, emit func(str)) {
			if v != nil {
				emit(plus(v, ".1"))
				emit(plus(v, ".2"))
			}
		}).To(out)
	case "stateless/split":
		split := streams.StreamFrom(b, in).Split()
		isA := split.Branch(func(k, _ str) bool { return k != nil && *k == "a" })
		isNull := split.Branch(func(_, v str) bool { return v == nil })
		rest := split.DefaultBranch()
		streams.MapValues(isA, func(v str) str { return plus("A:", v) }).To(out)
		streams.MapValues(isNull, func(v str) str { return s("N") }).To(out)
		streams.MapValues(rest, func(v str) str { return plus("D:", v) }).To(out)
	case "stateless/merge":
		streams.StreamFrom(b, left).Merge(streams.StreamFrom(b, right)).To(out)
	}
}

func repartitioned(b *streams.Builder, name string) {
	kept := streams.StreamFrom(b, in).Filter(func(_, v str) bool { return v != nil })
	byPrefix := streams.SelectKey(kept, func(_, v str) str { return s((*v)[:2]) })
	counted(byPrefix.GroupByKey().Count(streams.NewKVStore[str, int64]("", strs, serde.Int64))).To(out)
}

func aggregations(b *streams.Builder, name string) {
	switch name {
	case "agg/count":
		counted(streams.StreamFrom(b, in).GroupByKey().Count(streams.NewKVStore[str, int64]("", strs, serde.Int64))).To(out)
	case "agg/reduce":
		finish(streams.StreamFrom(b, in).GroupByKey().Reduce(func(a, v str) str { return plus(a, "+", v) }, keyed("")))
	case "agg/aggregate":
		finish(streams.Aggregate(streams.StreamFrom(b, in).GroupByKey(), emptyAgg, agg, keyed("")))
	case "agg/aggregate-delete-on-x": // a value that ends in 3 deletes the aggregate
		finish(streams.Aggregate(streams.StreamFrom(b, in).GroupByKey(), emptyAgg, func(k, v, a str) str {
			if strings.HasSuffix(*v, "3") {
				return nil
			}
			return agg(k, v, a)
		}, keyed("")))
	case "agg/cogroup":
		finish(cogroups(b).Aggregate(emptyAgg, keyed("")))
	case "agg/cogroup-tumbling20-g10":
		finishWindows(streams.AggregateCogroupByWindow(cogroups(b), streams.Tumbling(ms(20)).WithGrace(ms(10)), emptyAgg, streams.NewWindowStore("", strs, strs)))
	}
}

func cogroups(b *streams.Builder) *streams.CogroupedStream[str, str] {
	c := streams.Cogroup(streams.StreamFrom(b, left).GroupByKey(), func(_, v, a str) str { return plus(a, "|l", v) })
	return streams.CogroupWith(c, streams.StreamFrom(b, right).GroupByKey(), func(_, v, a str) str { return plus(a, "|r", v) })
}

func tables(b *streams.Builder, name string) {
	if name == "table/toTable" {
		finish(streams.StreamFrom(b, in).ToTable())
		return
	}
	t := streams.TableFrom(b, in)
	even := func(_, v str) bool { return javaHash(*v)%2 == 0 }
	group := func(_, v str) (str, str) { return plus("g", (*v)[1:2]), v }
	switch name {
	case "table/source":
		finish(t)
	case "table/filter":
		finish(t.Filter(even))
	case "table/filter-materialized":
		finish(t.Filter(even, keyed("")))
	case "table/filterNot-mapValues":
		finish(streams.MapTableValues(t.FilterNot(even), func(_, v str) str { return plus(v, "!") }))
	case "table/groupBy-count":
		counted(streams.GroupTableBy(t, group).Count(streams.NewKVStore[str, int64]("", strs, serde.Int64))).To(out)
	case "table/groupBy-aggregate":
		finish(streams.AggregateTable(streams.GroupTableBy(t, group), emptyAgg, agg, subtract, keyed("")))
	case "table/groupBy-reduce":
		finish(streams.GroupTableBy(t, group).Reduce(
			func(a, v str) str { return plus(a, "|", v) },
			func(a, v str) str { return plus(a, "-", v) }, keyed("")))
	}
}

// windowTable returns the windowed aggregation for the "window/…", "window-final/…" and "suppress/…" topologies.
func windowTable(b *streams.Builder, name string, onClose bool) *streams.Table[streams.Windowed[str], str] {
	g := streams.StreamFrom(b, in).GroupByKey()
	_, kind, _ := strings.Cut(name, "/")
	grace := ms(number(name, "-g"))
	store := streams.NewWindowStore("", strs, strs)
	if strings.HasPrefix(kind, "session") {
		sessions := g.WindowedBySession(streams.Sessions(ms(number(kind, "session"))).WithGrace(grace))
		if onClose {
			sessions = sessions.EmitOnWindowClose()
		}
		return streams.AggregateBySession(sessions, emptyAgg, agg, mergeSessions, streams.NewSessionStore("", strs, strs))
	}
	var w *streams.WindowedStream[str, str]
	switch {
	case strings.HasPrefix(kind, "tumbling"):
		w = g.WindowedBy(streams.Tumbling(ms(number(kind, "tumbling"))).WithGrace(grace))
	case strings.HasPrefix(kind, "hopping"):
		w = g.WindowedBy(streams.Hopping(ms(20), ms(5)).WithGrace(grace))
	case strings.HasPrefix(kind, "sliding"):
		w = g.WindowedBySliding(streams.Sliding(ms(number(kind, "sliding"))).WithGrace(grace))
	case strings.HasPrefix(kind, "unlimited"):
		w = g.WindowedBy(streams.Unlimited(time.UnixMilli(int64(number(kind, "from")))))
	}
	if onClose {
		w = w.EmitOnWindowClose()
	}
	return streams.AggregateByWindow(w, emptyAgg, agg, store)
}

func windows(b *streams.Builder, name string, onClose bool) {
	finishWindows(windowTable(b, name, onClose))
}
