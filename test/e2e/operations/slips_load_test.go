//go:build integration && slips

package operations

// This file has the clients of TestSlipsAreUndone, and the model of what they have written.

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// knowledge is what a producer knows about a record.
type knowledge int

const (
	mayExist knowledge = iota // an error has left it open, or compaction may remove the record
	mustExist
	mustNotExist
)

type sentRecord struct {
	at      position
	outcome knowledge
	delayed bool // it gets another offset when it is due
}

// ledger has all records that were sent, by their values.
type ledger struct {
	*cluster
	seeds []string
	mu    sync.Mutex
	sent  map[string]sentRecord
}

const (
	slipPartitions = 3
	indexedKeys    = 5
)

func (l *ledger) producer(transactionalID string) *kgo.Client {
	options := []kgo.Opt{kgo.SeedBrokers(l.seeds...), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(8 << 10)}
	if transactionalID != "" {
		options = append(options, kgo.TransactionalID(transactionalID), kgo.TransactionTimeout(10*time.Minute))
	}
	return l.Client(options...)
}

// newRecords returns some records for each kind of topic.
func newRecords(each int) (records []*kgo.Record) {
	for topic := range topicKinds {
		for range each {
			n := harness.Unique()
			r := &kgo.Record{Topic: topic, Key: fmt.Append(nil, "key-", n), Value: fmt.Append(nil, "value-", n),
				Headers: []kgo.RecordHeader{{Key: "padding", Value: make([]byte, 400)}}}
			if topic == "indexed" {
				r.Key = fmt.Append(nil, "key-", n%indexedKeys)
			}
			records = append(records, r)
		}
	}
	return records
}

func (l *ledger) note(records []*kgo.Record, o knowledge) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		delayed := slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == "deliver-at" })
		l.sent[string(r.Value)] = sentRecord{harness.PositionOf(r), o, delayed}
	}
}

func (l *ledger) snapshot() map[string]sentRecord {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.sent)
}

// send writes records, and notes an outcome for those that are acknowledged.
func (l *ledger) send(client *kgo.Client, records []*kgo.Record, acknowledged knowledge) error {
	l.note(records, mayExist)
	results := client.ProduceSync(l.Context(), records...)
	for _, result := range results {
		if result.Err == nil {
			l.note([]*kgo.Record{result.Record}, acknowledged)
		}
	}
	return results.FirstErr()
}

// write writes records with a client of their own.
func (l *ledger) write(records []*kgo.Record, acknowledged knowledge) {
	client := l.producer("")
	defer client.Close()
	defer time.AfterFunc(harness.Patience, client.Close).Stop()
	l.Check(l.send(client, records, acknowledged))
}

// begin writes to all topics in a transaction, and returns the function that ends it.
func (l *ledger) begin(client *kgo.Client) (end func(commit bool) error, _ error) {
	if err := client.BeginTransaction(); err != nil {
		return nil, err
	}
	records := newRecords(2)
	if err := l.send(client, records, mustNotExist); err != nil {
		return nil, err
	}
	return func(commit bool) error {
		if !commit {
			return client.EndTransaction(l.Context(), kgo.TryAbort)
		}
		l.note(records, mayExist)
		err := client.EndTransaction(l.Context(), kgo.TryCommit)
		if err == nil {
			l.note(records, mustExist)
		}
		return err
	}, nil
}

// startLoad starts an idempotent and a transactional producer. stop waits until each has written to all topics once more.
func (l *ledger) startLoad() (stop func()) {
	commits := 0
	first := l.keepWriting("", func(client *kgo.Client) error { return l.send(client, newRecords(1), mustExist) })
	second := l.keepWriting("load", func(client *kgo.Client) error {
		end, err := l.begin(client)
		if err != nil {
			return err
		}
		commits++
		return end(commits%3 > 0)
	})
	return func() {
		first()
		second()
	}
}

// keepWriting repeats a step. It takes a new client after an error, because franz-go does not follow a topic to a new id.
func (l *ledger) keepWriting(transactionalID string, step func(*kgo.Client) error) (stop func()) {
	var stopping, stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for l.Context().Err() == nil && !stopped.Load() {
			client := l.producer(transactionalID)
			for err := error(nil); err == nil && l.Context().Err() == nil && !stopped.Load(); time.Sleep(100 * time.Millisecond) {
				isLast := stopping.Load()
				ctx, cancel := context.WithTimeout(l.Context(), 15*time.Second)
				keep := context.AfterFunc(ctx, client.Close)
				err = step(client)
				keep()
				cancel()
				stopped.Store(isLast && err == nil)
			}
			client.Close()
		}
	})
	l.Cleanup(running.Wait)
	return func() {
		stopping.Store(true)
		l.Eventually("the producer "+transactionalID+" writes again", stopped.Load)
	}
}

// writeDelayed writes records that are due soon.
func (l *ledger) writeDelayed() {
	records := slices.DeleteFunc(newRecords(9), func(r *kgo.Record) bool { return r.Topic != "timed" })
	due := strconv.AppendInt(nil, time.Now().Add(8*time.Second).UnixMilli(), 10)
	for _, r := range records {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "deliver-at", Value: due})
	}
	l.write(records, mustExist)
}

// storedRecord is a committed record that a consumer has found.
type storedRecord struct {
	partition  int32
	offset     int64
	key, value string
}

func readCommitted(c *cluster, topic, flags string) (records []storedRecord) {
	for line := range strings.Lines(output(c, `gregor consume %s %s --timeout 100s -f '%%p %%o %%k %%v\n'`, topic, flags)) {
		var r storedRecord
		_, err := fmt.Sscan(line, &r.partition, &r.offset, &r.key, &r.value)
		c.Check(err)
		records = append(records, r)
	}
	return records
}

// check compares the ledger with what a topic and the topics with its restored records have together.
func (l *ledger) check(topic string, restored []string) error {
	sent, seen := l.snapshot(), map[string]string{}
	for _, name := range append([]string{topic}, restored...) {
		records := readCommitted(l.cluster, name, "-e --isolation committed")
		for _, r := range records {
			want, known := sent[r.value]
			var fault string
			switch {
			case !known || want.at.Topic != topic:
				fault = "was not written to this topic"
			case want.outcome == mustNotExist:
				fault = "was not committed"
			case seen[r.value] == name || seen[r.value] != "" && !want.delayed: // a trim can part a delayed record from its delivery
				fault = "is also in " + seen[r.value]
			case want.outcome == mustExist && !want.delayed && want.at != position{Topic: topic, Partition: r.partition, Offset: r.offset}:
				fault = fmt.Sprint("was at ", want.at)
			}
			if seen[r.value] = name; fault != "" {
				return harness.Permanent(fmt.Errorf("%s has %+v, which %s", name, r, fault))
			}
		}
		if topic == "indexed" {
			if err := checkKeys(l.cluster, name, records); err != nil {
				return err
			}
		}
	}
	for value, want := range sent {
		if want.at.Topic == topic && want.outcome == mustExist && seen[value] == "" {
			return fmt.Errorf("%s is neither in %s nor in %v: %+v", value, topic, restored, want)
		}
	}
	return nil
}

// checkKeys compares reads by key with all records of a topic.
func checkKeys(c *cluster, topic string, all []storedRecord) error {
	for n := range indexedKeys {
		key := fmt.Sprint("key-", n)
		want := slices.DeleteFunc(slices.Clone(all), func(r storedRecord) bool { return r.key != key })
		if got := readCommitted(c, topic, "--key "+key); !slices.Equal(got, want) {
			return fmt.Errorf("a read of %s in %s gives %v, want %v", key, topic, got, want)
		}
	}
	return nil
}

// javaGroup is a member of a group, in one of Kafka's console consumers.
type javaGroup struct {
	name    string
	topics  []string
	process *harness.Process
}

func (l *ledger) startGroup(name, class, flags string, topics ...string) javaGroup {
	command := exec.Command("sh", "-c", fmt.Sprintf("exec %s --bootstrap-server %s --group %s --command-property metadata.max.age.ms=1000 %s",
		javaTool("consumer."+class), strings.Join(l.seeds, ","), name, flags))
	command.Env = l.Environment()
	return javaGroup{name, topics, harness.Launch(l.T, command)}
}

// awaitAll waits until a group has got all records of the ledger, and returns how often it has got each.
func (l *ledger) awaitAll(g javaGroup) (counts map[string]int) {
	harness.Retry(l.T, func() error {
		if !g.process.Running() {
			return harness.Permanent(fmt.Errorf("the member of %s has exited", g.name))
		}
		counts = map[string]int{}
		for line := range strings.Lines(g.process.Log()) {
			counts[strings.TrimSpace(line)]++
		}
		for value, want := range l.snapshot() {
			if want.outcome == mustNotExist && counts[value] > 0 {
				return harness.Permanent(fmt.Errorf("%s has got %s, which was not committed: %+v", g.name, value, want))
			}
			if want.outcome == mustExist && counts[value] == 0 && slices.Contains(g.topics, want.at.Topic) {
				return fmt.Errorf("%s has not got %s: %+v", g.name, value, want)
			}
		}
		return nil
	})
	return counts
}
