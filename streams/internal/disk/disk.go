// Package disk keeps the stores of a task in a Pebble database. Applications reach it through package diskstore.
package disk

import "github.com/gregorhq/gregor/streams/internal/store"

// Backend implements streams.StoreBackend.
type Backend struct{}

// OpenDatabase opens or creates the database in a directory, or in memory if dir is empty.
func (Backend) OpenDatabase(dir string) (store.Database, error) {
	return openForProcess(dir, 1)
}
