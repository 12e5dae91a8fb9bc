package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

// At the end, the results in each output topic must reflect all inputs. The totals topic is not used with
// -at-least-once.
var (
	lines  = streams.NewTopic("lines", serde.String, serde.String)  // the inputs: 0, 1, 2, …
	names  = streams.NewTopic("names", serde.String, serde.String)  // a table with a name for each key
	copies = streams.NewTopic("copies", serde.String, serde.String) // the input itself
	joined = streams.NewTopic("joined", serde.String, serde.String) // the input, joined with its key's name
	totals = streams.NewTopic("totals", serde.String, serde.String) // the count and sum of each key's inputs
	sets   = streams.NewTopic("sets", serde.String, serde.Bytes)    // for each group of inputs, a bit set of those that were processed
)

// groups is the number of groups. Input n belongs to group n%groups, and an on-disk store holds one set per group.
// The number is small, so that every set changes all the time and the test notices lost updates.
const groups = 2000

var (
	setStore   = streams.NewKVStore("sets", serde.String, serde.Bytes).WithBackend(diskstore.Pebble)
	countStore = streams.NewKVStore("counts", serde.String, serde.Int64)
)

// countKey returns a key that is in use for only some seconds, so that no later update hides a stale row.
func countKey(n int) string { return fmt.Sprint(n/4000, "/", n%20) }

// commitInterval applies with -at-least-once. The default is shorter, so faults that span this one span that too.
const commitInterval = time.Second

// build returns the topology. If an input is processed twice, as it may be after a kill, some results are repeated, but
// only the counts change.
func build() (*streams.Topology, error) {
	b := streams.NewBuilder()
	in := streams.StreamFrom(b, lines)
	in.To(copies)
	table := streams.TableFrom(b, names, streams.NewKVStore("names", serde.String, serde.String).WithBackend(diskstore.Pebble))
	streams.JoinStreamTable(in, table, func(_, n, name string) string { return n + " " + name }).To(joined)
	byGroup := streams.SelectKey(in, func(_, n string) string { return strconv.Itoa(atoi(n) % groups) })
	streams.Aggregate(byGroup.GroupByKey(), func() []byte { return []byte{} }, func(_, n string, set []byte) []byte {
		return withBit(set, atoi(n)/groups)
	}, setStore).ToStream().To(sets)
	streams.GroupBy(in, func(_, n string) string { return countKey(atoi(n)) }).Count(countStore)
	if !*atLeastOnce {
		streams.Aggregate(in.GroupByKey(), func() string { return "0 0" }, func(_, n, total string) string {
			return nextTotal(total, atoi(n))
		}, streams.NewKVStore("totals", serde.String, serde.String).WithBackend(diskstore.Pebble)).ToStream().To(totals)
	}
	return b.Build()
}

func atoi(n string) int {
	i, err := strconv.Atoi(n)
	if err != nil {
		panic(err)
	}
	return i
}

// nextTotal adds an input to its key's total.
func nextTotal(total string, n int) string {
	count, sum, _ := strings.Cut(total, " ")
	return fmt.Sprint(atoi(count)+1, " ", atoi(sum)+n)
}

// withBit returns a copy of set in which the given bit is 1.
func withBit(set []byte, bit int) []byte {
	bits := slices.Clone(set)
	for len(bits) <= bit/8 {
		bits = append(bits, 0)
	}
	bits[bit/8] |= 1 << (bit % 8)
	return bits
}

func hasBit(set []byte, bit int) bool { return bit/8 < len(set) && set[bit/8]&(1<<(bit%8)) != 0 }

// instance runs the application until it receives a signal.
func instance(broker, stateDir string) error {
	topology, err := build()
	if err != nil {
		return err
	}
	config := streams.Config{ApplicationID: "kills", Brokers: []string{broker}, StateDir: stateDir}
	// These configs only make the broker compact the changelogs within a short run.
	config.InternalTopicConfigs = map[string]string{"segment.ms": "5000", "min.cleanable.dirty.ratio": "0.01"}
	if *atLeastOnce {
		config.AtLeastOnce, config.CommitInterval = true, commitInterval
	}
	if *classic {
		config.GroupProtocol = streams.ClassicProtocol
	}
	app, err := streams.NewApp(topology, config)
	if err != nil {
		return err
	}
	go func() { log.Fatal(http.ListenAndServe(storesPort, storesHandler(app))) }()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	if err := app.Run(ctx); !errors.Is(err, context.Canceled) { // Run returns this error if the signal arrives before the app has started
		return err
	}
	return nil
}
