package replica

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// transactional creates a produce request with one transactional batch for partition 0.
func (s *fixture) transactional(producer kafka.Producer, sequence int32) *request {
	r := &request{}
	r.Done = func() { r.responses++ }
	r.Begin(-1, 60_000, 1)
	r.Transaction = Transaction{ID: "id", Add: true}
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence, options.Transactional = producer, sequence, true
	b := record.NewBuilder(options)
	b.Add(s.world.Now().UnixMilli(), nil, []byte("value"))
	r.Stage(0, s.partition(0), b.Build(), s.world.Now().UnixMilli())
	return r
}

// marker ends a transaction. The returned code is -2 until the marker is committed or has failed.
func (s *fixture) marker(producer kafka.Producer, commit bool, version int8) *kafka.ErrorCode {
	code := kafka.ErrorCode(-2)
	s.partition(0).AppendMarker(producer, record.Marker{Commit: commit}, version, func(c kafka.ErrorCode) { code = c })
	return &code
}

// confirmations replaces the transaction coordinator, which has to confirm that the partition belongs to a transaction.
// Each request that the partition makes appends a callback to the returned list. A test responds to the request by
// calling that callback.
func (s *fixture) confirmations() *[]func(kafka.ErrorCode) {
	var asked []func(kafka.ErrorCode)
	s.manager.confirmTransaction = func(id string, _ kafka.Producer, _ kafka.TopicPartition, add bool, done func(kafka.ErrorCode)) {
		if id != "id" || !add {
			s.t.Errorf("asked about transaction %q with add=%v, want \"id\" with add=true", id, add)
		}
		asked = append(asked, done)
	}
	return &asked
}

func TestBatchesWaitUntilTheirTransactionIsConfirmed(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	asked := s.confirmations()
	one, other := kafka.Producer{ID: 1}, kafka.Producer{ID: 2}
	first, second, third := s.transactional(one, 0), s.transactional(one, 1), s.transactional(one, 2)
	s.send(first, second)
	s.send(third)
	plain := s.produce(-1, 1000, 1, 0)
	s.send(plain)
	s.world.Run(time.Second)
	s.expect(first, 0)
	s.expect(plain, 1, kafka.None) // other producers do not wait
	if len(*asked) != 1 {
		t.Fatalf("asked the coordinator %d times, want once", len(*asked))
	}
	(*asked)[0](kafka.None)
	s.world.Run(time.Second)
	for i, r := range []*request{first, second, third} {
		s.expect(r, 1, kafka.None)
		if base := r.Batches[0].BaseOffset; base != int64(i+1) {
			t.Errorf("batch %d has offset %d", i, base)
		}
	}
	late := s.transactional(one, 3)
	s.send(late) // the transaction is open, so the coordinator is not asked again
	s.world.Run(time.Second)
	s.expect(late, 1, kafka.None)
	refused, after, unknown := s.transactional(other, 0), s.transactional(other, 1), s.transactional(kafka.Producer{ID: 3}, 7)
	s.send(refused, after, unknown)
	s.expect(unknown, 1, kafka.OutOfOrderSequenceNumber)
	(*asked)[1](kafka.TransactionAbortable)
	s.expect(refused, 1, kafka.InvalidTxnState)
	s.expect(after, 1, kafka.InvalidTxnState)
	if end := s.partition(0).Log().End(); end != 5 {
		t.Errorf("the log ends at %d, want 5", end)
	}
}

func TestMarkerInvalidatesConfirmation(t *testing.T) {
	for _, x := range []struct {
		name    string
		epoch   int16 // of the marker
		version int8  // the transaction version
		want    kafka.ErrorCode
	}{
		{"the marker may belong to the transaction", 5, 1, kafka.InvalidTxnState},
		{"the marker belongs to the previous transaction", 5, 2, kafka.None},
		{"the marker belongs to an older transaction", 4, 2, kafka.None},
	} {
		t.Run(x.name, func(t *testing.T) {
			s := newFixture(t, 1, []kafka.NodeID{1}, nil)
			asked := s.confirmations()
			producer := kafka.Producer{ID: 1, Epoch: 5}
			r := s.transactional(producer, 0)
			s.send(r)
			ended := s.marker(kafka.Producer{ID: 1, Epoch: x.epoch}, false, x.version)
			s.world.Run(time.Second)
			(*asked)[0](kafka.None)
			s.world.Run(time.Second)
			s.expect(r, 1, x.want)
			if *ended != kafka.None {
				t.Errorf("the marker got %v", *ended)
			}
		})
	}
}

// A request's timeout also covers the time that its batches spend waiting for the coordinator. Later batches are
// refused, too, until the producer has resent the first one.
func TestUnconfirmedBatchesTimeOut(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	asked := s.confirmations()
	producer := kafka.Producer{ID: 1}
	first, second := s.transactional(producer, 0), s.transactional(producer, 1)
	first.TimeoutMs = 1000
	s.send(first, second)
	s.world.Run(2 * time.Second)
	s.expect(first, 1, kafka.RequestTimedOut)
	s.expect(second, 0)
	(*asked)[0](kafka.None)
	s.expect(second, 1, kafka.RequestTimedOut)
	alone := s.transactional(producer, 0)
	alone.TimeoutMs = 1000
	s.send(alone)
	s.world.Run(2 * time.Second)
	s.expect(alone, 1, kafka.RequestTimedOut)
	again := []*request{s.transactional(producer, 0), s.transactional(producer, 1)}
	s.send(again...)
	(*asked)[1](kafka.None) // answers the earlier request, which has timed out
	s.expect(again[0], 0)
	(*asked)[2](kafka.None)
	s.world.Run(time.Second)
	for _, r := range again {
		s.expect(r, 1, kafka.None)
	}
}

func TestReadCommittedFetchStopsAtOpenTransaction(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	fetch := func(offset int64, wait time.Duration) (f *FetchRequest, answers *int) {
		answers = new(int)
		f = &FetchRequest{SessionEpoch: FinalEpoch, ByTopicID: true, MaxWait: wait, MinBytes: 1, MaxBytes: 1 << 20, ReadCommitted: true,
			Partitions: []FetchPartition{{ID: topicT, Number: 0, Epoch: -1, LastEpoch: -1, Offset: offset, MaxBytes: 1 << 20}}}
		s.manager.Fetch(f, func(*FetchResponse) { *answers++ })
		return f, answers
	}
	producer := kafka.Producer{ID: 9}
	s.send(s.produce(-1, 1000, 1, 0), s.transactional(producer, 0), s.produce(-1, 1000, 1, 0))
	s.world.Run(time.Second)
	if p := s.partition(0); p.HighWatermark() != 3 || p.LastStableOffset() != 1 {
		t.Fatalf("high watermark %d, last stable offset %d", p.HighWatermark(), p.LastStableOffset())
	}
	f, _ := fetch(0, 0)
	if r := f.response.Results[0]; r.LastStableOffset != 1 || r.Records.Size == 0 || len(r.Aborted) != 0 {
		t.Errorf("before the marker: %+v", r)
	}
	f.dropResults()
	f, answers := fetch(1, time.Hour)
	s.world.Run(time.Second)
	if *answers != 0 {
		t.Fatalf("a consumer read an open transaction: %+v", f.response.Results)
	}
	s.marker(producer, false, 0)
	s.world.Run(time.Second)
	if *answers != 1 {
		t.Fatal("the consumer got no response after the transaction ended")
	}
	if r := f.response.Results[0]; r.LastStableOffset != 4 || len(r.Aborted) != 1 || r.Aborted[0].Producer != 9 || r.Aborted[0].FirstOffset != 1 {
		t.Errorf("after the marker: %+v", r)
	}
	f.dropResults()
}

// The first batch of a transaction was refused because the marker of the previous transaction was missing. When that
// marker arrives, later batches are still refused until the producer has resent the first one.
func TestMarkerDoesNotReorderRefusedBatches(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	asked := s.confirmations()
	next := kafka.Producer{ID: 1, Epoch: 6}
	first, second := s.transactional(next, 0), s.transactional(next, 1)
	s.send(first)
	(*asked)[0](kafka.ConcurrentTransactions)
	s.expect(first, 1, kafka.ConcurrentTransactions)
	s.marker(next, true, 2)
	s.send(second)
	s.expect(second, 1, kafka.ConcurrentTransactions)
}

// With transaction version 2, a marker carries the producer epoch of the next transaction. The log then knows that
// epoch but has no batch from it yet, so the next batch must have sequence number 0.
func TestTransactionBeginsWithFirstSequence(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	asked := s.confirmations()
	next := kafka.Producer{ID: 1, Epoch: 6}
	s.marker(next, true, 2)
	r := s.transactional(next, 1)
	s.send(r)
	s.expect(r, 1, kafka.OutOfOrderSequenceNumber)
	if len(*asked) > 0 {
		t.Error("asked the coordinator about a batch that is out of order")
	}
}

func TestConfirmationAppliesToOneEpoch(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	asked := s.confirmations()
	late, next := s.transactional(kafka.Producer{ID: 1, Epoch: 5}, 0), s.transactional(kafka.Producer{ID: 1, Epoch: 6}, 0)
	s.send(late)
	s.marker(kafka.Producer{ID: 1, Epoch: 6}, false, 2)
	s.send(next)
	(*asked)[0](kafka.InvalidProducerEpoch)
	s.expect(late, 1, kafka.InvalidProducerEpoch)
	s.expect(next, 0)
	if len(*asked) != 2 {
		t.Fatalf("asked the coordinator %d times, want twice", len(*asked))
	}
	(*asked)[1](kafka.None)
	s.world.Run(time.Second)
	s.expect(next, 1, kafka.None)
}

func TestLosingLeadershipFailsUnconfirmedBatches(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1, 2}, nil)
	asked := s.confirmations()
	r := s.transactional(kafka.Producer{ID: 1}, 0)
	s.send(r)
	state := *s.image.Partition("t", 0)
	state.Leader, state.LeaderEpoch = 2, state.LeaderEpoch+1
	s.apply(&metadata.PartitionRecord{Topic: topicT, Partition: state})
	s.expect(r, 1, kafka.NotLeaderOrFollower)
	(*asked)[0](kafka.None)
	s.expect(r, 1, kafka.NotLeaderOrFollower)
}

// This node may learn of two elections at once. Between them, another node led the partition and may have written a
// marker.
func TestLeaderChangeInvalidatesConfirmation(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1, 2}, nil)
	asked := s.confirmations()
	r := s.transactional(kafka.Producer{ID: 1}, 0)
	s.send(r)
	state := *s.image.Partition("t", 0)
	state.LeaderEpoch += 2
	s.apply(&metadata.PartitionRecord{Topic: topicT, Partition: state})
	(*asked)[0](kafka.None)
	s.expect(r, 1, kafka.NotLeaderOrFollower)
}

// A new leader answers offset lookups as soon as its high watermark has reached the start of its epoch, even if an
// older transaction is still open.
func TestNewLeaderReturnsLastStableOffset(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1, 2}, nil)
	s.send(s.produce(-1, 1000, 1, 0), s.transactional(kafka.Producer{ID: 1}, 0))
	s.world.Run(time.Second)
	state := *s.image.Partition("t", 0)
	for _, leader := range []kafka.NodeID{2, 1} {
		state.Leader, state.LeaderEpoch = leader, state.LeaderEpoch+1
		s.apply(&metadata.PartitionRecord{Topic: topicT, Partition: state})
	}
	found, code := s.partition(0).OffsetFor(LatestTimestamp, -1, true)
	if code != kafka.None || found.Offset != 1 {
		t.Errorf("got offset %d (%v), want 1", found.Offset, code)
	}
}
