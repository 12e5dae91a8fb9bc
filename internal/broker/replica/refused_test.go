package replica

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

func add(r *refusedBatches, s *Staged, leaderEpoch int32, code kafka.ErrorCode) {
	r.add(s.Batch.Producer().ID, s.Batch, leaderEpoch, code)
}

func check(r *refusedBatches, s *Staged, leaderEpoch int32, logKnows bool) kafka.ErrorCode {
	return r.check(s.Batch.Producer().ID, s.Batch, leaderEpoch, logKnows)
}

func batchFrom(producer kafka.Producer, sequence int32) *Staged {
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence = producer, sequence
	b := record.NewBuilder(options)
	b.Add(1, nil, []byte("v"))
	s := &Staged{}
	s.Batch = b.Build()
	return s
}

func TestRefusedBatchBlocksLaterOnes(t *testing.T) {
	world := sim.New(1)
	r := &refusedBatches{rt: world, limit: 10}
	one, other := kafka.Producer{ID: 1}, kafka.Producer{ID: 2}
	add(r, batchFrom(kafka.NoProducer, record.NoSequence), 1, kafka.NotEnoughReplicas)
	if len(r.byKey) != 0 {
		t.Fatal("a batch without a sequence number blocks later ones")
	}
	add(r, batchFrom(one, 5), 1, kafka.NotEnoughReplicas)
	add(r, batchFrom(one, 6), 1, kafka.NotEnoughReplicas)
	add(r, batchFrom(one, 3), 1, kafka.NotEnoughReplicas)
	for _, step := range []struct {
		producer kafka.Producer
		sequence int32
		allowed  bool
	}{
		{other, 9, true}, {one, 4, false}, {one, 5, false}, {one, 3, true}, {one, 4, true}, {one, 9, true},
	} {
		want := kafka.NotEnoughReplicas // the error of the earlier batch
		if step.allowed {
			want = kafka.None
		}
		if got := check(r, batchFrom(step.producer, step.sequence), 1, false); got != want {
			t.Errorf("%+v: got %v, want %v", step, got, want)
		}
	}
	add(r, batchFrom(one, 7), 1, kafka.NotEnoughReplicas)
	if check(r, batchFrom(kafka.Producer{ID: 1, Epoch: 1}, 8), 1, false) != kafka.None {
		t.Error("a batch from an old producer epoch blocks the new epoch")
	}
}

// Even if the log already has state for the producer, a refused batch blocks the producer's later batches until the
// leader epoch changes.
func TestRefusedBatchBlocksLaterOnesOfKnownProducer(t *testing.T) {
	world := sim.New(1)
	r := &refusedBatches{rt: world, limit: 10}
	one := kafka.Producer{ID: 1}
	add(r, batchFrom(one, 0), 4, kafka.NotEnoughReplicas)
	if check(r, batchFrom(one, 9), 4, true) == kafka.None {
		t.Error("a later batch is accepted before the refused one")
	}
	if check(r, batchFrom(one, 0), 4, true) != kafka.None || check(r, batchFrom(one, 9), 4, true) != kafka.None {
		t.Error("the refused batch still blocks later ones after it was accepted")
	}
	add(r, batchFrom(one, 12), 4, kafka.NotEnoughReplicas)
	if check(r, batchFrom(one, 20), 5, true) != kafka.None {
		t.Error("a batch that was refused in an earlier leader epoch blocks later ones from a known producer")
	}
	add(r, batchFrom(one, 30), 5, kafka.NotEnoughReplicas)
	if check(r, batchFrom(one, 40), 6, false) == kafka.None {
		t.Error("a later batch is accepted in a new leader epoch, although the log does not have the refused one")
	}
}

func TestRefusedBatchIsForgottenAfterDeliveryTimeout(t *testing.T) {
	world := sim.New(1)
	r := &refusedBatches{rt: world, limit: 10}
	one := kafka.Producer{ID: 1}
	add(r, batchFrom(one, 5), 1, kafka.NotEnoughReplicas)
	world.Run(2 * time.Minute)
	if check(r, batchFrom(one, 6), 1, false) == kafka.None {
		t.Error("a later batch is accepted although the refused one may still arrive")
	}
	world.Run(4 * time.Minute)
	if code := check(r, batchFrom(one, 6), 1, false); code != kafka.None {
		t.Errorf("the producer has given up on the refused batch, but the next one still gets %v", code)
	}
}

func TestFollowerForgetsResentBatch(t *testing.T) {
	r := &refusedBatches{rt: sim.New(1), limit: 10}
	batch := func(epoch int16, sequence int32) *Staged {
		return batchFrom(kafka.Producer{ID: 7, Epoch: epoch}, sequence)
	}
	for _, written := range []*Staged{batch(0, 5), batch(0, 8), batch(1, 0)} {
		add(r, batch(0, 5), 1, kafka.NotLeaderOrFollower)
		r.written(7, batch(0, 4).Batch)
		if code := check(r, batch(0, 9), 3, false); code != kafka.NotLeaderOrFollower {
			t.Errorf("after writing the batch that precedes the refused one: %v", code)
		}
		r.written(7, written.Batch)
		if code := check(r, batch(0, 9), 3, false); code != kafka.None {
			t.Errorf("after the producer has resent the refused batch: %v", code)
		}
	}
}

func TestRefusedCopyOfStoredBatchDoesNotBlockTheNext(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	p, producer := s.partition(0), kafka.Producer{ID: 1}
	send := func(sequence int32, want kafka.ErrorCode) {
		t.Helper()
		r := &request{}
		r.Done = func() { r.responses++ }
		r.Begin(1, 1000, 1)
		r.Stage(0, p, batchFrom(producer, sequence).Batch, s.world.Now().UnixMilli())
		s.send(r)
		s.expect(r, 1, want)
	}
	send(0, kafka.None)
	add(&p.refused, batchFrom(producer, 0), p.leaderEpoch, kafka.NotEnoughReplicas)
	send(2, kafka.NotEnoughReplicas)
	send(1, kafka.None)
}

func TestConnectionRefusesUntilTheProducerResends(t *testing.T) {
	const refused = kafka.NotLeaderOrFollower
	type step struct {
		sequence int32
		want     kafka.ErrorCode
	}
	for name, steps := range map[string][]step{
		"the refused batch comes again": {{11, refused}, {12, refused}, {10, kafka.None}, {11, kafka.None}},
		"it went to a replaced topic":   {{200, refused}, {201, refused}, {200, kafka.None}, {201, kafka.None}},
	} {
		for _, isHidden := range []bool{false, true} {
			s := newFixture(t, 1, []kafka.NodeID{1}, nil)
			c, p, topic := s.manager.NewConnection(), s.partition(0), TopicRef{Name: []byte("t")}
			send := func(sequence int32, isMissing bool) kafka.ErrorCode {
				r := &request{}
				r.Done = func() {}
				r.Begin(1, 1000, 1)
				if batch := batchFrom(kafka.Producer{ID: 1}, sequence).Batch; isMissing {
					c.RefuseMissing(&r.Produce, 0, topic, 0, batch, kafka.UnknownTopicOrPartition)
				} else {
					c.Stage(&r.Produce, 0, topic, p, batch, s.world.Now().UnixMilli())
				}
				c.Produce(&r.Produce)
				c.Flush()
				return r.Batches[0].Err
			}
			hidden := *p.Settings()
			hidden.Hidden, hidden.Closed = true, kafka.Errorf(kafka.UnknownTopicOrPartition, "hidden")
			open := p.settings.Swap(&hidden)
			send(10, !isHidden)
			p.settings.Store(open)
			for _, step := range steps {
				if got := send(step.sequence, false); got != step.want {
					t.Errorf("%s, hidden=%t: sequence %d gets %v, want %v", name, isHidden, step.sequence, got, step.want)
				}
			}
		}
	}
}

func TestFirstBatchInASuccessorCannotOvertake(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	p := s.partition(0)
	settings := *p.Settings()
	settings.Succeeds = true
	p.settings.Store(&settings)
	send := func(producer int64, want kafka.ErrorCode, sequences ...int32) {
		t.Helper()
		var all []*request
		for _, sequence := range sequences {
			r := &request{}
			r.Done = func() { r.responses++ }
			r.Begin(1, 1000, 1)
			r.Stage(0, p, batchFrom(kafka.Producer{ID: producer}, sequence).Batch, s.world.Now().UnixMilli())
			all = append(all, r)
		}
		s.send(all...)
		for _, r := range all {
			s.expect(r, 1, want)
		}
	}
	send(1, kafka.NotLeaderOrFollower, 11, 12)
	send(1, kafka.None, 10, 11, 12)
	send(2, kafka.NotLeaderOrFollower, 5)
	send(2, kafka.None, 5)
	send(3, kafka.None, 0, 1)
}
