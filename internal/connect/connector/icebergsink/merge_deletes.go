package icebergsink

// The format lets one delete file name many data files, which would take a single upload for each commit. But ClickHouse 25.8 and
// 26.3 apply such a file to the wrong rows. It also outlives some of its data files, and then the snapshot's summary, from which
// engines answer count(*), has too many deletes. So each delete file names one data file, and the commit that removes the data file
// removes its deletes.
//
// A new delete file in each commit would make their number grow with the square of the commits, unless maintenance merges them, and that
// may be off. So the commit itself keeps a data file at two delete files. Writing all positions each time would cost ever more. The commit
// therefore adds its positions to the smaller file, and joins the two only when rewriting the smaller one has cost about as much.
//
// Version 0.7 and some other engines write shared delete files. A merge splits those before it does anything else.

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/connect/iceberg"
)

const (
	// maxDeleteFiles is how many delete files a data file has at most, apart from shared ones.
	maxDeleteFiles = 2
	// maxMergedDeletes limits the delete files that one merge reads.
	maxMergedDeletes = 10_000
)

// deletesByTarget returns the delete files of each live data file, by its path. It leaves out the shared ones.
func (c *contents) deletesByTarget() map[string][]*deleteFile {
	byTarget := map[string][]*deleteFile{}
	for _, d := range c.deletes {
		if !d.isShared && c.isNeededWithout(d, nil) {
			byTarget[d.targets[0]] = append(byTarget[d.targets[0]], d)
		}
	}
	return byTarget
}

// supersededBy returns the delete files whose positions a commit has to write again, together with its new ones.
func (c *contents) supersededBy(added positions) (superseded []*deleteFile) {
	byTarget := c.deletesByTarget()
	for target, rows := range added {
		files := byTarget[target.Path]
		if len(files) < maxDeleteFiles {
			continue
		}
		slices.SortFunc(files, func(a, b *deleteFile) int { return cmp.Compare(b.Rows, a.Rows) })
		rest := rows.count
		for _, d := range files[1:] {
			rest += d.Rows
		}
		// The rest has grown in steps like this one, and was written anew in each.
		if spentOnRest := rest * (rest / rows.count) / 2; spentOnRest < files[0].Rows {
			files = files[1:]
		}
		superseded = append(superseded, files...)
	}
	return superseded
}

// mergeableDeletes returns the delete files whose data files are gone, or have too many from another writer. It leaves out those of some
// data files that are being rewritten. No delete file may be shared.
func (c *contents) mergeableDeletes(rewritten map[string]bool) (due []*deleteFile) {
	for _, d := range c.deletes {
		if !c.isNeededWithout(d, nil) {
			due = append(due, d)
		}
	}
	for target, files := range c.deletesByTarget() {
		if len(files) > maxDeleteFiles && !rewritten[target] {
			due = append(due, files...)
		}
	}
	return due
}

// addPositions adds the rows that some delete files remove from live data files. It reads with the context of a set of data files.
func (c *contents) addPositions(like *fileSet, files []*deleteFile, all positions) error {
	var mu sync.Mutex
	return inParallel(files, func(d *deleteFile) error {
		if !c.isNeededWithout(d, nil) {
			return nil
		}
		found, _, err := c.readDeletes(like.ctx, like.table, &d.File)
		mu.Lock()
		defer mu.Unlock()
		for target, deleted := range found {
			for row := range deleted.all() {
				all.add(target, row)
			}
		}
		return err
	})
}

// planDeletes writes the delete files that remove some more rows, and returns them with those that they replace.
func (t *table) planDeletes(deleted positions) (added, removed []iceberg.File, err error) {
	superseded := t.contents.supersededBy(deleted)
	if err := t.contents.addPositions(&t.files, superseded, deleted); err != nil {
		return nil, nil, err
	}
	for _, d := range superseded {
		removed = append(removed, d.File)
	}
	added, err = writeDeletes(&t.files, deleted)
	return added, removed, err
}

// rewriteDeletes writes the positions of the merge's delete files anew, in one file for each data file.
func (m *merge) rewriteDeletes() (err error) {
	all := positions{}
	if err := m.contents.addPositions(&m.files, m.deletes, all); err != nil {
		return err
	}
	for target := range all {
		m.targets = append(m.targets, target.Path)
	}
	m.newDeletes, err = writeDeletes(&m.files, all)
	return err
}

func (t *table) unconvertedWarning() string {
	return fmt.Sprintf("the table %s has delete files that name several data files, from which ClickHouse 25.8 and 26.3 read "+
		"wrong rows; they are not converted because maintenance is off, so set %s=true; you can turn it off again after the next merge",
		t.name, maintenanceOption)
}
