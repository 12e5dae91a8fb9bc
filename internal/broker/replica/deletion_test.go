package replica_test

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestDeleteRecordsWaitsForCommit(t *testing.T) {
	c := newCluster(t, 31, 3, nil)
	c.await("the leader is serving", func() bool {
		p := c.leader().process.partition()
		return p != nil && p.State().Leading
	})
	p := c.leader().process.partition()
	// produce appends five records, and does not wait.
	produce := func() {
		builder := record.NewBuilder(record.DefaultBatchOptions())
		for range 5 {
			builder.Add(c.world.Now().UnixMilli(), nil, []byte("value"))
		}
		r := &replica.Produce{Done: func() {}}
		r.Begin(1, 2000, 1)
		r.Stage(0, p, builder.Build(), c.world.Now().UnixMilli())
		d := c.leader().process.replicas.NewConnection()
		d.Produce(r)
		d.Flush()
	}
	// deleteTo starts a deletion. finished reports whether the deletion has ended. Once it has, *code holds the result.
	deleteTo := func(offset int64, timeout time.Duration) (finished func() bool, code *kafka.ErrorCode) {
		done := false
		code = new(kafka.ErrorCode)
		c.leader().process.replicas.DeleteRecords([]*replica.Deletion{{Partition: p, Offset: offset, Done: func(_ int64, is kafka.ErrorCode) {
			if done {
				t.Error("done was called twice")
			}
			done, *code = true, is
		}}}, timeout)
		return func() bool { return done }, code
	}
	produce()
	if p.HighWatermark() >= 3 {
		t.Fatal("the records are committed too early for this test")
	}
	finished, code := deleteTo(3, 10*time.Second)
	if finished() {
		t.Fatalf("the deletion returned %v before the records were committed", *code)
	}
	c.await("the deletion has finished", finished)
	if *code != kafka.None || p.Log().LogStart() != 3 {
		t.Errorf("got %v; the log starts at %d", *code, p.Log().LogStart())
	}
	if finished, code := deleteTo(6, 10*time.Second); !finished() || *code != kafka.OffsetOutOfRange {
		t.Errorf("beyond the log end: finished %v, code %v", finished(), *code)
	}
	// Without followers, nothing is committed.
	for _, b := range c.brokers {
		if b != c.leader() {
			c.network.Cut(b.address().Host, c.leader().address().Host, true)
		}
	}
	produce()
	finished, code = deleteTo(8, 500*time.Millisecond)
	c.await("the deletion has finished", finished)
	if *code != kafka.OffsetOutOfRange || p.Log().LogStart() != 3 {
		t.Errorf("without a commit: got %v; the log starts at %d", *code, p.Log().LogStart())
	}
}
