package icebergsink

// Merging each new file into a large one would rewrite the table again and again. So the files of a partition form tiers by their
// size, and four of one tier become one of the next. A row is then written a few times in all, and a partition has a few small
// files. merge_deletes.go has the rules for delete files.

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/gregorhq/gregor/internal/connect/iceberg"
)

const (
	tierWidth = 4
	// The lowest tier has the files below this fraction of a full one.
	lowestTier = 128
	// deletedPercent is the share of useless rows at which a file is rewritten by itself.
	deletedPercent = 30
	// quietCommits is the number of snapshots without a new file after which a partition stops waiting for full tiers.
	quietCommits = 100
	// maxMergedFiles limits one merge, which also reads at most two full files' worth.
	maxMergedFiles = 500
)

// candidate is a data file that a merge could replace.
type candidate struct {
	*iceberg.File
	needed  int64  // rows
	deleted rowSet // when the merge began
}

func (c *candidate) neededBytes() int64 { return c.Bytes * c.needed / max(c.Rows, 1) }

func (c *candidate) isWasteful() bool { return (c.Rows-c.needed)*100 >= c.Rows*deletedPercent }

// level returns the file's tier, or fullLevel if it is large enough.
func (c *candidate) level(fileSize int64) int {
	return min((bits.Len64(uint64(c.neededBytes()*lowestTier/fileSize))+1)/2, fullLevel)
}

// fullLevel begins at half of a full file.
const fullLevel = 4

// mergeable returns the groups of data files that are worth merging, those with the most files first.
func (c *contents) mergeable(fileSize, sequence int64) (groups [][]*candidate) {
	type tier struct {
		iceberg.Partition
		level int
	}
	tiers, newest := map[tier][]*candidate{}, map[iceberg.Partition]int64{}
	for _, data := range c.data {
		f := candidate{File: &data.File, needed: data.liveRows()}
		newest[f.Partition] = max(newest[f.Partition], f.Sequence)
		if key := (tier{f.Partition, f.level(fileSize)}); f.Format == "" && (key.level < fullLevel || f.isWasteful()) {
			tiers[key] = append(tiers[key], new(f))
		}
	}
	for key, files := range tiers {
		isQuiet := sequence-newest[key.Partition] > quietCommits
		if isFull := len(files) >= tierWidth || isQuiet && len(files) > 1; !isFull {
			files = slices.DeleteFunc(files, func(f *candidate) bool { return !f.isWasteful() })
		}
		if len(files) > 0 {
			slices.SortFunc(files, func(a, b *candidate) int { return cmp.Compare(a.Sequence, b.Sequence) })
			groups = append(groups, files)
		}
	}
	slices.SortFunc(groups, func(a, b []*candidate) int { return len(b) - len(a) })
	return groups
}

// firstMerge returns as much of the groups as one merge takes.
func firstMerge(groups [][]*candidate, fileSize int64) (taken [][]*candidate) {
	bytes, files := 2*fileSize, maxMergedFiles
	for _, group := range groups {
		count := 0
		for ; count < len(group) && bytes > 0 && files > 0; count++ {
			bytes -= group[count].neededBytes()
			files--
		}
		if count < len(group) && len(taken) > 0 { // a part of a group may gain nothing
			break
		}
		taken = append(taken, group[:count])
	}
	return taken
}
