package trash

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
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
)

// mustGiveWay reports whether the trash takes too much of a disk. On a disk that something else has mostly filled, it may keep what
// makes little difference.
func mustGiveWay(total, free, held int64) bool {
	nearlyFull := free < total/floorShare
	crowded := free < total/4 && held > free/4
	exceedsDisk := held > total // a file system in memory is never full
	return total > 0 && (nearlyFull || crowded || exceedsDisk)
}

// holder looks after a node's copies.
type holder struct {
	*Options
	loop, reads       loop.Loop
	watching, stopped atomic.Bool
	changed           atomic.Bool // the metadata, since the last look
	evictions         atomic.Int64

	mu     sync.Mutex
	losses map[string]string // see report.Losses
}

func newHolder(o *Options) *holder {
	return &holder{Options: o, loop: o.Runtime.Loop("trash space"), reads: o.Runtime.Loop("trash reads"), losses: map[string]string{}}
}

func (h *holder) files() *storage.Trash { return h.Replicas.Directories().Trash() }

func (h *holder) noteLoss(entry, predicate string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.losses[entry] = predicate
}

func (h *holder) update() {
	h.changed.Store(true)
	if h.files().InUse() && !h.watching.Swap(true) {
		h.loop.Do(h.watch)
	}
}

// watch repeats its work for as long as the node has copies.
func (h *holder) watch() {
	if h.stopped.Load() {
		return
	}
	if h.changed.Swap(false) {
		h.tidy()
	}
	for _, d := range h.Replicas.Directories().Online() {
		h.makeRoom(d)
	}
	h.watching.Store(false)
	if h.files().InUse() && !h.watching.Swap(true) {
		h.loop.After(watchInterval, h.watch)
	}
}

// unwanted returns the entries of which the node has copies that nobody can restore any more.
func (h *holder) unwanted() []string {
	held := h.files().Entries()
	image := h.Replicas.Image() // afterwards, so that it has the entries that are just being kept
	return slices.DeleteFunc(held, func(id string) bool {
		e := image.TrashEntry(id)
		return e != nil && e.Gone == ""
	})
}

// HoldsDiscarded reports whether the node still has to give up copies of discarded entries.
func (s *Service) HoldsDiscarded() bool { return len(s.holder.unwanted()) > 0 }

// Evictions counts the copies that this node has given up for lack of space.
func (s *Service) Evictions() int64 { return s.holder.evictions.Load() }

func (h *holder) tidy() {
	for _, id := range h.unwanted() {
		for _, d := range h.Replicas.Directories().Online() {
			if err := h.files().Discard(id, d); err != nil {
				h.changed.Store(true)
			}
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for id := range h.losses { // any order
		if h.Replicas.Image().TrashEntry(id) == nil {
			delete(h.losses, id)
		}
	}
}

// makeRoom gives up copies while a disk needs their space.
func (h *holder) makeRoom(d *storage.Directory) {
	isShort := func() bool {
		total, free, err := d.Usage()
		return err == nil && d.TrashBytes() > 0 && mustGiveWay(total, free, d.TrashBytes())
	}
	if !isShort() {
		return
	}
	// A file's space is free only when its log has removed its own name for it, too.
	_ = d.RemoveDeleted(math.MaxInt64) // the next removal reports an error
	for _, e := range inOrderOfEviction(h.Replicas.Image()) {
		if bytes, _ := h.files().Bytes(e.ID, d); bytes == 0 || e.Restoring() && !d.LowOnSpace() {
			continue
		}
		if h.stopped.Load() || !isShort() || h.files().Discard(e.ID, d) != nil {
			return
		}
		h.noteLoss(e.ID, "needed the space")
		h.evictions.Add(1)
		h.Logger.Warn("giving up an entry of the trash, because the disk needs the space", "entry", e.ID, "topic", e.Topic,
			"directory", d.Path())
		_ = d.RemoveDeleted(math.MaxInt64)
	}
}

// inOrderOfEviction returns the entries that have been restored, then the others by age, and last those that are being restored.
func inOrderOfEviction(image *metadata.Image) []*metadata.TrashEntry {
	rank := func(e *metadata.TrashEntry) int {
		switch {
		case e.Restoring():
			return 2
		case len(e.RestoredAs) > 0:
			return 0
		}
		return 1
	}
	all := image.TrashEntries()
	slices.SortStableFunc(all, func(a, b *metadata.TrashEntry) int { return cmp.Compare(rank(a), rank(b)) })
	return all
}

func (h *holder) report(q question) report {
	r := report{Copies: map[string][]storage.TrashCopy{}, Losses: map[string]string{}, Room: h.room(q.Entries)}
	for _, id := range q.Entries {
		if copies := h.files().Copies(id); copies != nil {
			r.Copies[id] = copies
		}
		h.mu.Lock()
		if loss := h.losses[id]; loss != "" {
			r.Losses[id] = loss
		}
		h.mu.Unlock()
	}
	r.Fitting = h.fitting(q.Topics)
	for _, d := range h.Replicas.Directories().All() {
		if d.Failed() != nil {
			r.Offline = d.Path()
		}
	}
	for _, d := range h.Replicas.Directories().Unopened() {
		r.Offline = d.Path
	}
	return r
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

// fitting returns the replicas of some topics that would stay in the trash if all were deleted.
func (h *holder) fitting(topics []kafka.TopicID) (all []metadata.PartitionID) {
	sizes, replicas := map[*storage.Directory]int64{}, map[*storage.Directory][]metadata.PartitionID{}
	for _, id := range topics {
		topic := h.Replicas.TopicByID(id)
		for n := 0; topic != nil && n < topic.Count(); n++ {
			if p := topic.Partition(int32(n)); p != nil && p.Log() != nil && !p.Log().Offline() {
				d := p.Log().Directory()
				sizes[d] += p.Log().Size()
				replicas[d] = append(replicas[d], p.ID())
			}
		}
	}
	for _, d := range h.Replicas.Directories().Online() {
		if total, free, err := d.Room(); err == nil && (sizes[d] == 0 || !mustGiveWay(total, free, sizes[d])) {
			all = append(all, replicas[d]...)
		}
	}
	return all
}

// readRequest asks a node for batches. Its answer is not JSON: it has the next offset in 8 bytes, and then the batches.
type readRequest struct {
	// Entry is empty in a search for the ends of transactions, which takes batches from any entry, or from the topic itself.
	Entry string
	ID    metadata.PartitionID
	From  int64
}

const (
	readBytes = 4 << 20
	// endOfTopic is the next offset where a deleted topic has ended.
	endOfTopic = -1
)

// errLeaderHasNone ends a search for the ends of transactions, unless another node has the batches in an entry.
var errLeaderHasNone = kafka.Errorf(kafka.PositionOutOfRange, "the topic starts after these records")

func (h *holder) serveRead(r *wire.ServiceRequest, reply func(kmsg.Response)) {
	h.reads.Do(func() {
		var q readRequest
		var next int64
		body := make([]byte, 8)
		err := json.Unmarshal(r.Body, &q)
		if err == nil && q.Entry == "" {
			body, next, err = h.readOnward(body, q)
		} else if err == nil {
			body, next, err = h.read(body, q)
		}
		if errors.Is(err, storage.ErrNotInTrash) {
			err = kafka.Errorf(kafka.OffsetOutOfRange, "%v", err)
		}
		if err != nil {
			reply(&wire.ServiceResponse{ErrorCode: kafka.AsErrorCode(err).Code(), Body: []byte(err.Error())})
			return
		}
		binary.BigEndian.PutUint64(body, uint64(next))
		reply(&wire.ServiceResponse{Body: body})
	})
}

func (h *holder) read(to []byte, q readRequest) ([]byte, int64, error) {
	to, next, err := h.files().Read(to, q.Entry, q.ID.Partition, q.From, readBytes)
	if err != nil && !errors.Is(err, storage.ErrNotInTrash) {
		h.Logger.Error("cannot read records in the trash", "entry", q.Entry, "error", err)
		h.noteLoss(q.Entry, "cannot read its copy: "+err.Error())
	}
	return to, next, err
}

func (h *holder) readOnward(to []byte, q readRequest) (_ []byte, next int64, _ error) {
	missing := storage.ErrNotInTrash
	if p := h.Replicas.TopicByID(q.ID.Topic).Partition(q.ID.Partition); p != nil && p.CheckLeader(-1) == kafka.None {
		batches, _, err := p.ReadBatches(q.From, readBytes, p.HighWatermark(), false)
		if next = q.From; !errors.Is(err, kafka.OffsetOutOfRange) {
			for _, b := range batches {
				to, next = append(to, b...), b.LastOffset()+1
			}
			return to, next, err
		}
		missing = errLeaderHasNone
	}
	for _, e := range h.Replicas.Image().TrashOf(q.ID.Topic) {
		q.Entry = e.ID
		if batches, next, err := h.read(to, q); !errors.Is(err, storage.ErrNotInTrash) {
			return batches, next, err
		}
		if _, inBucket := objectAt(e, q.ID.Partition, q.From); inBucket { // the asking node would have read them there
			missing = errors.New("the records are in the bucket, under an entry that the asking node has not seen yet")
		}
		for _, c := range h.files().Copies(e.ID) {
			if e.Cause == wire.TopicDeleted && c.Partition == q.ID.Partition && c.Asked.To <= q.From {
				return to, endOfTopic, nil
			}
		}
	}
	return nil, q.From, missing
}
