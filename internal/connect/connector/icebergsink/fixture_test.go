package icebergsink

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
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
	config  connect.Config
	host    host.Host
	pool    *memory.Pool
	log     []*connect.Record
	elapsed atomic.Int64

	written, read atomic.Int64 // bytes
	warnings      sync.Map
}

// newLake takes options as NAME=VALUE.
func newLake(t testing.TB, options ...string) *lake {
	l := &lake{TB: t, dir: t.TempDir(), pool: memory.NewPool(200 << 20)}
	l.config = connect.Config{"name": "lake", iceberg.WarehouseOption: l.dir}
	for _, o := range Plugin("", nil).Options {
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
}

func (l *lake) newTask() *task {
	k := &task{lake: l}
	k.ctx, k.kill = context.WithCancel(iceberg.WithObserver(host.With(context.Background(), l.host), k.observe))
	l.Cleanup(k.stop)
	return k
}

func (k *task) observe(call iceberg.Call, do func() error) error {
	switch call.Kind {
	case "sync":
		do = func() error { return nil }
	case "read":
		k.lake.read.Add(call.Bytes)
	default:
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
func (l *lake) scan(columns ...string) (all []string) {
	table, schema := l.load(), &rows.Schema{}
	for _, name := range columns {
		schema.Columns = append(schema.Columns, table.Schema.Columns[table.Schema.Index(name)])
	}
	for _, f := range must(table.Files(l.Context())) {
		all = append(all, l.readRows(table, f, schema)...)
	}
	slices.Sort(all)
	return all
}

func (l *lake) readRows(table *iceberg.Table, f iceberg.File, schema *rows.Schema) (all []string) {
	file := must(rows.OpenFile(must(table.Storage.Open(l.Context(), f.Path, f.Bytes)), f.Bytes))
	ok(file.Scan(schema, func(row rows.Row) error {
		var cells []string
		for _, v := range row {
			cells = append(cells, strings.Clone(v.String()))
		}
		all = append(all, strings.Join(cells, "|"))
		return nil
	}))
	return all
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
