package simulation

import (
	"maps"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
)

// copyTick is how long the cluster and its copy run in turns.
const copyTick = 100 * ms

// olderCopy is a second cluster on snapshots of the first one's disks, as in a rehearsal. It has a world of its own, and
// shares only the bucket, which it must not change.
type olderCopy struct {
	*simulation
	original *simulation
	// epoch is the highest bucket epoch that the snapshots can have, including those that were not committed yet.
	epoch int64
}

// rehearse takes snapshots now and then, and starts each copy once the cluster has gone on.
func (s *simulation) rehearse() {
	if m := s.options.Mutant; m != nil && !m.NoGuard {
		return // the search for other bugs is faster without copies
	}
	s.after(s.between(time.Second, 6*time.Second), func() {
		switch {
		case s.healing:
		case s.latestImage() == nil || s.latestImage().ClusterID() == "" || s.corrupted != nil:
			s.rehearse()
		default:
			s.takeCopy().await()
		}
	})
}

func (s *simulation) takeCopy() *olderCopy {
	const raisesPerNode = 4 // for uploads, the backup, sweeps and erasures
	c := &olderCopy{simulation: newSimulation(s.rand.Uint64(), Options{Log: s.options.Log}), original: s}
	s.copies = append(s.copies, c.simulation)
	c.epoch = s.latestImage().BucketEpoch().Number + int64(raisesPerNode*len(s.hosts))
	if log := s.options.Log; log != nil {
		c.options.Log = func(line string) { log(line + " (in the copy)") }
	}
	c.moreDirs, c.snapshotBytes = s.moreDirs, s.snapshotBytes
	c.store = &objectStore{Memory: s.store.Memory, sim: c.simulation, key: s.store.key, beforeDelete: c.beforeDelete, beforePut: c.beforePut}
	if m := s.bug(); m != nil && m.NoGuard {
		c.store.markers = s.store.Clone()
	}
	c.addHosts(len(s.hosts))
	for i, h := range c.hosts {
		from := s.hosts[i]
		h.config, h.joins = maps.Clone(from.config), from.joins
		h.disk = from.disk.Crash(c.rand)
	}
	return c
}

// await starts the copy when the bucket is ahead of it. Before that, nothing tells it from the original.
func (c *olderCopy) await() {
	s := c.original
	markers, err := backup.ListMarkers(bucket.Home{Store: s.store.Memory, Cluster: s.latestImage().ClusterID()})
	s.expect(err == nil, "list the markers: %v", err)
	if markers.Newest().Number <= c.epoch {
		s.after(copyTick, c.await)
		return
	}
	s.fault("older copy", "")
	c.runFor(s.world.Now().Sub(c.world.Now()))
	c.store.disturb()
	for _, h := range c.hosts {
		h.start()
	}
	c.runBeside(s.between(5*time.Second, 10*time.Second))
}

func (c *olderCopy) runBeside(left time.Duration) {
	s := c.original
	c.runFor(copyTick)
	if left > 0 {
		s.after(copyTick, func() { c.runBeside(left - copyTick) })
		return
	}
	if image := c.latestImage(); image != nil && image.BucketEpoch().Behind != "" {
		s.count("older copies stopped", 1)
	}
	s.archivist.checkLists()
	s.rehearse()
}

func (c *olderCopy) beforePut(name string) {
	c.expect(false, "an older copy has written %s", name)
}

func (c *olderCopy) beforeDelete(name string) {
	c.original.archivist.beforeDelete(name)
	c.expect(false, "an older copy has deleted %s", name)
}
