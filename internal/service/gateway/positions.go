package gateway

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// positions tracks the partitions that a consumer reads and its position in each. HTTP handlers use it, and so does the
// Kafka client during rebalances.
type positions struct {
	mu sync.Mutex // guards the fields below
	// next contains the offset of the next record to return to the HTTP client, or -1 if that client must first choose
	// an offset.
	next      map[admin.TopicPartition]int64
	committed map[admin.TopicPartition]int64
	fetched   []*kgo.Record // fetched from Kafka, but not yet returned to the HTTP client; includes markers and gaps
	// lost contains the positions in the partitions that the consumer had when its group dropped it.
	lost map[admin.TopicPartition]int64
}

func newPositions() *positions {
	return &positions{next: map[admin.TopicPartition]int64{}, committed: map[admin.TopicPartition]int64{},
		lost: map[admin.TopicPartition]int64{}}
}

func partitionOf(r *kgo.Record) admin.TopicPartition {
	return admin.TopicPartition{Topic: r.Topic, Partition: r.Partition}
}

// begin adds partitions. The offsets map contains the group's committed offsets. If a partition has none, begin chooses
// a starting offset according to reset (see consumerOptions) and writes it to the map.
func (at *positions) begin(ctx context.Context, brokers *admin.Client, offsets map[string]map[int32]kgo.Offset, reset string) error {
	list := brokers.StartOffsets
	if reset == "latest" {
		list = brokers.EndOffsets
	}
	starts, err := list(ctx, slices.Collect(maps.Keys(offsets))...)
	if err != nil {
		return err
	}
	at.mu.Lock()
	defer at.mu.Unlock()
	for topic, partitions := range offsets { // any order
		for number, offset := range partitions { // any order
			p := admin.TopicPartition{Topic: topic, Partition: number}
			reached, wasLost := at.lost[p]
			delete(at.lost, p)
			if n := offset.EpochOffset().Offset; n >= 0 {
				at.next[p], at.committed[p] = n, n
				continue
			}
			n, err := starts.Of(topic, number)
			if err != nil {
				return browse.PartitionError(topic, number, err)
			}
			if wasLost && reset == "latest" {
				n = reached // the end would skip the records that have arrived since
			}
			partitions[number] = kgo.NewOffset().At(n)
			if at.next[p] = n; reset == "none" {
				at.next[p] = -1
			}
		}
	}
	return nil
}

// lose removes the partitions of a consumer that its group has dropped. It keeps their positions for begin, because the
// consumer can no longer commit them.
func (at *positions) lose(lost map[string][]int32) {
	at.mu.Lock()
	for topic, partitions := range lost { // any order
		for _, number := range partitions {
			p := admin.TopicPartition{Topic: topic, Partition: number}
			if n, reads := at.next[p]; reads {
				at.lost[p] = n
			}
		}
	}
	at.mu.Unlock()
	at.forget(lost)
}

// forget removes partitions that other members of the group may now own.
func (at *positions) forget(lost map[string][]int32) {
	at.mu.Lock()
	defer at.mu.Unlock()
	for topic, partitions := range lost { // any order
		for _, number := range partitions {
			delete(at.next, admin.TopicPartition{Topic: topic, Partition: number})
			delete(at.committed, admin.TopicPartition{Topic: topic, Partition: number})
		}
	}
	at.fetched = slices.DeleteFunc(at.fetched, func(r *kgo.Record) bool {
		_, ours := at.next[partitionOf(r)]
		return !ours && r.Partition != follow.WholeTopic
	})
}

// set sets the offsets to read from next, or returns an error if the consumer does not read one of the partitions.
func (at *positions) set(to map[admin.TopicPartition]int64) error {
	at.mu.Lock()
	defer at.mu.Unlock()
	for p := range to { // any order
		if _, ok := at.next[p]; !ok {
			return httpapi.Errorf(codeIllegalState, "Illegal state: No current assignment for partition %s-%d", p.Topic, p.Partition)
		}
	}
	maps.Copy(at.next, to)
	at.fetched = slices.DeleteFunc(at.fetched, func(r *kgo.Record) bool {
		_, changed := to[partitionOf(r)]
		return changed
	})
	return nil
}

// partitions returns all partitions, sorted.
func (at *positions) partitions() []admin.TopicPartition {
	at.mu.Lock()
	defer at.mu.Unlock()
	return slices.SortedFunc(maps.Keys(at.next), func(a, b admin.TopicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}

// check returns an error if the HTTP client has yet to choose the offset at which to start reading a partition.
func (at *positions) check() error {
	at.mu.Lock()
	defer at.mu.Unlock()
	for p, n := range at.next { // any order
		if n < 0 {
			return httpapi.Errorf(codeIllegalState, "Illegal state: no offset is committed for partition %s-%d: choose one with POST …/positions", p.Topic, p.Partition)
		}
	}
	return nil
}

// uncommitted returns the offsets that have not been committed yet.
func (at *positions) uncommitted() map[admin.TopicPartition]admin.Commit {
	at.mu.Lock()
	defer at.mu.Unlock()
	all := map[admin.TopicPartition]admin.Commit{}
	for p, n := range at.next { // any order
		if committed, ok := at.committed[p]; n >= 0 && (!ok || committed != n) {
			all[p] = admin.Commit{Offset: n}
		}
	}
	return all
}

// commit marks offsets as committed.
func (at *positions) commit(offsets map[admin.TopicPartition]admin.Commit) {
	at.mu.Lock()
	defer at.mu.Unlock()
	for p, one := range offsets { // any order
		at.committed[p] = one.Offset
	}
}

// add adds records that were fetched.
func (at *positions) add(records []*kgo.Record) {
	at.mu.Lock()
	defer at.mu.Unlock()
	at.fetched = append(at.fetched, records...)
}

// addEvent queues a gap for the HTTP client. Nothing of a recreated topic stays, so that no commit carries its offsets
// over to the new one.
func (at *positions) addEvent(e follow.Event) {
	at.mu.Lock()
	defer at.mu.Unlock()
	if e.EndsTopic() {
		maps.DeleteFunc(at.lost, func(p admin.TopicPartition, _ int64) bool { return p.Topic == e.Topic })
	}
	if e.Kind == follow.Recreated {
		at.fetched = slices.DeleteFunc(at.fetched, func(r *kgo.Record) bool { return r.Topic == e.Topic })
		for p := range at.next { // any order
			if p.Topic == e.Topic {
				at.next[p], at.committed[p] = 0, 0
			}
		}
	}
	if e.IsGap() {
		at.fetched = append(at.fetched, placeholder(e))
	}
}

// peek returns the oldest fetched records and their total size, which is at most maxBytes unless the first record alone
// is larger. full reports that no more records fit. The records stay queued until the caller passes them to advance.
func (at *positions) peek(maxBytes int) (records []*kgo.Record, size int, full bool) {
	at.mu.Lock()
	defer at.mu.Unlock()
	for i, r := range at.fetched {
		n := len(r.Key) + len(r.Value)
		for _, h := range r.Headers {
			n += len(h.Key) + len(h.Value)
		}
		if i > 0 && size+n > maxBytes {
			return slices.Clone(at.fetched[:i]), size, true
		}
		size += n
	}
	return slices.Clone(at.fetched), size, size >= maxBytes
}

// advance moves the positions past the given records, which are a prefix of those that peek returned. Callers must send
// the records first: a rebalance can commit the positions at any time, and the partition's next owner would then skip
// records that were never sent.
func (at *positions) advance(sent []*kgo.Record) {
	at.mu.Lock()
	defer at.mu.Unlock()
	n := 0
	for _, r := range sent {
		if n < len(at.fetched) && at.fetched[n] == r { // otherwise, forget has removed the record
			if e, isGap := gapOf(r); !isGap || e.Moves() {
				at.next[partitionOf(r)] = r.Offset + 1
			}
			n++
		}
	}
	at.fetched = slices.Delete(at.fetched, 0, n)
}
