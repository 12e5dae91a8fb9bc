package diagnose

import (
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxRestores is how many entries of the trash a problem names. The next ones appear when these are dealt with.
const maxRestores = 3

// lossWithTrash returns one problem for a topic's current losses, and for those that entries of the trash remember.
func (s *Snapshot) lossWithTrash(all []wire.Loss) (p *Problem) {
	var current []wire.Loss
	entries := map[string]wire.Loss{} // every node reports them
	for _, l := range all {
		if l.Entry == "" {
			current = append(current, l)
		} else {
			entries[l.Entry] = l
		}
	}
	if len(current) > 0 {
		p = s.loss(current)
	} else {
		p = s.pastLoss(all)
	}
	describeTrash(p, entries)
	return p
}

func (s *Snapshot) pastLoss(all []wire.Loss) *Problem {
	sum := sumLosses(all)
	before := "Records of " + losingClients(all) + " for " + sum.Topic + " expired on arrival and "
	p := s.problem("records_expiring", Warning, Subject{"topic", sum.Topic}, before, "were deleted", "")
	p.ID = p.Kind + "/" + sum.Topic + "/" + string(sum.Reason)
	p.Since = time.UnixMilli(sum.FirstMs).UTC()
	p.Cause = lossTexts[sum.Reason].cause
	return p
}

func describeTrash(p *Problem, entries map[string]wire.Loss) {
	var kept []string
	var records int64
	var gone string
	for _, id := range slices.Sorted(maps.Keys(entries)) {
		if l := entries[id]; l.NotKept != "" {
			gone = l.NotKept
		} else {
			kept = append(kept, id)
			records += l.Count
		}
	}
	if len(kept) > 0 {
		p.Cause += " The trash has " + Count(records, "record") + ", and the warning stays until they are restored or leave it."
	}
	for _, id := range kept[:min(len(kept), maxRestores)] {
		p.remedy(Remedy{Text: "A user with the Alter permission on the cluster can restore this entry of the trash, or empty it.",
			Command: CommandFor("trash restore", id)})
	}
	if gone != "" {
		p.Cause += " The trash has given up deleted records: " + sentence(gone) + " That is reported for an hour."
		p.remedy(Remedy{Text: "Send those records again, once the timestamps or the retention are right."})
	}
}
