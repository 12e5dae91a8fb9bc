package diagnose

import (
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxErasureTime is how long an erasure may take while all nodes are up.
const maxErasureTime = 10 * time.Minute

// keyIndex reports the key indexes that a leader cannot use yet.
func (s *Snapshot) keyIndex(n *Node) *Problem {
	if n.Health.Keys == nil || len(n.Health.Keys.Indexing) == 0 {
		return nil
	}
	p := s.problem("key_index_not_ready", Warning, Subject{"node", fmt.Sprint(n.ID)}, fmt.Sprintf("A key index on node %d is ", n.ID), "not ready", "")
	p.Cause = "Conditional appends and reads by key wait for " + sentence(n.Health.Keys.Indexing[0])
	for _, phrase := range n.Health.Keys.Indexing[1:] {
		p.fact("%s", sentence(phrase))
	}
	p.remedy(Remedy{Text: "The node builds the index from the log by itself. If it reports an error of a disk or the bucket, remove the cause."})
	return p
}

// Erasures returns the state of the pending erasures, preferably from the controller's node, and the age of the oldest.
func (s *Snapshot) Erasures() (state wire.KeyHealth, age time.Duration) {
	for _, n := range s.Nodes {
		if h := n.Health.Keys; h != nil && h.Erasures > 0 && (state.Erasures == 0 || n.ID == s.Controller) {
			state, age = *h, max(s.Time.Add(n.ClockAhead).Sub(time.UnixMilli(h.ErasingSince)), 0)
		}
	}
	return state, age
}

// stuckErasure reports erasures that take long, or that cannot finish because a node is down.
func (s *Snapshot) stuckErasure() *Problem {
	state, age := s.Erasures()
	if state.Erasures == 0 || age < maxErasureTime && s.allUp() {
		return nil
	}
	p := s.problem("erasure_stuck", Warning, Subject{"cluster", ""},
		Count(state.Erasures, "erasure")+Verb(state.Erasures, " is ", " are "), "not done", " after "+Duration(age))
	p.Since, p.Cause = s.Time.Add(-age), "Clients no longer get the records, but a disk or the bucket may still have them."
	for i, phrase := range state.Waiting {
		if i == 0 {
			p.Cause += " Waiting for: " + sentence(phrase)
		} else {
			p.fact("Also waiting for: %s", sentence(phrase))
		}
	}
	p.remedy(Remedy{Text: "Remove the cause. The erasure then goes on by itself."})
	if !s.allUp() {
		p.remedy(Remedy{Text: `If a node is lost for good, use "gregor cluster remove", and destroy its disks.`})
	}
	return p
}
