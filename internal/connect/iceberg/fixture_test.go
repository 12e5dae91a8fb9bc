package iceberg

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/service/kit"
)

var (
	orders = Name{"shop", "orders"}
	start  = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	later  = start.AddDate(100, 0, 0)
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func errorOf[T any](_ T, err error) error { return err }

func wantError(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want %q", err, text)
	}
}

// schemaOf takes columns as "NAME TYPE".
func schemaOf(columns ...string) *rows.Schema {
	s := new(rows.Schema)
	for _, c := range columns {
		name, kind, _ := strings.Cut(c, " ")
		s.Columns = append(s.Columns, rows.Column{Name: name, Type: must(rows.ParseType(kind))})
	}
	return s
}

// client is a catalog whose calls a test can watch. It leaves out syncs.
type client struct {
	Catalog
	t    testing.TB
	hook Observer

	mu              sync.Mutex
	warnings, waits []string
}

func newClient(t testing.TB, files string, config connect.Config) (_ *client, err error) {
	c := &client{t: t}
	note := func(list *[]string, text string) {
		c.mu.Lock()
		defer c.mu.Unlock()
		*list = append((*list)[max(len(*list)-100, 0):], text)
	}
	h := host.Host{Files: kit.Files{Users: "connectors", Dir: files}}
	h.OnWarning = func(text string) { note(&c.warnings, text) }
	h.OnWait = func(what string) func() {
		note(&c.waits, what)
		return func() {}
	}
	ctx := WithObserver(t.Context(), func(call Call, do func() error) error {
		if call.Kind == "sync" {
			return nil
		} else if c.hook != nil {
			return c.hook(call, do)
		}
		return do()
	})
	if c.Catalog, err = Connect(ctx, h, config); err == nil {
		t.Cleanup(c.Close)
	}
	return c, err
}

func inDirectory(t testing.TB, dir string) *client {
	return must(newClient(t, dir, connect.Config{WarehouseOption: dir}))
}

func (c *client) create() *Table {
	return must(c.Create(c.t.Context(), orders, Definition{Schema: schemaOf("id long"), Now: start}))
}

func (c *client) load() *Table { return must(c.Load(c.t.Context(), orders)) }

// file stores a file that claims to have one row.
func (c *client) file(table *Table) []File {
	f := File{Path: table.NewFilePath(), FileStats: rows.FileStats{Rows: 1, Bytes: 1}}
	check(writeFile(c.t.Context(), table.Storage, f.Path, []byte{1}))
	return []File{f}
}

// appendFiles makes a commit each minute.
func (c *client) appendFiles(table *Table, commits int) *Table {
	for range commits {
		table = must(table.Commit(c.t.Context(), Change{Added: c.file(table), Now: table.Updated.Add(time.Minute)}))
	}
	return table
}

func pathsOf(files []File) (paths []string) {
	for _, f := range files {
		paths = append(paths, f.Path)
	}
	slices.Sort(paths)
	return paths
}
