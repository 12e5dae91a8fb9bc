package iceberg

// A directory needs no server and no lock. A table's versions are the files metadata/vN.metadata.json, and the highest is
// current. A writer that knows version N links a complete file to the name of N+1, which fails if another writer was faster.
//
// That alone is not enough, because old versions are deleted. A writer that has slept for long finds the name N+1 free again,
// far behind the current version. So after the link, a writer confirms that its version is the highest, and that version N
// is still the one it knows. Versions are deleted oldest first, so N is gone before N+1 is.
//
// The writer also checks N between writing its file and linking it. If the table was replaced before that check, the check
// fails. If it is replaced afterwards, the file goes with the old directory, and the link fails.
//
// Other engines find the current version in version-hint.text. Gregor never trusts that file, and mends it at each load.

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const hintFile = "version-hint.text"

type directory struct {
	disk    disk
	root    string
	handles handles
}

func newDirectory(c *caller, warehouse string) (Catalog, error) {
	root, _ := localPath(warehouse)
	if err := c.host.Files.Check(root); err != nil {
		return nil, fmt.Errorf("%s: %w", WarehouseOption, err)
	}
	d := &directory{disk: disk{c}, root: root}
	d.handles.create = func(name Name) *handle {
		return &handle{name: name, catalog: d, host: c.host, storage: storage{disk: d.disk}}
	}
	return d, nil
}

func (d *directory) Directory() string    { return d.root }
func (d *directory) SelfMaintained() bool { return false }
func (d *directory) Close()               {}

func (d *directory) location(name Name) string {
	return filepath.Join(d.root, filepath.Join(name.levels()...), name.Table)
}

func (d *directory) path(name Name, file string) string {
	return filepath.Join(d.location(name), "metadata", file)
}

func (d *directory) versionPath(name Name, version int) string {
	return d.path(name, "v"+strconv.Itoa(version)+".metadata.json")
}

// versions returns the versions of a table in ascending order, or ErrNoTable.
func (d *directory) versions(ctx context.Context, name Name) ([]int, error) {
	files, err := d.disk.list(ctx, d.path(name, ""))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var versions []int
	for _, file := range files {
		stem, isMetadata := strings.CutSuffix(file, ".metadata.json")
		if !isMetadata {
			continue
		}
		version, err := strconv.Atoi(strings.TrimPrefix(stem, "v"))
		if err != nil || stem != "v"+strconv.Itoa(version) {
			return nil, fmt.Errorf("another catalog has written %s; write to that catalog with %s, or use another table",
				d.path(name, file), URIOption)
		}
		versions = append(versions, version)
	}
	if len(versions) == 0 {
		return nil, fmt.Errorf("%s: %w", d.location(name), ErrNoTable)
	}
	slices.Sort(versions)
	return versions, nil
}

func (d *directory) Load(ctx context.Context, name Name) (*Table, error) {
	if err := name.check(); err != nil {
		return nil, err
	}
	version, content, err := d.readNewest(ctx, name)
	if err != nil {
		return nil, err
	}
	t, err := d.handles.of(name).parse(d.versionPath(name, version), content)
	if err != nil {
		return nil, err
	}
	t.version, t.checksum = version, crc32.ChecksumIEEE(content)
	if !isSameDirectory(t.Location, d.location(name)) {
		return nil, fmt.Errorf("%w: it is in %s, but names its files by their paths in %s; use it there, or write to a new table",
			ErrMoved, d.location(name), t.Location)
	}
	if hint, err := d.disk.readFile(ctx, d.path(name, hintFile)); err != nil || string(hint) != strconv.Itoa(version) {
		if err := d.disk.syncDirectory(ctx, d.path(name, "")); err != nil { // the writer may have died right after its link
			return nil, err
		}
		if _, err := d.writeHint(ctx, name, version); err != nil {
			return nil, err
		}
	}
	return t, nil
}

func (d *directory) readNewest(ctx context.Context, name Name) (version int, content []byte, err error) {
	for missing := -1; ; missing = version {
		versions, err := d.versions(ctx, name)
		if err != nil {
			return 0, nil, err
		}
		version = slices.Max(versions)
		content, err = d.disk.readFile(ctx, d.versionPath(name, version))
		if overtaken := errors.Is(err, fs.ErrNotExist) && version != missing; !overtaken {
			return version, content, err
		}
	}
}

func isSameDirectory(location, dir string) bool {
	path, isLocal := localPath(location)
	if !isLocal || path == dir {
		return isLocal
	}
	a, errA := os.Stat(path)
	b, errB := os.Stat(dir)
	return errA == nil && errB == nil && os.SameFile(a, b)
}

func (d *directory) Create(ctx context.Context, name Name, definition Definition) (*Table, error) {
	if err := name.check(); err != nil {
		return nil, err
	}
	m, err := newMetadata(d.location(name), definition, cleanUpProperties)
	if err != nil {
		return nil, err
	}
	if _, err := d.versions(ctx, name); err == nil {
		return nil, ErrExists
	} else if !errors.Is(err, ErrNoTable) {
		return nil, err
	}
	dir := ""
	for _, part := range slices.Concat([]string{d.root}, name.levels(), []string{name.Table, "metadata"}) {
		dir = filepath.Join(dir, part)
		if err := d.disk.makeDirectory(ctx, dir); err != nil {
			return nil, err
		}
	}
	t, err := d.publish(ctx, &Table{Name: name}, m)
	if errors.Is(err, ErrConflict) {
		return nil, ErrExists
	}
	return t, err
}

func (d *directory) commit(ctx context.Context, base *Table, u update) (*Table, error) {
	return d.publish(ctx, base, base.metadata.with(u, base.MetadataLocation))
}

// publish makes m the version after base, whose version is 0 for a new table.
func (d *directory) publish(ctx context.Context, base *Table, m *metadata) (*Table, error) {
	name, version, content := base.Name, base.version+1, m.marshal()
	t, err := d.handles.of(name).newTable(d.versionPath(name, version), m)
	if err != nil {
		return nil, err
	}
	t.version, t.checksum = version, crc32.ChecksumIEEE(content)
	if err := d.link(ctx, base, t.MetadataLocation, content); err != nil {
		return nil, err
	}
	if err := d.checkUnchanged(ctx, base); err != nil {
		return nil, err
	}
	versions, err := d.writeHint(ctx, name, version)
	if err != nil {
		return nil, err
	}
	if slices.Max(versions) != version {
		return nil, ErrConflict
	}
	d.deleteOldVersions(ctx, t, versions)
	return t, nil
}

func (d *directory) link(ctx context.Context, base *Table, path string, content []byte) error {
	temporary := d.path(base.Name, newUUID()+".tmp")
	defer d.disk.discard(temporary)
	if err := d.disk.writeAt(ctx, temporary, content, 0); err != nil {
		return err
	}
	if err := d.checkUnchanged(ctx, base); err != nil {
		return err
	}
	err := d.disk.call(ctx, Call{Kind: "commit", Path: path}, func(path string) error { return os.Link(temporary, path) })
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	// An existing link can be from an earlier attempt, and the caller will then rely on it.
	if err := d.disk.syncDirectory(ctx, filepath.Dir(path)); err != nil {
		return err
	}
	if err != nil {
		return ErrConflict
	}
	return nil
}

// checkUnchanged returns ErrConflict unless the file that a table was read from is still there.
func (d *directory) checkUnchanged(ctx context.Context, t *Table) error {
	if t.version == 0 { // a new table has no such file
		versions, err := d.versions(ctx, t.Name)
		if errors.Is(err, ErrNoTable) {
			return nil
		} else if err == nil && slices.Max(versions) > 1 {
			return ErrConflict
		}
		return err
	}
	content, err := d.disk.readFile(ctx, t.MetadataLocation)
	if errors.Is(err, fs.ErrNotExist) || err == nil && crc32.ChecksumIEEE(content) != t.checksum {
		return ErrConflict
	}
	return err
}

// writeHint points the hint to the newest version. A slow writer can overwrite a newer hint, so it looks again afterwards.
// It returns the versions that it saw last.
func (d *directory) writeHint(ctx context.Context, name Name, version int) ([]int, error) {
	for {
		temporary := d.path(name, newUUID()+".tmp")
		if err := d.disk.writeAt(ctx, temporary, []byte(strconv.Itoa(version)), 0); err != nil {
			return nil, err
		}
		err := d.disk.call(ctx, Call{Kind: "rename", Path: d.path(name, hintFile)}, func(path string) error {
			return os.Rename(temporary, path)
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // an earlier attempt may have succeeded
			return nil, err
		}
		versions, err := d.versions(ctx, name)
		if err != nil || slices.Max(versions) == version {
			return versions, err
		}
		version = slices.Max(versions)
	}
}

func (d *directory) deleteOldVersions(ctx context.Context, t *Table, versions []int) {
	if !t.flag(deleteVersionsProperty, false) {
		return
	}
	for _, version := range versions {
		if version >= t.version-t.metadata.previousVersions() {
			return
		}
		if err := d.disk.remove(ctx, d.versionPath(t.Name, version)); err != nil {
			t.warnOfLeftovers(ctx, err)
			return
		}
	}
}
