// Package keyindex remembers where the row of each key is in the files of a table. It is a cache on a local disk.
//
// It has no log of its writes. After a crash, it has lost its latest writes, but never an earlier one without all later ones.
package keyindex

import (
	"context"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// Memory is what the indexes of a process share.
type Memory struct {
	cache func() *pebble.Cache
}

// NewMemory returns memory with a limit in bytes. It takes none before an index is opened.
func NewMemory(limit int64) *Memory {
	return &Memory{cache: sync.OnceValue(func() *pebble.Cache { return pebble.NewCache(limit) })}
}

// Index has the keys of all tables of one task. It is safe for concurrent use.
type Index struct {
	db *pebble.DB
}

// Open opens or creates the index in the task's state directory.
func Open(_ context.Context, h host.Host, m *Memory) (*Index, error) {
	db, err := pebble.Open(h.StateDir, &pebble.Options{
		Cache: m.cache(), DisableWAL: true, MemTableSize: 8 << 20, L0CompactionThreshold: 8, L0StopWritesThreshold: 64, Logger: silent{},
	})
	if err != nil {
		return nil, fmt.Errorf("open the index of keys: %w", err)
	}
	return &Index{db}, nil
}

// Close stores the latest writes.
func (x *Index) Close() error {
	if err := x.db.Flush(); err != nil {
		return err
	}
	return x.db.Close()
}

type silent struct{}

func (silent) Infof(string, ...any)              {}
func (silent) Errorf(string, ...any)             {}
func (silent) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
