package share

import (
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// The state of a share group's partitions is stored in the share coordinator's log, so the group coordinator changes it
// in three steps. It records its intent, calls the share coordinator once that record is committed, and then records
// the result. If the group coordinator fails between these steps, the record of the intent still names every partition
// that may have state. A later heartbeat initializes such partitions again, and deleting the group deletes their state.
//
// A group has at most one such change in progress at a time (Machine.changingState).

// sharePartitions lists the partitions that may have state in the share coordinator.
type sharePartitions struct {
	initializing, initialized topicSet
	deleting                  topicSet // without partition numbers
	// read has the names of the initialized topics, the most recent last. A name outlasts its topic, so that the group
	// recognizes a topic that is created again. The slice is never changed.
	read []string
}

// PartitionBytes is the estimated memory for a partition in sharePartitions.
const PartitionBytes = 50

func (p sharePartitions) size() (bytes int64) {
	for _, set := range []topicSet{p.initializing, p.initialized, p.deleting} {
		for _, numbers := range set { // any order
			bytes += member.OwnedBytes + PartitionBytes*int64(len(numbers))
		}
	}
	return bytes + member.NamesSize(p.read)
}

func (p sharePartitions) clone() sharePartitions {
	c := sharePartitions{topicSet{}, topicSet{}, topicSet{}, p.read}
	maps.Copy(c.initializing, p.initializing)
	maps.Copy(c.initialized, p.initialized)
	maps.Copy(c.deleting, p.deleting)
	return c
}

// forget removes a name from p.read.
func (p *sharePartitions) forget(name string) {
	p.read = slices.DeleteFunc(slices.Clone(p.read), func(n string) bool { return n == name })
}

// remember adds the names of topics to p.read.
func (p *sharePartitions) remember(nameOf func(kafka.TopicID) (string, bool), topics topicSet) {
	var names []string
	for _, id := range topics.existing(nameOf) {
		name, _ := nameOf(id)
		names = append(names, name)
	}
	names = member.SortNames(names)
	isNew := func(name string) bool { _, ok := slices.BinarySearch(names, name); return ok }
	p.read = append(slices.DeleteFunc(slices.Clone(p.read), isNew), names...)
}

// has reports whether a topic may have state.
func (p sharePartitions) has(id kafka.TopicID) bool {
	_, deleting := p.deleting[id]
	return deleting || len(p.initializing[id])+len(p.initialized[id]) > 0
}

// appendMissing appends the partitions of a topic that are not initialized.
func (p sharePartitions) appendMissing(to []assign.Partition, t assign.Topic) []assign.Partition {
	if len(p.initialized[t.ID]) >= int(t.Partitions) {
		return to
	}
	for number := range t.Partitions {
		if partition := (assign.Partition{Topic: t.ID, Number: number}); !p.initialized.contains(partition) {
			to = append(to, partition)
		}
	}
	return to
}

// add adds sorted partitions to the set.
func (s topicSet) add(partitions []assign.Partition) {
	for _, ofTopic := range member.ByTopic(partitions) {
		id := ofTopic[0].Topic
		s[id] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s[id], numbersOf(ofTopic)))))
	}
}

// subtract removes the partitions that are in the other set.
func (s topicSet) subtract(other topicSet) {
	for id, numbers := range s { // any order
		s[id] = slices.DeleteFunc(slices.Clone(numbers),
			func(n int32) bool { return other.contains(assign.Partition{Topic: id, Number: n}) })
		if len(s[id]) == 0 {
			delete(s, id)
		}
	}
}

func (s topicSet) partitions(id kafka.TopicID) []assign.Partition {
	all := make([]assign.Partition, len(s[id]))
	for i, number := range s[id] {
		all[i] = assign.Partition{Topic: id, Number: number}
	}
	return all
}

func (g *shareGroup) keys(partitions []assign.Partition) []kafka.SharePartition {
	keys := make([]kafka.SharePartition, len(partitions))
	for i, p := range partitions {
		keys[i] = kafka.SharePartition{Group: g.id, Topic: p.Topic, Partition: p.Number}
	}
	return keys
}

// changeState runs the second and third steps of a change, once the decision is committed. The call function sends the
// request to the share coordinator. The conclude function records the result, and returns the error for the client.
// changeState calls done once, after the record of the result is committed or the change has failed.
func (m *Machine) changeState(d *decision, id string, call func(done func([]kafka.ErrorCode)),
	conclude func(*decision, *shareGroup, []kafka.ErrorCode) kafka.ErrorCode, done func(kafka.ErrorCode),
) {
	change := new(stateChange)
	m.changingState[id] = change
	end := func() {
		delete(m.changingState, id)
		for _, resume := range change.waiting {
			resume()
		}
	}
	fail := func(code kafka.ErrorCode) {
		end()
		done(code)
	}
	d.Answer(func(err error) {
		if err != nil {
			fail(statemachine.CoordinatorError(err))
			return
		}
		call(func(codes []kafka.ErrorCode) {
			m.Host.Resume(func(d *decision) {
				end()
				code := kafka.GroupIDNotFound
				if g, ok := m.Group(id).(*shareGroup); ok {
					code = conclude(d, g, codes)
				}
				d.Answer(func(err error) { done(member.FirstError(statemachine.CoordinatorError(err), code)) })
			}, fail)
		})
	})
}

// stateChange is a change that is in progress.
type stateChange struct{ waiting []func() }

// maxStateWait is how long the response to a new member waits for its partitions to be initialized.
const maxStateWait = 3 * time.Second

// afterChange runs a decision when a change has ended, or after maxStateWait. It calls failed instead if the machine is
// closed before that.
func (m *Machine) afterChange(change *stateChange, decide func(*decision), failed func(kafka.ErrorCode)) {
	resumed := false
	resume := func() {
		if !resumed {
			resumed = true
			m.Host.Resume(decide, failed)
		}
	}
	change.waiting = append(change.waiting, resume)
	m.Host.After(maxStateWait, func(*decision) { resume() })
}

// initialize starts initializing the given partitions, which must be sorted. It returns the record of the intent. The
// epoch must be higher than in any earlier call that gave these partitions different start offsets. If adopt is set, a
// partition that already has state with a higher epoch keeps that state.
func (g *shareGroup) initialize(
	d *decision, partitions []assign.Partition, epoch int32, starts []int64, adopt bool, done func(kafka.ErrorCode),
) member.Record {
	m := g.machine
	m.changeState(d, g.id, func(done func([]kafka.ErrorCode)) {
		m.config.States.Initialize(g.keys(partitions), epoch, starts, done)
	}, func(d *decision, g *shareGroup, codes []kafka.ErrorCode) kafka.ErrorCode {
		for _, code := range codes {
			if code != kafka.None && code != kafka.UnknownTopicOrPartition &&
				(code != kafka.FencedStateEpoch || !adopt) {
				return code
			}
		}
		next, added := g.partitions.clone(), topicSet{}
		added.add(partitions)
		next.remember(m.nameOf, added)
		next.initialized.add(partitions)
		next.initializing.subtract(next.initialized)
		d.Append(g.partitionsRecord(next))
		return kafka.None
	}, done)
	next := g.partitions.clone()
	next.initializing.add(partitions)
	next.initializing.subtract(next.initialized)
	for _, p := range partitions {
		delete(next.deleting, p.Topic)
	}
	return g.partitionsRecord(next)
}

// initializeSubscribed initializes partitions that members subscribe to, unless another change is in progress. It
// returns the records to write. If the group already reads a topic, a partition that was added to the topic starts at
// offset 0, so that the group does not skip the records that were produced before a member noticed the partition.
// So does a topic that has replaced one that the group has read, unless the group's configs say where to start.
func (g *shareGroup) initializeSubscribed(d *decision, partitions []assign.Partition, epoch int32) []member.Record {
	if g.machine.changingState[g.id] != nil {
		return nil
	}
	starts := make([]int64, len(partitions))
	for i, p := range partitions {
		if i > 0 && p.Topic == partitions[i-1].Topic {
			starts[i] = starts[i-1]
		} else if len(g.partitions.initialized[p.Topic]) == 0 && !g.continuesIn(p.Topic) {
			starts[i] = -1
		}
	}
	return []member.Record{g.initialize(d, partitions, epoch, starts, true, func(kafka.ErrorCode) {})}
}

// continuesIn reports whether the group reads a topic from its start, as the successor of one with the same name.
func (g *shareGroup) continuesIn(id kafka.TopicID) bool {
	name, _ := g.machine.Topics.NameOf(id)
	return slices.Contains(g.partitions.read, name) && !g.machine.config.HasOffsetReset(g.id)
}

// checkIdle returns an error if an administrator cannot change the group's state right now, because the group has
// members or another change is in progress.
func (g *shareGroup) checkIdle() error {
	switch {
	case len(g.members) > 0:
		return kafka.Errorf(kafka.NonEmptyGroup, "Share group %s is not empty. Stop its members first.", g.id)
	case g.machine.changingState[g.id] != nil:
		return kafka.Errorf(kafka.CoordinatorLoadInProgress,
			"Another change to the offsets of share group %s is in progress.", g.id)
	}
	return nil
}

// deleteState deletes the state of topics. If whole is set, it then deletes the group, unless a member has joined.
func (g *shareGroup) deleteState(d *decision, topics []kafka.TopicID, whole bool, done func(kafka.ErrorCode)) {
	m, next := g.machine, g.partitions.clone()
	var partitions []assign.Partition
	for _, id := range topics {
		delete(next.initializing, id)
		delete(next.initialized, id)
		next.deleting[id] = nil
		name, _ := m.Topics.NameOf(id)
		next.forget(name)
		for number := range m.Topics.PartitionCount(name) {
			partitions = append(partitions, assign.Partition{Topic: id, Number: number})
		}
	}
	d.Append(g.partitionsRecord(next))
	m.changeState(d, g.id, func(done func([]kafka.ErrorCode)) {
		m.config.States.Delete(g.keys(partitions), done)
	}, func(d *decision, g *shareGroup, codes []kafka.ErrorCode) kafka.ErrorCode {
		if code := member.FirstError(codes...); code != kafka.None {
			return code
		}
		if whole && len(g.members) == 0 {
			d.Append(g.Tombstones()...)
			return kafka.None
		}
		next := g.partitions.clone()
		for _, id := range topics {
			delete(next.deleting, id)
		}
		if d.Append(g.partitionsRecord(next)); whole {
			return kafka.NonEmptyGroup
		}
		return kafka.None
	}, done)
}

// Delete deletes the group and the state of all its partitions.
func (g *shareGroup) Delete(d *decision, done func(kafka.ErrorCode)) {
	if err := g.checkIdle(); err != nil {
		d.Answer(func(failed error) {
			done(member.FirstError(statemachine.CoordinatorError(failed), kafka.AsErrorCode(err)))
		})
		return
	}
	all := g.partitions.clone().deleting
	maps.Copy(all, g.partitions.initializing)
	maps.Copy(all, g.partitions.initialized)
	g.deleteState(d, all.existing(g.machine.Topics.NameOf), true, done)
}
