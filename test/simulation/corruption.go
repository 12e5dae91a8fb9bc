package simulation

import (
	"path"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// corrupt kills the node of a random host and flips bits in its files. It then runs the node with these files for a few
// seconds, and replaces the disk with an empty one.
//
// The node may notice the flipped bits when it opens a file, when it reads the file for a client, or when a follower
// rejects a batch. It may never notice them at all. It may also refuse to start. In any case, no client may receive a
// record that differs from the acknowledged one. No other fault occurs in the meantime, because the cluster may lose
// records when two of three disks fail.
func (i *injector) corrupt() {
	if i.sim.replacing == nil && i.sim.corrupted == nil && !i.sim.healing {
		i.sim.corrupted = i.randomHost()
		i.corruptWhenHealthy(80)
	}
}

// corruptWhenHealthy flips bits in the files of the chosen host as soon as earlier faults are over and all replicas are
// in sync. It gives up after the given number of tries, or when the simulation ends all faults.
func (i *injector) corruptWhenHealthy(tries int) {
	s, h := i.sim, i.sim.corrupted
	switch {
	case s.healing || tries == 0:
		s.corrupted = nil
		return
	case !s.healthy() || !s.hasQuorumWithout(h) || s.removingVoters > 0:
		for _, other := range s.hosts { // cancel upcoming disk faults: healthy would wait for them
			other.faults.powerCutAt, other.faults.errors = 0, nil
		}
		s.after(100*time.Millisecond, func() { i.corruptWhenHealthy(tries - 1) })
		return
	}
	s.replacing = h // keeps the host down: otherwise, kill would restart it
	h.kill("to flip bits")
	h.faults.corrupt = true
	for range 1 + s.rand.IntN(4) {
		i.flipBit(h)
	}
	s.after(s.between(time.Millisecond, time.Second), func() {
		s.replacing = nil
		h.start()
		s.after(s.between(500*time.Millisecond, 5*time.Second), func() {
			s.replacing = h
			h.kill("to replace its corrupt disk")
			i.replaceCorruptDisk(h)
		})
	})
}

// replaceCorruptDisk starts the host with an empty disk as soon as the other nodes no longer need its data.
func (i *injector) replaceCorruptDisk(h *host) {
	s := i.sim
	if !s.dispensable(h) {
		s.after(100*time.Millisecond, func() { i.replaceCorruptDisk(h) })
		return
	}
	h.replaceDisk()
	s.replacing = nil
	h.start()
	i.allowFaultsWhenInSync(h)
}

// allowFaultsWhenInSync allows other faults again as soon as all replicas are in sync.
func (i *injector) allowFaultsWhenInSync(h *host) {
	if h.serves() && i.sim.outOfSync() == "" {
		i.sim.corrupted = nil
		return
	}
	i.sim.after(100*time.Millisecond, func() { i.allowFaultsWhenInSync(h) })
}

// healthy reports whether no fault is active and all replicas are in sync.
func (s *simulation) healthy() bool {
	for _, h := range s.hosts {
		if !h.serves() || h.process.Paused() || h.process.stopping || h.slowdown != 1 || h.hung != nil ||
			h.faults.fullDir != "" || h.faults.powerCutAt > 0 || len(h.faults.errors) > 0 || h.faults.unheard {
			return false
		}
	}
	return s.network.Cuts() == 0 && len(s.delayed) == 0 && s.replacing == nil &&
		s.outOfSync() == "" && s.awaitingReplicas() == "" && s.allVotersRegistered()
}

// hasQuorumWithout reports whether the other hosts have a majority of the voters.
func (s *simulation) hasQuorumWithout(down *host) bool {
	for _, h := range s.hosts {
		if q := h.process.node.Quorum(); q.Leads {
			voters, others := 0, 0
			for _, m := range q.Members {
				if m.Voter {
					voters++
					if int(m.Node) != down.number {
						others++
					}
				}
			}
			return others > voters/2 && len(q.Joining) == 0 // a promotion still needs the earlier voters
		}
	}
	return false
}

// flipBit flips one bit in a file of a host that is down. Most of the time, that is a log file.
func (i *injector) flipBit(h *host) {
	s := i.sim
	files := filesIn(h.disk, dataDir)
	if s.rand.IntN(4) > 0 {
		files = filesIn(h.disk, dataDir+"/logs")
	}
	if len(files) == 0 {
		return
	}
	name := files[s.rand.IntN(len(files))]
	check := func(err error) { s.expect(err == nil, "flip a bit in %s on host %d: %v", name, h.number, err) }
	f, err := h.disk.Open(name)
	check(err)
	f.DiscardErrors() // of a failed writeback that the dead process has not seen
	size, err := h.disk.Size(name)
	check(err)
	at, b := s.rand.Int64N(size), []byte{0}
	_, err = f.ReadAt(b, at)
	check(err)
	b[0] ^= 1 << s.rand.IntN(8)
	_, err = f.WriteAt(b, at)
	check(err)
	check(f.Sync())
	check(f.Release())
	s.fault("flipped bit", "host %d, %s, byte %d of %d", h.number, name, at, size)
}

// filesIn returns all non-empty files in a directory and its subdirectories.
func filesIn(fs vfs.FS, dir string) (all []string) {
	names, _ := fs.List(dir)
	for _, name := range names {
		full := path.Join(dir, name)
		if strings.HasSuffix(name, "/") {
			all = append(all, filesIn(fs, full)...)
		} else if size, err := fs.Size(full); err == nil && size > 0 {
			all = append(all, full)
		}
	}
	return all
}
