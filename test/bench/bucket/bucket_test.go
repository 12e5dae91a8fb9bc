//go:build integration

// Package bucket measures tiered storage and the backup. "make bench-bucket" runs it.
package bucket

import (
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/buckets"
	"github.com/gregorhq/gregor/internal/app/buckets/buckettest"
	objects "github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/bench/targets"
)

var (
	gregor  = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	results = flag.String("results", "../reports", "directory for the report")
	rounds  = flag.Int("rounds", 5, "rounds of each comparison")
	scale   = flag.Float64("scale", 1, "multiplies the amounts of data and the durations")
)

func scaled(n float64) float64 { return n * *scale }

const recordBytes = 10_000

type bench struct {
	*testing.T
	report *targets.Report
	node   *connecttest.Process
	client *kgo.Client
}

func TestBucket(t *testing.T) {
	report, err := targets.New(*gregor)
	bench{T: t}.check(err)
	for _, pair := range buckettest.Environment {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
	t.Run("read", func(t *testing.T) { bench{T: t, report: report}.reading() })
	t.Run("latency", func(t *testing.T) { bench{T: t, report: report}.latency() })
	t.Run("throughput", func(t *testing.T) { bench{T: t, report: report}.throughput() })
	t.Run("distance", func(t *testing.T) { bench{T: t, report: report}.distance() })
	t.Run("memory", func(t *testing.T) { bench{T: t, report: report}.memory() })
	report.Note(targets.Legend(*rounds))
	bench{T: t}.check(report.Write(*results, "bucket", "Object storage", *scale))
}

func (b bench) check(err error) {
	if b.Helper(); err != nil {
		b.Fatal(err)
	}
}

func (b bench) run(command string) {
	if out, err := exec.Command(*gregor, append(strings.Fields(command), "-b", b.node.Address)...).CombinedOutput(); err != nil {
		b.Fatalf("%s: %v\n%s", command, err, out)
	}
}

func (b bench) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.node.Address), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	b.check(err)
	b.Cleanup(client.Close)
	return client
}

func (b *bench) start(url string) {
	b.node = connecttest.StartNode(b, *gregor, "--bucket", url, "--set", "remote.log.manager.task.interval.ms=500", "--set", "log.segment.delete.delay.ms=0")
	b.client = b.connect(kgo.MaxBufferedBytes(16<<20), kgo.ProducerLinger(0))
	b.run("topic create cold -p 1 -c remote.storage.enable=true -c local.retention.ms=1000 -c segment.bytes=134217728")
}

// produce sends random bytes while more returns true, and returns the latencies in milliseconds, sorted.
func (b bench) produce(topic string, size int, more func(sent int) bool) (latencies []float64) {
	var mu sync.Mutex
	pool := make([]byte, 1000*size)
	rand.Read(pool)
	for n := 0; more(n); n++ {
		sent := time.Now()
		b.client.Produce(b.Context(), &kgo.Record{Topic: topic, Value: pool[n%1000*size:][:size]}, func(_ *kgo.Record, err error) {
			mu.Lock()
			defer mu.Unlock()
			if latencies = append(latencies, time.Since(sent).Seconds()*1000); err != nil {
				b.Error(err)
			}
		})
	}
	b.check(b.client.Flush(b.Context()))
	slices.Sort(latencies)
	return latencies
}

// fill adds records to the tiered topic, and waits until only the bucket has them. It returns the end offset.
func (b bench) fill(bytes int) (end int64) {
	b.produce("cold", recordBytes, func(sent int) bool { return sent < bytes/recordBytes })
	return b.awaitTiered()
}

func (b bench) awaitTiered() (end int64) {
	connecttest.Eventually(b, func() bool {
		ends, _ := kadm.NewClient(b.client).ListEndOffsets(b.Context(), "cold")
		local, _ := kadm.NewClient(b.client).ListLocalLogStartOffsets(b.Context(), "cold")
		end = ends["cold"][0].Offset
		return end > 0 && local["cold"][0].Offset == end
	}, "the records stay on the disk")
	return end
}

// consume reads the tiered topic as a consumer with default settings, and returns the MB per second.
func (b bench) consume(end int64) float64 {
	client, began := b.connect(kgo.ConsumeTopics("cold")), time.Now()
	defer client.Close()
	for next := int64(0); next < end; {
		fetches := client.PollFetches(b.Context())
		b.check(fetches.Err())
		for r := range fetches.RecordsAll() {
			if next++; r.Offset != next-1 {
				b.Fatalf("got offset %d instead of %d", r.Offset, next-1)
			}
		}
	}
	return float64(end) * recordBytes / 1e6 / time.Since(began).Seconds()
}

// download reads the tiered objects one after the other, and returns the MB per second.
func (b bench) download(url string) float64 {
	store, err := buckets.Open(url)
	b.check(err)
	names, _, err := store.List("", "")
	b.check(err)
	began, bytes := time.Now(), int64(0)
	for _, name := range names {
		body, err := store.Get(name, 0, objects.Whole)
		if errors.Is(err, objects.ErrMissing) {
			continue // the running node has deleted it since the listing
		}
		b.check(err)
		n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, make([]byte, 1<<20))
		b.check(err)
		bytes += n
		body.Close()
	}
	return float64(bytes) / 1e6 / time.Since(began).Seconds()
}

func compare(with, without []float64, unit string) (ratio float64, details string) {
	a, b := steady.Summarize(with), steady.Summarize(without)
	return a.Median / b.Median, fmt.Sprintf("%s against %s %s", targets.Rounds(a), targets.Rounds(b), unit)
}

func (b bench) reading() {
	url := buckettest.Start(b, "s3").Direct
	b.start(url)
	var consumed, downloaded []float64
	end := b.fill(int(scaled(1e9)))
	cpu := cputime.Seconds(b.node.PID())
	for range *rounds + 1 {
		consumed, downloaded = append(consumed, b.consume(end)), append(downloaded, b.download(url))
	}
	ratio, details := compare(consumed[1:], downloaded[1:], "MB/s")
	cpu = (cputime.Seconds(b.node.PID()) - cpu) / scaled(float64(len(consumed)))
	b.report.AtLeast("a consumer, against a plain download", 0.8, ratio, "×", fmt.Sprintf("%s; %.2f s of the node's CPU per GB", details, cpu))
}

// withAndWithout measures a load with the backup on and off, in turns.
func (b *bench) withAndWithout(load, unit string, measure func(topic string, began time.Time) float64) (ratio float64, details string) {
	b.start(buckettest.Start(b, "s3").Direct)
	var figures [2][]float64
	var age time.Duration
	for turn := range 2 * *rounds {
		on, topic := (turn+1)/2%2, fmt.Sprint("hot", turn)
		b.run("topic create -p 4 " + topic)
		b.run([]string{"backup stop", "backup start --retention 1s"}[on])
		b.produce(topic, 100, func(sent int) bool { return sent == 0 })
		syscall.Sync()
		stop := b.watchAge(&age)
		figures[on] = append(figures[on], measure(topic, time.Now()))
		if stop(); on == 1 {
			b.run("backup now")
		}
		b.run("topic delete " + topic)
	}
	b.report.AtMost("age of the last restorable moment "+load, 15, age.Seconds(), " s", "the highest")
	return compare(figures[1], figures[0], unit)
}

func (b bench) latency() {
	ratio, details := b.withAndWithout("at 5 MB/s", "ms", func(topic string, began time.Time) float64 {
		latencies := b.produce(topic, 1000, func(sent int) bool {
			time.Sleep(time.Until(began.Add(time.Duration(sent) * 200 * time.Microsecond)))
			return float64(sent) < scaled(50_000)
		})
		return latencies[len(latencies)*99/100]
	})
	b.report.AtMost("p99 at 5 MB/s with the backup", 1.5, ratio, "×", details)
}

func (b bench) throughput() {
	ratio, details := b.withAndWithout("at full speed", "MB/s", func(topic string, began time.Time) float64 {
		seconds := scaled(10)
		return float64(len(b.produce(topic, 100, func(int) bool { return time.Since(began).Seconds() < seconds }))) / 1e4 / seconds
	})
	b.report.AtLeast("throughput of 100 B records with the backup", 0.85, ratio, "×", details)
}

func (b bench) watchAge(highest *time.Duration) (stop func()) {
	done, client := make(chan struct{}), admin.New(b.connect(), time.Minute)
	go func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(250 * time.Millisecond):
			}
			if s, _ := client.Backups.Backup(b.Context()); s.Running {
				*highest = max(*highest, time.Since(time.UnixMilli(max(s.Newest, s.StartedAt))))
			}
		}
	}()
	return func() { done <- struct{}{} }
}

func (b bench) memory() {
	b.start("file://" + b.TempDir())
	var peaks []float64
	for gigabytes := 2; gigabytes <= 20; gigabytes += 2 {
		if end := b.fill(int(scaled(2e9))); gigabytes == 2 || gigabytes == 20 {
			b.consume(end)
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", b.node.PID()))
			b.check(err)
			var kib float64
			_, rest, _ := strings.Cut(string(status), "VmHWM:")
			_, err = fmt.Sscan(rest, &kib)
			b.check(err)
			peaks = append(peaks, kib/1024)
		}
	}
	b.report.AtMost("peak memory with 20 GB in the bucket, against 2 GB", 1.2, peaks[1]/peaks[0], "×", fmt.Sprintf("%.0f against %.0f MiB", peaks[1], peaks[0]))
}
