// Package iceberg reads and changes Apache Iceberg tables: their metadata, manifests, catalogs and storage. It loads tables of
// any format version, and writes version 2. Package rows writes the data files.
//
// A catalog points to a table's metadata, which lists snapshots. A snapshot points to a manifest list, that to manifests, and
// those to data and delete files. No file ever changes: a commit writes new ones, and then asks the catalog to move its pointer.
//
// Each call waits out errors that can pass, and reports the wait to its host, until its context ends. An error that it
// returns is final.
package iceberg

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

var (
	// ErrNoTable means that the catalog has no table of that name.
	ErrNoTable = errors.New("the table does not exist")
	// ErrExists means that the name is taken, perhaps by an earlier attempt of the same call.
	ErrExists = errors.New("the table already exists")
	// ErrConflict means that the table is no longer as the caller knew it. The caller's own change may be the cause, so it
	// has to load the table and look.
	ErrConflict = errors.New("the table has changed")
	// ErrMoved means that a table's directory is not where its metadata says.
	ErrMoved = errors.New("the table was moved or copied")
)

// Definition describes a new table.
type Definition struct {
	Schema      *rows.Schema // the catalog may number the columns anew
	PartitionBy string       // see CheckPartitionBy
	Properties  map[string]string
	Now         time.Time
}

// Catalog finds and creates tables. It is safe for concurrent use.
type Catalog interface {
	// Load returns the newest version of a table, or ErrNoTable.
	Load(ctx context.Context, name Name) (*Table, error)
	// Create creates a table and its namespace, or returns ErrExists.
	Create(ctx context.Context, name Name, definition Definition) (*Table, error)
	// Directory returns the directory of the tables, or "" for a REST catalog.
	Directory() string
	// SelfMaintained reports whether the catalog's vendor compacts tables and expires their snapshots.
	SelfMaintained() bool
	Close()

	// commit applies an update if the table is still as in base.
	commit(ctx context.Context, base *Table, u update) (*Table, error)
}

// update is one atomic change of a table's metadata.
type update struct {
	time         int64        // in milliseconds
	snapshot     *Snapshot    // the new head of main
	schema       *tableSchema // the new current schema
	lastColumnID int          // goes with schema
	properties   map[string]string
	expired      []int64 // snapshots to remove
}

// Connect returns the catalog that a connector's configuration describes.
func Connect(ctx context.Context, h host.Host, config connect.Config) (Catalog, error) {
	for option, problem := range Check(config) {
		return nil, fmt.Errorf("%s: %s", option, problem)
	}
	c := newCaller(ctx, h)
	if config[URIOption] == "" {
		return newDirectory(c, config[WarehouseOption])
	}
	return connectREST(ctx, c, withPrefix(config, optionPrefix))
}
