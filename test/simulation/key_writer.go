package simulation

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// keyWriter loads keys, and appends events on the condition that they are unchanged. It repeats each request until it knows
// the outcome.
type keyWriter struct {
	*client
	transactional bool
	producer      kafka.Producer
	sequences     map[int32]int32
	pending       []*conditionalAppend // of the open transaction
	number        int
	finished      bool
}

func (w *keyWriter) idle() bool { return w.finished }

func (w *keyWriter) start() {
	if !w.sim.events.created || w.sim.latestImage().Topic(kafka.TransactionStateTopic) == nil {
		w.retry(w.start)
		return
	}
	request := kmsg.NewPtrInitProducerIDRequest()
	if request.TransactionTimeoutMillis = 600_000; w.transactional {
		request.TransactionalID = &w.name
	}
	w.call(w.transactionCoordinator(), request, 4, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.InitProducerIDResponse); ok && response.ErrorCode == 0 {
			w.become(response.ProducerID, response.ProducerEpoch)
		} else {
			w.retry(w.start)
		}
	})
}

func (w *keyWriter) become(id int64, epoch int16) {
	w.producer, w.sequences, w.pending = kafka.Producer{ID: id, Epoch: epoch}, map[int32]int32{}, nil
	w.next()
}

func (w *keyWriter) next() {
	s := w.sim
	if len(w.pending) > 0 && (s.healing || s.rand.IntN(2) == 0) {
		w.retry(func() { w.end(s.rand.IntN(3) > 0) })
		return
	}
	if w.finished = s.healing; w.finished {
		return
	}
	a := s.events.pick()
	w.load(a, s.rand.IntN(2) == 0, func(version int64) {
		for _, own := range w.pending {
			if own.account == a {
				version = own.last()
			}
		}
		// Writers that wait for the same tick send their batches before the first of them is committed.
		now := s.world.Now()
		s.after(now.Truncate(120*ms).Add(120*ms).Sub(now)+s.between(0, 3*ms), func() { w.append(a, version) })
	})
}

func (w *keyWriter) append(a *account, version int64) {
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence, options.Transactional = w.producer, w.sequences[a.partition.Partition], w.transactional
	c, b, count := &conditionalAppend{account: a, expected: version, base: -1}, record.NewBuilder(options), 1+w.sim.rand.IntN(3)
	headers := []record.Header{{Key: kafka.ExpectedOffset, Value: []byte(strings.Replace(fmt.Sprint(version), "-1", kafka.NoVersion, 1))}}
	if w.number++; count > 1 {
		headers = append(headers, record.Header{Key: kafka.AppendGroup, Value: fmt.Appendf(nil, "%d:%d", w.number, count)})
	}
	for i := range count {
		c.values = append(c.values, fmt.Sprintf("<%s %d.%d>", w.name, w.number, i))
		b.Add(w.sim.world.Now().UnixMilli(), []byte(a.key), []byte(c.values[i]), headers...)
	}
	a.appends = append(a.appends, c)
	w.produce(c, b.Build())
}

func (w *keyWriter) produce(c *conditionalAppend, batch record.Batch) {
	s, tp := w.sim, c.account.partition
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{{Topic: tp.Topic,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: tp.Partition, Records: slices.Clone(batch)}}}}}
	if w.transactional {
		request.TransactionID = &w.name
	}
	w.call(s.leader(tp), request, 12, func(r kmsg.Response) {
		result := kmsg.ProduceResponseTopicPartition{ErrorCode: kafka.NetworkException.Code()}
		if response, ok := r.(*kmsg.ProduceResponse); ok {
			result = response.Topics[0].Partitions[0]
		}
		code := kafka.ErrorCode(result.ErrorCode)
		s.logf("%s: %s expects %s at %d: offset %d, %v", w.name, c.values[0], c.account.key, c.expected, result.BaseOffset, code)
		switch code {
		case kafka.None:
			w.written(c, result.BaseOffset)
		case kafka.InvalidRecord:
			w.refused(c, *result.ErrorMessage)
		default:
			if code != kafka.ConcurrentTransactions {
				w.expectError(result.ErrorCode, "Produce")
			}
			w.retry(func() { w.produce(c, batch) })
		}
	})
}

func (w *keyWriter) written(c *conditionalAppend, base int64) {
	w.sim.count("conditional appends", 1)
	w.sequences[c.account.partition.Partition] += int32(len(c.values))
	if c.base = base; w.transactional {
		w.pending = append(w.pending, c)
	} else {
		c.outcome, c.account.confirmed = committed, max(c.account.confirmed, c.last())
	}
	w.next()
}

func (w *keyWriter) refused(c *conditionalAppend, message string) {
	a, version := c.account, int64(-1)
	w.sim.count("conflicts", 1)
	w.sim.expect(strings.HasPrefix(message, kafka.ConflictPrefix), "%s: %s", w.name, message)
	if _, named, ok := strings.Cut(message, "is at version "); ok {
		_, _ = fmt.Sscanf(named, "%d", &version) // or none
		w.sim.expect(version != c.expected, "%s: %s", w.name, message)
		a.rivals, a.confirmed = append(a.rivals, version), max(a.confirmed, version)
	}
	if c.outcome = aborted; w.transactional {
		w.end(false)
	} else {
		w.become(w.producer.ID, w.producer.Epoch+1) // as Kafka's clients do
	}
}

func (w *keyWriter) end(commit bool) {
	request := &kmsg.EndTxnRequest{TransactionalID: w.name, ProducerID: w.producer.ID, ProducerEpoch: w.producer.Epoch, Commit: commit}
	w.call(w.transactionCoordinator(), request, 5, func(r kmsg.Response) {
		response, ok := r.(*kmsg.EndTxnResponse)
		if !ok || response.ErrorCode != 0 {
			if ok && response.ErrorCode != kafka.ConcurrentTransactions.Code() {
				w.expectError(response.ErrorCode, "EndTxn")
			}
			w.retry(func() { w.end(commit) })
			return
		}
		w.sim.logf("%s: commit=%v: %v", w.name, commit, w.pending)
		for _, c := range w.pending {
			if c.outcome = aborted; commit {
				c.outcome = committed
				w.sim.count("conditional appends committed in transactions", 1)
			}
		}
		w.become(response.ProducerID, response.ProducerEpoch)
	})
}
