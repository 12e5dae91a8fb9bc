package streams

import (
	"time"
)

// An Option configures an operator. A [KVStore] is an Option, too: if the result of the operator is a table, the table
// is materialized in the given store.
type Option interface{ apply(*options) }

type options struct {
	name        string
	storeName   string
	store       any // a KVStore
	partitions  int
	repartition int
	grace       *time.Duration
	tableFirst  bool
	onLate      bool
	stores      []StateStore
}

func optionsOf(all []Option) (o options) {
	for _, option := range all {
		option.apply(&o)
	}
	return o
}

type optionFunc func(*options)

func (f optionFunc) apply(o *options) { f(o) }

// WithName names an operator's node (Java's Named, Grouped.as, StreamJoined.as and so on). Wherever Java derives the
// name of a repartition topic or a store from the node's name, this package does the same.
func WithName(name string) Option { return optionFunc(func(o *options) { o.name = name }) }

// WithOnLate makes a stream-stream join drop a record that is too late to meet all its partners, and pass it to
// [ErrorHandlers].OnLate. The results are then exactly those of the other records. Without the option, such a record is
// joined with the partners that are left. Java has no such option.
func WithOnLate() Option { return optionFunc(func(o *options) { o.onLate = true }) }

// WithStoreName names the stores of a stream-stream join, and therefore their changelog topics
// (StreamJoined.withStoreName).
func WithStoreName(name string) Option { return optionFunc(func(o *options) { o.storeName = name }) }

// WithPartitions sets the number of partitions of a repartition topic (Repartitioned.withNumberOfPartitions). By
// default, a repartition topic that is joined with another topic gets the same number of partitions as that topic. Any
// other repartition topic gets the highest partition count among its upstream topics.
func WithPartitions(n int) Option { return optionFunc(func(o *options) { o.partitions = n }) }

// WithRepartition makes [TableFrom], [Stream.ToTable] or [AddReadOnlyStore] read its records through a repartition topic with
// n partitions. Use it if the input has grown, has another partitioner than Java's, or has another number of partitions than a
// topic that it is joined with, and for ToTable after a change of key. If a key's records come from several partitions, the
// one with the later timestamp wins. For that, the table has a second store, with a few bytes for each key that it has ever
// had. Java has no such option.
func WithRepartition(n int) Option { return optionFunc(func(o *options) { o.repartition = n }) }

// WithJoinGrace makes a stream-table join wait for late updates to the table: it buffers the stream's records until
// stream time has advanced by d (Joined.withGracePeriod, KIP-923). The table must be versioned; see
// [KVStore.WithHistory].
func WithJoinGrace(d time.Duration) Option { return optionFunc(func(o *options) { o.grace = &d }) }

// WithTableFirst makes a stream-table join ignore timestamps, and look up the table's current row. A record waits until the
// task has applied all updates that were written before it was fetched, also those on their way through repartition
// topics. No setting of [Config] ends that wait. Use it if rows are stamped later than the records that need them, as after
// an import. The snapshot in a table of change events needs no option; see [JoinStreamTable].
//
// A replay then gives old records the rows of today, even if the table is versioned. The table's records do not advance
// stream time. Each join of a stream with that table needs the option. Java has no such option.
func WithTableFirst() Option { return optionFunc(func(o *options) { o.tableFirst = true }) }

func (s KVStore[K, V]) apply(o *options) { o.store = s }

// A StateStore is a [KVStore], [WindowStore] or [SessionStore].
type StateStore interface {
	define(b *Builder, where string) string
}

// WithStores connects stores to a processor, which can then open them (Java's connectProcessorAndStateStores). Stores
// that are not yet part of the topology are added to it.
func WithStores(stores ...StateStore) Option {
	return optionFunc(func(o *options) { o.stores = append(o.stores, stores...) })
}
