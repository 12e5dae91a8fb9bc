package monitor

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// markMoves finds out which of the replicas that are out of sync are only being added.
func (c *collection) markMoves(ctx context.Context) {
	moves, err := c.brokers.Placement.Reassignments(ctx)
	if err != nil {
		c.miss(diagnose.PartMoves, admin.Reason(err))
	}
	for _, m := range moves {
		if p := c.Partition(m.Topic, m.Partition); p != nil {
			p.Moving, p.Adding = true, m.Adding
		}
	}
	c.catchUpWithEndedMoves(ctx)
}

// catchUpWithEndedMoves reads the partitions again in which a running node seems to be behind. A move that has ended since
// the first reading is no longer listed, so its new replica would look like a problem.
func (c *collection) catchUpWithEndedMoves(ctx context.Context) {
	isSuspect := func(p diagnose.Partition) bool {
		isBehind := func(id int32) bool { return p.IsBehind(id) && c.Node(id).Up() }
		return !p.Moving && !p.Faulty && slices.ContainsFunc(p.Replicas, isBehind)
	}
	request := kmsg.NewPtrMetadataRequest()
	for _, t := range c.Topics {
		if slices.ContainsFunc(t.Partitions, isSuspect) {
			request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: new(t.Name)})
		}
	}
	if len(request.Topics) == 0 || !c.Node(c.Controller).Up() {
		return
	}
	response := ask[*kmsg.MetadataResponse](ctx, c, diagnose.PartMoves, c.Controller, request)
	if response == nil {
		return
	}
	for _, t := range response.Topics {
		if t.Topic == nil || t.ErrorCode != 0 {
			continue
		}
		for number, now := range c.topicOf(t).Partitions {
			p := c.Partition(*t.Topic, int32(number))
			if p != nil && isSuspect(*p) && !isSuspect(now) {
				*p = now
			}
		}
	}
}
