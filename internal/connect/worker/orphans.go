package worker

// A task that dies leaves its transaction open. Normally the task's next instance aborts it. If there is no next
// instance, because the connector has failed or was deleted or paused, the transaction would stay until it times out.

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// orphanTime is how long a transaction may stay open after it has written to the offsets topic. Tasks write their
// positions just before they commit, so a transaction that takes longer belongs to a task that is dead or stuck.
const orphanTime = 5 * time.Second

// catchUp waits until the state includes all positions that have been committed.
func (s *offsetStore) catchUp(ctx context.Context) error {
	if s.options.ExactlyOnce {
		// An open transaction of another task would hide the positions written after it.
		waiting, done := context.WithCancel(ctx)
		swept := make(chan struct{})
		go func() {
			defer close(swept)
			s.abortOrphans(waiting)
		}()
		err := s.topics.AwaitTransactions(ctx, s.options.OffsetTopic)
		done()
		if <-swept; err != nil {
			return err
		}
	}
	return s.topics.Sync(ctx)
}

// abortOrphans aborts the transactions of the group's tasks that hold up the offsets topic, until the context is
// canceled. If such a task is still alive, it restarts from its last committed position.
func (s *offsetStore) abortOrphans(ctx context.Context) {
	type open struct{ partition, producer, offset int64 }
	cluster := kadm.NewClient(s.client)
	var before map[open]bool
	for pause := time.Second; ; pause = orphanTime {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		described, _ := cluster.DescribeProducers(ctx, kadm.TopicsSet{s.options.OffsetTopic: nil}) // a part is useful too
		now, orphans := map[open]bool{}, []int64(nil)
		described.EachProducer(func(p kadm.DescribedProducer) {
			if o := (open{int64(p.Partition), p.ProducerID, p.CurrentTxnStartOffset}); o.offset >= 0 {
				if now[o] = true; before[o] {
					orphans = append(orphans, p.ProducerID)
				}
			}
		})
		if before = now; orphans == nil {
			continue
		}
		listed, _ := cluster.ListTransactions(ctx, orphans, nil)
		for id := range listed {
			if strings.HasPrefix(id, s.options.Group+"-") {
				s.logger.Warn("aborting the transaction of a task that does not finish it", "transaction", id)
				s.abortTransaction(ctx, id)
			}
		}
	}
}

func (s *offsetStore) abortTransaction(ctx context.Context, id string) {
	if err := s.initProducer(ctx, id); err != nil && ctx.Err() == nil {
		s.logger.Warn("cannot abort a transaction, so it stays open until it times out", "transaction", id, "error", err)
	}
}
