package streams_test

import (
	"fmt"
	"strings"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/streamstest"
)

// try builds a topology and starts it without a broker.
func try(build func(b *streams.Builder)) *streamstest.Driver {
	b := streams.NewBuilder()
	build(b)
	topology, err := b.Build()
	if err != nil {
		panic(err)
	}
	return streamstest.NewDriver(streamstest.PanicOnFailure, topology)
}

// show prints the records that were written to a topic since the last call.
func show[K, V any](d *streamstest.Driver, topic streams.Topic[K, V]) {
	for _, r := range streamstest.NewOutput(d, topic).Read() {
		if r.NullValue {
			fmt.Printf("%v is deleted\n", r.Key)
		} else {
			fmt.Printf("%v = %v\n", r.Key, r.Value)
		}
	}
}

func second(n int) time.Time { return time.Unix(int64(n), 0) }

// This topology splits lines into words, and counts each word.
func Example() {
	lines := streams.NewTopic("lines", serde.String, serde.String)
	results := streams.NewTopic("results", serde.String, serde.Int64)
	counts := streams.NewKVStore("counts", serde.String, serde.Int64)

	d := try(func(b *streams.Builder) {
		words := streams.FlatMapValues(streams.StreamFrom(b, lines), func(line string, emit func(string)) {
			for w := range strings.FieldsSeq(line) {
				emit(w)
			}
		})
		streams.GroupBy(words, func(_, word string) string { return word }).Count(counts).ToStream().To(results)
	})
	streamstest.NewInput(d, lines).Send("", "to be or not to be", second(0))
	show(d, results)
	// Output:
	// to = 1
	// be = 1
	// or = 1
	// not = 1
	// to = 2
	// be = 2
}

// Large orders go to review; all others are shipped.
func ExampleStream_Split() {
	orders := streams.NewTopic("orders", serde.String, serde.Int64)
	review, ship := streams.NewTopic("review", serde.String, serde.Int64), streams.NewTopic("ship", serde.String, serde.Int64)

	d := try(func(b *streams.Builder) {
		split := streams.StreamFrom(b, orders).Split()
		split.Branch(func(_ string, amount int64) bool { return amount > 1000 }).To(review)
		split.DefaultBranch().To(ship)
	})
	in := streamstest.NewInput(d, orders)
	in.Send("A1", 20, second(0))
	in.Send("A2", 5000, second(1))
	show(d, review)
	show(d, ship)
	// Output:
	// A2 = 5000
	// A1 = 20
}

// This topology counts each user's clicks in windows of five minutes.
func ExampleCountByWindow() {
	clicks := streams.NewTopic("clicks", serde.String, serde.String)
	counts := streams.NewTopic("counts", streams.TimeWindowedSerde(serde.String, 5*time.Minute), serde.Int64)
	store := streams.NewWindowStore("clicks-per-window", serde.String, serde.Int64)
	windows := streams.Tumbling(5 * time.Minute).WithGrace(time.Minute)

	d := try(func(b *streams.Builder) {
		byWindow := streams.StreamFrom(b, clicks).GroupByKey().WindowedBy(windows)
		streams.CountByWindow(byWindow, store).ToStream().To(counts)
	})
	in := streamstest.NewInput(d, clicks)
	in.Send("ann", "home", second(10))
	in.Send("ann", "cart", second(310))
	in.Send("ann", "shop", second(290)) // late, but within the grace period
	for _, r := range streamstest.NewOutput(d, counts).Read() {
		fmt.Println(r.Key.Key, r.Key.Start.Unix(), r.Value)
	}
	// Output:
	// ann 0 1
	// ann 300 1
	// ann 0 2
}

// This topology emits each minute's highest temperature just once, ten seconds after the minute has ended.
func ExampleAggregateByWindow() {
	readings := streams.NewTopic("readings", serde.String, serde.Int64)
	highest := streams.NewTopic("highest", streams.TimeWindowedSerde(serde.String, time.Minute), serde.Int64)
	perMinute := streams.NewWindowStore("per-minute", serde.String, serde.Int64)

	d := try(func(b *streams.Builder) {
		g := streams.StreamFrom(b, readings).GroupByKey().WindowedBy(streams.Tumbling(time.Minute).WithGrace(10 * time.Second)).EmitOnWindowClose()
		streams.AggregateByWindow(g,
			func() int64 { return 0 },
			func(_ string, reading, agg int64) int64 { return max(reading, agg) },
			perMinute).ToStream().To(highest)
	})
	in := streamstest.NewInput(d, readings)
	in.Send("roof", 21, second(5))
	in.Send("roof", 24, second(62))
	in.Send("roof", 23, second(58)) // late, but within the grace period
	in.Send("roof", 22, second(70)) // ends the grace period of the first minute
	for _, r := range streamstest.NewOutput(d, highest).Read() {
		fmt.Println(r.Key.Key, r.Key.Start.Unix(), r.Key.End.Unix(), r.Value)
	}
	// Output:
	// roof 0 60 23
}

// Clicks belong to the same visit if no pause between them is longer than half an hour.
func ExampleCountBySession() {
	clicks := streams.NewTopic("clicks", serde.String, serde.String)

	d := try(func(b *streams.Builder) {
		visits := streams.CountBySession(
			streams.StreamFrom(b, clicks).GroupByKey().WindowedBySession(streams.Sessions(30*time.Minute).WithGrace(time.Minute)),
			streams.NewSessionStore("visits", serde.String, serde.Int64))
		visits.ToStream().ForEach(func(w streams.Windowed[string], n int64) {
			fmt.Println(w.Key, w.End.Sub(w.Start), n)
		})
	})
	in := streamstest.NewInput(d, clicks)
	in.Send("ann", "/", second(0))
	in.Send("ann", "/buy", second(600))
	in.Send("ann", "/", second(7200))
	// Output:
	// ann 0s 1
	// ann 10m0s 2
	// ann 0s 1
}

// Only the final result of each window is emitted.
func ExampleTable_Suppress() {
	readings := streams.NewTopic("readings", serde.String, serde.String)

	d := try(func(b *streams.Builder) {
		counts := streams.CountByWindow(
			streams.StreamFrom(b, readings).GroupByKey().WindowedBy(streams.Tumbling(time.Minute).WithGrace(10*time.Second)),
			streams.NewWindowStore("counts", serde.String, serde.Int64))
		counts.Suppress(streams.UntilWindowCloses(streams.BufferConfig{})).ToStream().ForEach(func(w streams.Windowed[string], n int64) {
			fmt.Println(w.Key, w.Start.Unix(), n)
		})
	})
	in := streamstest.NewInput(d, readings)
	for _, t := range []int{1, 2, 60, 3, 70} {
		in.Send("roof", "", second(t))
	}
	// Output:
	// roof 0 3
}

// The contents of a basket depend on two streams: items that were added, and items that were removed.
func ExampleCogroup() {
	added := streams.NewTopic("added", serde.String, serde.Int64)
	removed := streams.NewTopic("removed", serde.String, serde.Int64)
	baskets := streams.NewTopic("baskets", serde.String, serde.Int64)

	d := try(func(b *streams.Builder) {
		c := streams.Cogroup(streams.StreamFrom(b, added).GroupByKey(), func(_ string, n, basket int64) int64 { return basket + n })
		c = streams.CogroupWith(c, streams.StreamFrom(b, removed).GroupByKey(), func(_ string, n, basket int64) int64 { return basket - n })
		c.Aggregate(func() int64 { return 0 }, streams.NewKVStore("baskets", serde.String, serde.Int64)).ToStream().To(baskets)
	})
	streamstest.NewInput(d, added).Send("ann", 3, second(0))
	streamstest.NewInput(d, removed).Send("ann", 1, second(1))
	show(d, baskets)
	// Output:
	// ann = 3
	// ann = 2
}

// This topology reports for each impression whether it was clicked within ten minutes. The result for an impression
// without a click is emitted once the ten minutes have passed.
func ExampleLeftJoinStreams() {
	impressions := streams.NewTopic("impressions", serde.String, serde.String)
	clicks := streams.NewTopic("clicks", serde.String, serde.String)
	shown := streams.NewTopic("shown", serde.String, serde.String)

	d := try(func(b *streams.Builder) {
		streams.LeftJoinStreams(streams.StreamFrom(b, impressions), streams.StreamFrom(b, clicks),
			streams.JoinWindow{After: 10 * time.Minute, Grace: time.Minute},
			func(_ string, ad string, click *string) string {
				if click == nil {
					return ad + " was not clicked"
				}
				return ad + " was clicked"
			}).To(shown)
	})
	streamstest.NewInput(d, impressions).Send("u1", "shoes", second(0))
	streamstest.NewInput(d, impressions).Send("u2", "hats", second(1))
	streamstest.NewInput(d, clicks).Send("u1", "!", second(30))
	streamstest.NewInput(d, impressions).Send("u3", "bags", second(3600))
	show(d, shown)
	// Output:
	// u1 = shoes was clicked
	// u2 = hats was not clicked
}

// Each order is joined with the customer's tier at the time the order arrives.
func ExampleLeftJoinStreamTable() {
	orders := streams.NewTopic("orders", serde.String, serde.Int64)
	tiers := streams.NewTopic("tiers", serde.String, serde.String)
	priced := streams.NewTopic("priced", serde.String, serde.String)

	d := try(func(b *streams.Builder) {
		streams.LeftJoinStreamTable(streams.StreamFrom(b, orders), streams.TableFrom(b, tiers),
			func(_ string, amount int64, tier *string) string {
				if tier == nil {
					return fmt.Sprint(amount, " without a tier")
				}
				return fmt.Sprint(amount, " for ", *tier)
			}).To(priced)
	})
	streamstest.NewInput(d, orders).Send("ann", 10, second(0))
	streamstest.NewInput(d, tiers).Send("ann", "gold", second(1))
	streamstest.NewInput(d, orders).Send("ann", 20, second(2))
	show(d, priced)
	// Output:
	// ann = 10 without a tier
	// ann = 20 for gold
}

// The joined table has a row for each key that exists in both tables.
func ExampleJoinTables() {
	names := streams.NewTopic("names", serde.String, serde.String)
	cities := streams.NewTopic("cities", serde.String, serde.String)
	people := streams.NewTopic("people", serde.String, serde.String)

	d := try(func(b *streams.Builder) {
		streams.JoinTables(streams.TableFrom(b, names), streams.TableFrom(b, cities),
			func(_ string, name, city string) string { return name + " in " + city }).ToStream().To(people)
	})
	streamstest.NewInput(d, names).Send("7", "Ann", second(0))
	streamstest.NewInput(d, cities).Send("7", "Oslo", second(1))
	streamstest.NewInput(d, cities).SendNull("7", second(2))
	show(d, people)
	// Output:
	// 7 = Ann in Oslo
	// 7 is deleted
}

// Orders refer to products. When a product's price changes, the result is updated for every order of that product.
func ExampleJoinTablesOnForeignKey() {
	orders := streams.NewTopic("orders", serde.String, serde.String) // order -> product
	products := streams.NewTopic("products", serde.String, serde.Int64)
	prices := streams.NewTopic("prices", serde.String, serde.Int64)

	d := try(func(b *streams.Builder) {
		streams.JoinTablesOnForeignKey(streams.TableFrom(b, orders), streams.TableFrom(b, products),
			func(_ string, product string) (string, bool) { return product, true },
			func(_ string, _ string, price int64) int64 { return price }).ToStream().To(prices)
	})
	streamstest.NewInput(d, products).Send("tea", 3, second(0))
	streamstest.NewInput(d, orders).Send("o1", "tea", second(1))
	streamstest.NewInput(d, orders).Send("o2", "tea", second(2))
	streamstest.NewInput(d, products).Send("tea", 4, second(3))
	show(d, prices)
	// Output:
	// o1 = 3
	// o2 = 3
	// o1 = 4
	// o2 = 4
}

// This topology counts the customers in each city. When a customer moves, both cities are updated.
func ExampleGroupTableBy() {
	cities := streams.NewTopic("cities", serde.String, serde.String)
	sizes := streams.NewTopic("sizes", serde.String, serde.Int64)

	d := try(func(b *streams.Builder) {
		byCity := streams.GroupTableBy(streams.TableFrom(b, cities), func(customer, city string) (string, string) { return city, customer })
		byCity.Count(streams.NewKVStore("sizes", serde.String, serde.Int64)).ToStream().To(sizes)
	})
	in := streamstest.NewInput(d, cities)
	in.Send("ann", "Oslo", second(0))
	in.Send("bob", "Oslo", second(1))
	in.Send("ann", "Rome", second(2))
	show(d, sizes)
	// Output:
	// Oslo = 1
	// Oslo = 2
	// Oslo = 1
	// Rome = 1
}

// debounce forwards a key's latest value once the key has not been updated for five seconds.
type debounce struct {
	c    *streams.ProcessorContext[string, string]
	last *streams.KVState[string, string]
}

var lastValues = streams.NewKVStore("last-values", serde.String, serde.String)

func (d *debounce) Init(c *streams.ProcessorContext[string, string]) error {
	d.c, d.last = c, lastValues.Open(c)
	c.Schedule(time.Second, streams.WallClockTime, func(now time.Time) error {
		for key, value := range d.last.All() {
			if _, at, _ := d.last.GetWithTimestamp(key); now.Sub(at) >= 5*time.Second {
				d.last.Delete(key)
				if err := c.Forward(streams.Record[string, string]{Key: key, Value: value, Timestamp: now}); err != nil {
					return err
				}
			}
		}
		return nil
	})
	return nil
}

func (d *debounce) Process(r streams.Record[string, string]) error {
	d.last.PutWithTimestamp(r.Key, r.Value, d.c.WallClockTime())
	return nil
}

// A processor can use stores and schedule punctuations.
func ExampleProcess() {
	typed := streams.NewTopic("typed", serde.String, serde.String)
	settled := streams.NewTopic("settled", serde.String, serde.String)

	d := try(func(b *streams.Builder) {
		streams.Process(streams.StreamFrom(b, typed),
			func() streams.Processor[string, string, string, string] { return &debounce{} },
			streams.WithStores(lastValues)).To(settled)
	})
	in := streamstest.NewInput(d, typed)
	in.Send("search", "str", second(0))
	d.Advance(2 * time.Second)
	in.Send("search", "streams", second(2))
	d.Advance(4 * time.Second)
	show(d, settled)
	d.Advance(time.Second)
	show(d, settled)
	// Output:
	// search = streams
}

// Build reports all errors, each with the file and line of the call.
func ExampleBuilder_Build() {
	b := streams.NewBuilder()
	s := streams.StreamFrom(b, streams.NewTopic("in", serde.String, serde.String))
	type point struct{ X, Y int }
	points := streams.MapValues(s, func(string) point { return point{} })
	points.GroupByKey().Reduce(func(a, _ point) point { return a }, streams.KVStore[string, point]{})
	_, err := b.Build()
	fmt.Println(strings.Contains(err.Error(), "needs a serde for streams_test.point"))
	// Output:
	// true
}

// Tools that visualize Kafka Streams topologies can read the description.
func ExampleTopology_Describe() {
	b := streams.NewBuilder()
	s := streams.StreamFrom(b, streams.NewTopic("in", serde.String, serde.String))
	streams.MapValues(s, strings.ToUpper).To(streams.NewTopic("out", serde.String, serde.String))
	topology, err := b.Build()
	if err != nil {
		panic(err)
	}
	fmt.Print(topology.Describe())
	// Output:
	// Topologies:
	//    Sub-topology: 0
	//     Source: KSTREAM-SOURCE-0000000000 (topics: [in])
	//       --> KSTREAM-MAPVALUES-0000000001
	//     Processor: KSTREAM-MAPVALUES-0000000001 (stores: [])
	//       --> KSTREAM-SINK-0000000002
	//       <-- KSTREAM-SOURCE-0000000000
	//     Sink: KSTREAM-SINK-0000000002 (topic: out)
	//       <-- KSTREAM-MAPVALUES-0000000001
}
