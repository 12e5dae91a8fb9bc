package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// This file has the faults in which the kernel fails to write what a node has given it. The bytes stay in the page cache,
// which outlives the process, so only a later eviction or power cut shows whether the node has relied on them.

// writebackFaults returns the kinds of faults that a run gets beside its others. Planted bugs name theirs.
func (s *simulation) writebackFaults(others int) []func(*injector) {
	if s.options.Mutant != nil || !s.options.Writeback && s.seed%3 != 0 {
		return nil
	}
	kinds := slices.Repeat([]func(*injector){(*injector).failWriteback}, 1+others/2)
	return append(kinds, (*injector).failWritebackBeforeTrim)
}

// failWriteback loses a host's unsynced writes. Its process may die before a sync tells it so.
func (i *injector) failWriteback() {
	s, h := i.sim, i.randomHost()
	dir := i.randomDir()
	share := 1 + s.rand.IntN(2)
	err := []error{errIO, vfs.ErrNoSpace}[s.rand.IntN(2)]
	h.failWriteback(err, func(name string) bool { return strings.Contains(name, dir) && s.rand.IntN(share) == 0 })
	if s.rand.IntN(2) == 0 {
		h.kill("after a failed writeback")
	}
}

// failWritebackBeforeTrim makes the next trim find that a thin volume has had no space for the partition's last writes.
func (i *injector) failWritebackBeforeTrim() { i.sim.failNextTrim = true }

// beforeTrim injects the fault that failWritebackBeforeTrim has asked for.
func (s *simulation) beforeTrim(leader *host, partition string) {
	if !s.failNextTrim || leader == nil || s.healing || s.corrupted != nil || s.replacing != nil || s.injector.inTrial {
		return
	}
	s.failNextTrim = false
	leader.failWriteback(vfs.ErrNoSpace, func(name string) bool { return strings.Contains(name, "/"+partition+"/") })
}

func (h *host) failWriteback(err error, match func(name string) bool) {
	s, p := h.sim, h.process
	if s.diskLoss.isRecovering() {
		return
	}
	files := h.disk.FailWriteback(match, err)
	if files == 0 {
		return
	}
	s.diskLoss.noteFailure()
	s.fault("failed writeback", "host %d, %d files: %v", h.number, files, err)
	h.faults.occurred, h.faults.unheard, h.faults.cachedOnly = true, true, true
	// An idle log may never be synced. The cluster must not look healthy while a failure is still to come.
	s.after(s.between(time.Second, 6*time.Second), func() {
		if p != nil && h.process == p {
			h.kill("some time after a failed writeback")
		}
	})
}

// evictSometimes may drop the bytes of failed writes from the cache. It runs before a process starts.
func (h *host) evictSometimes() {
	if !h.faults.cachedOnly || h.sim.rand.IntN(3) > 0 {
		return
	}
	h.sim.fault("eviction", "host %d", h.number)
	h.faults.cachedOnly = false
	h.disk.EvictAll()
	h.sim.model.powerLost() // records with acks=1 are gone likewise
}
