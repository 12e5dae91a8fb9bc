//go:build integration

// Package timed tests delayed and expiring records against a compiled gregor binary. "make bench-timed" runs it.
package timed

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/bench/targets"
)

var (
	gregor  = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	results = flag.String("results", "../reports", "directory for the report")
	records = flag.Int("records", 1_000_000, "number of delayed records")
	size    = flag.Int("size", 100, "bytes in each value; at least 16")
	lead    = flag.Duration("lead", 15*time.Second, "time until the first record is due")
	spread  = flag.Duration("spread", time.Minute, "time between the first and the last due time")
)

func run(t *testing.T, args ...string) string {
	out, err := exec.Command(*gregor, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}

// start starts a node with a timed topic, and returns a client that produces to it and consumes from it.
func start(t *testing.T) (*connecttest.Process, *kgo.Client) {
	node := connecttest.StartNode(t, *gregor)
	run(t, "topic", "create", "timed", "--partitions", "1", "-c", "timed.delivery.enable=true", "-b", node.Address)
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Address), kgo.DefaultProduceTopic("timed"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return node, client
}

// produce sends a record with the given header set to the time at. The value holds the record's number and that time.
func produce(t *testing.T, client *kgo.Client, number int, header string, at time.Time) {
	value := make([]byte, *size)
	binary.BigEndian.PutUint64(value, uint64(number))
	binary.BigEndian.PutUint64(value[8:], uint64(at.UnixMilli()))
	headers := []kgo.RecordHeader{{Key: header, Value: strconv.AppendInt(nil, at.UnixMilli(), 10)}}
	client.Produce(t.Context(), &kgo.Record{Value: value, Headers: headers}, func(_ *kgo.Record, err error) {
		if err != nil {
			t.Error(err)
		}
	})
}

func decode(r *kgo.Record) (number int, at time.Time) {
	return int(binary.BigEndian.Uint64(r.Value)), time.UnixMilli(int64(binary.BigEndian.Uint64(r.Value[8:])))
}

// receive reads n delayed records, checks that none is early or repeated, and returns how late each one arrived, sorted
// in ascending order.
func receive(t *testing.T, client *kgo.Client, n int, last time.Time) (late []time.Duration) {
	ctx, cancel := context.WithDeadline(t.Context(), last.Add(time.Minute))
	defer cancel()
	client.AddConsumeTopics("timed")
	for seen := make([]bool, n); len(late) < n; {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d of %d records were lost", n-len(late), n)
		}
		now := time.Now()
		fetches.EachRecord(func(r *kgo.Record) {
			number, due := decode(r)
			if seen[number] || now.Before(due) {
				t.Fatalf("record %d is %v late; seen before: %v", number, now.Sub(due), seen[number])
			}
			seen[number], late = true, append(late, now.Sub(due))
		})
	}
	slices.Sort(late)
	return late
}

// memory returns a field of a process's status in /proc.
func memory(t *testing.T, p *connecttest.Process, field string) string {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(status), field+":")
	kib, _ := strconv.Atoi(strings.Fields(rest)[0])
	return fmt.Sprint(kib>>10, " MiB")
}

func TestLateness(t *testing.T) {
	node, client := start(t)
	idle, first := memory(t, node, "VmRSS"), time.Now().Add(*lead)
	for i := range *records {
		produce(t, client, i, kafka.DeliverAt, first.Add(rand.N(*spread)))
	}
	if err := client.Flush(t.Context()); err != nil || time.Now().After(first) {
		t.Fatalf("the records were not all pending before the first was due: raise -lead (%v)", err)
	}
	late := receive(t, client, *records, first.Add(*spread))
	at := func(q float64) time.Duration { return late[int(q*float64(len(late)-1))].Round(100 * time.Microsecond) }
	report := fmt.Sprintf("# Delayed records\n\nGregor %s. %d records of %d bytes are pending in one partition, and "+
		"become due in random order within %v.\nLateness is measured at the consumer.\n\n"+
		"| p50 | p99 | p99.9 | latest | memory when idle | peak memory |\n|--|--|--|--|--|--|\n"+
		"| %v | %v | %v | %v | %s | %s |\n", strings.Fields(run(t, "version"))[1], *records, *size, *spread,
		at(0.5), at(0.99), at(0.999), at(1), idle, memory(t, node, "VmHWM"))
	fmt.Print(report)
	if err := targets.Save(*results, "timed", report); err != nil {
		t.Fatal(err)
	}
}

func TestDelayedRecordsSurviveKills(t *testing.T) {
	const n, spread = 20_000, 3 * time.Second
	node, client := start(t)
	first := time.Now()
	for i := range n {
		produce(t, client, i, kafka.DeliverAt, first.Add(rand.N(spread)))
	}
	for range 5 {
		time.Sleep(spread / 6)
		node.Kill()
		node.Start()
	}
	receive(t, client, n, first.Add(spread))
}

// TestNothingIsDeliveredAfterItExpired reads the topic again and again while its records expire and its node is killed.
func TestNothingIsDeliveredAfterItExpired(t *testing.T) {
	const n, spread = 2000, 4 * time.Second
	node, client := start(t)
	first := time.Now()
	for i := range n {
		produce(t, client, i, kafka.ExpiresAt, first.Add(rand.N(spread)))
	}
	produce(t, client, n, kafka.ExpiresAt, first.Add(time.Hour))
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	var counts []int
	for len(counts) == 0 || counts[len(counts)-1] > 1 {
		if len(counts) == 3 {
			node.Kill()
			node.Start()
		}
		time.Sleep(200 * time.Millisecond)
		began := time.Now()
		times := strings.Fields(run(t, "consume", "timed", "--from-beginning", "--until", "end", "-f", `%h\n`,
			"-b", node.Address))
		for _, header := range times {
			ms, _ := strconv.ParseInt(strings.TrimPrefix(header, kafka.ExpiresAt+"="), 10, 64)
			if ms <= began.UnixMilli() {
				t.Fatalf("a record with %s was delivered to a read that began at %d", header, began.UnixMilli())
			}
		}
		counts = append(counts, len(times))
	}
	if t.Log("records in each read:", counts); counts[0] <= 1 || counts[len(counts)-1] != 1 {
		t.Fatal("records that had not expired are missing")
	}
}
