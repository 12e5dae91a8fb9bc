package kit_test

// The tests of package direct are here, so that they need no further test binary with a whole node.

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

// testLog is a topic with one partition. Each record has one letter as its value.
type testLog struct {
	*testing.T
	address   string
	client    *kgo.Client
	partition direct.Partition
}

func startLog(t *testing.T, configs map[string]*string) *testLog {
	t.Parallel()
	broker := gregortest.Start(t, gregortest.With("log.cleaner.backoff.ms", "10"), gregortest.With("log.retention.check.interval.ms", "10"))
	l := &testLog{T: t, address: broker.Addr()}
	l.client = l.connect(kgo.DisableIdempotentWrite())
	_, err := kadm.NewClient(l.client).CreateTopic(t.Context(), 1, 1, configs, "t")
	l.check(err)
	topics, err := kadm.NewClient(l.client).ListTopics(t.Context(), "t")
	l.check(err)
	l.partition = direct.Partition{Topic: "t", TopicID: topics["t"].ID, Leader: topics["t"].Partitions[0].Leader}
	l.await(func(direct.Fetched) bool { return true })
	return l
}

func (l *testLog) check(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *testLog) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kit.Clients(l.address, nil)(append(options, kgo.DefaultProduceTopic("t"))...)
	l.check(err)
	l.Cleanup(client.Close)
	return client
}

// write appends each letter in its own batch.
func (l *testLog) write(client *kgo.Client, letters string) {
	for _, letter := range letters {
		l.check(client.ProduceSync(l.Context(), kgo.KeyStringRecord(string(letter), string(letter))).FirstErr())
	}
}

// begin writes letters in a transaction. The returned function ends it, and waits for its marker.
func (l *testLog) begin(letters string) func(kgo.TransactionEndTry) {
	client := l.connect(kgo.TransactionalID(letters))
	l.check(client.BeginTransaction())
	l.write(client, letters)
	return func(how kgo.TransactionEndTry) {
		l.check(client.EndTransaction(l.Context(), how))
		l.await(func(f direct.Fetched) bool { return f.LastStableOffset == f.HighWatermark })
	}
}

// await fetches the whole log until a condition holds.
func (l *testLog) await(holds func(direct.Fetched) bool) {
	ctx, cancel := context.WithTimeout(l.Context(), time.Minute)
	defer cancel()
	reader := l.reader(direct.Uncommitted, 1<<20)
	reader.Relocate = l.locate
	for {
		fetched, err := reader.Fetch(ctx, 0)
		l.check(err)
		if holds(fetched) {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func (l *testLog) locate(context.Context) (direct.Partition, error) { return l.partition, nil }

func (l *testLog) reader(isolation direct.Isolation, maxBytes int32) *direct.Reader {
	return &direct.Reader{Client: l.client, Partition: l.partition, Isolation: isolation, MaxBytes: maxBytes}
}

func (l *testLog) expectRead(isolation direct.Isolation, from int64, want string) (next int64) {
	l.Helper()
	for _, maxBytes := range []int32{direct.OneBatch, 100, 1 << 20} { // 100 ends inside the second batch
		var got string
		var err error
		next, err = l.reader(isolation, maxBytes).ReadToEnd(l.Context(), from, func(r *kgo.Record) { got += string(r.Value) })
		if err != nil || got != want {
			l.Errorf("in fetches of %d bytes: got %q (%v), want %q", maxBytes, got, err, want)
		}
	}
	return next
}

func (l *testLog) expectSkip(isolation direct.Isolation, from, want int64) {
	l.Helper()
	if got, err := l.reader(isolation, direct.OneBatch).SkipEmpty(l.Context(), from, 100); err != nil || got != want {
		l.Errorf("skipped to offset %d (%v), want %d", got, err, want)
	}
}

func TestReaderEndsAtMarkersAndAbortedRecords(t *testing.T) {
	l := startLog(t, nil)
	l.expectRead(direct.Committed, 0, "")
	l.begin("ab")(kgo.TryCommit)
	l.begin("xy")(kgo.TryAbort)
	l.expectRead(direct.Uncommitted, 0, "abxy")
	l.expectRead(direct.PastOpen, 0, "ab")
	if next := l.expectRead(direct.Committed, 1, "b"); next != 6 {
		t.Errorf("the reader stops at offset %d, want 6", next)
	}
	l.expectSkip(direct.Committed, 2, 6)
	l.expectSkip(direct.Uncommitted, 2, 3)
	l.expectSkip(direct.Uncommitted, 5, 6)
}

func TestReaderDoesNotWaitForOpenTransaction(t *testing.T) {
	l := startLog(t, nil)
	l.write(l.client, "a")
	end := l.begin("xy")
	l.write(l.client, "b")
	next := l.expectRead(direct.Committed, 0, "a")
	l.expectRead(direct.Uncommitted, next, "xyb")
	l.expectRead(direct.PastOpen, 0, "axyb")
	l.expectSkip(direct.Committed, 1, 1)

	var got string
	_, err := l.reader(direct.PastOpen, direct.OneBatch).ReadToEnd(t.Context(), 0, func(r *kgo.Record) {
		got += string(r.Value)
		if got == "ax" {
			end(kgo.TryAbort)
		}
	})
	if err != nil || got != "axb" {
		t.Errorf("with an abort during the read: got %q (%v), want axb", got, err)
	}
}

func TestReaderEndsAtCompactedTail(t *testing.T) {
	l := startLog(t, map[string]*string{"segment.ms": new("1"), "min.cleanable.dirty.ratio": new("0")})
	l.write(l.client, "a")
	l.check(l.client.ProduceSync(t.Context(), kgo.StringRecord("compaction deletes records without a key")).FirstErr())
	_, err := kadm.NewClient(l.client).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, "t")
	l.check(err)
	l.await(func(direct.Fetched) bool {
		fetched, err := l.reader(direct.Uncommitted, direct.OneBatch).Fetch(t.Context(), 1)
		l.check(err)
		records, _, err := fetched.Records()
		l.check(err)
		return len(records) == 0
	})
	for _, isolation := range []direct.Isolation{direct.Uncommitted, direct.Committed, direct.PastOpen} {
		l.expectRead(isolation, 0, "a")
		l.expectSkip(isolation, 1, 2)
	}
}

func TestReaderSkipsTrimmedStart(t *testing.T) {
	l := startLog(t, nil)
	l.write(l.client, "abc")
	for _, start := range []int64{2, 3} {
		trimmed, err := kadm.NewClient(l.client).DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: "t", At: start}}.Offsets())
		l.check(errors.Join(err, trimmed.Error()))
		l.expectRead(direct.Committed, 0, "abc"[start:])
		l.expectSkip(direct.Committed, 0, start)
	}
	reader := l.reader(direct.Committed, direct.OneBatch)
	if _, err := reader.Fetch(t.Context(), 0); !errors.Is(err, kerr.OffsetOutOfRange) {
		t.Errorf("a fetch before the start: %v", err)
	}
	if _, err := reader.ReadToEnd(t.Context(), 4, nil); !errors.Is(err, kerr.OffsetOutOfRange) {
		t.Errorf("a read beyond the end: %v", err)
	}
}

func TestReaderWorksWithoutTopicIDs(t *testing.T) {
	l := startLog(t, nil)
	l.write(l.client, "ab")
	l.client = l.connect(kgo.MaxVersions(kversion.V2_7_0()))
	l.partition.TopicID = [16]byte{}
	l.expectRead(direct.Committed, 0, "ab")
}

func TestReaderRetriesOnlyIfItCanRelocate(t *testing.T) {
	l := startLog(t, nil)
	reader := l.reader(direct.Committed, direct.OneBatch)
	reader.Partition.Leader = -1
	if _, err := reader.Fetch(t.Context(), 0); !errors.Is(err, kerr.LeaderNotAvailable) {
		t.Errorf("without a leader: %v", err)
	}
	reader.Relocate = l.locate
	_, err := reader.Fetch(t.Context(), 0)
	l.check(err)
}

// losingConn loses the response to a Produce request.
type losingConn struct {
	net.Conn
	produced atomic.Bool
}

func (c *losingConn) Write(frame []byte) (int, error) {
	c.produced.Store(kmsg.Key(binary.BigEndian.Uint16(frame[4:])) == kmsg.Produce)
	return c.Conn.Write(frame)
}

func (c *losingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.produced.Load() {
		return 0, io.EOF
	}
	return n, err
}

func TestAppendIsNotRepeatedAfterLostResponse(t *testing.T) {
	l := startLog(t, nil)
	client := l.connect(kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, host)
		return &losingConn{Conn: conn}, err
	}))
	builder := record.NewBuilder(record.DefaultBatchOptions())
	builder.Add(time.Now().UnixMilli(), nil, []byte("a"))
	if _, err := direct.Append(t.Context(), client, l.partition, builder.Build(), time.Minute); err == nil || !direct.MayBeWritten(err) {
		t.Errorf("got %v, want an error that leaves a doubt", err)
	}
	l.expectRead(direct.Uncommitted, 0, "a")
}
