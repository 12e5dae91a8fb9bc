package tablesink

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// tableEvidence is what a table, its topic and the group say when the table is opened. It decides whether and where to go on.
type tableEvidence struct {
	table     host.TableState
	isRenamed bool // by the remedy of a stop

	group map[int32]groupOffset
	label host.TableLabel // the table as the connector has last seen it

	own      host.TablePosition // without partitions
	id       follow.ID
	logs     []follow.Log
	lineage  admin.Lineage // of the position's topic
	likeness []likeness    // for each partition of the position
}

// stop returns all that speaks against going on as one stop, or nil.
func (e *tableEvidence) stop() *host.TableStop {
	if doubt := e.table.Doubt; doubt != nil && doubt.Risk == "" {
		return doubt
	}
	var reasons, events, risks []string
	for _, s := range []*host.TableStop{e.table.Doubt, e.tableStop(), e.ownerStop(), e.topicStop(), e.growthStop()} {
		if s == nil {
			continue
		}
		reasons, events = append(reasons, s.Reason), append(events, s.Event)
		if !slices.Contains(risks, s.Risk) {
			risks = append(risks, s.Risk)
		}
	}
	if len(reasons) == 0 {
		return nil
	}
	return &host.TableStop{Reason: strings.Join(reasons, ", and "), Event: strings.Join(events, "; "), Risk: strings.Join(risks, ", and ")}
}

// tableStop compares the table with what the group knows of it.
func (e *tableEvidence) tableStop() *host.TableStop {
	stop := &host.TableStop{Event: fmt.Sprintf("commit %d after %d of %s", e.table.Commit, e.label.Commit, e.label.UUID), Risk: e.risk()}
	exists, hasExisted := e.table.UUID != "", e.label.UUID != ""
	switch {
	case hasExisted && !exists:
		stop.Reason = "it was dropped, or the connector now has another catalog or warehouse, " +
			"or its storage is out of reach (if so, bring that back, and restart the connector)"
	case hasExisted && e.table.UUID != e.label.UUID:
		stop.Reason = "another table has taken its name"
	case hasExisted && e.table.Commit < e.label.Commit:
		stop.Reason = fmt.Sprintf("it has gone back from commit %d to commit %d", e.label.Commit, e.table.Commit)
	case e.table.Position == nil && e.hasForeignProgress() && (exists || !e.isRenamed):
		stop.Reason = "group connect-" + e.own.Connector + " has offsets of which the table knows nothing"
		stop.Event = fmt.Sprint("offsets ", e.group)
	default:
		return nil
	}
	return stop
}

func (e *tableEvidence) hasForeignProgress() bool {
	for partition, log := range e.logs {
		if o := e.group[int32(partition)]; o.isForeign() && o.next > 0 && o.next != log.Start {
			return true
		}
	}
	return false
}

// ownerStop has the commit in its event, so that two owners cannot keep taking a table from each other.
func (e *tableEvidence) ownerStop() *host.TableStop {
	p := e.table.Position
	if p == nil || p.Cluster == e.own.Cluster && p.Connector == e.own.Connector && p.Topic == e.own.Topic {
		return nil
	}
	owner := fmt.Sprintf("connector %q with topic %q", p.Connector, p.Topic)
	if p.Cluster != e.own.Cluster {
		owner += " in the other cluster " + p.Cluster
	}
	return &host.TableStop{Reason: "it belongs to " + owner, Event: fmt.Sprint(owner, " at commit ", e.table.Commit), Risk: e.risk()}
}

// topicStop compares the position with the topic.
func (e *tableEvidence) topicStop() *host.TableStop {
	if e.table.Position == nil {
		return nil
	}
	stop := &host.TableStop{Event: fmt.Sprintf("topic %s at commit %d", e.own.TopicID, e.table.Commit), Risk: e.risk()}
	differing := slices.Index(e.likeness, recordDiffers)
	switch {
	case e.isOfOtherSource():
		return nil // ownerStop says so
	case e.lineage.Identity == admin.TopicReplaced:
		stop.Reason = fmt.Sprintf("topic %q was deleted and created again", e.own.Topic)
	case !e.lineage.Unbroken():
		stop.Reason = fmt.Sprintf("topic %q was restored after another topic had had its name", e.own.Topic)
	case differing >= 0:
		stop.Reason = fmt.Sprintf("%s-%d was cut back or restored, and has lost records that the table has", e.own.Topic, differing)
	default:
		return nil
	}
	return stop
}

func (e *tableEvidence) isOfOtherSource() bool {
	return e.table.Position.Cluster != e.own.Cluster || e.table.Position.Topic != e.own.Topic
}

func (e *tableEvidence) growthStop() *host.TableStop {
	if !e.table.Upserts || e.table.Position == nil || len(e.logs) <= len(e.table.Position.Partitions) {
		return nil
	}
	return &host.TableStop{
		Reason: fmt.Sprintf("topic %q has grown from %d to %d partitions (if a key has moved, a new table needs a new topic too)",
			e.own.Topic, len(e.table.Position.Partitions), len(e.logs)),
		Event: fmt.Sprintf("%d partitions of %s", len(e.logs), e.own.TopicID),
		Risk:  "a key that has moved to another partition may keep an older value",
	}
}

// risk says what accepting does.
func (e *tableEvidence) risk() string {
	if e.table.UUID == "" {
		return "it is then created again, with only the records that the topic still has"
	}
	const named = 5
	var moves []string
	for partition, log := range e.logs {
		if !e.keeps(partition) {
			moves = append(moves, fmt.Sprintf("partition %d from offset %d", partition, max(e.fallback(partition), log.Start)))
		}
	}
	if len(moves) == 0 {
		return "it may lack earlier records (it reads on from its own position)"
	}
	if len(moves) > named {
		moves = append(moves[:named], fmt.Sprint("and ", len(moves)-named, " more"))
	}
	risk := "records and offsets may repeat or be missing"
	if e.table.Upserts {
		risk = "the rows of keys that the topic lacks stay, and " + risk
	}
	return risk + " (it reads " + strings.Join(moves, ", ") + ")"
}

// keeps reports whether the table's position in a partition is valid. That in a new partition is offset 0.
func (e *tableEvidence) keeps(partition int) bool {
	if e.table.Position == nil {
		return false
	}
	found := recordGone
	if partition < len(e.likeness) {
		found = e.likeness[partition]
	}
	isSameLog := !e.isOfOtherSource() && e.lineage.Identity != admin.TopicReplaced
	return found == recordEqual || found == recordGone && isSameLog
}

// fallback returns where to read a partition without a valid position: at the group's offset, unless that is as wrong.
func (e *tableEvidence) fallback(partition int) int64 {
	o, isCommitted := e.group[int32(partition)]
	isUsers := isCommitted && o.isForeign()
	if partition < len(e.likeness) && e.likeness[partition] == recordDiffers && !isUsers {
		mark := e.table.Position.Partitions[partition]
		if mark.CutTo != nil {
			return min(*mark.CutTo, e.logs[partition].End)
		}
		if o.next >= mark.Next {
			return 0
		}
	}
	hasNoRows := e.table.UUID == "" || !isUsers && (o.label.Commit == 0 || e.table.IsEmpty)
	if hasNoRows || o.next > e.logs[partition].End {
		return 0
	}
	return o.next
}

// resume returns the table with the position at which it goes on, if there is no stop or the user has accepted it.
func (e *tableEvidence) resume() *openTable {
	t := &openTable{state: e.table, id: e.id, position: e.own, assigned: map[int32]bool{}}
	p := &t.position
	p.Partitions = make([]host.PartitionMark, len(e.logs))
	if stored := e.table.Position; stored != nil {
		copy(p.Partitions, stored.Partitions)
		p.Gaps, p.Missing, p.WholeAt = slices.Clone(stored.Gaps), stored.Missing, stored.WholeAt
		p.Skipped = stored.Skipped
		if e.isCurrent(e.label) {
			p.WholeAt = max(p.WholeAt, e.label.WholeAt)
		}
	} else if e.table.Upserts {
		p.WholeAt = kit.Now().UnixMilli()
	}
	lostStarts := map[int32]int64{}
	for partition, log := range e.logs {
		if e.keeps(partition) {
			continue
		}
		p.Partitions[partition] = host.PartitionMark{Next: e.fallback(partition)}
		if e.table.Upserts {
			p.Partitions[partition].WholeTo = log.End
		}
		if e.table.Position == nil && log.Start > p.Partitions[partition].Next {
			lostStarts[int32(partition)], t.lostStarts = log.Start, lostStarts
		}
		t.addGap(int32(partition), log.Start)
	}
	return t
}

func (e *tableEvidence) isCurrent(l host.TableLabel) bool {
	return l.UUID == e.table.UUID && l.Commit == e.table.Commit
}

func (e *tableEvidence) wasGroupReset() bool {
	if e.table.Position == nil {
		return false
	}
	for partition, mark := range e.table.Position.Partitions {
		o, isCommitted := e.group[int32(partition)]
		if isCommitted && o.next != mark.Next && (o.isForeign() || e.isCurrent(o.label)) {
			return true
		}
	}
	return false
}
