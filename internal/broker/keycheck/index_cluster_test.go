package keycheck_test

// The files index_*_test.go test package keys on whole nodes. Beside its internal tests, they would make Go compile most of
// the node once more.

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const budget = 50_000

// The keys a and c belong to this partition of three, and b to another.
const partition = 1

func newCluster(t *testing.T, configs ...string) *nodetest.Cluster {
	c := nodetest.NewCluster(t, 1)
	c.Config["key.index.memory.bytes"], c.Config["log.cleaner.backoff.ms"] = fmt.Sprint(budget), "200"
	if code := c.CreateTopic(c.Create(), "t", 1, append(configs, "key.index.enable=true")...); code != kafka.None {
		t.Fatal(code)
	}
	return c
}

// batch builds records from texts such as "KEY HEADER=VALUE", in which ? is short for "expected-offset=". The key - is none.
func batch(options record.BatchOptions, value []byte, records ...string) record.Batch {
	b := record.NewBuilder(options)
	for _, text := range records {
		words := strings.Fields(strings.ReplaceAll(text, "?", kafka.ExpectedOffset+"="))
		var headers []record.Header
		for _, word := range words[1:] {
			name, value, _ := strings.Cut(word, "=")
			headers = append(headers, record.Header{Key: name, Value: []byte(value)})
		}
		b.Add(record.NoTimestamp, append([]byte(nil), strings.Trim(words[0], "-")...), value, headers...)
	}
	return b.Build()
}

func plain(records ...string) record.Batch {
	return batch(record.DefaultBatchOptions(), []byte("value"), records...)
}

func expect(c *nodetest.Cluster, b record.Batch, want string) {
	c.T.Helper()
	result := c.Append(partition, b)
	got := fmt.Sprintf("offset %d.", result.BaseOffset)
	if result.ErrorCode != 0 {
		got = fmt.Sprintf("record %d: %s", result.ErrorRecords[0].RelativeOffset, *result.ErrorMessage)
	}
	if !strings.Contains(got, want) {
		c.T.Errorf("got %q, want %q", got, want)
	}
}

func TestAppendsAreChecked(t *testing.T) {
	c := newCluster(t)
	for _, step := range [][2]string{
		{"a ?0", `record 0: conflict: the key "a" is at version none, not 0`},
		{"a ?none", "offset 0."},
		{"c ?none, a ?none", `record 1: conflict: the key "a" is at version 0, not none`},
		{"a ?0 append=x:2, c ?none, a ?0 append=x:2", "offset 1."},
		{"a ?1", "is at version 3, not 1"},
		{"a ?3 append=x:2", "lacks 1 of the events"},
		{"a ?3 append=x:2, a ?3 append=y:2", "lacks 1 of the events"},
		{"a ?3, a ?3", "record 1: conflict: the batch has an earlier record"},
		{"a, a ?3", "record 1: conflict: the batch has an earlier record"},
		{"a ?3 ?3", "must be there once"},
		{"a ?-1", "decimal digits"},
		{"a ?", "decimal digits"},
		{"a ?99999999999999999999", "decimal digits"},
		{"a ?3 append=2", "ID:COUNT"},
		{"a Expected_Offset=3", "would not be checked"},
		{"a, -", "record 1: a topic with key.index.enable needs a key"},
		{"b", "partitioner=murmur2_random"},
		{"a", "offset 4."},
		{"a ?4, c ?2", "offset 5."},
	} {
		expect(c, plain(strings.Split(step[0], ",")...), step[1])
	}
}

func TestBatchWithTooManyRecordsIsRefused(t *testing.T) {
	c := newCluster(t, "max.message.bytes=10000000")
	expect(c, plain(slices.Repeat([]string{"a"}, keys.MaxRecords+1)...), "lower the producer's batch size")
}

func TestRetryGetsItsFirstAnswerAfterARivalAndARestart(t *testing.T) {
	c, options := newCluster(t), record.DefaultBatchOptions()
	options.Producer, options.Sequence, options.Codec = kafka.Producer{ID: 7}, 0, record.Gzip
	first := batch(options, []byte("value"), "a ?none")
	expect(c, first, "offset 0.")
	expect(c, plain("a ?0"), "offset 1.")
	c.Hosts[0].Kill()
	c.Hosts[0].Start()
	expect(c, first, "offset 0.")
	options.Sequence = 1
	expect(c, batch(options, nil, "a ?0"), "conflict")
	expect(c, batch(options, nil, "a ?1"), "offset 2.")
}

func TestLongHistoryStaysWithinTheBudgetAndSurvivesDamage(t *testing.T) {
	c := newCluster(t)
	h := c.Hosts[0]
	for range 50 {
		expect(c, plain(slices.Repeat([]string{"a", "c"}, 50)...), "offset")
		if stats, _ := h.Node().Replicas.KeyIndexes(); stats.Memory > budget {
			t.Fatalf("the index takes %d bytes", stats.Memory)
		}
	}
	for _, damage := range []func(string) error{h.Disk.Remove, func(name string) error {
		f, _ := h.Disk.Open(name)
		defer f.Release()
		return f.Truncate(100)
	}} {
		c.World.Run(70 * time.Second)
		files := slices.DeleteFunc(h.FilesWith(""), func(name string) bool { return !strings.HasSuffix(name, ".keys") })
		if err := damage(files[0]); err != nil {
			t.Fatal(err)
		}
		if values, version := c.Load("a"); len(values) != 2500 || version != 4998 {
			t.Errorf("got %d values, and version %d", len(values), version)
		}
	}
}

func TestCompactedKeyHasNoVersionOnceItsTombstoneIsGone(t *testing.T) {
	c := newCluster(t, "cleanup.policy=compact", "internal.segment.bytes=200", "delete.retention.ms=100", "min.cleanable.dirty.ratio=0")
	expect(c, plain("a ?none"), "offset 0.")
	c.World.Run(40 * time.Second)
	expect(c, batch(record.DefaultBatchOptions(), nil, "a ?0"), "offset 1.")
	expect(c, plain("a ?none"), "is at version 1")
	expect(c, plain("c ?none"), "offset 2.")
	for version := 2; version < 20; version++ {
		expect(c, plain(fmt.Sprint("c ?", version)), fmt.Sprint("offset ", version+1))
		c.World.Run(time.Second)
	}
	if values, version := c.Load("c"); len(values) > 4 || version != 20 {
		t.Errorf("got %d values, and version %d", len(values), version)
	}
	expect(c, plain("a ?1"), "is at version none")
	c.Hosts[0].Node().Replicas.TopicNamed("t").Partition(partition).Index().Truncate(1) // it will not see the tombstone again
	expect(c, plain("a ?none"), "offset 21.")
}

func TestKeysOfOneBatchKeepTheirOwnVersionsAfterCompaction(t *testing.T) {
	c := newCluster(t, "cleanup.policy=compact", "internal.segment.bytes=200", "delete.retention.ms=100", "min.cleanable.dirty.ratio=0")
	b, other := record.NewBuilder(record.DefaultBatchOptions()), manyKeys(1)[0]
	b.Add(record.NoTimestamp, []byte("a"), nil)
	b.Add(record.NoTimestamp, []byte("c"), []byte("value"))
	expect(c, b.Build(), "offset 0.")
	for range 10 {
		expect(c, plain(other), "offset")
		c.World.Run(time.Second)
	}
	expect(c, plain("c ?1", "a ?0"), `record 1: conflict: the key "a" is at version none`)
	expect(c, plain("a ?none", "c ?1"), "offset 12.")
}

func TestSettingsThatWouldBreakConditionsAreRefused(t *testing.T) {
	c := newCluster(t)
	grow := &kmsg.CreatePartitionsRequest{TimeoutMillis: 1000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 4}}}
	if code := c.Request(c.Hosts[0], grow).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode; code != kafka.InvalidPartitions.Code() {
		t.Errorf("more partitions: %v", kafka.ErrorCode(code))
	}
	for i, other := range []string{config.TimedDelivery + "=true", config.AcceptsDeadLetters + "=true", "schema.validation.on.error=dead-letter"} {
		if code := c.CreateTopic(c.Hosts[0], fmt.Sprint(i), 1, other, "key.index.enable=true"); code != kafka.InvalidConfig {
			t.Errorf("%s: %v", other, code)
		}
	}
}

func TestNewTopicKeepsItsRecordsUnlessItsOwnConfigSaysOtherwise(t *testing.T) {
	for own, want := range map[string]int{"segment.ms=1000": 3, "retention.ms=1000": 0} {
		c := nodetest.NewCluster(t, 1)
		c.Config["log.retention.ms"], c.Config["log.retention.bytes"], c.Config["log.cleanup.policy"] = "1000", "1", "compact,delete"
		c.Config["log.retention.check.interval.ms"], c.Config["log.cleaner.backoff.ms"] = "200", "200"
		c.CreateTopic(c.Create(), "t", 1, "key.index.enable=true", own)
		for range 3 {
			expect(c, plain("a"), "offset")
			c.World.Run(time.Minute)
		}
		if values, _ := c.Load("a"); len(values) != want {
			t.Errorf("with %s, %d records are left, want %d", own, len(values), want)
		}
	}
}
