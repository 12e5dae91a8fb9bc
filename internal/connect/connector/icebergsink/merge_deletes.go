package icebergsink

// The format lets one delete file name many data files, which would take a single upload for each commit. But ClickHouse 25.8 and
// 26.3 apply such a file to the wrong rows. It also outlives some of its data files, and then the snapshot's summary, from which
// engines answer count(*), has too many deletes. So each delete file names one data file, and the commit that removes the data file
// removes its deletes.
//
// A busy data file then gets a new delete file in each commit. Merging them all each time would write the old positions again and
// again. So a delete file joins a merge only if the smaller ones together are as large. Each merge of a position then doubles its
// file, and both the number of delete files and the rewrites of a position grow only with the logarithm of the deleted rows.
//
// Version 0.7 and some other engines write shared delete files. A merge splits those before it does anything else.

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
)

const (
	// fewDeletes is about the number of positions that cost as much as their file's footer and manifest entry.
	fewDeletes = 1024
	// A merge rewrites the manifests of many delete files, so it waits until one in so many of them is due.
	dueDeletesShare = 8
	// maxMergedDeletes limits the delete files that one merge reads.
	maxMergedDeletes = 10_000
)

// mergeableDeletes returns the delete files that are worth merging, except for those of some data files that are being rewritten.
// It includes those whose data files are gone. No delete file may be shared.
func (c *contents) mergeableDeletes(rewritten map[string]bool, sequence int64) (due []*deleteFile) {
	byTarget := map[string][]*deleteFile{}
	for _, d := range c.deletes {
		if !c.isNeededWithout(d, nil) {
			due = append(due, d)
		} else if target := d.targets[0]; !rewritten[target] {
			byTarget[target] = append(byTarget[target], d)
		}
	}
	isUrgent := len(due) > 0
	for _, files := range byTarget {
		isQuiet := !slices.ContainsFunc(files, func(d *deleteFile) bool { return sequence-d.Sequence <= quietCommits })
		alike := ofSimilarSize(files)
		if len(alike) >= tierWidth || isQuiet && len(alike) > 1 {
			due = append(due, alike...)
		}
		isUrgent = isUrgent || len(alike) >= tierWidth*tierWidth
	}
	if !isUrgent && len(due)*dueDeletesShare < len(c.deletes) {
		return nil
	}
	return due
}

// ofSimilarSize returns as many of the smallest files as possible, so that the largest of them is at most half of their merge.
func ofSimilarSize(files []*deleteFile) (alike []*deleteFile) {
	slices.SortFunc(files, func(a, b *deleteFile) int { return cmp.Compare(a.Rows, b.Rows) })
	var smaller int64
	for i, d := range files {
		if d.Rows <= smaller {
			alike = files[:i+1]
		}
		smaller += max(d.Rows, fewDeletes)
	}
	return alike
}

// rewriteDeletes writes the positions of the merge's delete files anew, in one file for each data file.
func (m *merge) rewriteDeletes() error {
	all := positions{}
	var mu sync.Mutex
	err := inParallel(m.deletes, func(d *deleteFile) error {
		if !m.contents.isNeededWithout(d, nil) {
			return nil
		}
		found, _, err := m.contents.readDeletes(m.files.ctx, m.files.table, &d.File)
		mu.Lock()
		defer mu.Unlock()
		for target, deleted := range found {
			for row := range deleted.all() {
				all.add(target, row)
			}
		}
		return err
	})
	if err != nil {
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
