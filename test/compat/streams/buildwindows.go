package main

import (
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

func windowStore(arg string) streams.WindowStore[str, str] {
	return streams.NewWindowStore(storeName(arg), strs, strs)
}

// timeWindows returns the windows described by args: kind, size, advance and grace.
func timeWindows(args []string) streams.Windows {
	if args[0] == "hopping" {
		return streams.Hopping(ms(args[1]), ms(args[2])).WithGrace(ms(args[3]))
	}
	return streams.Tumbling(ms(args[1])).WithGrace(ms(args[3]))
}

func slidingWindows(args []string) streams.SlidingWindows {
	return streams.Sliding(ms(args[1])).WithGrace(ms(args[3]))
}

func sessionWindows(args []string) streams.SessionWindows {
	return streams.Sessions(ms(args[1])).WithGrace(ms(args[3]))
}

// window adds a window aggregation whose arguments are [by, kind, size, advance, grace, emit, how, store].
func (x *topologyBuilder) window(n Node) builtNode {
	g, args := x.grouped(n), n.Args[1:]
	onClose, how, store := n.Args[5] == "close", n.Args[6], n.Args[7]
	if args[0] == "session" {
		return builtNode{w: sessions(g, args, onClose, how, store)}
	}
	var group *streams.WindowedStream[str, str]
	if args[0] == "sliding" {
		group = g.WindowedBySliding(slidingWindows(args))
	} else {
		group = g.WindowedBy(timeWindows(args))
	}
	if onClose {
		group = group.EmitOnWindowClose()
	}
	switch how {
	case "count":
		counts := streams.WindowStore[str, int64]{}
		if store != "-" {
			counts = streams.NewWindowStore(store, strs, serde.Int64)
		}
		return builtNode{w: streams.MapTableValues(streams.CountByWindow(group, counts), countText[streams.Windowed[str]])}
	case "reduce":
		return builtNode{w: streams.ReduceByWindow(group, reduce, windowStore(store))}
	default:
		a := aggregations[how]
		return builtNode{w: streams.AggregateByWindow(group, a.init, a.add, windowStore(store))}
	}
}

func sessions(g *grouped, args []string, onClose bool, how, store string) *wtable {
	group := g.WindowedBySession(sessionWindows(args))
	if onClose {
		group = group.EmitOnWindowClose()
	}
	if how == "count" {
		counts := streams.SessionStore[str, int64]{}
		if store != "-" {
			counts = streams.NewSessionStore(store, strs, serde.Int64)
		}
		return streams.MapTableValues(streams.CountBySession(group, counts), countText[streams.Windowed[str]])
	}
	a := aggregations[how]
	return streams.AggregateBySession(group, a.init, a.add, mergeSessions, streams.NewSessionStore(storeName(store), strs, strs))
}

// cowindow adds a windowed cogroup whose arguments are [kind, size, advance, grace].
func (x *topologyBuilder) cowindow(n Node) builtNode {
	c, init := x.cogrouped(n), aggregations["list"].init
	switch n.Args[0] {
	case "session":
		return builtNode{w: streams.AggregateCogroupBySession(c, sessionWindows(n.Args), init, mergeSessions, streams.NewSessionStore("", strs, strs))}
	case "sliding":
		return builtNode{w: streams.AggregateCogroupBySlidingWindow(c, slidingWindows(n.Args), init, windowStore("-"))}
	default:
		return builtNode{w: streams.AggregateCogroupByWindow(c, timeWindows(n.Args), init, windowStore("-"))}
	}
}

func (x *topologyBuilder) wfilter(n Node) builtNode {
	f := predicates[n.Args[0]]
	return builtNode{w: x.in(n, 0).w.Filter(func(_ streams.Windowed[str], v str) bool { return f(nil, v) })}
}

func (x *topologyBuilder) wsuppress(n Node) builtNode {
	return builtNode{w: x.in(n, 0).w.Suppress(streams.UntilWindowCloses(streams.BufferConfig{}))}
}

// wgroup groups the rows of a windowed table by the start of their window, and aggregates each group.
func (x *topologyBuilder) wgroup(n Node) builtNode {
	g := streams.GroupTableBy(x.in(n, 0).w, func(w streams.Windowed[str], v str) (str, str) {
		return plus("w", w.Start.UnixMilli()-x.base), v
	}).WithSerdes(strs, strs)
	a := aggregations[n.Args[0]]
	return ofTable(streams.AggregateTable(g, a.init, a.add, a.subtract, keyValue("-")))
}

func (x *topologyBuilder) wstream(n Node) builtNode {
	return ofStream(streams.Map(x.in(n, 0).w.ToStream(), func(w streams.Windowed[str], v str) (str, str) {
		return plus(w.Key, "@", w.Start.UnixMilli()-x.base, "/", w.End.UnixMilli()-x.base), v
	}))
}

func (x *topologyBuilder) sjoin(n Node) builtNode {
	l, r := x.in(n, 0).s, x.in(n, 1).s
	w := streams.JoinWindow{Before: ms(n.Args[1]), After: ms(n.Args[2])}.WithGrace(ms(n.Args[3]))
	switch n.Args[0] {
	case "inner":
		return ofStream(streams.JoinStreams(l, r, w, joined))
	case "left":
		return ofStream(streams.LeftJoinStreams(l, r, w, leftJoined))
	default:
		return ofStream(streams.OuterJoinStreams(l, r, w, outerJoined))
	}
}

func (x *topologyBuilder) stjoin(n Node) builtNode {
	l, r := x.in(n, 0).s, x.in(n, 1).t
	var opts []streams.Option
	if n.Args[1] != "-" {
		opts = append(opts, streams.WithJoinGrace(ms(n.Args[1])))
	}
	if n.Args[2] != "-" {
		opts = append(opts, streams.WithName(n.Args[2]))
	}
	if n.Args[0] == "inner" {
		return ofStream(streams.JoinStreamTable(l, r, joined, opts...))
	}
	return ofStream(streams.LeftJoinStreamTable(l, r, leftJoined, opts...))
}

func (x *topologyBuilder) sgjoin(n Node) builtNode {
	key := func(k, v str) (str, bool) {
		if v == nil {
			return k, true
		}
		return foreign(k, v)
	}
	l, r := x.in(n, 0).s, x.in(n, 1).g
	if n.Args[0] == "inner" {
		return ofStream(streams.JoinStreamGlobalTable(l, r, key, joined))
	}
	return ofStream(streams.LeftJoinStreamGlobalTable(l, r, key, leftJoined))
}

func (x *topologyBuilder) tjoin(n Node) builtNode {
	l, r, opts := x.in(n, 0).t, x.in(n, 1).t, materializedAs(n.Args[1])
	switch n.Args[0] {
	case "inner":
		return ofTable(streams.JoinTables(l, r, joined, opts...))
	case "left":
		return ofTable(streams.LeftJoinTables(l, r, leftJoined, opts...))
	default:
		return ofTable(streams.OuterJoinTables(l, r, outerJoined, opts...))
	}
}

func (x *topologyBuilder) fkjoin(n Node) builtNode {
	l, r := x.in(n, 0).t, x.in(n, 1).t
	if n.Args[0] == "inner" {
		return ofTable(streams.JoinTablesOnForeignKey(l, r, foreign, joined, keyValue("-")))
	}
	return ofTable(streams.LeftJoinTablesOnForeignKey(l, r, foreign, leftJoined, keyValue("-")))
}
