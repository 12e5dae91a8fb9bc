package streams

import (
	"fmt"
	"math"
	"reflect"

	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/internal/order"
	"github.com/gregorhq/gregor/streams/internal/store"
	"github.com/gregorhq/gregor/streams/serde"
)

// graceBuffer holds the stream records that are waiting for late updates to the table (KIP-923), ordered by time.
type graceBuffer[K, V any] struct {
	task     *streamTask
	keys     serde.Serde[K]
	values   serde.Serde[V]
	rows     store.KeyValue // layout.TimeFirstKey -> layout.Buffered
	log      changelog
	seq      *int64 // sequence number of the last buffered record
	observed *int64 // highest timestamp so far
	earliest int64  // no buffered record is earlier
	clock    *heldClock
}

func addGraceBuffer[K, V any](b *Builder, name string, keys serde.Serde[K], values serde.Serde[V]) {
	keys, values = requireSerde(b, keys, "the buffer "+name), requireSerde(b, values, "the buffer "+name)
	n := &storeNode{name: name, logged: true, backend: b.backend, stateType: reflect.TypeFor[*graceBuffer[K, V]]()}
	n.format = formatOf("join buffer", keys, values)
	n.open = func(t *streamTask) any {
		s := &graceBuffer[K, V]{task: t, keys: keys, values: values, rows: t.openKeyValue(n), observed: t.numberOf(n, "observed", -1), seq: t.numberOf(n, "seq", 0)}
		s.earliest = math.MinInt64
		s.log = t.changelogOf(n, s.restore, rewriteBytes(s.rows))
		return s
	}
	b.addStore(n)
}

func (s *graceBuffer[K, V]) restore(m engine.Message) error {
	time, _, seq, err := layout.ParseTimeFirstKey(m.Key)
	if err != nil {
		return err
	}
	s.rows.Put(m.Key, m.Value)
	s.earliest = min(s.earliest, time)
	*s.observed, *s.seq = max(*s.observed, s.task.config.horizon.Limit(time)), max(*s.seq, int64(seq))
	return nil
}

// put buffers a record. It returns false if the record need not wait, because its grace period is already over, or
// because it has no key and so cannot match a row of the table.
func (s *graceBuffer[K, V]) put(r *rec[K, V], grace int64) bool {
	k := encode(s.keys, r.key)
	if k == nil || *s.observed-grace > r.time {
		return false
	}
	*s.observed = max(*s.observed, s.clock.observe(r.time))
	*s.seq = (*s.seq + 1) & math.MaxInt32
	key := layout.TimeFirstKey(r.time, k, int32(*s.seq))
	in := s.task.origin()
	buffered := layout.Buffered{Time: r.time, Offset: in.Offset, Partition: in.Partition, Topic: in.Topic, Headers: r.headers, New: encode(s.values, r.value)}
	value := buffered.Append(nil, 0)
	s.log.admit(key, value, engine.NoTimestamp)
	s.rows.Put(key, value)
	s.earliest = min(s.earliest, r.time)
	s.log.write(key, value, engine.NoTimestamp)
	return true
}

// evict removes each record whose grace period is over, after passing it to the callback.
func (s *graceBuffer[K, V]) evict(grace int64, do func(*rec[K, V])) {
	if s.earliest > *s.observed-grace {
		return
	}
	for key, value := range s.rows.Range(nil, nil, false) {
		time, k, _, err := layout.ParseTimeFirstKey(key)
		must(err)
		s.earliest = time
		if time > *s.observed-grace {
			return
		}
		buffered, _, err := layout.ParseBuffered(value)
		if err != nil {
			must(fmt.Errorf("decode buffered record: %w", err))
		}
		r := &rec[K, V]{decode(s.keys, nullsOf[K](), k), decodeRow(&s.log, s.values, nullsOf[V](), buffered.New),
			buffered.Time, buffered.Headers}
		s.task.passOn(&buffered, func() { do(r) })
		s.rows.Put(key, nil)
		s.log.write(key, nil, engine.NoTimestamp)
	}
	s.earliest = math.MaxInt64
}

func (s *graceBuffer[K, V]) earliestHeld() int64 {
	for key := range s.rows.Range(nil, nil, false) {
		time, _, _, err := layout.ParseTimeFirstKey(key)
		must(err)
		return time
	}
	return order.NothingHeld
}
