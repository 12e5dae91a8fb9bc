package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// The way back after a link
//
// If a link has filled the source from the target, both have the same records at the same offsets, up to where the link
// opened each topic. The source keeps those offsets with the link, together with the ids of both topics. A task starts
// there, and keeps that offset in its positions, so the link can then be deleted. Below it, a group's offset needs no
// translation.

const startOption, atPromotion = "start.at", "promotion"

// linksFrom returns the topics that links of the source have copied from the target.
func linksFrom(ctx context.Context, source, target *kgo.Client) (map[string]wire.LinkedTopic, error) {
	own, err := kadm.NewClient(target).BrokerMetadata(ctx)
	if err != nil {
		return nil, admin.Explain(err, "")
	}
	links, err := admin.New(source, requestTimeout).Links.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("find the offsets of the promotion: %w", err)
	}
	topics := map[string]wire.LinkedTopic{}
	for _, l := range links {
		if l.Cluster != own.Cluster {
			continue
		}
		for _, t := range l.Topics {
			if t.State != wire.Unlinked {
				topics[t.Topic] = t
			}
		}
	}
	return topics, nil
}

// skipShared gives the partitions without a position the one at which their topic was opened. It returns the partitions that
// can be read now.
func (c *copier) skipShared(ctx context.Context, logs []*sourceLog, copies map[string]admin.Topic) ([]*sourceLog, error) {
	if c.config[startOption] != atPromotion || !slices.ContainsFunc(logs, func(l *sourceLog) bool { return l.at == nil }) {
		return logs, nil
	}
	topics, err := linksFrom(ctx, c.source, c.target)
	if err != nil {
		return nil, err
	}
	var ready []*sourceLog
	var ends func(*sourceLog) (int64, error)
	for _, l := range logs {
		switch t, linked := topics[l.Topic]; {
		case l.at != nil:
		case !linked:
			if ends == nil {
				if ends, err = c.targetEnds(ctx, logs); err != nil {
					return nil, err
				}
			}
			if end, err := ends(l); err != nil { // the topic may have just been created
				c.finding.early = examineDelay
				continue
			} else if end > 0 { // the records may have come from a link that is gone
				return nil, fatalError(fmt.Sprintf("both clusters have topic %s, but no link says which records they share; "+
					"leave it out with topics.exclude, or remove %s to copy all of it", l.Topic, startOption))
			}
		case !t.State.Open(): // it has only the target's records
			continue
		case t.Opened == nil:
			return nil, fatalError("the source does not say where it has opened topic " + l.Topic + ": upgrade it")
		case copies[l.Topic].ID == "": // a broker has yet to learn of the new copy
			c.finding.early = examineDelay
			continue
		case t.Opened.ID == l.topicID && t.Opened.SourceID == copies[l.Topic].ID:
			l.at = &position{topicID: l.topicID, epoch: -1, whole: mark{ms: t.Opened.CaughtUp}}
			if int(l.Partition) < len(t.Opened.Ends) {
				l.at.next, l.at.shared = t.Opened.Ends[l.Partition], t.Opened.Ends[l.Partition]
			}
			if l.at.shared == 0 { // the target has no key whose deletion it could miss
				l.at.whole = mark{}
			}
			l.unstored = true
		}
		ready = append(ready, l)
	}
	return ready, nil
}

// targetEnds returns a function that says where the target's partition of a log ends.
func (c *copier) targetEnds(ctx context.Context, logs []*sourceLog) (func(*sourceLog) (int64, error), error) {
	names := map[string]bool{}
	for _, l := range logs {
		names[l.Topic] = true
	}
	ends, err := admin.New(c.target, requestTimeout).EndOffsets(ctx, slices.Collect(maps.Keys(names))...)
	if err != nil {
		return nil, admin.Explain(err, "")
	}
	return func(l *sourceLog) (int64, error) { return ends.Of(l.Topic, l.Partition) }, nil
}

// locate reports whether both clusters have the same records before an offset of the source, and whether a hold applies to it.
func (g *groups) locate(p admin.TopicPartition, offset int64) (shared, held bool) {
	if g.config[startOption] != atPromotion {
		return false, false
	}
	at := g.stored(p)
	if at == nil || at.shared == 0 {
		return false, false
	}
	return offset <= at.shared, offset <= at.hold.source
}

// translate returns the offset on the target from which a group skips no records.
func (g *groups) translate(p admin.TopicPartition, offset int64) (int64, bool) {
	translated, ok := g.syncs.translate(p, offset)
	if g.config[startOption] != atPromotion {
		return translated, ok
	}
	switch at := g.stored(p); {
	case at == nil || at.shared == 0:
	case offset <= at.shared || !ok:
		return min(offset, at.shared), true
	case offset <= at.hold.source:
		return min(translated, at.hold.target), true
	}
	return translated, ok
}
