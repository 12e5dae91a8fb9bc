package streams

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/serde"
)

// If a table's topic has grown, a key's old row is in one partition and its update in another. A plain repartition would
// bring both to one task, but in any order, so the old row could win, or outlive its tombstone.
//
// WithRepartition therefore marks each record with the partition that it comes from, and keeps the partition and the
// timestamp of each key's last update in a store. Records from that partition apply in their order, as in any table. A record
// from another partition applies only if it is not older.

const (
	originHeader = "__streams.source.partition"
	// tableRepartitionSuffix follows the name of the table's topic, node or store. No name is generated, so none shifts.
	tableRepartitionSuffix = "-table-repartition"
	newestSuffix           = tableRepartitionSuffix + "-newest"
)

// tableStore is the store that gets a table's rows.
type tableStore struct {
	name    string
	backend StoreBackend
}

// repartitionRows sends the records of a table through a repartition topic, and returns the node that passes them on. The
// topic argument has the table's name and serdes.
func repartitionRows[K, V any](b *Builder, source *node, topic Topic[K, V], partitions int, store tableStore) *node {
	name := topic.name + tableRepartitionSuffix
	marked := markOrigins[K, V](b, source, topic.name)
	moved := addInternalTopic(b, []*node{marked}, name+"-sink", name+"-source", NewTopic(name, topic.keys, topic.values), partitions,
		func(r *rec[K, V]) (key, value []byte, partition int32) {
			return encode(topic.keys, r.key), encode(topic.values, r.value), -1
		})
	return keepNewest(b, moved, topic, store)
}

// repartitionStreamRows is like repartitionRows, for the ToTable with the given node name. A stream with new keys has a
// repartition topic even without WithRepartition. It keeps that topic, which may have records, and its generated names.
func repartitionStreamRows[K, V any](s *Stream[K, V], nodeName, table string, partitions int, store tableStore) *node {
	what := "the repartition topic of the table " + table
	rows := Topic[K, V]{name: table, keys: requireSerde(s.b, s.keys, what), values: requireSerde(s.b, s.values, what)}
	if !s.rekeyed {
		return repartitionRows(s.b, s.node, rows, partitions, store)
	}
	marked := markOrigins[K, V](s.b, s.node, table)
	moved := repartitionSpec[K, V]{keys: rows.keys, values: rows.values, partitions: partitions}.through(s.b, marked, nodeName)
	return keepNewest(s.b, moved, rows, store)
}

// markOrigins adds the node that marks each record with its task's partition.
func markOrigins[K, V any](b *Builder, parent *node, table string) *node {
	name := table + tableRepartitionSuffix + "-mark"
	return addNode(b, name, []*node{parent}, nil, func(t *streamTask, out *forwarder[K, V]) func(*rec[K, V]) {
		origin := Header{Key: originHeader, Value: binary.BigEndian.AppendUint32(nil, uint32(t.config.Partition))}
		return func(r *rec[K, V]) {
			if !r.key.ok {
				t.drop()
				return
			}
			out.send(rec[K, V]{r.key, r.value, r.time, append(slices.Clip(r.headers), origin)})
		}
	})
}

// keepNewest adds the node that drops a record if its key has a later update from another partition.
func keepNewest[K, V any](b *Builder, moved *node, topic Topic[K, V], store tableStore) *node {
	origins := NewKVStore(topic.name+"-table-origins", topic.keys, serde.Int32)
	origins.backend = store.backend
	origins.addTo(b, origins.name, "")
	stores := []string{origins.name}
	return addNode(b, topic.name+newestSuffix, []*node{moved}, stores, func(t *streamTask, out *forwarder[K, V]) func(*rec[K, V]) {
		state := stateOf[*typedKV[K, int32]](t, origins.name)
		note := sweepOrigins[K, V](t, state, store.name)
		return func(r *rec[K, V]) {
			headers, from := cutOrigin(r.headers)
			last := state.get(r.key.v)
			hasMoved := last.ok && last.v != from
			note(streamhook.Origin{Partition: from, Time: r.time, IsDeletion: !r.value.ok}, hasMoved)
			if hasMoved && r.time < last.time {
				return
			}
			state.put(r.key.v, opt[int32]{from, true}, r.time, r.time)
			out.send(rec[K, V]{r.key, r.value, r.time, headers})
		}
	})
}

// sweepOrigins implements streamhook.Settings.SweepOrigins, and returns the sweeper's Note.
func sweepOrigins[K, V any](t *streamTask, origins *typedKV[K, int32], table string) func(streamhook.Origin, bool) {
	if t.config.hooks.SweepOrigins == nil {
		return func(streamhook.Origin, bool) {}
	}
	entries := func(from []byte) iter.Seq2[[]byte, streamhook.Origin] {
		return func(yield func([]byte, streamhook.Origin) bool) {
			rows := stateOf[*typedKV[K, V]](t, table)
			for key, stored := range origins.rows.Range(from, nil, false) {
				last := origins.row(stored)
				if !yield(key, streamhook.Origin{Partition: last.v, Time: last.time, IsDeletion: rows.rows.Get(key) == nil}) {
					return
				}
			}
		}
	}
	remove := func(key []byte) { origins.put(decode(origins.keys, nulls[K]{}, key).v, opt[int32]{}, t.time, t.time) }
	sweeper := t.config.hooks.SweepOrigins(streamhook.Origins{Entries: entries, Delete: remove})
	t.turnWork = append(t.turnWork, func(isOver func() bool) error {
		sweeper.Work(isOver)
		return nil
	})
	return sweeper.Note
}

// ordersRows reports whether the node's store only decides which of a table's records is the newest.
func (n *node) ordersRows() bool { return strings.HasSuffix(n.name, newestSuffix) }

// cutOrigin removes the last header, and returns the partition in it, or -1 if it has none.
func cutOrigin(headers []Header) (rest []Header, partition int32) {
	last := len(headers) - 1
	if last < 0 || headers[last].Key != originHeader || len(headers[last].Value) != 4 {
		return headers, -1
	}
	return headers[:last:last], int32(binary.BigEndian.Uint32(headers[last].Value))
}
