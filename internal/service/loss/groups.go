package loss

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// GroupDeletion returns what deleting a group loses, or only its offsets in a topic if that is not empty.
func (s Surveyor) GroupDeletion(ctx context.Context, name, topic string) Report {
	g, unknown := s.group(ctx, name)
	if unknown != nil {
		return unknown
	}
	lost := committed(g, func(o admin.GroupOffset) bool { return topic == "" || o.Topic == topic })
	var report Report
	if len(lost) > 0 {
		l := positionsLoss(g, lost)
		l.revert = []Command{setOffsets(g, lost)}
		report = Report{l}
	}
	if g.Type == admin.ShareType && topic == "" {
		report = append(report, s.ownLetters(ctx, name)...)
	}
	return report
}

// ownLetters returns the loss of the dead letter topic that the cluster deletes with a share group.
func (s Surveyor) ownLetters(ctx context.Context, group string) Report {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	name := kafka.OwnLetterTopic(group)
	if _, err := s.Admin.FreshTopics(ctx, name); errors.Is(err, admin.ErrNotFound) || errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil
	}
	return s.Deletion(ctx, []string{name}, false)
}

// Reset returns what a planned reset of a group's offsets loses.
func (s Surveyor) Reset(ctx context.Context, name string, plan []admin.OffsetReset) Report {
	g, unknown := s.group(ctx, name)
	if unknown != nil || g.Group == "" {
		return unknown
	}
	// No command deletes the offset of a single partition, so the way back deletes those of its topic, and sets the others.
	var gained []string
	moved := map[admin.TopicPartition]bool{}
	for _, p := range plan {
		if p.Before == nil && !slices.Contains(gained, p.Topic) {
			gained = append(gained, p.Topic)
		}
		if p.Before == nil || p.Change != 0 || g.Type == admin.ShareType {
			moved[admin.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = true
		}
	}
	isMoved := func(o admin.GroupOffset) bool {
		return moved[admin.TopicPartition{Topic: o.Topic, Partition: o.Partition}]
	}
	lost := committed(g, isMoved)
	if len(lost) == 0 {
		return nil
	}
	l := positionsLoss(g, lost)
	l.replaced = true
	if len(gained) > 0 {
		l.revert = []Command{{"group", "delete", groupArgument(name), "--topic", strings.Join(gained, ",")}}
	}
	l.revert = append(l.revert, setOffsets(g, committed(g, func(o admin.GroupOffset) bool { return isMoved(o) || slices.Contains(gained, o.Topic) })))
	return Report{l}
}

// group returns a group, which is empty if it does not exist, or else a report that says why it is unknown.
func (s Surveyor) group(ctx context.Context, name string) (admin.Group, Report) {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	g, err := s.Admin.Groups.Describe(ctx, name)
	if err == nil || errors.Is(err, admin.ErrNotFound) {
		return g, nil
	}
	unknown := Irreversible("group "+name, "its committed offsets", "they are unknown")
	unknown[0].skip("its offsets", admin.Reason(err))
	return g, unknown
}

func committed(g admin.Group, chosen func(admin.GroupOffset) bool) []admin.GroupOffset {
	return slices.DeleteFunc(slices.Clone(g.Offsets), func(o admin.GroupOffset) bool { return o.Committed == nil || !chosen(o) })
}

func positionsLoss(g admin.Group, lost []admin.GroupOffset) Loss {
	l := Loss{Of: "group " + g.Group, What: "its committed offset in " + diagnose.Count(len(lost), "partition")}
	if g.Type == admin.ShareType {
		l.detail("setting the offsets back also delivers the jobs after them that were already finished")
	}
	return l
}

// setOffsets returns the command that gives a group these offsets, which are sorted by topic.
func setOffsets(g admin.Group, offsets []admin.GroupOffset) Command {
	c := Command{"group", "reset", groupArgument(g.Group), "--create"}
	if g.Type == admin.ShareType {
		c = append(c, "--share")
	}
	for i, o := range offsets {
		pair := fmt.Sprintf("%d=%d", o.Partition, *o.Committed)
		if i > 0 && offsets[i-1].Topic == o.Topic {
			c[len(c)-1] += "," + pair
		} else {
			c = append(c, "--offsets="+o.Topic+":"+pair)
		}
	}
	return c
}

// groupArgument keeps a name from being read as a flag.
func groupArgument(name string) string {
	if strings.HasPrefix(name, "-") {
		return "--group=" + name
	}
	return name
}
