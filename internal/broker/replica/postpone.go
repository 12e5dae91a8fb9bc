package replica

import (
	"slices"

	"github.com/gregorhq/gregor/internal/broker/storage"
)

// A leader could start a sync for each produce request. But a batch with acks=all also waits for the followers' syncs,
// and a follower starts its sync only after the leader has sent it the batch. Under load, the followers' fetch requests
// are rarely waiting at the leader (see hold.go), so several requests arrive before the next response leaves. Their
// syncs would cost CPU time and disk requests, and would not make any acknowledgement earlier.
//
// So the leader postpones its sync until it has sent the oldest of these batches to every follower in the maximal ISR.
// The last follower then still needs a round trip and a sync of its own, and the leader's sync fits into that time. One
// sync covers all that has been appended meanwhile.
//
// This changes only when the sync starts. The high watermark waits for it as always. No timer is needed: while a
// follower does not fetch, nothing can be committed, and the change that removes it from the ISR starts the sync.

// maxPostponedBytes is the size of the postponed batches at which the sync starts anyway. Beyond it, a sync's time goes
// into writing, which should begin early.
const maxPostponedBytes = maxHeldBytes

// postponed describes the appends for which a leader has not started a sync yet. The partition's lock guards it.
type postponed struct {
	appends int
	bytes   int
	from    int64 // the offset of the first record
}

// mayPostpone reports whether all producers of the batches wait for a follower. The partition's lock is held.
func (p *Partition) mayPostpone(batches []*Staged) bool {
	answeredEarly := slices.ContainsFunc(batches, func(s *Staged) bool { return s.Early })
	return len(p.lead.ISR) > 1 && !answeredEarly
}

// postpone postpones the sync of appends that begin at an offset. The partition's lock is held.
func (p *Partition) postpone(log *storage.Log, from int64, appends, bytes int) {
	if p.postponed.appends == 0 {
		p.postponed.from = from
	}
	p.postponed.appends += appends
	p.postponed.bytes += bytes
	if p.postponed.bytes > maxPostponedBytes {
		p.flushPostponed(log)
	}
}

// flushIfSent starts the postponed sync if every follower that counts has been sent its first record. The
// partition's lock is held.
func (p *Partition) flushIfSent(log *storage.Log) {
	if p.postponed.appends > 0 && p.lead.SentToAll(p.postponed.from) {
		p.flushPostponed(log)
	}
}

// flushPostponed starts the postponed sync, if there is one. The partition's lock is held.
func (p *Partition) flushPostponed(log *storage.Log) {
	if p.postponed.appends > 0 && log != nil {
		log.Directory().FlushAppends(log, p.postponed.appends)
	}
	p.postponed = postponed{}
}
