package trash

// This file decides which copies a node gives up for lack of space. A forecast runs the same decision on the disks as a deletion
// would leave them.

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// watchInterval is how often a node with copies measures its disks. Producers must not fill a quarter of one in that time.
	watchInterval = 100 * time.Millisecond
	// A disk is nearly full below 1/floorShare of free space, where "gregor status" begins to warn.
	floorShare = 20
	// freeingTime is how long a node waits for the space of the copies that it has given up, before it gives up more. The log of a
	// topic that is just being deleted still has the same files.
	freeingTime = 3 * time.Second
)

// mustGiveWay reports whether the trash takes too much of a disk. On a disk that something else has mostly filled, it may keep what
// makes little difference.
func mustGiveWay(total, free, held int64) bool {
	nearlyFull := free < total/floorShare
	crowded := free < total/4 && held > free/4
	exceedsDisk := held > total // a file system in memory is never full
	return total > 0 && (nearlyFull || crowded || exceedsDisk)
}

// occupant is what an entry takes in a log directory. In a forecast, entry is nil for a topic that is not deleted yet.
type occupant struct {
	entry *metadata.TrashEntry
	bytes int64
}

// surplus returns the occupants that must leave a disk. They are in the order of eviction, but each stays if it fits beside the
// later ones that stay. So one that is too large by itself pushes out no other.
func surplus(total, free int64, all []occupant) (leaving []occupant) {
	for _, o := range all {
		free += o.bytes
	}
	var held int64
	for _, o := range slices.Backward(all) {
		if mustGiveWay(total, free-held-o.bytes, held+o.bytes) {
			leaving = append(leaving, o)
		} else {
			held += o.bytes
		}
	}
	return leaving
}

// givesWayFirst reports whether an entry must never take the place of another kind. Any producer can cause such an entry.
func givesWayFirst(e *metadata.TrashEntry) bool { return e.Cause == wire.ExpiredOnArrival }

// inOrderOfEviction returns the entries that give way first, those that have been wholly restored, then the others by age, and last
// those that are being restored.
func inOrderOfEviction(image *metadata.Image) []*metadata.TrashEntry {
	rank := func(e *metadata.TrashEntry) int {
		switch {
		case e.Restoring():
			return 2
		case givesWayFirst(e):
			return -1
		case len(e.RestoredAs) > 0 && (e.Restore == nil || !e.Restore.Incomplete):
			return 0
		}
		return 1
	}
	all := image.TrashEntries()
	slices.SortStableFunc(all, func(a, b *metadata.TrashEntry) int { return cmp.Compare(rank(a), rank(b)) })
	return all
}

// surplusIn returns what must leave a directory, once the trash also has some topics that are there already.
func (h *holder) surplusIn(d *storage.Directory, total, free int64, deleted []occupant) []occupant {
	var all []occupant
	nearlyFull := free < total/floorShare
	for _, e := range inOrderOfEviction(h.Replicas.Image()) {
		switch bytes, _ := h.files().Bytes(e.ID, d); {
		case bytes == 0:
		case !e.Restoring() || d.LowOnSpace():
			all = append(all, occupant{e, bytes})
		case !nearlyFull: // it will be the first to go after its restore, so no other has to go for its sake
			free += bytes
		}
	}
	return surplus(total, free, append(all, deleted...))
}

// makeRoom gives up copies if a disk needs their space.
func (h *holder) makeRoom(d *storage.Directory) {
	var total, free int64
	isShort := func() bool {
		var err error
		total, free, err = d.Usage()
		return err == nil && d.TrashBytes() > 0 && mustGiveWay(total, free, d.TrashBytes())
	}
	if !isShort() {
		delete(h.freeing, d)
		return
	}
	// A file's space is free only when its log has removed its own name for it, too.
	_ = d.RemoveDeleted(math.MaxInt64) // the next removal reports an error
	isFreeing := h.Runtime.Now().Sub(h.freeing[d]).Abs() < freeingTime && !d.LowOnSpace()
	if isFreeing || !isShort() {
		return
	}
	for _, o := range h.surplusIn(d, total, free, nil) {
		if h.stopped.Load() || h.files().Discard(o.entry.ID, d) != nil {
			return
		}
		h.noteLoss(o.entry.ID, "needed the space")
		h.evictions.Add(1)
		h.Logger.Warn("giving up an entry of the trash, because the disk needs the space", "entry", o.entry.ID, "topic", o.entry.Topic,
			"directory", d.Path())
		_ = d.RemoveDeleted(math.MaxInt64)
		h.freeing[d] = h.Runtime.Now()
	}
}

// room returns how much the node's disks can take without some entries' space, before they are nearly full.
func (h *holder) room(entries []string) (room int64) {
	disks := h.Replicas.Directories().Disks()
	if disks == nil {
		return math.MaxInt64 // they cannot be measured; a leader still stops at a full disk
	}
	for _, disk := range disks {
		total, _, _ := disk.Directories[0].Usage() // Disks has just measured it
		free := disk.Free - total/floorShare
		for _, d := range disk.Directories {
			for _, id := range entries {
				pinned, _ := h.files().Bytes(id, d)
				free -= pinned
			}
		}
		room += max(free, 0)
	}
	return room
}

// capacity returns the size of the node's disks, or 0 if they cannot be measured.
func (h *holder) capacity() (bytes int64) {
	for _, disk := range h.Replicas.Directories().Disks() {
		total, _, _ := disk.Directories[0].Usage() // Disks has just measured it
		bytes += total
	}
	return bytes
}

// crowdedBy returns a node that would have to give up its reported copies after it has taken the given bytes.
func (r reports) crowdedBy(needed map[kafka.NodeID]int64) (kafka.NodeID, bool) {
	for _, node := range r.nodes {
		report := r.byNode[node]
		var held int64
		for _, copies := range report.Copies { // any order
			for _, c := range copies {
				held += c.Bytes
			}
		}
		free := report.Room + report.Capacity/floorShare - needed[node]
		if held > 0 && mustGiveWay(report.Capacity, free, held) {
			return node, true
		}
	}
	return kafka.NoNode, false
}

// outlook is what would happen on a node if some topics were all deleted.
type outlook struct {
	Fitting    []metadata.PartitionID `json:",omitempty"` // the replicas that the node would keep
	Unlinkable string                 `json:",omitempty"` // why a directory with others cannot keep any
	PushedOut  []string               `json:",omitempty"` // the entries that it would give up for them
	// Needed is the size of the replicas, and Left the room that a restore of them would find.
	Needed, Left int64 `json:",omitempty"`
}

func (h *holder) outlook(topics []kafka.TopicID) (o outlook) {
	for _, d := range h.Replicas.Directories().Online() {
		replicas, deleted := h.replicasIn(d, topics)
		if len(replicas) == 0 {
			continue
		}
		total, free, err := d.Usage()
		if err != nil {
			continue
		}
		if err := h.files().CheckLinks(d); err != nil {
			o.Unlinkable = err.Error()
			continue
		}
		for _, topic := range deleted {
			o.Needed += topic.bytes
		}
		for _, leaving := range h.surplusIn(d, total, free, deleted) {
			if leaving.entry == nil {
				replicas = nil // which of the topics would stay depends on the order of their deletion
			} else {
				o.PushedOut = append(o.PushedOut, leaving.entry.ID)
			}
		}
		o.Fitting = append(o.Fitting, replicas...)
	}
	if o.Needed > 0 {
		o.Left = h.room(nil)
	}
	return o
}

// replicasIn returns the replicas of some topics in a directory, and the size there of each topic that has records.
func (h *holder) replicasIn(d *storage.Directory, topics []kafka.TopicID) (replicas []metadata.PartitionID, sizes []occupant) {
	for _, id := range topics {
		topic, bytes := h.Replicas.TopicByID(id), int64(0)
		for n := 0; topic != nil && n < topic.Count(); n++ {
			if p := topic.Partition(int32(n)); p != nil && p.Log() != nil && !p.Log().Offline() && p.Log().Directory() == d {
				bytes += p.Log().Size()
				replicas = append(replicas, p.ID())
			}
		}
		if bytes > 0 {
			sizes = append(sizes, occupant{bytes: bytes})
		}
	}
	return replicas, sizes
}
