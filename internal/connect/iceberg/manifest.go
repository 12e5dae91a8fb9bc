package iceberg

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/rows"
)

// Content says what the rows of a file mean.
type Content int

// The values are those of the format.
const (
	Data Content = iota
	PositionDeletes
	EqualityDeletes
)

// File is a data or delete file of a table.
type File struct {
	Path      string
	Content   Content
	Format    string // empty for Parquet
	Partition Partition
	rows.FileStats
	Sequence int64 // the data sequence number; a new file with 0 gets that of its commit
	// HasAllKeys is set by Table.Files if the manifest says that rows.KeyColumn is never null.
	HasAllKeys bool
}

const parquetFormat = "PARQUET"

// manifest is an entry of a manifest list.
type manifest struct{ record }

// manifestKind is what all files of a manifest have in common.
type manifestKind struct {
	spec    int
	deletes bool
}

func (m manifest) path() string { return m.text(manifestPath) }

func (m manifest) kind() manifestKind {
	return manifestKind{int(m.number(manifestSpec)), m.number(manifestContent) != 0}
}

func (m manifest) liveFiles() int64 {
	return m.number(manifestAddedFiles) + m.number(manifestExistingFiles)
}

// manifests reads the manifest list of a snapshot, which can be nil.
func (t *Table) manifests(ctx context.Context, s *Snapshot) (list []manifest, err error) {
	if s == nil {
		return nil, nil
	}
	if s.ManifestList == "" {
		return nil, fmt.Errorf("snapshot %d of table %s has no manifest list", s.ID, t.Name)
	}
	err = readAvro(ctx, t.Storage, s.ManifestList, func(r record) error {
		for _, id := range []int{manifestContent, manifestSequence, manifestMinSequence} { // version 1 lacks them
			r.fill(id, 0)
		}
		list = append(list, manifest{r})
		return r.require(manifestPath, manifestSpec, manifestSnapshot, manifestAddedFiles, manifestExistingFiles, manifestDeletedFiles)
	})
	if err != nil {
		return nil, err
	}
	if total := s.Summary["total-data-files"]; len(list) == 0 && total != "" && total != "0" { // Avro's files have no end mark
		return nil, fmt.Errorf("read %s: it is empty, but its snapshot has %s files", s.ManifestList, total)
	}
	s.remember(list)
	return list, nil
}

// readEntries calls each for the entries of a manifest, which must have that many live ones.
func (t *Table) readEntries(ctx context.Context, path string, live int64, each func(entry record) error) error {
	var found int64
	err := readAvro(ctx, t.Storage, path, func(entry record) error {
		if err := entry.require(entryStatus); err != nil {
			return err
		}
		if err := entry.child(entryFile).require(filePath, fileFormat, fileRows, fileBytes); err != nil {
			return err
		}
		if entry.number(entryStatus) != statusDeleted {
			found++
		}
		return each(entry)
	})
	if err == nil && found < live {
		return fmt.Errorf("read %s: it lists %d of its %d files", path, found, live)
	}
	return err
}

// liveEntries calls each for the entries that are not deleted, with all that they inherit from the manifest.
func (t *Table) liveEntries(ctx context.Context, m manifest, each func(entry record) error) error {
	spec, _ := t.spec(m.kind().spec)
	return t.readEntries(ctx, m.path(), m.liveFiles(), func(entry record) error {
		if entry.number(entryStatus) == statusDeleted {
			return nil
		}
		file := entry.child(entryFile)
		for _, f := range spec.Fields {
			if _, ok := file.child(filePartition)[f.ID]; !ok && f.Transform != "void" {
				return fmt.Errorf("an entry lacks the partition field %q", f.Name)
			}
		}
		file.fill(fileContent, int64(Data))
		entry.fill(entrySnapshot, m.number(manifestSnapshot))
		if sequence := m.number(manifestSequence); sequence == 0 || entry.number(entryStatus) == statusAdded {
			entry.fill(entrySequence, sequence)
			entry.fill(entryFileSequence, sequence)
		}
		if err := entry.require(entrySequence); err != nil {
			return err
		}
		return each(entry)
	})
}

// Files returns the live files of main, without split offsets and the statistics of columns. It reads only the manifests that are
// new since the last call on any version of the table.
func (t *Table) Files(ctx context.Context) ([]File, error) {
	list, err := t.manifests(ctx, t.Current)
	if err != nil {
		return nil, err
	}
	files, err := t.filesOf(ctx, list)
	return slices.Concat(files...), err
}

// filesOf returns the live files of each manifest.
func (t *Table) filesOf(ctx context.Context, list []manifest) ([][]File, error) {
	paths := make([]string, len(list))
	for i, m := range list {
		paths[i] = m.path()
	}
	keyID := -1
	if i := t.Schema.Index(rows.KeyColumn); i >= 0 {
		keyID = t.Schema.Columns[i].ID
	}
	return t.handle.files.get(paths, func(i int) (files []File, err error) {
		spec, ok := t.spec(list[i].kind().spec)
		if !ok {
			return nil, fmt.Errorf("table %s lacks the partition spec of %s", t.Name, paths[i])
		}
		err = t.liveEntries(ctx, list[i], func(entry record) error {
			f := fileOf(entry, spec)
			f.HasAllKeys = nullCounts.of(entry.child(entryFile), keyID) == int64(0)
			files = append(files, f)
			return nil
		})
		return files, err
	})
}

func fileOf(entry record, spec partitionSpec) File {
	r := entry.child(entryFile)
	var values []byte
	for _, field := range spec.Fields {
		values = appendValue(values, r.child(filePartition)[field.ID])
	}
	f := File{Path: r.text(filePath), Content: Content(r.number(fileContent)), Partition: Partition{spec.ID, string(values)},
		FileStats: rows.FileStats{Rows: r.number(fileRows), Bytes: r.number(fileBytes)}, Sequence: entry.number(entrySequence)}
	if format := strings.ToUpper(r.text(fileFormat)); format != parquetFormat {
		f.Format = format
	}
	return f
}
