// Package streamsmemory measures the memory of a stream application that works off a backlog. The application is a program of its own,
// because the code of a broker in the test's binary would count as resident.
package streamsmemory

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	_ "github.com/gregorhq/gregor/streams" // so that go test repeats the test when the package changes
	"github.com/gregorhq/gregor/test/harness"
)

var pool = flag.String("pool", "33554432", "the size of the buffer pool; 0 shows what the application takes without one")

// backlogBytes is 2 GB in "make test-long".
func backlogBytes() int {
	if rounds, _ := strconv.Atoi(os.Getenv("GREGOR_TEST_ROUNDS")); rounds > 1 {
		return rounds * 200_000_000
	}
	return 60_000_000
}

// Both sides of the join are behind repartition topics, and each result depends on their order.
func TestBacklogFitsIn100MB(t *testing.T) {
	program := filepath.Join(t.TempDir(), "app")
	if out, err := exec.Command("go", "build", "-o", program, "./testdata/app").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	broker := gregortest.Start(t, gregortest.OnDisk(t.TempDir())).Addr()
	admin := kadm.NewClient(connect(t, broker))
	create := func(t *testing.T, topic string) {
		if _, err := admin.CreateTopic(t.Context(), 4, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	for _, topic := range []string{"orders", "compressed", "customers"} {
		create(t, topic)
	}
	filtered, joined := writeBacklog(t, broker)
	for _, run := range []struct {
		id, flags string
		want      resultSum
	}{
		{"filter", "", filtered},
		{"filter-compressed", "-input compressed", filtered},
		{"join-at-least-once", "-join -at-least-once", joined},
		{"join-compressed", "-join -input compressed", joined},
	} {
		t.Run(run.id, func(t *testing.T) {
			create(t, run.id)
			command := exec.Command(program, append(strings.Fields(run.flags), "-broker", broker, "-id", run.id, "-pool", *pool)...)
			command.Env = append(os.Environ(), "GOGC=100", "GOMEMLIMIT=off") // Go's defaults
			start, app := time.Now(), harness.Launch(t, command)
			if got := readResults(t, broker, run.id, run.want.records); got != run.want {
				t.Errorf("got %+v, want %+v", got, run.want)
			}
			peak := peakBytes(t, app.PID())
			t.Logf("%d MB in %v, with %d MB of resident memory", backlogBytes()/1e6, time.Since(start).Round(time.Second), peak/1e6)
			if peak > 100e6 {
				t.Error("that is too much memory")
			}
		})
	}
}

func connect(t *testing.T, broker string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func peakBytes(t *testing.T, pid int) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	found := regexp.MustCompile(`VmHWM:\s+(\d+) kB`).FindSubmatch(status)
	if found == nil {
		t.Fatalf("the application has ended: %v", err)
	}
	kibibytes, _ := strconv.Atoi(string(found[1]))
	return kibibytes << 10
}

// resultSum stands for a set of results, in any order.
type resultSum struct{ records, sum uint64 }

func (s *resultSum) add(value []byte) {
	s.records++
	s.sum += uint64(crc32.ChecksumIEEE(value))
}

// writeBacklog writes the same orders to two topics, and updates a customer before each twentieth. It returns the right results.
func writeBacklog(t *testing.T, broker string) (filtered, joined resultSum) {
	const orderBytes, customers = 500, 1000
	plain := connect(t, broker, kgo.ProducerBatchCompression(kgo.NoCompression()))
	zstd := connect(t, broker, kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	noteError := func(_ *kgo.Record, err error) {
		if err != nil {
			t.Error(err)
		}
	}
	start := time.Now().Add(-24 * time.Hour).UnixMilli() // within the retention
	send := func(client *kgo.Client, topic string, key, value []byte, at int) {
		r := &kgo.Record{Topic: topic, Key: key, Value: value, Timestamp: time.UnixMilli(start + int64(at))}
		client.Produce(t.Context(), r, noteError)
	}
	padding, rows := strings.Repeat("x", orderBytes-16), map[string][]byte{}
	for i := range backlogBytes() / orderBytes {
		if i%20 == 0 {
			customer := fmt.Sprintf("c%05d", i/20%customers)
			rows[customer] = fmt.Append(nil, i)
			send(plain, "customers", []byte(customer), rows[customer], 2*i+1)
		}
		order := fmt.Appendf(make([]byte, 0, orderBytes), "c%05d%010d%s", i*7%(customers-1), i, padding)
		send(plain, "orders", order[6:16], order, 2*i+2)
		send(zstd, "compressed", order[6:16], order, 2*i+2)
		if order[5]%2 == 0 {
			filtered.add(order)
		}
		if row, found := rows[string(order[:6])]; found {
			joined.add(slices.Concat(row, order))
		}
	}
	if err := errors.Join(plain.Flush(t.Context()), zstd.Flush(t.Context())); err != nil {
		t.Fatal(err)
	}
	return filtered, joined
}

func readResults(t *testing.T, broker, topic string, records uint64) (got resultSum) {
	client := connect(t, broker, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for got.records < records {
		ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
		fetches := client.PollFetches(ctx)
		cancel()
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d of %d results: %v", got.records, records, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { got.add(r.Value) })
	}
	return got
}
