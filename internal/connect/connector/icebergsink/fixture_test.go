package icebergsink

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/service/kit"
)

const topic = "orders"

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func ok(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	ok(err)
	return value
}

func wantError(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got the error %v, want %q", err, text)
	}
}

// lake is a topic with one partition, the place of its table, and a virtual clock.
type lake struct {
	testing.TB
	dir     string
	states  string
	tasks   atomic.Int64
	merges  bool // whether tasks merge files after each commit
	config  connect.Config
	host    host.Host
	pool    *memory.Pool
	log     []*connect.Record
	elapsed atomic.Int64

	written  atomic.Int64 // bytes
	warnings sync.Map
}

// newLake takes options as NAME=VALUE.
func newLake(t testing.TB, options ...string) *lake {
	l := &lake{TB: t, dir: t.TempDir(), states: t.TempDir(), pool: memory.NewPool(200 << 20)}
	l.config = connect.Config{"name": "lake", iceberg.WarehouseOption: l.dir}
	for _, o := range Plugin("", l.pool).Options {
		if o.Default != "" {
			l.config[o.Name] = o.Default
		}
	}
	l.set(options...)
	l.host = host.Host{Files: kit.Files{Users: "connectors", Dir: l.dir}, Logger: slog.New(slog.DiscardHandler)}
	l.host.Now = func() time.Time { return epoch.Add(time.Duration(l.elapsed.Load())) }
	l.host.OnWarning = func(text string) { l.warnings.Store(text, true) }
	t.Cleanup(func() {
		if used := l.pool.Used(); used != 0 {
			t.Errorf("%d bytes of memory were not released", used)
		}
	})
	return l
}

func (l *lake) set(options ...string) {
	for _, o := range options {
		name, value, _ := strings.Cut(o, "=")
		l.config[name] = value
	}
}

func (l *lake) pass(d time.Duration) { l.elapsed.Add(int64(d)) }

func (l *lake) hasWarned(part string) (found bool) {
	for text := range l.warnings.Range {
		found = found || strings.Contains(text.(string), part)
	}
	return found
}

type object = map[string]any

func (l *lake) produce(key, value any) *connect.Record {
	r := &connect.Record{Topic: topic, Origin: topic, Partition: new(int32), Offset: new(int64(len(l.log))), Key: key, Value: value,
		Timestamp: l.host.Now()}
	l.log = append(l.log, r)
	return r
}

func (l *lake) produceSome(n int) {
	for range n {
		l.produce(nil, object{"text": fmt.Sprint("order ", len(l.log))})
	}
}

// task drives a sink as the worker does.
type task struct {
	*sink
	lake  *lake
	ctx   context.Context
	kill  context.CancelFunc
	hook  iceberg.Observer
	state host.TableState
	next  int

	stateDir     string
	beforeCommit atomic.Pointer[func()]
}

func (l *lake) newTask() *task {
	return l.newTaskIn(filepath.Join(l.states, fmt.Sprint(l.tasks.Add(1))))
}

func (l *lake) newTaskIn(stateDir string) *task {
	k, h := &task{lake: l, stateDir: stateDir}, l.host
	h.StateDir = stateDir
	k.ctx, k.kill = context.WithCancel(iceberg.WithObserver(host.With(context.Background(), h), k.observe))
	l.Cleanup(k.stop)
	return k
}

// restart returns a new task with the same index.
func (k *task) restart() *task {
	k.stop()
	next := k.lake.newTaskIn(k.stateDir)
	ok(next.open())
	return next
}

// tend commits the running merge, begins the next, and reports whether there is one.
func (k *task) tend() (bool, error) {
	t := k.table(topic)
	if t.merge != nil {
		select {
		case <-t.merge.done:
		case <-k.ctx.Done():
			return false, k.ctx.Err()
		}
	}
	err := k.Tend(k.ctx)
	return t.merge != nil, err
}

func (k *task) mergeAll() error {
	for {
		if isMerging, err := k.tend(); err != nil || !isMerging {
			return err
		}
	}
}

func (k *task) observe(call iceberg.Call, do func() error) error {
	switch call.Kind {
	case "sync":
		do = func() error { return nil }
	case "commit":
		if f := k.beforeCommit.Swap(nil); f != nil {
			(*f)()
		}
	case "write":
		k.lake.written.Add(call.Bytes)
	}
	if k.hook != nil {
		return k.hook(call, do)
	}
	return do()
}

func (l *lake) start() *task {
	k := l.newTask()
	ok(k.open())
	return k
}

func (k *task) stop() {
	k.kill()
	if k.sink != nil {
		ok(k.Close())
		k.sink = nil
	}
}

func (k *task) open() (err error) {
	if k.sink == nil {
		s, err := Plugin("", k.lake.pool).Sink(k.ctx, maps.Clone(k.lake.config))
		if err != nil {
			return err
		}
		k.sink = s.(*sink)
	}
	if k.state, err = k.Open(k.ctx, topic); err != nil {
		return err
	}
	if k.next = 0; k.state.Position != nil {
		k.next = int(k.state.Position.Partitions[0].Next)
	}
	return k.state.Doubt.Check(k.config, k.state)
}

func (k *task) put(most int) error {
	from := k.next
	k.next = min(from+most, len(k.lake.log))
	return k.Put(k.ctx, k.lake.log[from:k.next])
}

func (k *task) commit() (err error) {
	k.state, err = k.Commit(k.ctx, topic, host.TablePosition{Topic: topic, Partitions: []host.PartitionMark{{Next: int64(k.next)}}})
	return err
}

// step commits some more records.
func (k *task) step(most int) error {
	err := k.put(most)
	if err == nil {
		err = k.commit()
	}
	if err == nil && k.lake.merges {
		err = k.mergeAll()
	}
	if errors.Is(err, host.ErrTableChanged) {
		return k.open()
	}
	return err
}

func (k *task) drain(perCommit int) (err error) {
	for err == nil && k.next < len(k.lake.log) {
		err = k.step(perCommit)
	}
	return err
}

func (k *task) catchUp() error { return k.drain(len(k.lake.log)) }

func (k *task) status() host.TableStatus { return k.Tables()[0] }

// load returns the table as another engine has it.
func (l *lake) load() *iceberg.Table {
	catalog := must(iceberg.Connect(l.Context(), l.host, l.config))
	l.Cleanup(catalog.Close)
	return must(catalog.Load(l.Context(), must(tableName(l.config, topic))))
}

// scan returns the values of some flat columns in each row, with | between them, sorted.
func (l *lake) scan(columns ...string) []string { return l.scanVersion(l.load(), columns...) }

func (l *lake) scanVersion(table *iceberg.Table, columns ...string) (all []string) {
	l.eachRow(table, must(columnsOf(table.Schema, columns...)), func(row rows.Row) { all = append(all, rowText(row)) })
	slices.Sort(all)
	return all
}

// eachRow applies the deletes in its own way, to check the sink's.
func (l *lake) eachRow(table *iceberg.Table, schema *rows.Schema, each func(rows.Row)) {
	type place struct {
		partition iceberg.Partition
		text      string
	}
	files, deletedAt := must(table.Files(l.Context())), map[place]int64{}
	for _, f := range files {
		if f.Content == iceberg.PositionDeletes {
			l.readRows(table, f, deleteSchema, func(row rows.Row) {
				p := place{f.Partition, rowText(row)}
				deletedAt[p] = max(deletedAt[p], f.Sequence)
			})
		}
	}
	for _, f := range slices.DeleteFunc(files, func(f iceberg.File) bool { return f.Content != iceberg.Data }) {
		position := 0
		l.readRows(table, f, schema, func(row rows.Row) {
			if deletedAt[place{f.Partition, fmt.Sprint(f.Path, "|", position)}] < f.Sequence {
				each(row)
			}
			position++
		})
	}
}

func (l *lake) readRows(table *iceberg.Table, f iceberg.File, schema *rows.Schema, each func(rows.Row)) {
	file := must(rows.OpenFile(must(table.Storage.Open(l.Context(), f.Path, f.Bytes)), f.Bytes))
	ok(file.Scan(schema, func(row rows.Row) error {
		each(row)
		return nil
	}))
}

func rowText(row rows.Row) string {
	var cells []string
	for _, v := range row {
		cells = append(cells, strings.Clone(v.String()))
	}
	return strings.Join(cells, "|")
}

func (l *lake) wantRows(got []string, want ...string) {
	l.Helper()
	slices.Sort(want)
	if !slices.Equal(got, want) {
		l.Fatalf("the table has %d rows, want %d:\n%.500s\n%.500s", len(got), len(want), fmt.Sprint(got), fmt.Sprint(want))
	}
}

func (l *lake) wantEachRecordOnce() {
	l.Helper()
	var want []string
	for _, r := range l.log {
		want = append(want, fmt.Sprint(*r.Offset, "|", r.Value.(object)["text"]))
	}
	l.wantRows(l.scan(rows.OffsetColumn, "text"), want...)
}
