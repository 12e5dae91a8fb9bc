package streams_test

import (
	"strconv"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// Most of these topologies chain several operators, each of which relies on the old values and deletions forwarded by
// its predecessor. The rest consist of a single operator, such as a hopping-window count.

func init() { recorded["x"] = func(b *streams.Builder, name string) { chained[name](b) } }

func evenHash(_, v str) bool                 { return javaHash(*v)%2 == 0 }
func grouped(_, v str) (str, str)            { return plus("g", (*v)[1:2]), v }
func exclaimed(_, v str) str                 { return plus(v, "!") }
func leftJoined(k, a str, b *str) str        { return joined(k, a, missing(b)) }
func outerJoined(k str, a, b *str) str       { return joined(k, missing(a), missing(b)) }
func added(a, v str) str                     { return plus(a, "+", v) }
func reduced(a, v str) str                   { return plus(a, "|", v) }
func unreduced(a, v str) str                 { return plus(a, "-", v) }
func keptHistory(name string) streams.Option { return keyed(name).WithHistory(time.Second) }

func foreignOf(_, v str) (str, bool) {
	last := (*v)[len(*v)-1]
	if last == '7' {
		return nil, false
	}
	return s("abc"[last%3 : last%3+1]), true
}

// finishCounts writes windowed counts.
func finishCounts(t *streams.Table[streams.Windowed[str], int64]) {
	streams.MapValues(streams.ToStreamWithKey(t, windowName), func(n int64) str { return s(strconv.FormatInt(n, 10)) }).To(out)
}

func windowName(w streams.Windowed[str]) str {
	return plus(w.Key, "@", w.Start.UnixMilli(), "/", w.End.UnixMilli())
}

func grouping(b *streams.Builder) *streams.GroupedStream[str, str] {
	return streams.StreamFrom(b, in).GroupByKey()
}

func regrouped(t *streams.Table[str, str]) {
	finish(streams.AggregateTable(streams.GroupTableBy(t, grouped), emptyAgg, agg, subtract, keyed("")))
}

var (
	sliding15  = streams.Sliding(ms(15)).WithGrace(ms(10))
	session10  = streams.Sessions(ms(10)).WithGrace(ms(10))
	tumbling20 = streams.Tumbling(ms(20)).WithGrace(ms(10))
)

func bothTables(b *streams.Builder) (l, r *streams.Table[str, str]) {
	return streams.TableFrom(b, left), streams.TableFrom(b, right)
}

func windowedRows(b *streams.Builder) *streams.Table[streams.Windowed[str], str] {
	return streams.AggregateByWindow(grouping(b).WindowedBy(tumbling20), emptyAgg, agg, streams.NewWindowStore("", strs, strs))
}

var chained = map[string]func(b *streams.Builder){
	"x/sliding-reduce": func(b *streams.Builder) {
		finishWindows(streams.ReduceByWindow(grouping(b).WindowedBySliding(sliding15), added, streams.NewWindowStore("", strs, strs)))
	},
	"x/session-reduce": func(b *streams.Builder) {
		g := streams.StreamFrom(b, in).Filter(func(_, v str) bool { return v != nil }).GroupByKey()
		finishWindows(streams.ReduceBySession(g.WindowedBySession(session10), added, streams.NewSessionStore("", strs, strs)))
	},
	"x/session-count": func(b *streams.Builder) {
		finishCounts(streams.CountBySession(grouping(b).WindowedBySession(session10), streams.SessionStore[str, int64]{}))
	},
	"x/hopping-count": func(b *streams.Builder) {
		finishCounts(streams.CountByWindow(grouping(b).WindowedBy(streams.Hopping(ms(20), ms(5)).WithGrace(ms(7))), streams.WindowStore[str, int64]{}))
	},
	"x/sliding-count": func(b *streams.Builder) {
		finishCounts(streams.CountByWindow(grouping(b).WindowedBySliding(sliding15), streams.WindowStore[str, int64]{}))
	},
	"x/cogroup-session": func(b *streams.Builder) {
		finishWindows(streams.AggregateCogroupBySession(cogroups(b), session10, emptyAgg, mergeSessions, streams.NewSessionStore("", strs, strs)))
	},
	"x/cogroup-sliding": func(b *streams.Builder) {
		finishWindows(streams.AggregateCogroupBySlidingWindow(cogroups(b), sliding15, emptyAgg, streams.NewWindowStore("", strs, strs)))
	},
	"x/table-filter-groupBy": func(b *streams.Builder) { regrouped(streams.TableFrom(b, in).Filter(evenHash)) },
	"x/table-mapValues-groupBy-reduce": func(b *streams.Builder) {
		g := streams.GroupTableBy(streams.MapTableValues(streams.TableFrom(b, in), exclaimed), grouped)
		finish(g.Reduce(reduced, unreduced, keyed("")))
	},
	"x/filter-stored":         func(b *streams.Builder) { finish(streams.TableFrom(b, in).Filter(evenHash, keyed("f"))) },
	"x/filter-stored-groupBy": func(b *streams.Builder) { regrouped(streams.TableFrom(b, in).Filter(evenHash, keyed("f"))) },
	"x/filter-of-kept-source": func(b *streams.Builder) { finish(streams.TableFrom(b, in, keyed("src")).Filter(evenHash)) },
	"x/tt-left-filter": func(b *streams.Builder) {
		l, r := bothTables(b)
		finish(streams.LeftJoinTables(l, r, leftJoined).Filter(evenHash))
	},
	"x/tt-chain": func(b *streams.Builder) {
		l, r := bothTables(b)
		finish(streams.OuterJoinTables(streams.LeftJoinTables(l, r, leftJoined), r.Filter(evenHash), outerJoined))
	},
	"x/tt-inner-of-computed": func(b *streams.Builder) {
		l, r := bothTables(b)
		finish(streams.JoinTables(streams.MapTableValues(l.Filter(evenHash), exclaimed), r, joined))
	},
	"x/tt-outer-groupBy": func(b *streams.Builder) {
		l, r := bothTables(b)
		regrouped(streams.OuterJoinTables(l, r, outerJoined, keyed("st")))
	},
	"x/suppress-then-join": func(b *streams.Builder) {
		l, r := bothTables(b)
		finish(streams.JoinTables(l.Suppress(streams.UntilTimeLimit(ms(15), streams.BufferConfig{})), r, joined))
	},
	"x/suppress-bytes": func(b *streams.Builder) {
		finish(streams.TableFrom(b, in).Suppress(streams.UntilTimeLimit(ms(1000), streams.BufferConfig{MaxBytes: 130, EmitEarlyWhenFull: true})))
	},
	"x/suppress-groupBy": func(b *streams.Builder) {
		regrouped(streams.TableFrom(b, in).Suppress(streams.UntilTimeLimit(ms(15), streams.BufferConfig{})))
	},
	"x/toTable-rekeyed": func(b *streams.Builder) {
		finish(streams.SelectKey(streams.StreamFrom(b, in), func(k, v str) str {
			if v == nil {
				return k
			}
			return plus((*v)[:1], len(*v))
		}).ToTable())
	},
	"x/st-rekeyed-left": func(b *streams.Builder) {
		r := streams.TableFrom(b, right)
		l := streams.SelectKey(streams.StreamFrom(b, left), func(k, v str) str {
			if v == nil {
				return nil
			}
			return k
		})
		streams.LeftJoinStreamTable(l, r, leftJoined).To(out)
	},
	"x/ss-rekeyed-outer": func(b *streams.Builder) {
		key := func(k, _ str) str { return k }
		w := streams.Within(ms(10))
		w.Grace = ms(5)
		streams.OuterJoinStreams(streams.SelectKey(streams.StreamFrom(b, left), key), streams.SelectKey(streams.StreamFrom(b, right), key), w, outerJoined).To(out)
	},
	"x/versioned-filter-join": func(b *streams.Builder) {
		l := streams.TableFrom(b, left, keptHistory("lv")).Filter(evenHash)
		r := streams.MapTableValues(streams.TableFrom(b, right, keptHistory("rv")), exclaimed)
		finish(streams.LeftJoinTables(l, r, leftJoined))
	},
	"x/versioned-groupBy": func(b *streams.Builder) { regrouped(streams.TableFrom(b, in, keptHistory("lv"))) },
	"x/versioned-aggregate": func(b *streams.Builder) {
		finish(streams.Aggregate(grouping(b), emptyAgg, agg, keyed("agg").WithHistory(ms(30))))
	},
	"x/fk-left-groupBy": func(b *streams.Builder) {
		l, r := bothTables(b)
		regrouped(streams.LeftJoinTablesOnForeignKey(l, r, foreignOf, leftJoined, keyed("")))
	},
	"x/fk-versioned": func(b *streams.Builder) {
		l, r := streams.TableFrom(b, left, keptHistory("lv")), streams.TableFrom(b, right, keptHistory("rv"))
		finish(streams.JoinTablesOnForeignKey(l, r, foreignOf, joined, keyed("")))
	},
	"x/window-filter-map": func(b *streams.Builder) {
		even := func(_ streams.Windowed[str], v str) bool { return javaHash(*v)%2 == 0 }
		finishWindows(streams.MapTableValues(windowedRows(b).Filter(even), func(_ streams.Windowed[str], v str) str { return plus(v, "!") }))
	},
	"x/window-groupBy": func(b *streams.Builder) {
		g := streams.GroupTableBy(windowedRows(b), func(w streams.Windowed[str], v str) (str, str) { return plus("w", w.Start.UnixMilli()), v })
		finish(streams.AggregateTable(g, emptyAgg, agg, subtract, keyed("")))
	},
	"x/session-groupBy": func(b *streams.Builder) {
		t := streams.AggregateBySession(grouping(b).WindowedBySession(session10), emptyAgg, agg, mergeSessions, streams.NewSessionStore("", strs, strs))
		g := streams.GroupTableBy(t, func(w streams.Windowed[str], v str) (str, str) { return plus("w", w.Key), v })
		finish(streams.AggregateTable(g, emptyAgg, agg, subtract, keyed("")))
	},
	"x/groupBy-twice": func(b *streams.Builder) {
		once := streams.GroupTableBy(streams.TableFrom(b, in), grouped).Reduce(reduced, unreduced, keyed("r1"))
		twice := streams.GroupTableBy(once, func(_, v str) (str, str) { return plus("n", len(*v)%2), v })
		counted(twice.Count(streams.NewKVStore("r2", strs, serde.Int64))).To(out)
	},
}
