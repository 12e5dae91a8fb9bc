package connector

// A query can be paused or wait for its tables before it has read anything, and retention does not wait with it. So the journal has the
// offsets at which the inputs began when the query was created or reset. A partition without a commit starts there, and a later one at
// 0. Whatever is gone by then is a gap like any other.

import (
	"context"
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// inputStart has the first offsets of a topic's partitions.
type inputStart struct {
	id      follow.ID
	offsets []int64
}

// starts has those of a query's inputs, by topic.
type starts map[string]inputStart

// firstOffset implements streamhook.Settings.
func (s starts) firstOffset(topic string, id [16]byte, partition int32) (offset int64, isKnown bool) {
	start, isKnown := s[topic]
	if int(partition) < len(start.offsets) && !start.id.Differs(id) {
		offset = start.offsets[partition]
	}
	return offset, isKnown
}

// pinNewQuery is called with the configuration of a query that is about to be stored.
func pinNewQuery(ctx context.Context, cluster *tables.Cluster, config connect.Config) error {
	p, err := continuous.Load(ctx, config)
	if err != nil {
		return err
	}
	j, err := openJournal(ctx, cluster, config[wire.QueryApplicationOption])
	if err != nil {
		return fmt.Errorf("create the query's journal: %w", admin.AdviseServiceRole(err))
	}
	if previous := host.PreviousGeneration(config); previous != nil {
		if err := inheritJournal(ctx, cluster, j, p, previous); err != nil || !p.Output.IsUpdating && !p.NeedsHistory() {
			return err // its task notices an input that has been created again
		}
	}
	_, err = j.pinStarts(ctx, cluster, p.Sources, config, func(string) error { return nil })
	return err
}

// pinStarts returns the journal's starts, and adds the present ones for inputs that have none. It calls onRecreated for an input that
// is another topic by now.
func (j *journal) pinStarts(
	ctx context.Context, cluster *tables.Cluster, sources []*plan.Source, config connect.Config, onRecreated func(topic string) error,
) (starts, error) {
	latest, err := continuous.StartOffsets(config)
	if err != nil {
		return nil, err
	}
	all := starts{}
	for _, s := range sources {
		topic, ranges, err := continuous.Ranges(ctx, cluster, s)
		if err != nil {
			return nil, err
		}
		entry, isPinned := j.last(startPrefix + topic.Name)
		id, offsets := continuous.ParseStart(entry)
		switch {
		case !isPinned:
			offsets = presentStart(ranges, latest[continuous.Identity(topic)])
		case id != topic.ID && !cluster.Admin().Links.IsWholeCopy(ctx, id, topic.ID):
			offsets, err = nil, onRecreated(topic.Name)
		}
		if err == nil && id != topic.ID {
			err = j.writeStart(ctx, cluster, topic.Name, topic.ID, offsets)
		}
		if err != nil {
			return nil, err
		}
		all[topic.Name] = inputStart{browse.TopicID(topic), offsets}
	}
	return all, nil
}

// presentStart takes those of continuous.StartOffsets, or nil.
func presentStart(ranges []admin.Range, latest []int64) (offsets []int64) {
	for i, r := range ranges {
		if offsets = append(offsets, r.From); i < len(latest) {
			offsets[i] = min(max(latest[i], r.From), r.To)
		}
	}
	return offsets
}

func (j *journal) writeStart(ctx context.Context, cluster *tables.Cluster, topic, id string, offsets []int64) error {
	return j.write(ctx, cluster, startPrefix+topic, id+" "+strings.Trim(fmt.Sprint(offsets), "[]"))
}
