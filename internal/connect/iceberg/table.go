package iceberg

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// Table is one version of a table. It is immutable, and safe for concurrent use.
type Table struct {
	Name                             Name
	UUID, Location, MetadataLocation string
	FormatVersion                    int
	// Schema stays the same pointer while the schema is unchanged. It can be empty if the format's version is not 2.
	Schema     *rows.Schema
	Properties map[string]string
	Updated    time.Time
	Current    *Snapshot   // the head of main, or nil
	Snapshots  []*Snapshot // oldest first
	Storage    Storage

	handle   *handle
	metadata *metadata
	schema   *tableSchema
	version  int    // in a directory
	checksum uint32 // of the metadata file in a directory
}

// handle is what the versions of a table share.
type handle struct {
	name    Name
	catalog Catalog
	host    host.Host
	storage storage

	last       atomic.Pointer[metadata]
	files      readCache[[]File]   // the live files of main's manifests
	pathHashes readCache[[]uint64] // see Table.spareLiveFiles
	warned     atomic.Bool         // of files that could not be deleted
}

// handles has a handle for each table that a catalog was asked for.
type handles struct {
	create func(Name) *handle
	all    sync.Map
}

func (h *handles) of(name Name) *handle {
	found, ok := h.all.Load(name)
	if !ok {
		found, _ = h.all.LoadOrStore(name, h.create(name))
	}
	return found.(*handle)
}

func (h *handle) parse(location string, text []byte) (*Table, error) {
	last := cmp.Or(h.last.Load(), &metadata{})
	m, err := parseMetadata(text, last.snapshots)
	if err != nil {
		return nil, fmt.Errorf("invalid metadata of table %s in %s: %w", h.name, location, err)
	}
	for i, s := range m.schemas {
		if known := slices.IndexFunc(last.schemas, func(old *tableSchema) bool { return bytes.Equal(old.text, s.text) }); known >= 0 {
			m.schemas[i] = last.schemas[known]
		}
	}
	return h.newTable(location, m)
}

func (h *handle) newTable(location string, m *metadata) (*Table, error) {
	t := &Table{Name: h.name, UUID: m.uuid, Location: strings.TrimRight(m.location, "/"), MetadataLocation: location,
		FormatVersion: m.formatVersion, Schema: &rows.Schema{}, Properties: m.properties, Updated: time.UnixMilli(m.lastUpdated),
		Snapshots: m.snapshots, Storage: h.storage, handle: h, metadata: m}
	t.Current = t.Snapshot(m.currentID)
	err := errors.New("the current schema is missing")
	if i := slices.IndexFunc(m.schemas, func(s *tableSchema) bool { return s.id == m.schemaID }); i >= 0 {
		t.schema = m.schemas[i]
		t.Schema, err = t.schema.parsed()
	}
	if t.Current == nil && m.currentID != -1 {
		err = errors.New("the current snapshot is missing")
	}
	if err != nil && t.FormatVersion == writtenVersion {
		return nil, fmt.Errorf("invalid metadata of table %s in %s: %w", h.name, location, err)
	}
	h.last.Store(m)
	return t, nil
}

// Snapshot returns the snapshot with that id, or nil.
func (t *Table) Snapshot(id int64) *Snapshot {
	for _, s := range slices.Backward(t.Snapshots) {
		if s.ID == id {
			return s
		}
	}
	return nil
}

// Query returns a statement for DuckDB that reads the table. With a REST catalog, it reads this version.
func (t *Table) Query() string {
	source := t.MetadataLocation
	if t.handle.catalog.Directory() != "" {
		source, _ = localPath(t.Location)
	}
	return "SELECT * FROM iceberg_scan('" + strings.ReplaceAll(source, "'", "''") + "')"
}

// NewFilePath returns an unused path for a Parquet file.
func (t *Table) NewFilePath() string { return t.folder("data") + newUUID() + ".parquet" }

// folder returns the start of the paths of new "data" or "metadata" files.
func (t *Table) folder(kind string) string {
	return strings.TrimRight(cmp.Or(t.Properties["write."+kind+".path"], t.Location+"/"+kind), "/") + "/"
}

func (t *Table) flag(property string, otherwise bool) bool {
	if value, ok := t.Properties[property]; ok {
		return strings.EqualFold(value, "true")
	}
	return otherwise
}

// Evolve makes a schema the current one. It numbers the columns whose id is 0. It can return ErrConflict.
func (t *Table) Evolve(ctx context.Context, schema *rows.Schema, now time.Time) (*Table, error) {
	if err := t.checkWritable(); err != nil {
		return nil, err
	}
	schema, lastID := schema.Numbered(max(t.metadata.lastColumnID, highestID(schema.Columns)))
	if err := t.checkPartitionNames(schema); err != nil {
		return nil, err
	}
	id := 0
	for _, s := range t.metadata.schemas {
		id = max(id, s.id+1)
	}
	return t.apply(ctx, update{time: t.timeOfChange(now), schema: newTableSchema(id, schema, t.schema.identifiers), lastColumnID: lastID})
}

func (t *Table) checkWritable() error {
	if t.FormatVersion != writtenVersion {
		return fmt.Errorf("table %s has format version %d, but Gregor writes only version %d", t.Name, t.FormatVersion, writtenVersion)
	}
	if t.Properties["encryption.key-id"] != "" {
		return fmt.Errorf("table %s has the property encryption.key-id, but Gregor does not encrypt files itself", t.Name)
	}
	return nil
}

// timeOfChange never goes back, because readers refuse a history that does.
func (t *Table) timeOfChange(now time.Time) int64 {
	least := t.metadata.lastUpdated
	if t.Current != nil {
		least = max(least, t.Current.Time.UnixMilli())
	}
	return max(orNow(now).UnixMilli(), least)
}

func orNow(t time.Time) time.Time {
	if t.IsZero() {
		return time.Now()
	}
	return t
}

func (t *Table) apply(ctx context.Context, u update) (*Table, error) {
	next, err := t.handle.catalog.commit(ctx, t, u)
	if err != nil {
		return nil, t.orConflict(ctx, err)
	}
	return next, nil
}

// orConflict returns ErrConflict if the table has changed or gone, which can be the cause of any error. Otherwise, it returns err.
func (t *Table) orConflict(ctx context.Context, err error) error {
	if errors.Is(err, ErrConflict) {
		return err
	}
	newest, loadErr := t.handle.catalog.Load(ctx, t.Name)
	if errors.Is(loadErr, ErrNoTable) || loadErr == nil && !t.isSameVersion(newest) {
		return fmt.Errorf("%w: %v", ErrConflict, err)
	}
	return err
}

func (t *Table) isSameVersion(other *Table) bool {
	return t.UUID == other.UUID && t.MetadataLocation == other.MetadataLocation && t.metadata.currentID == other.metadata.currentID
}

func newUUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // it cannot fail
	b[6] = b[6]&0x0f | 0x40
	b[8] = b[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
