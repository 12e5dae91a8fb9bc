package iceberg

// Expiry first removes snapshots from the metadata. Only when the catalog has confirmed that does it delete files, judged by
// the catalog's answer: the lists of the removed snapshots, their manifests, and the files that they took out of the table,
// unless a remaining snapshot needs them. After any doubt the files stay, which only wastes space.

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
	"unique"

	"github.com/gregorhq/gregor/connect"
)

const (
	// An expiry is a commit of its own, so it waits until one in so many snapshots is due.
	expiryShare = 20
	maxExpired  = 1000 // in one commit
)

// Retention says which snapshots of main expire: those older than MaxAge, and those beyond the newest Most that are older than
// MinAge. The newest Least always stay, and so do tags, other branches, and what the table's own settings keep.
type Retention struct {
	MaxAge, MinAge time.Duration
	Most, Least    int
}

// ForbidsExpiry reports whether the table's property gc.enabled keeps Expire from doing anything.
func (t *Table) ForbidsExpiry() bool { return !t.flag("gc.enabled", true) }

// Expire removes old snapshots and deletes their files. It returns t itself unless enough are due. It can return ErrConflict.
func (t *Table) Expire(ctx context.Context, r Retention, now time.Time) (*Table, error) {
	if t.Current == nil || t.ForbidsExpiry() || t.checkWritable() != nil {
		return t, nil
	}
	due := t.dueSnapshots(t.extend(r), now)
	if len(due) == 0 || len(due) < min(len(t.Snapshots)/expiryShare, maxExpired) {
		return t, nil
	}
	due = due[:min(len(due), maxExpired)]
	u := update{time: t.timeOfChange(now)}
	for _, s := range due {
		u.expired = append(u.expired, s.ID)
	}
	next, err := t.apply(ctx, u)
	if err != nil {
		return nil, err
	}
	if next.ForbidsExpiry() {
		return next, nil
	}
	freed, err := next.freedBy(ctx, slices.DeleteFunc(due, func(s *Snapshot) bool { return next.Snapshot(s.ID) != nil }))
	if err == nil {
		err = next.Storage.Delete(ctx, freed...)
	}
	if err != nil && !errors.Is(next.orConflict(ctx, err), ErrConflict) { // another engine may expire snapshots too
		t.warnOfLeftovers(ctx, err)
	}
	return next, nil
}

// warnOfLeftovers warns once, because each error names another file.
func (t *Table) warnOfLeftovers(ctx context.Context, err error) {
	if ctx.Err() == nil && !t.handle.warned.Swap(true) {
		t.handle.host.Warn(fmt.Sprintf("unused files of table %s pile up, because they cannot be deleted (%v); "+
			"allow the connector to delete them", t.Name, err))
	}
}

// extend returns a retention that also keeps what the table's settings ask for.
func (t *Table) extend(r Retention) Retention {
	properties, main := connect.Config(t.Properties), t.metadata.refs[mainBranch]
	millis := max(int64(properties.Int("history.expire.max-snapshot-age-ms")), main.MaxSnapshotAge)
	age := min(time.Duration(millis), math.MaxInt64/time.Millisecond) * time.Millisecond
	r.MaxAge, r.MinAge = max(r.MaxAge, age), max(r.MinAge, age)
	r.Least = max(r.Least, properties.Int("history.expire.min-snapshots-to-keep"), main.MinSnapshots, 1)
	return r
}

// dueSnapshots returns the snapshots that can expire, oldest first.
func (t *Table) dueSnapshots(r Retention, now time.Time) (due []*Snapshot) {
	byID := snapshotsByID(t.Snapshots)
	kept := map[int64]bool{}
	for name, ref := range t.metadata.refs {
		kept[ref.Snapshot] = true
		if ref.Type == "branch" && name != mainBranch {
			for _, s := range ancestry(byID, ref.Snapshot) {
				kept[s.ID] = true
			}
		}
	}
	ranks := make(map[int64]int, len(byID))
	for rank, s := range ancestry(byID, t.Current.ID) {
		ranks[s.ID] = rank
	}
	for _, s := range t.Snapshots {
		rank, isOfMain := ranks[s.ID]
		if kept[s.ID] || isOfMain && rank < r.Least {
			continue
		}
		if age := now.Sub(s.Time); age > r.MaxAge || isOfMain && rank >= r.Most && age > r.MinAge {
			due = append(due, s)
		}
	}
	return due
}

// manifestOutline is what expiry needs to know of a manifest. Hundreds of snapshots share one copy.
type manifestOutline struct {
	path                 string
	snapshot, liveFiles  int64
	hasAdded, hasDeleted bool
}

func (s *Snapshot) remember(list []manifest) {
	outline := make([]unique.Handle[manifestOutline], len(list))
	for i, m := range list {
		outline[i] = unique.Make(manifestOutline{m.path(), m.number(manifestSnapshot), m.liveFiles(),
			m.number(manifestAddedFiles) > 0, m.number(manifestDeletedFiles) > 0})
	}
	s.outline.Store(&outline)
}

// manifestsOf returns those manifests of the snapshots that are wanted, by path. Their outlines must be known.
func manifestsOf(snapshots []*Snapshot, wanted func(*Snapshot, manifestOutline) bool) map[string]manifestOutline {
	found := map[string]manifestOutline{}
	for _, s := range snapshots {
		for _, handle := range *s.outline.Load() {
			if m := handle.Value(); wanted(s, m) {
				found[m.path] = m
			}
		}
	}
	return found
}

// freedBy returns the files that only the expired snapshots needed.
func (t *Table) freedBy(ctx context.Context, expired []*Snapshot) ([]string, error) {
	unread := slices.DeleteFunc(slices.Concat(expired, t.Snapshots), func(s *Snapshot) bool { return s.outline.Load() != nil })
	err := inParallel(unread, func(_ int, s *Snapshot) error {
		_, err := t.manifests(ctx, s)
		return err
	})
	if err != nil {
		return nil, err
	}
	freed, err := t.filesRemovedBy(ctx, expired)
	if err != nil {
		return nil, err
	}
	if freed, err = t.spareLiveFiles(ctx, freed); err != nil {
		return nil, err
	}
	needed := metadataFiles(t.Snapshots)
	for name, path := range metadataFiles(expired) {
		if needed[name] == "" {
			freed = append(freed, path)
		}
	}
	return slices.DeleteFunc(freed, func(path string) bool { return !t.owns(path) }), nil
}

// baseName identifies a file for the purpose of keeping it. Engines can spell its path differently, as with s3: and s3a:.
func baseName(path string) string { return path[strings.LastIndexByte(path, '/')+1:] }

// metadataFiles returns the paths of the snapshots' lists and manifests, by baseName.
func metadataFiles(snapshots []*Snapshot) map[string]string {
	paths := map[string]string{}
	for _, s := range snapshots {
		paths[baseName(s.ManifestList)] = s.ManifestList
	}
	for path := range manifestsOf(snapshots, func(*Snapshot, manifestOutline) bool { return true }) {
		paths[baseName(path)] = path
	}
	return paths
}

// owns reports whether a file is in the table's folders. One that was imported from elsewhere can have other users.
func (t *Table) owns(path string) bool {
	isInside := func(folder string) bool { return strings.HasPrefix(path, folder) && !strings.Contains(path, "/../") }
	return isInside(t.Location+"/") || isInside(t.folder("data")) || isInside(t.folder("metadata"))
}

func (t *Table) filesRemovedBy(ctx context.Context, snapshots []*Snapshot) (paths []string, err error) {
	for _, m := range manifestsOf(snapshots, func(s *Snapshot, m manifestOutline) bool { return m.hasDeleted && m.snapshot == s.ID }) {
		err := t.readEntries(ctx, m.path, m.liveFiles, func(entry record) error {
			if entry.number(entryStatus) == statusDeleted {
				paths = append(paths, entry.child(entryFile).text(filePath))
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return paths, nil
}

var pathSeed = maphash.MakeSeed()

// spareLiveFiles returns the paths that are live in no snapshot. A live file was either added by a remaining snapshot, or is in one
// whose parent is gone, so most rewritten manifests need not be read. If two hashes collide, a file merely stays.
func (t *Table) spareLiveFiles(ctx context.Context, paths []string) ([]string, error) {
	if len(paths) == 0 {
		return nil, nil
	}
	byID := snapshotsByID(t.Snapshots)
	sources := manifestsOf(t.Snapshots, func(s *Snapshot, m manifestOutline) bool {
		return m.hasAdded || byID[s.Parent] == nil || s == t.Current
	})
	names := slices.Collect(maps.Keys(sources))
	live, err := t.handle.pathHashes.get(names, func(i int) (hashes []uint64, err error) {
		err = t.readEntries(ctx, names[i], sources[names[i]].liveFiles, func(entry record) error {
			if entry.number(entryStatus) != statusDeleted {
				hashes = append(hashes, maphash.String(pathSeed, baseName(entry.child(entryFile).text(filePath))))
			}
			return nil
		})
		return hashes, err
	})
	if err != nil {
		return nil, err
	}
	unused := map[uint64]string{}
	for _, path := range paths {
		unused[maphash.String(pathSeed, baseName(path))] = path
	}
	for _, hashes := range live {
		for _, hash := range hashes {
			delete(unused, hash)
		}
	}
	return slices.Collect(maps.Values(unused)), nil
}
