package streams_test

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// These topologies use processors, most of them with a store. Together, they cover every kind of store.

func init() { recorded["proc"] = func(b *streams.Builder, name string) { processing[name](b) } }

type (
	strRecord  = streams.Record[str, str]
	strContext = streams.ProcessorContext[str, str]
)

// processor is a Processor that delegates to its init and take functions.
type processor struct {
	init func(c *strContext) error
	take func(c *strContext, r strRecord) error
	c    *strContext
}

func (d *processor) Init(c *strContext) error {
	d.c = c
	if d.init == nil {
		return nil
	}
	return d.init(c)
}

func (d *processor) Process(r strRecord) error { return d.take(d.c, r) }

func do(s *streams.Stream[str, str], take func(c *strContext, r strRecord) error, opts ...streams.Option) *streams.Stream[str, str] {
	return streams.Process(s, func() streams.Processor[str, str, str, str] { return &processor{take: take} }, opts...)
}

func withValue(r strRecord, v str) strRecord {
	r.Value, r.NullValue = v, v == nil
	return r
}

// storing adds a processor with a store. For each record with a key, the processor calls use(rows, r) and forwards the
// result.
func storing[R any](b *streams.Builder, open func(streams.StoreContext) R, use func(rows R, r strRecord) str, store streams.Option) {
	streams.Process(source(b), func() streams.Processor[str, str, str, str] {
		var rows R
		return &processor{
			init: func(c *strContext) error {
				rows = open(c)
				return nil
			},
			take: func(c *strContext, r strRecord) error {
				if r.Key == nil {
					return nil
				}
				return c.Forward(withValue(r, use(rows, r)))
			},
		}
	}, store).To(out)
}

// pieces is a list of strings. Its text method joins them with commas.
type pieces []string

func (l *pieces) add(parts ...any) { *l = append(*l, *plus(parts...)) }
func (l pieces) text() str         { return s(strings.Join(l, ",")) }

var (
	st       = keyed("st")
	windowSt = streams.NewWindowStore("st", strs, strs).WithRetention(100 * time.Second)
	sessions = streams.NewSessionStore("st", strs, strs).WithRetention(100 * time.Second)
	seen     = streams.NewKVStore("seen", strs, serde.Int64)
)

func next(rows *streams.KVState[str, int64], key str) int64 {
	n, _ := rows.Get(key)
	rows.Put(key, n+1)
	return n + 1
}

func timed(v str, at time.Time, ok bool, none string) str {
	if !ok {
		return s(none)
	}
	return plus(v, "@", at.UnixMilli())
}

// lookup joins records with the rows of a store.
func lookup() streams.Processor[str, str, str, str] {
	var rows *streams.KVState[str, str]
	return &processor{
		init: func(c *strContext) error {
			rows = st.Open(c)
			return nil
		},
		take: func(c *strContext, r strRecord) error {
			if r.Key == nil {
				return nil
			}
			row, _ := rows.Get(r.Key)
			return c.Forward(withValue(r, plus(r.Value, "+", row)))
		},
	}
}

// mirror is a processor that copies records into a global store.
type mirror struct{ rows *streams.KVState[str, str] }

func (f *mirror) Init(c *streams.ProcessorContext[struct{}, struct{}]) error {
	f.rows = st.Open(c)
	return nil
}

func (f *mirror) Process(r strRecord) error {
	switch {
	case r.Key == nil:
	case r.Value == nil:
		f.rows.Delete(r.Key)
	default:
		f.rows.Put(r.Key, plus("g:", r.Value))
	}
	return nil
}

// numbering appends to each value the number of times its key has been seen.
type numbering struct {
	rows *streams.KVState[str, int64]
	c    *strContext
}

func (n *numbering) Init(c *strContext) error {
	n.rows, n.c = seen.Open(c), c
	return nil
}

func (n *numbering) Process(r strRecord) error {
	return n.c.Forward(withValue(r, plus(r.Value, "#", next(n.rows, r.Key))))
}

func (n *numbering) Transform(k str, row *str) (*str, error) {
	if row == nil || *row == nil {
		return nil, nil
	}
	v := plus(*row, "#", next(n.rows, k))
	return &v, nil
}

var processing = map[string]func(b *streams.Builder){
	"proc/rekeys": func(b *streams.Builder) {
		finish(do(source(b), func(c *strContext, r strRecord) error {
			if r.Value == nil {
				return nil
			}
			r.Key, r.NullKey = s((*r.Value)[1:]), false
			return c.Forward(r)
		}).WithSerdes(strs, strs).GroupByKey().Reduce(added, keyed("")))
	},
	"proc/forwards-to-one": func(b *streams.Builder) {
		from := do(source(b), func(c *strContext, r strRecord) error {
			if r.Value == nil {
				return c.ForwardTo("empty", r)
			}
			return c.ForwardTo("full", r)
		})
		streams.MapValues(from, func(str) str { return s("E") }, streams.WithName("empty")).To(out)
		streams.MapValues(from, func(v str) str { return plus("F", v) }, streams.WithName("full")).To(out)
	},
	"proc/headers": func(b *streams.Builder) {
		do(source(b), func(c *strContext, r strRecord) error {
			r.Headers = append(r.Headers, streams.Header{Key: "seen", Value: []byte{1, 2}})
			return c.Forward(r)
		}).WithSerdes(strs, strs).Repartition(streams.WithName("rep")).To(out)
	},
	"proc/time": func(b *streams.Builder) {
		do(source(b), func(c *strContext, r strRecord) error {
			m, _ := c.RecordMetadata()
			r = withValue(r, plus(c.StreamTime().UnixMilli(), " ", m.Offset))
			r.Timestamp = r.Timestamp.Add(ms(5))
			return c.Forward(r)
		}).To(out)
	},
	"proc/cancels": func(b *streams.Builder) {
		streams.Process(source(b), func() streams.Processor[str, str, str, str] {
			return &processor{
				take: func(*strContext, strRecord) error { return nil },
				init: func(c *strContext) error {
					calls, cancel := 0, func() {}
					cancel = c.Schedule(ms(20), streams.StreamTime, func(now time.Time) error {
						if calls++; calls == 3 {
							cancel()
						}
						return c.Forward(strRecord{Key: s("t"), Value: s("call " + strconv.Itoa(calls)), Timestamp: now})
					})
					return nil
				},
			}
		}).To(out)
	},
	"proc/key-value-store": func(b *streams.Builder) {
		storing(b, st.Open, func(rows *streams.KVState[str, str], r strRecord) str {
			var all pieces
			rows.Put(r.Key, r.Value)
			for k, v := range rows.Range(s("a"), s("b")) {
				all.add(k, v)
			}
			for k, v := range rows.Backward() {
				all.add(k, v)
			}
			return all.text()
		}, streams.WithStores(st))
	},
	"proc/lru-store": func(b *streams.Builder) {
		newest := st.WithLRU(2)
		storing(b, newest.Open, func(rows *streams.KVState[str, str], r strRecord) str {
			old, ok := rows.Get(r.Key)
			rows.Put(r.Key, r.Value)
			if !ok {
				old = s("none")
			}
			return old
		}, streams.WithStores(newest))
	},
	"proc/timestamped-store": func(b *streams.Builder) {
		storing(b, st.Open, func(rows *streams.KVState[str, str], r strRecord) str {
			old, at, ok := rows.GetWithTimestamp(r.Key)
			rows.PutWithTimestamp(r.Key, r.Value, time.UnixMilli(r.Timestamp.UnixMilli()/2))
			return timed(old, at, ok, "none")
		}, streams.WithStores(st))
	},
	"proc/versioned-store": func(b *streams.Builder) {
		versioned := st.WithHistory(ms(30))
		storing(b, versioned.Open, func(rows *streams.KVState[str, str], r strRecord) str {
			rows.PutWithTimestamp(r.Key, r.Value, r.Timestamp)
			now, at, ok := rows.GetWithTimestamp(r.Key)
			before, since, was := rows.GetAsOfWithTimestamp(r.Key, r.Timestamp.Add(-ms(10)))
			return plus(timed(now, at, ok, "-"), " ", timed(before, since, was, "-"))
		}, streams.WithStores(versioned))
	},
	"proc/window-store": func(b *streams.Builder) {
		storing(b, windowSt.Open, func(rows *streams.WindowState[str, str], r strRecord) str {
			var all pieces
			rows.Put(r.Key, r.Timestamp, r.Value)
			for at, v := range rows.Fetch(r.Key, r.Timestamp.Add(-ms(20)), r.Timestamp.Add(ms(20))) {
				all.add(at.UnixMilli(), v)
			}
			for w, v := range rows.FetchAll(r.Timestamp.Add(-ms(5)), r.Timestamp.Add(ms(5))) {
				all.add(w.Key, w.Start.UnixMilli(), v)
			}
			slices.Sort(all) // Java's in-memory and RocksDB stores return the rows in different orders
			return all.text()
		}, streams.WithStores(windowSt))
	},
	"proc/session-store": func(b *streams.Builder) {
		storing(b, sessions.Open, func(rows *streams.SessionState[str, str], r strRecord) str {
			var all pieces
			rows.Put(streams.Windowed[str]{Key: r.Key, Start: r.Timestamp, End: r.Timestamp.Add(ms(5))}, r.Value)
			for w, v := range rows.Find(r.Key, r.Timestamp.Add(-ms(20)), r.Timestamp.Add(ms(10))) {
				all.add(windowName(w), v)
			}
			return all.text()
		}, streams.WithStores(sessions))
	},
	"proc/values": func(b *streams.Builder) {
		keys := source(b).Filter(func(k, _ str) bool { return k != nil })
		numbered := streams.ProcessValues(keys, func() streams.Processor[str, str, str, str] { return &numbering{} }, streams.WithStores(seen))
		finish(numbered.GroupByKey().Reduce(added, keyed("")))
	},
	"proc/transformValues": func(b *streams.Builder) {
		finish(streams.TransformTableValues(streams.TableFrom(b, in), func() streams.ValueTransformer[str, str, str] { return &numbering{} },
			keyed("tv"), streams.WithStores(seen)))
	},
	"proc/global-store": func(b *streams.Builder) {
		streams.AddGlobalStore(b, right, st, func() streams.Processor[str, str, struct{}, struct{}] { return &mirror{} })
		streams.Process(streams.StreamFrom(b, left), lookup).To(out)
	},
	"proc/read-only-store": func(b *streams.Builder) {
		streams.AddReadOnlyStore(b, right, st)
		streams.Process(streams.StreamFrom(b, left), lookup, streams.WithStores(st)).To(out)
	},
}
