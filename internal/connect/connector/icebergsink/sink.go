package icebergsink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/connect/worker/pipeline"
)

const (
	// putStep is how many records a table takes before the sink looks at its memory again.
	putStep = 256
	// leastMemory is what a task may hold although others fill the pool. Otherwise, its files would have a few rows each.
	leastMemory = 4 << 20
	// idleCheck is how often a table without commits is loaded, so that its status stays true.
	idleCheck = time.Minute
)

// sink divides a task's records and memory among its tables.
type sink struct {
	config  connect.Config
	host    host.Host
	catalog iceberg.Catalog
	mapping rows.Options
	pool    *memory.Pool
	held    atomic.Int64 // this task's part of the pool

	stopsAtRejection bool
	readsPlainJSON   bool

	// These are for upserts.
	placeholder debezium.Placeholder
	upsertKeys  convert.Converter // nil if the worker decodes the keys
	indexMemory *keyindex.Memory
	indexMu     sync.Mutex
	index       *keyindex.Index // see openIndex

	mu     sync.Mutex
	tables map[string]*table // by topic
}

var _ host.TableSink = (*sink)(nil)

func newSink(ctx context.Context, config connect.Config, pool *memory.Pool, indexes *keyindex.Memory) (connect.Sink, error) {
	s := &sink{config: config, host: host.Of(ctx), pool: pool, tables: map[string]*table{}, readsPlainJSON: readsPlainJSON(config)}
	if s.host.Now == nil {
		s.host.Now = time.Now
	}
	types, err := rows.ParseTypes(config[typesOption])
	if err != nil {
		return nil, err
	}
	s.mapping = rows.Options{Types: types, Frozen: !config.Bool(evolveOption), Strict: config[misfitOption] != keepMisfits}
	s.placeholder, s.indexMemory = debezium.Placeholder(config[placeholderOption]), indexes
	if configuredMode(config) == undecided && config["key.converter"] == rawKeys {
		if s.upsertKeys, err = pipeline.NewUpsertKeyConverter(config, s.host.Registry); err != nil {
			return nil, err
		}
	}
	if s.catalog, err = iceberg.Connect(ctx, s.host, config); err != nil {
		return nil, err
	}
	if config.Bool(upsertOption) {
		if _, err := s.openIndex(ctx); err != nil {
			s.catalog.Close()
			return nil, err
		}
	}
	return s, nil
}

func (s *sink) table(topic string) *table {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tables[topic]
}

func (s *sink) all() []*table {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.tables))
}

func (s *sink) Open(ctx context.Context, topic string) (host.TableState, error) {
	s.Drop(topic)
	t, err := s.add(ctx, topic)
	if err != nil {
		return host.TableState{}, &host.TableError{Topics: []string{topic}, Err: err}
	}
	t.do(ctx, t.open)
	return t.state(), failures(nil, t)
}

func (s *sink) add(ctx context.Context, topic string) (*table, error) {
	name, err := tableName(s.config, topic)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, other := range s.tables {
		if other.name == name {
			return nil, sharedTable(name, other.topic, topic)
		}
	}
	s.tables[topic] = newTable(ctx, s, topic, name)
	return s.tables[topic], nil
}

func origin(r *connect.Record) string { return cmp.Or(r.Origin, r.Topic) }

func (s *sink) StopAtRejections() { s.stopsAtRejection = true }

func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	rejected := connect.Rejected{}
	hasRejection := map[string]bool{} // by topic
	var used []*table
	for from, to := 0, 0; from < len(records); from = to {
		topic := origin(records[from])
		for to < len(records) && to-from < putStep && origin(records[to]) == topic {
			to++
		}
		t := s.table(topic)
		if t == nil {
			return fmt.Errorf("the table of the topic %s is not open", topic)
		}
		if s.stopsAtRejection && hasRejection[topic] {
			continue
		}
		reject := func(i int, err error) { rejected[from+i], hasRejection[topic] = err, true }
		t.do(ctx, func() error { return t.put(records[from:to], reject) })
		used = append(used, t)
		used = append(used, s.relieve(ctx)...)
	}
	return failures(rejected, used...)
}

// failures returns the error of a call that has used these tables.
func failures(rejected connect.Rejected, used ...*table) error {
	all := &host.TableError{Rejected: rejected, Causes: map[string]error{}}
	for _, t := range used {
		if t.failure != nil && !slices.Contains(all.Topics, t.topic) {
			all.Topics = append(all.Topics, t.topic)
			all.Causes[t.topic] = fmt.Errorf("table %s: %w", t.name, t.failure)
			all.Err = errors.Join(all.Err, all.Causes[t.topic])
		}
	}
	switch {
	case all.Err != nil:
		return all
	case len(rejected) > 0:
		return rejected
	}
	return nil
}

// charge accounts for memory. A negative number releases it.
func (s *sink) charge(bytes int64) {
	s.held.Add(bytes)
	s.pool.Add(bytes)
}

func (s *sink) isShort() bool {
	return s.pool.Free() < 0 && s.held.Load() > min(leastMemory, s.pool.Limit()/4)
}

// relieve closes the largest files while memory is short. It returns their tables.
func (s *sink) relieve(ctx context.Context) (used []*table) {
	if s.isShort() { // only a commit frees changes
		if fullest := slices.MaxFunc(s.all(), func(a, b *table) int { return a.changes.held - b.changes.held }); fullest.upserts() {
			fullest.due = time.Time{}
		}
	}
	for s.isShort() {
		largest := slices.MaxFunc(s.all(), func(a, b *table) int { return a.files.held - b.files.held })
		if largest.files.held == 0 {
			break
		}
		largest.do(ctx, largest.files.closeLargest)
		used = append(used, largest)
	}
	return used
}

func (s *sink) Due(topic string) bool {
	t := s.table(topic)
	return t != nil && t.isDue()
}

func (s *sink) Commit(ctx context.Context, topic string, position host.TablePosition) (host.TableState, error) {
	t := s.table(topic)
	if t == nil {
		return host.TableState{}, fmt.Errorf("the table of the topic %s is not open", topic)
	}
	t.do(ctx, func() error { return t.commit(position) })
	return t.state(), failures(nil, t)
}

func (s *sink) Tend(ctx context.Context) error {
	used := s.relieve(ctx)
	healthy := slices.DeleteFunc(s.all(), func(t *table) bool { return t.failure != nil || t.loaded == nil || t.doubt != nil })
	used = append(used, s.tendMerges(ctx, healthy)...)
	if len(healthy) > 0 {
		stalest := slices.MinFunc(healthy, func(a, b *table) int { return a.checked.Compare(b.checked) })
		if time.Since(stalest.checked) > idleCheck {
			stalest.do(ctx, stalest.refresh)
			used = append(used, stalest)
		}
	}
	return failures(nil, used...)
}

func (s *sink) Drop(topic string) host.TableStatus {
	s.mu.Lock()
	t := s.tables[topic]
	delete(s.tables, topic)
	s.mu.Unlock()
	if t == nil {
		return host.TableStatus{}
	}
	t.close()
	return *t.status.Load()
}

// KeepOnly implements host.TableCache.
func (s *sink) KeepOnly(ctx context.Context, topics []string) error {
	if s.index == nil {
		return nil
	}
	return s.index.KeepOnly(ctx, topics)
}

func (s *sink) Tables() []host.TableStatus {
	var list []host.TableStatus
	for _, t := range s.all() {
		status := *t.status.Load()
		if index := t.shownIndex.Load(); index != nil {
			status.IndexBytes = index.Bytes()
		}
		list = append(list, status)
	}
	slices.SortFunc(list, func(a, b host.TableStatus) int { return cmp.Compare(a.Topic, b.Topic) })
	return list
}

func (s *sink) Close() error {
	for _, t := range s.all() {
		s.Drop(t.topic)
	}
	s.catalog.Close()
	if s.index != nil {
		return s.index.Close()
	}
	return nil
}
