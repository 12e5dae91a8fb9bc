// Package events compares Gregor as an event store with PostgreSQL and NATS JetStream. "make bench-events" runs it. It is
// a module of its own, so that Gregor does not depend on the NATS client.
package events

import (
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/bench/targets"
)

var (
	gregor      = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	results     = flag.String("results", "../reports", "directory for the report")
	rounds      = flag.Int("rounds", 3, "rounds of each comparison")
	turnLength  = flag.Duration("turn", 2*time.Second, "length of a turn")
	scale       = flag.Float64("scale", 1, "multiplies the numbers of keys")
	systems     = flag.String("systems", "gregor,postgres,nats", "systems to measure; gregor always runs")
	levels      = flag.String("writers", "1,16,64,256", "numbers of concurrent writers")
	fillWriters = flag.Int("fill-writers", 256, "concurrent writers of the events to load, which determine the size of Gregor's batches")
	partitions  = flag.Int("partitions", 1, "partitions of Gregor's topic")
	profiles    = flag.String("profile", "", "directory for CPU profiles of the node, which are taken in extra turns")
)

const valueBytes = 100

func scaled(n int) int          { return max(int(float64(n)**scale), 1) }
func wanted(system string) bool { return slices.Contains(strings.Split(*systems, ","), system) }
func keyName(key int) string    { return "account-" + strconv.Itoa(key) }

// valueOf returns a key's nth event. It begins with both numbers, so that a reader can check it.
func valueOf(key, n int) []byte {
	value := make([]byte, valueBytes)
	binary.BigEndian.PutUint64(value, uint64(key)<<32|uint64(n))
	return value
}

type bench struct {
	*testing.T
	report *targets.Report
}

func TestEvents(t *testing.T) {
	for name := range strings.SplitSeq(*systems, ",") {
		if !slices.Contains([]string{"gregor", "postgres", "nats"}, name) {
			t.Fatalf("unknown system %q: use gregor, postgres or nats", name)
		}
	}
	if *rounds < 1 || *fillWriters < 1 || *turnLength <= 0 {
		t.Fatal("-rounds, -fill-writers and -turn must be positive")
	}
	report, err := targets.New(*gregor)
	bench{T: t}.check(err)
	t.Run("append", func(t *testing.T) { bench{t, report}.appends() })
	t.Run("load", func(t *testing.T) { bench{t, report}.loads() })
	t.Run("memory", func(t *testing.T) { bench{t, report}.memory() })
	report.Note(targets.Legend(*rounds))
	bench{T: t}.check(report.Write(*results, "events", "Event store", *scale))
}

func (b bench) check(err error) {
	if b.Helper(); err != nil {
		b.Fatal(err)
	}
}

func (b bench) together(n int, do func(int) error) {
	var all errgroup.Group
	for i := range n {
		all.Go(func() error { return do(i) })
	}
	b.check(all.Wait())
}

// system is a server with its client. Versions are opaque, and 0 stands for a new key.
type system struct {
	name     string
	target   float64 // how many times its appends Gregor should reach
	append   func(writer int, key string, version int64, value []byte) (int64, error)
	load     func(key string) ([][]byte, error)
	versions []int64 // by key
}

func (s *system) appendNext(writer, key, n int) (err error) {
	s.versions[key], err = s.append(writer, keyName(key), s.versions[key], valueOf(key, n))
	return err
}

// compare gives each system a turn to warm up, and then one in each round.
func compare(all []*system, turn func(*system) float64) map[*system]steady.Summary {
	values, summaries := map[*system][]float64{}, map[*system]steady.Summary{}
	for round := range 1 + *rounds {
		for _, s := range steady.Order(all, round) {
			syscall.Sync() // no system pays for another's dirty pages
			values[s] = append(values[s], turn(s))
			summaries[s] = steady.Summarize(values[s][1:])
		}
	}
	return summaries
}

func (b bench) appends() {
	var counts []int
	for text := range strings.SplitSeq(*levels, ",") {
		n, err := strconv.Atoi(text)
		if counts = append(counts, n); err != nil || n < 1 {
			b.Fatalf("invalid number of writers %q", text)
		}
	}
	node := b.startGregor()
	all := []*system{node.system}
	if wanted("postgres") {
		all = append(all, b.startPostgres(slices.Max(counts), 0))
	}
	if wanted("nats") {
		all = append(all, b.startNATS())
	}
	for _, s := range all {
		s.versions = make([]int64, max(scaled(100_000), slices.Max(counts)))
		b.check(s.appendNext(0, 0, 0))
		if _, err := s.append(0, keyName(0), 0, valueOf(0, 0)); err == nil {
			b.Fatalf("%s accepts a stale version", s.name)
		}
	}
	for _, writers := range counts {
		node.perBatch()
		rates := compare(all, func(s *system) float64 { return b.appendTurn(s, writers) })
		ours := rates[node.system]
		b.report.Note(fmt.Sprintf("%d writers: Gregor appends %s events/s, in batches of %.1f.", writers, targets.Rounds(ours), node.perBatch()))
		for _, s := range all[1:] {
			b.report.AtLeast(fmt.Sprintf("appends against %s: %d writers", s.name, writers), s.target, ours.Median/rates[s].Median, "×",
				targets.Rounds(ours)+" against "+targets.Rounds(rates[s])+" per second")
		}
		node.profile(fmt.Sprint("append-", writers), func() { b.appendTurn(node.system, writers) })
	}
}

// appendTurn returns the appends per second. Each writer has its own keys, and waits for each answer.
func (b bench) appendTurn(s *system, writers int) float64 {
	var count atomic.Int64
	began, own := time.Now(), len(s.versions)/writers
	b.together(writers, func(writer int) (err error) {
		for ; err == nil && time.Since(began) < *turnLength; count.Add(1) {
			err = s.appendNext(writer, writer*own+rand.IntN(own), 0)
		}
		return err
	})
	return float64(count.Load()) / time.Since(began).Seconds()
}

const eventsPerKey = 100

func (b bench) loads() {
	keys, node := scaled(100_000), b.startGregor()
	node.versions = make([]int64, keys)
	began := time.Now()
	b.together(*fillWriters, func(writer int) (err error) {
		for n := range eventsPerKey {
			for key := writer; key < keys && err == nil; key += *fillWriters {
				err = node.appendNext(writer, key, n)
			}
		}
		return err
	})
	filled := fmt.Sprintf("%d writers appended them in %.0f s, in batches of %.1f", *fillWriters, time.Since(began).Seconds(), node.perBatch())
	all := []*system{node.system}
	if wanted("postgres") {
		all = append(all, b.startPostgres(1, keys))
	}
	node.awaitIdle()
	node.prewarm()
	times := compare(all, func(s *system) float64 { return b.loadTurn(s, keys) })
	ours, what := times[node.system], fmt.Sprintf("%d events among %d", eventsPerKey, keys*eventsPerKey)
	b.report.Note(fmt.Sprintf("Gregor loads %s in %s µs. %s.", what, targets.Rounds(ours), filled))
	for _, s := range all[1:] {
		b.report.AtMost("time to load "+what+" against "+s.name, 2, ours.Median/times[s].Median, "×",
			targets.Rounds(ours)+" against "+targets.Rounds(times[s])+" µs")
	}
	node.profile("load", func() { b.loadTurn(node.system, keys) })
}

// loadTurn returns the median time to load a random key, in microseconds.
func (b bench) loadTurn(s *system, keys int) float64 {
	var times []float64
	for end := time.Now().Add(*turnLength); time.Now().Before(end); {
		key, began := rand.IntN(keys), time.Now()
		values, err := s.load(keyName(key))
		times = append(times, time.Since(began).Seconds()*1e6)
		b.check(err)
		for n := range eventsPerKey {
			if len(values) != eventsPerKey || !slices.Equal(values[n], valueOf(key, n)) {
				b.Fatalf("%s returns %d events of %s, and number %d is wrong", s.name, len(values), keyName(key), n)
			}
		}
	}
	return steady.Summarize(times).Median
}
