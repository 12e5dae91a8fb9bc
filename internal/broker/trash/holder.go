package trash

import (
	"encoding/binary"
	"encoding/json"
	"errors"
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

// holder looks after a node's copies.
type holder struct {
	*Options
	loop, reads       loop.Loop
	watching, stopped atomic.Bool
	changed           atomic.Bool // the metadata, since the last look
	evictions         atomic.Int64
	freeing           map[*storage.Directory]time.Time // see freeingTime; belongs to loop

	mu     sync.Mutex
	losses map[string]string // see report.Losses
}

func newHolder(o *Options) *holder {
	return &holder{Options: o, loop: o.Runtime.Loop("trash space"), reads: o.Runtime.Loop("trash reads"), losses: map[string]string{},
		freeing: map[*storage.Directory]time.Time{}}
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

func (h *holder) report(q question) report {
	r := report{Copies: map[string][]storage.TrashCopy{}, Losses: map[string]string{}, Room: h.room(q.Entries), Capacity: h.capacity()}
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
	r.outlook = h.outlook(q.Topics)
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
