package simulation

import "fmt"

// groupModel records what the coordinators of a consumer group have acknowledged.
type groupModel struct {
	generation int32                      // the highest generation that a SyncGroup response has confirmed
	owners     map[string]string          // the member that owns a partition, by "generation/partition"
	offsets    map[int32]*committedOffset // by partition
	claims     map[int32]*claim           // the latest claim on each partition, in the consumer protocol
	// transactional is set if offsets are committed in transactions. Such offsets become stable only when the
	// transaction ends.
	transactional bool
}

// committedOffset is the range in which a partition's committed offset must lie. Each commit has a higher offset than
// the previous commit.
type committedOffset struct {
	acked int64
	sent  int64
}

func (m *model) group(name string) *groupModel {
	g := m.groups[name]
	if g == nil {
		g = &groupModel{owners: map[string]string{}, offsets: map[int32]*committedOffset{}, claims: map[int32]*claim{}}
		m.groups[name] = g
	}
	return g
}

func (g *groupModel) offset(partition int32) *committedOffset {
	o := g.offsets[partition]
	if o == nil {
		o = &committedOffset{acked: -1, sent: -1}
		g.offsets[partition] = o
	}
	return o
}

// assign records that a member owns a partition in a generation, and checks that no other member does.
func (m *model) assign(group string, generation int32, member string, partition int32) {
	g := m.group(group)
	key := fmt.Sprint(generation, "/", partition)
	if owner, ok := g.owners[key]; ok {
		m.sim.expect(owner == member,
			"group %s: in generation %d, %s and %s both own partition %d", group, generation, owner, member, partition)
	}
	g.owners[key] = member
}

// claim records that a member that uses the consumer protocol got a partition in an epoch. Responses can arrive late,
// so the new claim may already be superseded.
func (g *groupModel) claim(partition, epoch int32) *claim {
	c, latest := &claim{epoch: epoch}, g.claims[partition]
	if latest != nil && latest.epoch > epoch {
		c.superseded = true
		return c
	}
	if latest != nil {
		latest.superseded = true
	}
	g.claims[partition] = c
	return c
}

// readOffset checks a committed offset that a client has read. acked is the highest offset that had been acknowledged
// when the client sent its request.
func (m *model) readOffset(group string, partition int32, acked, offset int64) {
	o := m.group(group).offset(partition)
	m.sim.expect(offset >= acked && offset <= o.sent,
		"group %s: the committed offset of partition %d is %d, but must be in [%d, %d]",
		group, partition, offset, acked, o.sent)
	o.acked = max(o.acked, offset) // once a client has read this offset, later reads must not return a lower one
}
