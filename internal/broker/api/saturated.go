package api

import (
	"fmt"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// saturatedDisks returns the node's log directories whose disks limit the producers. It waits for no disk.
func (a *API) saturatedDisks() (all []wire.SaturatedDisk) {
	for _, d := range a.Replicas.Directories().All() {
		if load := d.Load(); load.Saturated {
			all = append(all, wire.SaturatedDisk{Directory: d.Path(), WindowMs: load.Window.Milliseconds(),
				BytesPerSecond: load.BytesPerSecond, JournaledPercent: int(100 * load.Journaled), SavedPercent: int(100 * load.Saved),
				SyncMicros: load.Wait.Microseconds(), UsualMicros: load.Usual.Microseconds()})
		}
	}
	return all
}

// fullJournals describes the log directories whose journals hold up the producers. It waits for no disk.
func (a *API) fullJournals() (all []wire.HostProblem) {
	for _, d := range a.Replicas.Directories().All() {
		if load := d.Load(); load.JournalFull {
			limit, _ := d.JournalLimit()
			all = append(all, fullJournal(d.Path(), limit, load.BytesPerSecond))
		}
	}
	return all
}

// fullJournal describes a journal that is at its limit.
func fullJournal(directory string, limit, bytesPerSecond int64) wire.HostProblem {
	p := wire.HostProblem{Kind: "journal_full", Name: directory, State: "slows its producers down", Detail: "because its journal is nearly full",
		Cause: fmt.Sprintf("The journal in %s may hold %s. At %s of records per second, the disk cannot fsync all busy partitions before it fills up.",
			directory, bytesize.Format(limit), bytesize.Format(bytesPerSecond)),
		Remedy: "Give the volume more bandwidth and requests per second, write to fewer partitions, or add a disk or a node."}
	if limit < journal.MaxSize {
		p.Remedy = "Enlarge the disk: the journal takes at most 2% of it, and half of its free space. " + p.Remedy
	}
	return p
}
