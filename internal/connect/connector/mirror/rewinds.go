package mirror

import (
	"context"
	"fmt"
	"math"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Rewinds
//
// A group that is further on the target than on the source has either moved to the target, or was rewound on the source.
// To tell which, the connector stores the offsets that it last saw on both sides. It repeats a rewind only if the group has not
// committed on the target since then. After a promotion, the source is right about the records that both clusters share.

// followedField is the only field in the source partition under which a followed is stored.
const followedField = host.PrivateField + "group"

// followed is a group's offset on the source, and the offset on the target that stands for it.
type followed struct {
	Source int64 `json:"source"`
	Target int64 `json:"target"` // -1 if the group commits there itself
}

// rewound is a followed.Source that is after every offset. JSON keeps it exact.
const rewound = math.MaxInt64 >> 11

// move is an offset that a group should have on the target.
type move struct {
	groupPartition
	checkpoint
	shared bool // source is not after the promotion
	held   bool // see position.hold
}

func (p groupPartition) id() string { return fmt.Sprintf("%s:%d:%s", p.Topic, p.Partition, p.group) }

// lastFollowed returns what this task or an earlier one has last seen.
func (g *groups) lastFollowed(p groupPartition) (f followed, known bool) {
	if f, known = g.followed[p]; known {
		return f, true
	}
	fields := g.positions(map[string]any{followedField: p.id()})
	f.Source, known = fields["source"].(int64)
	f.Target, _ = fields["target"].(int64)
	return f, known
}

// follow appends a record that stores f, unless it is stored already.
func (g *groups) follow(records []connect.SourceRecord, p groupPartition, f followed) []connect.SourceRecord {
	last, known := g.lastFollowed(p)
	g.followed[p] = f
	if known && last == f {
		return records
	}
	position := map[string]any{"source": f.Source, "target": f.Target}
	return append(records, connect.SourceRecord{Source: map[string]any{followedField: p.id()}, Position: position})
}

// decide reports whether to commit m on the target, where the group is at have, or at -1 if it has no offset. It also returns
// what to store if nothing is committed.
func (g *groups) decide(m move, have int64) (commit bool, otherwise followed) {
	last, known := g.lastFollowed(m.groupPartition)
	switch {
	case have == m.target:
		return false, followed{m.source, have}
	case have < m.target && known:
		return true, last
	case have < m.target:
		return true, followed{m.source, -1}
	case !known && m.shared:
		return true, followed{rewound, have}
	case known && have == last.Target && (m.source < last.Source || m.held):
		return true, last
	case known && have == last.Target:
		return false, followed{m.source, have}
	case known && m.source < last.Source:
		g.host.Logger.Warn("a group was rewound on the source, but keeps the offset that it has committed on the target",
			"group", m.group, "topic", m.Topic, "partition", m.Partition)
	}
	return false, followed{m.source, -1}
}

// rewindToStart returns the start of the target's partition, if a group was rewound to before all offset syncs. It also does
// so for a stream application's repartition topic, which may be purged before any record is copied.
func (g *groups) rewindToStart(ctx context.Context, p groupPartition, offset int64, metadata string) (int64, bool) {
	_, isPurged := streamcommit.Floor(p.group, p.Topic, p.Partition,
		[]streamcommit.Commit{{Topic: p.Topic, Partition: p.Partition, Offset: offset, Metadata: metadata}})
	if last, known := g.lastFollowed(p); !isPurged && (!known || offset >= last.Source) {
		return 0, false
	}
	starts, err := admin.New(g.target, requestTimeout).StartOffsets(ctx, p.Topic)
	var start int64
	if err == nil {
		start, err = starts.Of(p.Topic, p.Partition)
	}
	if err != nil {
		g.host.Logger.Warn("cannot rewind a group on the target", "group", p.group, "topic", p.Topic, "error", err)
	}
	return start, err == nil
}
