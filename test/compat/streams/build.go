package main

import (
	"fmt"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

var strs = serde.Nullable(serde.String)

type (
	stream  = streams.Stream[str, str]
	table   = streams.Table[str, str]
	wtable  = streams.Table[streams.Windowed[str], str]
	grouped = streams.GroupedStream[str, str]
)

// builtNode is the result of an operator. Only the field that matches the result's type is set. The "to" operator has
// no result, so it sets no field.
type builtNode struct {
	s        *stream
	t        *table
	w        *wtable
	g        *streams.GlobalTable[str, str]
	branches []*stream
}

// topologyBuilder builds a topology from a Spec.
type topologyBuilder struct {
	b      *streams.Builder
	prefix string // topic name prefix
	base   int64  // times in results are relative to base, so that they do not depend on when the test runs
	nodes  []builtNode
}

// build builds a topology. Topic names start with the given prefix. Times in results are relative to base, in
// milliseconds.
func build(spec Spec, prefix string, base int64) (*streams.Topology, error) {
	opts := []streams.BuilderOption{streams.WithRocksDBExpiry()}
	if spec.OnDisk {
		opts = append(opts, streams.WithDefaultBackend(diskstore.Pebble))
	}
	x := &topologyBuilder{b: streams.NewBuilder(opts...), prefix: prefix, base: base}
	for _, n := range spec.Nodes {
		f, ok := builders[n.Op]
		if !ok {
			return nil, fmt.Errorf("unknown operator %q", n.Op)
		}
		x.nodes = append(x.nodes, f(x, n))
	}
	return x.b.Build()
}

func (x *topologyBuilder) topic(name string) streams.Topic[str, str] {
	return streams.NewTopic(x.prefix+"."+name, strs, strs)
}

func (x *topologyBuilder) in(n Node, i int) builtNode { return x.nodes[n.In[i]] }

func ms(arg string) time.Duration {
	n, err := strconv.Atoi(arg)
	if err != nil {
		panic(err)
	}
	return time.Duration(n) * time.Millisecond
}

// storeName returns a store's name, or the empty string for "-".
func storeName(arg string) string {
	if arg == "-" {
		return ""
	}
	return arg
}

func keyValue(arg string) streams.KVStore[str, str] {
	return streams.NewKVStore(storeName(arg), strs, strs)
}

// materializedAs returns the option that makes an operator keep its table in the named store, or no option for "-".
func materializedAs(arg string) []streams.Option {
	if arg == "-" {
		return nil
	}
	return []streams.Option{keyValue(arg)}
}

func ofStream(s *stream) builtNode { return builtNode{s: s.WithSerdes(strs, strs)} }
func ofTable(t *table) builtNode   { return builtNode{t: t.WithSerdes(strs, strs)} }

// builders contains a function for each operator.
var builders map[string]func(x *topologyBuilder, n Node) builtNode

func init() {
	builders = map[string]func(x *topologyBuilder, n Node) builtNode{
		"stream": func(x *topologyBuilder, n Node) builtNode {
			return ofStream(streams.StreamFrom(x.b, x.topic(n.Args[0])))
		},
		"table": (*topologyBuilder).table,
		"global": func(x *topologyBuilder, n Node) builtNode {
			return builtNode{g: streams.GlobalTableFrom(x.b, x.topic(n.Args[0]))}
		},

		"filter": func(x *topologyBuilder, n Node) builtNode {
			return ofStream(x.in(n, 0).s.Filter(predicates[n.Args[0]]))
		},
		"filterNot": func(x *topologyBuilder, n Node) builtNode {
			return ofStream(x.in(n, 0).s.FilterNot(predicates[n.Args[0]]))
		},
		"mapValues": func(x *topologyBuilder, n Node) builtNode {
			return ofStream(streams.MapValues(x.in(n, 0).s, mappers[n.Args[0]]))
		},
		"flatMapValues": func(x *topologyBuilder, n Node) builtNode {
			return ofStream(streams.FlatMapValues(x.in(n, 0).s, func(v str, emit func(str)) {
				if v != nil {
					emit(plus(v, ".1"))
					emit(plus(v, ".2"))
				}
			}))
		},
		"selectKey": func(x *topologyBuilder, n Node) builtNode {
			return ofStream(streams.SelectKey(x.in(n, 0).s, keyMappers[n.Args[0]]))
		},
		"map": func(x *topologyBuilder, n Node) builtNode {
			f := keyMappers[n.Args[0]]
			return ofStream(streams.Map(x.in(n, 0).s, func(k, v str) (str, str) { return f(k, v), plus(v, k) }))
		},
		"flatMap": func(x *topologyBuilder, n Node) builtNode {
			return ofStream(streams.FlatMap(x.in(n, 0).s, func(k, v str, emit func(str, str)) {
				emit(k, v)
				if v != nil {
					emit(v, k)
				}
			}))
		},
		"peek":        func(x *topologyBuilder, n Node) builtNode { return ofStream(x.in(n, 0).s.Peek(func(_, _ str) {})) },
		"merge":       func(x *topologyBuilder, n Node) builtNode { return ofStream(x.in(n, 0).s.Merge(x.in(n, 1).s)) },
		"repartition": (*topologyBuilder).repartition,
		"split":       (*topologyBuilder).split,
		"branch": func(x *topologyBuilder, n Node) builtNode {
			i, err := strconv.Atoi(n.Args[0])
			if err != nil {
				panic(err)
			}
			return ofStream(x.in(n, 0).branches[i])
		},
		"seen": (*topologyBuilder).seen,
		"to": func(x *topologyBuilder, n Node) builtNode {
			x.in(n, 0).s.To(x.topic(n.Args[0]))
			return builtNode{}
		},

		"toTable": func(x *topologyBuilder, n Node) builtNode {
			return ofTable(x.in(n, 0).s.ToTable(materializedAs(n.Args[0])...))
		},
		"toStream": func(x *topologyBuilder, n Node) builtNode { return ofStream(x.in(n, 0).t.ToStream()) },
		"count":    (*topologyBuilder).count,
		"reduce": func(x *topologyBuilder, n Node) builtNode {
			return ofTable(x.grouped(n).Reduce(reduce, keyValue(n.Args[1])))
		},
		"aggregate": (*topologyBuilder).aggregate,
		"cogroup": func(x *topologyBuilder, n Node) builtNode {
			return ofTable(x.cogrouped(n).Aggregate(aggregations["list"].init, keyValue(n.Args[0])))
		},

		"tfilter": func(x *topologyBuilder, n Node) builtNode {
			return ofTable(x.in(n, 0).t.Filter(predicates[n.Args[0]], materializedAs(n.Args[1])...))
		},
		"tfilterNot": func(x *topologyBuilder, n Node) builtNode {
			return ofTable(x.in(n, 0).t.FilterNot(predicates[n.Args[0]]))
		},
		"tmap": func(x *topologyBuilder, n Node) builtNode {
			f := mappers[n.Args[0]]
			return ofTable(streams.MapTableValues(x.in(n, 0).t, func(_, v str) str { return f(v) }))
		},
		"tgroup": (*topologyBuilder).tgroup,
		"suppress": func(x *topologyBuilder, n Node) builtNode {
			return ofTable(x.in(n, 0).t.Suppress(streams.UntilTimeLimit(ms(n.Args[0]), streams.BufferConfig{})))
		},

		"window":    (*topologyBuilder).window,
		"cowindow":  (*topologyBuilder).cowindow,
		"wfilter":   (*topologyBuilder).wfilter,
		"wsuppress": (*topologyBuilder).wsuppress,
		"wgroup":    (*topologyBuilder).wgroup,
		"wstream":   (*topologyBuilder).wstream,

		"sjoin":  (*topologyBuilder).sjoin,
		"stjoin": (*topologyBuilder).stjoin,
		"sgjoin": (*topologyBuilder).sgjoin,
		"tjoin":  (*topologyBuilder).tjoin,
		"fkjoin": (*topologyBuilder).fkjoin,
	}
}

func (x *topologyBuilder) table(n Node) builtNode {
	if n.Args[2] != "-" {
		return ofTable(streams.TableFrom(x.b, x.topic(n.Args[0]), keyValue(n.Args[1]).WithHistory(ms(n.Args[2]))))
	}
	return ofTable(streams.TableFrom(x.b, x.topic(n.Args[0]), materializedAs(n.Args[1])...))
}

func (x *topologyBuilder) repartition(n Node) builtNode {
	if n.Args[0] == "-" {
		return ofStream(x.in(n, 0).s.Repartition())
	}
	return ofStream(x.in(n, 0).s.Repartition(streams.WithName(n.Args[0])))
}

func (x *topologyBuilder) split(n Node) builtNode {
	split := x.in(n, 0).s.Split()
	first := split.Branch(predicates[n.Args[0]])
	return builtNode{branches: []*stream{first, split.DefaultBranch()}}
}

// grouped groups a stream by its keys if the first argument is "-", and otherwise by the keys that the named function
// returns.
func (x *topologyBuilder) grouped(n Node) *grouped {
	if n.Args[0] == "-" {
		return x.in(n, 0).s.GroupByKey()
	}
	return streams.GroupBy(x.in(n, 0).s, keyMappers[n.Args[0]]).WithSerdes(strs, strs)
}

func (x *topologyBuilder) cogrouped(n Node) *streams.CogroupedStream[str, str] {
	first := streams.Cogroup(x.in(n, 0).s.GroupByKey(), cogroupAdd("l"))
	return streams.CogroupWith(first, x.in(n, 1).s.GroupByKey(), cogroupAdd("r"))
}

func (x *topologyBuilder) count(n Node) builtNode {
	return ofTable(streams.MapTableValues(x.grouped(n).Count(streams.NewKVStore(storeName(n.Args[1]), strs, serde.Int64)), countText[str]))
}

func (x *topologyBuilder) aggregate(n Node) builtNode {
	how := aggregations[n.Args[1]]
	return ofTable(streams.Aggregate(x.grouped(n), how.init, how.add, keyValue(n.Args[2])))
}

func (x *topologyBuilder) tgroup(n Node) builtNode {
	f := keyMappers[n.Args[0]]
	g := streams.GroupTableBy(x.in(n, 0).t, func(k, v str) (str, str) { return f(k, v), v }).WithSerdes(strs, strs)
	switch store := n.Args[2]; n.Args[1] {
	case "count":
		return ofTable(streams.MapTableValues(g.Count(streams.NewKVStore(storeName(store), strs, serde.Int64)), countText[str]))
	case "reduce":
		return ofTable(g.Reduce(reduce, unreduce, keyValue(store)))
	default:
		how := aggregations[n.Args[1]]
		return ofTable(streams.AggregateTable(g, how.init, how.add, how.subtract, keyValue(store)))
	}
}

// seen numbers each key's records, using a processor and a store.
func (x *topologyBuilder) seen(n Node) builtNode {
	store := streams.NewKVStore(n.Args[0], strs, serde.Int64)
	keyed := x.in(n, 0).s.Filter(predicates["keyed"])
	return ofStream(streams.ProcessValues(keyed, func() streams.Processor[str, str, str, str] {
		return &numbering{store: store}
	}, streams.WithStores(store)))
}

type numbering struct {
	store streams.KVStore[str, int64]
	rows  *streams.KVState[str, int64]
	c     *streams.ProcessorContext[str, str]
}

func (p *numbering) Init(c *streams.ProcessorContext[str, str]) error {
	p.c, p.rows = c, p.store.Open(c)
	return nil
}

func (p *numbering) Process(r streams.Record[str, str]) error {
	n, _ := p.rows.Get(r.Key)
	p.rows.Put(r.Key, n+1)
	r.Value, r.NullValue = plus(r.Value, "#", n+1), false
	return p.c.Forward(r)
}
