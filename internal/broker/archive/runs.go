package archive

import (
	"cmp"
	"fmt"

	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
)

// maxRenewals limits the renewals in progress on a node, because their logs are not compacted meanwhile.
const maxRenewals = 32

// plan sets the step's partitions, and returns the tasks for each leader.
func (t *step) plan() map[kafka.NodeID][]backup.Task {
	known := make(map[metadata.PartitionID]backup.Partition, len(t.state.Partitions))
	for _, p := range t.state.Partitions {
		known[p.ID] = p
	}
	tasks, renewals := map[kafka.NodeID][]backup.Task{}, map[kafka.NodeID][]backup.Task{}
	t.Step.Image.Topics(func(topic *metadata.Topic) bool {
		for _, state := range topic.Partitions {
			id := metadata.PartitionID{Topic: topic.ID, Partition: state.Number}
			p, list := known[id], t.Step.Image.Tier(id)
			m, ok := t.marks[id]
			if p.ID = id; !ok || max(list.Start, list.End) > m.End {
				t.flaw = cmp.Or(t.flaw, fmt.Errorf("%s-%d has no working leader", topic.Name, state.Number))
				t.Partitions = append(t.Partitions, p)
				continue
			}
			t.hasLaterTrim = t.hasLaterTrim || t.isTrimmedLater(topic.Name, id, list)
			checked := p.Epoch == m.Epoch
			p = moved(p, m)
			if list.Version > 0 && max(p.Run.Start, p.Renewal.Start) > max(m.Start, list.Start, list.End) {
				p.Run, p.Renewal = backup.Run{}, backup.Run{} // the list was cut back, so only the log has the records before the run
			}
			if p.Start < p.End && (p.Run.End != p.End || !checked) {
				tasks[state.Leader] = append(tasks[state.Leader], backup.Task{Partition: id, Start: p.Start, End: p.End, Run: p.Run})
			}
			if p.Run.ID == 0 || p.Run.ID >= t.Horizon || p.Run.Stamp != 0 {
				p.Renewal = backup.Run{}
			} else if len(renewals[state.Leader]) < maxRenewals || p.Renewal.ID != 0 {
				renewals[state.Leader] = append(renewals[state.Leader], backup.Task{Partition: id, Start: p.Start, End: p.End, Run: p.Renewal, Renewal: true})
			}
			t.Partitions = append(t.Partitions, p)
		}
		return true
	})
	for _, id := range t.nodes {
		tasks[id] = append(tasks[id], renewals[id]...)
	}
	return tasks
}

// isTrimmedLater reports whether a stream application may have trimmed a tiered partition after the pause. The start of such a
// partition comes from the metadata, which the step reads later. A cut would then have the trim, but not the commit that allowed it.
// Other topics are left out, because retention in a large cluster could spoil every step.
func (t *step) isTrimmedLater(topic string, id metadata.PartitionID, list metadata.Tier) bool {
	return list.Start > 0 && streamcommit.MayBeInternal(topic) && list.Start > t.earlier.Tier(id).Start
}

// moved returns a partition's state with the offsets of a new mark.
func moved(p backup.Partition, m mark) backup.Partition {
	if p.Start, p.End = m.Start, m.End; p.Start == p.End {
		p.Run, p.Epoch = backup.Run{}, m.Epoch
	}
	return p
}

// apply adds what the leaders have copied to the step, and decides whether it is a cut.
func (t *step) apply(results map[kafka.NodeID]copied) {
	places, copiedBytes, pending := make(map[metadata.PartitionID]*backup.Partition, len(t.Partitions)), int64(0), int64(0)
	for i := range t.Partitions {
		places[t.Partitions[i].ID] = &t.Partitions[i]
	}
	for _, id := range t.nodes {
		t.Packs = append(t.Packs, results[id].Packs...)
		for _, task := range results[id].Tasks {
			switch p := places[task.Partition]; {
			case !task.Begun:
			case task.Renewal && task.Run.End == p.End:
				p.Run, p.Renewal = task.Run, backup.Run{}
			case task.Renewal:
				p.Renewal = task.Run
			default:
				if p.Run, p.Epoch = task.Run, t.marks[p.ID].Epoch; task.Problem != "" {
					t.flaw = cmp.Or(t.flaw, fmt.Errorf("%s-%d: %s", t.Step.Image.TopicByID(p.ID.Topic).Name, p.ID.Partition, task.Problem))
				}
			}
		}
	}
	t.Complete = t.flaw == nil && !t.hasLaterTrim
	for i := range t.Partitions {
		p := &t.Partitions[i]
		// A new leader may still have records that retention had deleted on the one before it.
		p.Start, copiedBytes = max(p.Start, p.Run.Start), copiedBytes+p.Run.Bytes
		if m := t.marks[p.ID]; m.Start < m.End && (p.Run.End != p.End || p.Epoch != m.Epoch) {
			t.Complete = false
			pending += int64(float64(m.Size) * float64(max(m.End-max(p.Run.End, m.Start), 0)) / float64(m.End-m.Start))
		}
	}
	t.health.change(func() { t.health.steps.CopiedBytes, t.health.steps.PendingBytes = copiedBytes, pending })
}
