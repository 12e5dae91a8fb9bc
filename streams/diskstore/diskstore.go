// Package diskstore keeps the state stores of package streams on disk, in one Pebble database per task.
//
//	counts := streams.NewKVStore("counts", serde.String, serde.Int64).WithBackend(diskstore.Pebble)
//
// Use it when state does not fit in memory, or when restoring it from the changelog topics takes too long: a task that
// restarts with its directory intact reads only the changelog records that it is missing.
//
// The changelog topics remain the source of truth. The database has no write-ahead log, and a commit does not wait for
// the disk. After a crash, a task may therefore have to read more of its changelogs, but no state is lost.
package diskstore

import (
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/internal/disk"
)

// Pebble is a [streams.StoreBackend] that keeps rows in [streams.Config].StateDir. Pass it to the WithBackend method of
// a store, or to [streams.WithDefaultBackend] to make it the default for all stores in a topology.
var Pebble streams.StoreBackend = disk.Backend{}
