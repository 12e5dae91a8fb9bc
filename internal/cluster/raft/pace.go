package raft

import (
	"sync"
	"time"
)

// maxVoterLag is how long a voter may take to store an entry, or to answer at all.
const maxVoterLag = 5 * time.Second

// pace lets a leader tell which voters keep up. A voter that answers heartbeats keeps the leader in office, even if it stores
// nothing. The number of entries that it lacks says little, because a quiet cluster has few. So pace measures their age.
type pace struct {
	mu       sync.Mutex
	term     uint64
	due      uint64 // an entry that this leader has had for at least maxVoterLag; 0 at first
	next     uint64 // the leader's last entry at nextSeen
	nextSeen time.Time
}

func (p *pace) observe(q quorumState, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !q.leads || q.term != p.term:
		p.term, p.due = q.term, 0
	case now.Sub(p.nextSeen) >= maxVoterLag:
		p.due = p.next
	default:
		return
	}
	p.next, p.nextSeen = q.last, now
}

// lags reports whether another member does not keep up. Only a leader can tell.
func (p *pace) lags(q quorumState, member progress, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	isMeasured := q.term == p.term && p.due > 0
	isLate := member.match < p.due || now.Sub(member.heard) > maxVoterLag
	return q.leads && (member.needsSnapshot || isMeasured && isLate)
}
