package streams

import (
	"cmp"
	"errors"
	"math"
	"regexp"
	"slices"
	"time"

	"github.com/gregorhq/gregor/streams/internal/disk"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
)

// This file keeps programs working that use the names of the first release. docs/reference/deprecated.md lists the few
// names that Go cannot offer next to the current ones.

// Deprecated: Use [BufferConfig].
type Buffer = BufferConfig

// Deprecated: Use [PunctuationType].
type Clock = PunctuationType

// Deprecated: Use [CogroupedStream].
type Cogrouped[K, A any] = CogroupedStream[K, A]

// Deprecated: Use [ProcessorContext].
type Context[K, V any] = ProcessorContext[K, V]

// Deprecated: Use [ErrorHandlers].
type ErrorPolicy = ErrorHandlers

// Deprecated: Use [RecordError].
type Failure = RecordError

// Deprecated: Use [GroupedStream].
type Grouped[K, V any] = GroupedStream[K, V]

// Deprecated: Use [KVState].
type KVRows[K, V any] = KVState[K, V]

// Deprecated: Use [ErrorAction].
type Reaction = ErrorAction

// Deprecated: Use [BytesStore].
type RowStore = BytesStore

// Deprecated: Use [ValueTransformer].
type RowTransformer[K, V, V2 any] = ValueTransformer[K, V, V2]

// Deprecated: Use [SessionWindowedStream].
type SessionGroup[K, V any] = SessionWindowedStream[K, V]

// Deprecated: Use [SessionState].
type SessionRows[K, V any] = SessionState[K, V]

// Deprecated: Use [BranchedStream].
type Splitter[K, V any] = BranchedStream[K, V]

// Deprecated: Use [OffsetReset].
type StartFrom = OffsetReset

// Deprecated: Use [WindowState].
type WindowRows[K, V any] = WindowState[K, V]

// Deprecated: Use [WindowedStream].
type WindowedGroup[K, V any] = WindowedStream[K, V]

// Deprecated: Use [WallClockTime].
const WallTime = WallClockTime

// Deprecated: Use [ErrStoreUnavailable].
var ErrNotHere = ErrStoreUnavailable

// Deprecated: Use [NewApp].
func New(t *Topology, c Config) (*App, error) { return NewApp(t, c) }

// Deprecated: Use [StreamFrom].
func From[K, V any](b *Builder, topic Topic[K, V], opts ...Option) *Stream[K, V] {
	return StreamFrom(b, topic, opts...)
}

// Deprecated: Use [StreamFromPattern].
func FromPattern[K, V any](b *Builder, pattern *regexp.Regexp, topic Topic[K, V], opts ...Option) *Stream[K, V] {
	return StreamFromPattern(b, pattern, topic, opts...)
}

// Deprecated: Use [StreamFromTopics].
func FromTopics[K, V any](b *Builder, topics []Topic[K, V], opts ...Option) *Stream[K, V] {
	return StreamFromTopics(b, topics, opts...)
}

// Deprecated: Use [AddGlobalStore].
func GlobalStore[K, V, SK, SV any](b *Builder, topic Topic[K, V], rows KVStore[SK, SV], supplier func() Processor[K, V, struct{}, struct{}], opts ...Option) {
	AddGlobalStore(b, topic, rows, supplier, opts...)
}

// Deprecated: Use [AddReadOnlyStore].
func ReadOnlyStore[K, V any](b *Builder, topic Topic[K, V], rows KVStore[K, V], opts ...Option) {
	AddReadOnlyStore(b, topic, rows, opts...)
}

// Deprecated: Use [WithProcessorWrapper].
func Around(f func(node string, process func())) BuilderOption { return WithProcessorWrapper(f) }

// Deprecated: Use [WithRocksDBExpiry].
func RocksDBExpiry() BuilderOption { return WithRocksDBExpiry() }

// Deprecated: Use [WithName].
func Name(name string) Option { return WithName(name) }

// Deprecated: Use [WithJoinGrace].
func JoinGrace(d time.Duration) Option { return WithJoinGrace(d) }

// Deprecated: Use [WithPartitions].
func Partitions(n int) Option { return WithPartitions(n) }

// Deprecated: Use [WithStoreName].
func StoreName(name string) Option { return WithStoreName(name) }

// Deprecated: Use [WithStores].
func Stores(stores ...StateStore) Option { return WithStores(stores...) }

// Deprecated: Use [NewKVStore].
func KV[K, V any](name string, keys serde.Serde[K], values serde.Serde[V]) KVStore[K, V] {
	return NewKVStore(name, keys, values)
}

// Deprecated: Use [NewWindowStore].
func Window[K, V any](name string, keys serde.Serde[K], values serde.Serde[V]) WindowStore[K, V] {
	return NewWindowStore(name, keys, values)
}

// Deprecated: Use [NewSessionStore].
func Session[K, V any](name string, keys serde.Serde[K], values serde.Serde[V]) SessionStore[K, V] {
	return NewSessionStore(name, keys, values)
}

// Deprecated: Use [SkipOnInvalidTimestamp].
func LogAndSkip[K, V any](r Record[K, V], partitionTime time.Time) (time.Time, error) {
	return SkipOnInvalidTimestamp(r, partitionTime)
}

// Deprecated: Use [PartitionTimeOnInvalidTimestamp].
func PartitionTime[K, V any](r Record[K, V], partitionTime time.Time) (time.Time, error) {
	return PartitionTimeOnInvalidTimestamp(r, partitionTime)
}

// Deprecated: Use [SessionWindowedSerde].
func SessionKeys[K any](keys serde.Serde[K]) serde.Serde[Windowed[K]] {
	return SessionWindowedSerde(keys)
}

// Deprecated: Use [TimeWindowedSerde].
func TimeWindowedKeys[K any](keys serde.Serde[K], size time.Duration) serde.Serde[Windowed[K]] {
	return TimeWindowedSerde(keys, size)
}

// Deprecated: Use [AlwaysSkip].
func SkipAlways(e *RecordError) ErrorAction { return AlwaysSkip(e) }

// Deprecated: Use [AlwaysDeadLetter].
func DeadLetterAlways(e *RecordError) ErrorAction { return AlwaysDeadLetter(e) }

// Deprecated: Use [JoinStreams].
func Join[K, V1, V2, R any](left *Stream[K, V1], right *Stream[K, V2], w JoinWindow, f func(k K, l V1, r V2) R, opts ...Option) *Stream[K, R] {
	return JoinStreams(left, right, w, f, opts...)
}

// Deprecated: Use [LeftJoinStreams].
func LeftJoin[K, V1, V2, R any](left *Stream[K, V1], right *Stream[K, V2], w JoinWindow, f func(k K, l V1, r *V2) R, opts ...Option) *Stream[K, R] {
	return LeftJoinStreams(left, right, w, f, opts...)
}

// Deprecated: Use [OuterJoinStreams].
func OuterJoin[K, V1, V2, R any](left *Stream[K, V1], right *Stream[K, V2], w JoinWindow, f func(k K, l *V1, r *V2) R, opts ...Option) *Stream[K, R] {
	return OuterJoinStreams(left, right, w, f, opts...)
}

// Deprecated: Use [JoinStreamTable].
func JoinTable[K, V, T, R any](s *Stream[K, V], t *Table[K, T], f func(k K, v V, row T) R, opts ...Option) *Stream[K, R] {
	return JoinStreamTable(s, t, f, opts...)
}

// Deprecated: Use [LeftJoinStreamTable].
func LeftJoinTable[K, V, T, R any](s *Stream[K, V], t *Table[K, T], f func(k K, v V, row *T) R, opts ...Option) *Stream[K, R] {
	return LeftJoinStreamTable(s, t, f, opts...)
}

// Deprecated: Use [JoinStreamGlobalTable].
func JoinGlobal[K, V, GK, GV, R any](s *Stream[K, V], t *GlobalTable[GK, GV], key func(K, V) (gk GK, ok bool), f func(k K, v V, row GV) R, opts ...Option) *Stream[K, R] {
	return JoinStreamGlobalTable(s, t, key, f, opts...)
}

// Deprecated: Use [LeftJoinStreamGlobalTable].
func LeftJoinGlobal[K, V, GK, GV, R any](s *Stream[K, V], t *GlobalTable[GK, GV], key func(K, V) (gk GK, ok bool), f func(k K, v V, row *GV) R, opts ...Option) *Stream[K, R] {
	return LeftJoinStreamGlobalTable(s, t, key, f, opts...)
}

// Deprecated: Use [JoinTablesOnForeignKey].
func JoinForeign[K, V, FK, FV, R any](left *Table[K, V], right *Table[FK, FV], foreign func(k K, v V) (fk FK, ok bool), f func(k K, v V, fv FV) R, opts ...Option) *Table[K, R] {
	return JoinTablesOnForeignKey(left, right, foreign, f, opts...)
}

// Deprecated: Use [LeftJoinTablesOnForeignKey].
func LeftJoinForeign[K, V, FK, FV, R any](left *Table[K, V], right *Table[FK, FV], foreign func(k K, v V) (fk FK, ok bool), f func(k K, v V, fv *FV) R, opts ...Option) *Table[K, R] {
	return LeftJoinTablesOnForeignKey(left, right, foreign, f, opts...)
}

// Deprecated: Use [GroupTableBy].
func GroupTable[K, V, K2, V2 any](t *Table[K, V], f func(K, V) (K2, V2), opts ...Option) *GroupedTable[K2, V2] {
	return GroupTableBy(t, f, opts...)
}

// Deprecated: Use [MapTableValues].
func MapTable[K, V, V2 any](t *Table[K, V], f func(K, V) V2, opts ...Option) *Table[K, V2] {
	return MapTableValues(t, f, opts...)
}

// Deprecated: Use [TransformTableValues].
func TransformTable[K, V, V2 any](t *Table[K, V], supplier func() ValueTransformer[K, V, V2], opts ...Option) *Table[K, V2] {
	return TransformTableValues(t, supplier, opts...)
}

// Deprecated: Use [ToStreamWithKey].
func ToStreamByKey[K, V, K2 any](t *Table[K, V], f func(K) K2, opts ...Option) *Stream[K2, V] {
	return ToStreamWithKey(t, f, opts...)
}

// Deprecated: Use [CountByWindow].
func CountWindows[K, V any](g *WindowedStream[K, V], counts WindowStore[K, int64], opts ...Option) *Table[Windowed[K], int64] {
	return CountByWindow(g, counts, opts...)
}

// Deprecated: Use [ReduceByWindow].
func ReduceWindows[K, V any](g *WindowedStream[K, V], f func(agg, v V) V, results WindowStore[K, V], opts ...Option) *Table[Windowed[K], V] {
	return ReduceByWindow(g, f, results, opts...)
}

// Deprecated: Use [AggregateByWindow].
func AggregateWindows[K, V, A any](g *WindowedStream[K, V], init func() A, add func(k K, v V, agg A) A, results WindowStore[K, A], opts ...Option) *Table[Windowed[K], A] {
	return AggregateByWindow(g, init, add, results, opts...)
}

// Deprecated: Use [CountBySession].
func CountSessions[K, V any](g *SessionWindowedStream[K, V], counts SessionStore[K, int64], opts ...Option) *Table[Windowed[K], int64] {
	return CountBySession(g, counts, opts...)
}

// Deprecated: Use [ReduceBySession].
func ReduceSessions[K, V any](g *SessionWindowedStream[K, V], f func(agg, v V) V, results SessionStore[K, V], opts ...Option) *Table[Windowed[K], V] {
	return ReduceBySession(g, f, results, opts...)
}

// Deprecated: Use [AggregateBySession].
func AggregateSessions[K, V, A any](g *SessionWindowedStream[K, V], init func() A, add func(k K, v V, agg A) A, merge func(k K, a, b A) A,
	results SessionStore[K, A], opts ...Option) *Table[Windowed[K], A] {
	return AggregateBySession(g, init, add, merge, results, opts...)
}

// Deprecated: Use [AggregateCogroupByWindow].
func AggregateCogroupWindows[K, A any](c *CogroupedStream[K, A], w Windows, init func() A, results WindowStore[K, A], opts ...Option) *Table[Windowed[K], A] {
	return AggregateCogroupByWindow(c, w, init, results, opts...)
}

// Deprecated: Use [AggregateCogroupBySlidingWindow].
func AggregateCogroupSliding[K, A any](c *CogroupedStream[K, A], w SlidingWindows, init func() A, results WindowStore[K, A], opts ...Option) *Table[Windowed[K], A] {
	return AggregateCogroupBySlidingWindow(c, w, init, results, opts...)
}

// Deprecated: Use [AggregateCogroupBySession].
func AggregateCogroupSessions[K, A any](c *CogroupedStream[K, A], w SessionWindows, init func() A, merge func(k K, a, b A) A,
	results SessionStore[K, A], opts ...Option) *Table[Windowed[K], A] {
	return AggregateCogroupBySession(c, w, init, merge, results, opts...)
}

// Deprecated: Use [Topic.KeySerde].
func (t Topic[K, V]) Keys() serde.Serde[K] { return t.KeySerde() }

// Deprecated: Use [Topic.ValueSerde].
func (t Topic[K, V]) Values() serde.Serde[V] { return t.ValueSerde() }

// Deprecated: Use [Topic.WithWallClockTime].
func (t Topic[K, V]) ArrivalTime() Topic[K, V] { return t.WithWallClockTime() }

// Deprecated: Use [Topic.WithTimestampExtractor].
func (t Topic[K, V]) EventTime(f func(r Record[K, V], partitionTime time.Time) (time.Time, error)) Topic[K, V] {
	return t.WithTimestampExtractor(f)
}

// Deprecated: Use [Topic.WithPartitioner].
func (t Topic[K, V]) Partitioned(f func(r Record[K, V], partitions int) []int) Topic[K, V] {
	return t.WithPartitioner(f)
}

// Deprecated: Use [Topic.WithOffsetReset].
func (t Topic[K, V]) StartingFrom(s OffsetReset) Topic[K, V] { return t.WithOffsetReset(s) }

// Deprecated: Use [Stream.ToFunc].
func (s *Stream[K, V]) ToEach(topic Topic[K, V], f func(Record[K, V]) string, opts ...Option) {
	s.ToFunc(topic, f, opts...)
}

// Deprecated: Use [BranchedStream.DefaultBranch].
func (p *BranchedStream[K, V]) Default(opts ...Option) *Stream[K, V] {
	return p.DefaultBranch(opts...)
}

// Deprecated: Use [GroupedStream.WindowedBy].
func (g *GroupedStream[K, V]) Windows(w Windows) *WindowedStream[K, V] { return g.WindowedBy(w) }

// Deprecated: Use [GroupedStream.WindowedBySliding].
func (g *GroupedStream[K, V]) Sliding(w SlidingWindows) *WindowedStream[K, V] {
	return g.WindowedBySliding(w)
}

// Deprecated: Use [GroupedStream.WindowedBySession].
func (g *GroupedStream[K, V]) Sessions(w SessionWindows) *SessionWindowedStream[K, V] {
	return g.WindowedBySession(w)
}

// Deprecated: Use [WindowedStream.EmitOnWindowClose].
func (g *WindowedStream[K, V]) EmitOnClose() *WindowedStream[K, V] { return g.EmitOnWindowClose() }

// Deprecated: Use [SessionWindowedStream.EmitOnWindowClose].
func (g *SessionWindowedStream[K, V]) EmitOnClose() *SessionWindowedStream[K, V] {
	return g.EmitOnWindowClose()
}

// Deprecated: Use [TimeWindows.WithGrace].
func (w TimeWindows) Grace(d time.Duration) TimeWindows { return w.WithGrace(d) }

// Deprecated: Use [SlidingWindows.WithGrace].
func (w SlidingWindows) Grace(d time.Duration) SlidingWindows { return w.WithGrace(d) }

// Deprecated: Use [SessionWindows.WithGrace].
func (w SessionWindows) Grace(d time.Duration) SessionWindows { return w.WithGrace(d) }

// Deprecated: Use [ProcessorContext.ApplicationID].
func (c *ProcessorContext[K, V]) AppID() string { return c.ApplicationID() }

// Deprecated: Use [ProcessorContext.RecordMetadata].
func (c *ProcessorContext[K, V]) Metadata() (m RecordMetadata, ok bool) {
	return c.RecordMetadata()
}

// Deprecated: Use [ProcessorContext.WallClockTime].
func (c *ProcessorContext[K, V]) WallTime() time.Time { return c.WallClockTime() }

// Deprecated: Use [KVState.GetWithTimestamp].
func (r *KVState[K, V]) GetTimed(key K) (value V, at time.Time, ok bool) {
	return r.GetWithTimestamp(key)
}

// Deprecated: Use [KVState.GetAsOfWithTimestamp].
func (r *KVState[K, V]) GetTimedAsOf(key K, at time.Time) (value V, set time.Time, ok bool) {
	return r.GetAsOfWithTimestamp(key, at)
}

// Deprecated: Use [KVState.PutWithTimestamp].
func (r *KVState[K, V]) PutTimed(key K, value V, at time.Time) {
	r.PutWithTimestamp(key, value, at)
}

// Deprecated: Use [KVStore.WithCaching].
func (s KVStore[K, V]) Cached() KVStore[K, V] { return s.WithCaching() }

// Deprecated: Use [KVStore.WithSupplier].
func (s KVStore[K, V]) KeptIn(open func(task TaskID, name string) (BytesStore, error)) KVStore[K, V] {
	return s.WithSupplier(open)
}

// Deprecated: Use [KVStore.WithLRU].
func (s KVStore[K, V]) LRU(n int) KVStore[K, V] { return s.WithLRU(n) }

// Deprecated: Use [KVStore.WithoutChangelog].
func (s KVStore[K, V]) Unlogged() KVStore[K, V] { return s.WithoutChangelog() }

// Deprecated: Use [KVStore.WithHistory].
func (s KVStore[K, V]) Versioned(history time.Duration) KVStore[K, V] {
	return s.WithHistory(history)
}

// Deprecated: Use [WindowStore.WithCaching].
func (s WindowStore[K, V]) Cached() WindowStore[K, V] { return s.WithCaching() }

// Deprecated: Use [WindowStore.WithRetention].
func (s WindowStore[K, V]) Retention(d time.Duration) WindowStore[K, V] {
	return s.WithRetention(d)
}

// Deprecated: Use [WindowStore.WithoutChangelog].
func (s WindowStore[K, V]) Unlogged() WindowStore[K, V] { return s.WithoutChangelog() }

// Deprecated: Use [SessionStore.WithCaching].
func (s SessionStore[K, V]) Cached() SessionStore[K, V] { return s.WithCaching() }

// Deprecated: Use [SessionStore.WithRetention].
func (s SessionStore[K, V]) Retention(d time.Duration) SessionStore[K, V] {
	return s.WithRetention(d)
}

// Deprecated: Use [SessionStore.WithoutChangelog].
func (s SessionStore[K, V]) Unlogged() SessionStore[K, V] { return s.WithoutChangelog() }

// Deprecated: Use [KVStore.WithBackend] with diskstore.Pebble.
func (s KVStore[K, V]) OnDisk() KVStore[K, V] { return s.WithBackend(disk.Backend{}) }

// Deprecated: Use [WindowStore.WithBackend] with diskstore.Pebble.
func (s WindowStore[K, V]) OnDisk() WindowStore[K, V] { return s.WithBackend(disk.Backend{}) }

// Deprecated: Use [SessionStore.WithBackend] with diskstore.Pebble.
func (s SessionStore[K, V]) OnDisk() SessionStore[K, V] { return s.WithBackend(disk.Backend{}) }

// Deprecated: Use [WithDefaultBackend] with diskstore.Pebble.
func KeepOnDisk() BuilderOption { return WithDefaultBackend(disk.Backend{}) }

// Deprecated: Use the zero [BufferConfig].
func Unbounded() BufferConfig { return BufferConfig{} }

// Deprecated: Set BufferConfig.MaxRecords.
func MaxRecords(n int) BufferConfig {
	if n <= 0 {
		return MaxBytes(0)
	}
	return BufferConfig{MaxRecords: n}
}

// Deprecated: Set BufferConfig.MaxBytes.
func MaxBytes(n int64) BufferConfig {
	// Here 0 means that no row fits, but in a BufferConfig it means no limit. Each row is larger than one byte.
	return BufferConfig{MaxBytes: max(n, 1)}
}

// And returns a configuration with the limits of both b and c. It emits early if either does.
//
// Deprecated: Set several fields of one [BufferConfig].
func (b BufferConfig) And(c BufferConfig) BufferConfig {
	return BufferConfig{MaxRecords: lowerLimit(b.MaxRecords, c.MaxRecords), MaxBytes: lowerLimit(b.MaxBytes, c.MaxBytes),
		EmitEarlyWhenFull: b.EmitEarlyWhenFull || c.EmitEarlyWhenFull}
}

// lowerLimit returns the lower of two limits. Only a positive number is a limit.
func lowerLimit[T int | int64](a, b T) T {
	if a <= 0 || b <= 0 {
		return max(a, b)
	}
	return min(a, b)
}

// NoTime marks a [Message] without a timestamp.
//
// Deprecated: Only a [Task] uses it.
const NoTime = math.MinInt64

// A Message is a record as Kafka stores it: bytes, with nil for null, and a timestamp in milliseconds.
//
// Deprecated: Only a [Task] uses it.
type Message = engine.Message

// Output receives the records that a [Task] sends to topics and to changelogs.
//
// Deprecated: Only a [Task] uses it.
type Output = engine.Output

// TaskConfig configures a [Task].
//
// Deprecated: Use streamstest.WithConfig and streamstest.WithWallClock.
type TaskConfig struct {
	AppID      string
	Partition  int32
	Now        time.Time              // the wall clock when the task starts
	Partitions func(topic string) int // for sinks with a partitioner; nil means one partition per topic
	EmitEvery  time.Duration          // 0 emits after every record
	Errors     ErrorHandlers
	StateDir   string // "" keeps on-disk stores in memory
	CacheBytes int64  // 0 disables caches
}

// A Task runs a topology on one partition of each source topic, without a cluster. Only one goroutine may use it at a
// time. After an error it must not be used again.
//
// Deprecated: Use an [App], or a streamstest.Driver in tests.
type Task = streamTask

// NewTask starts a task that runs the given subtopologies, or all of them if none are given.
//
// Deprecated: Use [NewApp], or streamstest.NewDriver in tests.
func (t *Topology) NewTask(c TaskConfig, out Output, subtopologies ...int) (*Task, error) {
	task, err := t.openTask(taskConfig{ApplicationID: c.AppID, Partition: c.Partition, Now: c.Now, Partitions: c.Partitions,
		EmitInterval: c.EmitEvery, Errors: c.Errors.withDeprecated(), StateDir: c.StateDir,
		cache: &cacheBudget{max: c.CacheBytes}}, out, subtopologies...)
	if err != nil {
		return nil, err
	}
	if err := task.start(c.Now); err != nil {
		return nil, errors.Join(err, task.Close())
	}
	return task, nil
}

// Progress returns the metadata to commit with a topic's offset.
//
// Deprecated: An [App] commits this metadata itself.
func (t *streamTask) Progress(topic string) string { return t.commitMetadata(topic, nil) }

// Resume continues from the result of an earlier task's Progress.
//
// Deprecated: An [App] resumes its tasks itself.
func (t *streamTask) Resume(topic, progress string) { t.resumeFrom(topic, progress) }

// Saved returns the offset from which a changelog has to be restored.
//
// Deprecated: An [App] restores its tasks itself.
func (t *streamTask) Saved(changelog string) (offset int64, ok bool) { return t.savedOffset(changelog) }

// withDeprecated returns c with each unset field taken from its deprecated counterpart.
func (c Config) withDeprecated() Config {
	c.ApplicationID = cmp.Or(c.ApplicationID, c.AppID)
	c.EmitInterval = cmp.Or(c.EmitInterval, c.EmitEvery)
	c.RepartitionPurgeInterval = cmp.Or(c.RepartitionPurgeInterval, c.PurgeInterval)
	c.CacheMaxBytes = cmp.Or(c.CacheMaxBytes, c.CacheBytes)
	if c.OnRestoreProgress == nil {
		c.OnRestoreProgress = c.OnRestoring
	}
	if c.OnRestoreEnd == nil {
		c.OnRestoreEnd = c.OnRestored
	}
	// Both lists apply: ignoring one of them could turn off TLS.
	c.ClientOptions, c.Client = slices.Concat(c.Client, c.ClientOptions), nil
	c.Errors = c.Errors.withDeprecated()
	return c
}

// withDeprecated returns h with each unset field taken from its deprecated counterpart.
func (h ErrorHandlers) withDeprecated() ErrorHandlers {
	if h.OnEncode == nil {
		h.OnEncode = h.OnProduce
	}
	h.DeadLetterTopic = cmp.Or(h.DeadLetterTopic, h.DeadLetters)
	return h
}

// fillDeprecated copies each field to its deprecated counterpart.
func (m *Metrics) fillDeprecated() {
	m.Application, m.Polled, m.CacheMax = m.ApplicationID, m.PolledRecords, m.CacheMaxBytes
	m.Busy, m.Committing = m.ProcessTime, m.CommitTime
	for i := range m.Tasks {
		t := &m.Tasks[i]
		t.Task, t.Punctuated, t.Logged, t.RestoreFor = t.ID, t.Punctuations, t.ChangelogRecords, t.RestoreTime
		for j := range t.Nodes {
			t.Nodes[j].Node = t.Nodes[j].Name
		}
	}
	for i := range m.Restoring {
		m.Restoring[i].Task = m.Restoring[i].ID
	}
}

// Deprecated: Use [KVStore.QueryLocal]. This also visits only the rows of this instance.
func (s KVStore[K, V]) QueryAll(a *App, visit func(K, V) bool) error { return s.QueryLocal(a, visit) }
