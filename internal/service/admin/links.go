package admin

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit/tagged"
)

// ControlLink carries out a command, and returns its last outcome, even with an error. It calls progress, which may be
// nil, while it waits. It gives up after errors, or obstacles to a promotion, have lasted for the duration of patience.
func (c *LinkClient) ControlLink(ctx context.Context, command wire.LinkCommand, patience time.Duration, progress func(wire.Outcome)) (wire.Outcome, error) {
	command.Ticket = rand.Uint64()
	promotes := command.Action == wire.PromoteLink && !command.DryRun
	outcome, err := control(ctx, c.nodes, linkCommand, command, patience, func(outcome wire.Outcome) string {
		if progress != nil {
			progress(outcome)
		}
		if promotes && outcome.Link != nil && len(outcome.Link.Obstacles) > 0 {
			return "the link cannot be promoted yet"
		}
		return ""
	})
	if promotes && err != nil && (outcome.Again || ctx.Err() != nil) && c.withdrawPromotion(ctx, command) {
		err = RefusedError(`the promotion has begun, and continues: see "gregor link status ` + command.Name + `"`)
	}
	if code := refusals[outcome.Refusal]; code != nil {
		err = withCode(errors.Join(err, code), "%v", err)
	}
	return outcome, err
}

// withdrawPromotion replaces the request with a dry run, because it would stay valid for a few seconds. It reports
// whether that was too late.
func (c *LinkClient) withdrawPromotion(ctx context.Context, command wire.LinkCommand) (begun bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
	defer cancel()
	command.DryRun = true
	outcome, _ := tagged.SendAny(ctx, c.nodes.unfenced(), linkCommand, command)
	return outcome.Link != nil && slices.ContainsFunc(outcome.Link.Topics, func(t wire.LinkedTopic) bool { return t.State == wire.Promoting })
}

// List returns the state of all links, sorted by name.
func (c *LinkClient) List(ctx context.Context) ([]wire.LinkStatus, error) {
	brokers, err := c.nodes.probed(ctx)
	if err != nil {
		return nil, err
	}
	for _, b := range brokers {
		if len(b.Health.Links) > 0 {
			return b.Health.Links, nil
		}
	}
	if !slices.ContainsFunc(brokers, func(b Broker) bool { return b.HasHealth }) {
		return []wire.LinkStatus{}, nil // only Gregor has links
	}
	quorum := c.nodes.Quorum(ctx)
	if quorum == nil || quorum.Leader < 0 {
		return nil, errors.New("cannot read the links: that needs an active controller, and the permission to describe the cluster")
	}
	controller := Broker{ID: quorum.Leader} // only the controller's answer shows that there are none
	_, err = c.nodes.disks(ctx, &controller)
	return append([]wire.LinkStatus{}, controller.Health.Links...), Explain(err, "")
}

// IsWholeCopy reports whether the topic with the id now is a link's open copy of the one with the id before, and lacked no record at
// the last contact. It reports false if the links cannot be read.
func (c *LinkClient) IsWholeCopy(ctx context.Context, before, now string) bool {
	links, _ := c.List(ctx)
	return hasWholeCopy(links, before, now)
}

func hasWholeCopy(links []wire.LinkStatus, before, now string) bool {
	for _, l := range links {
		for _, t := range l.Topics {
			if t.Opened != nil && t.Opened.SourceID == before && t.Opened.ID == now {
				return t.State == wire.Promoted || t.Lag == 0
			}
		}
	}
	return false
}

// openedEpoch is the leader epoch from which a topic may have been a link's copy.
const openedEpoch = 1 << 30

// LacksState reports whether a link has left the state of an application with the given input incomplete. Reading the links asks every
// node, so it does that only for an input that a link may have opened. It reports false if the links cannot be read.
func (c *LinkClient) LacksState(ctx context.Context, application string, input Topic) bool {
	if !slices.ContainsFunc(input.Partitions, func(p Partition) bool { return p.LeaderEpoch >= openedEpoch }) {
		return false
	}
	links, _ := c.List(ctx)
	return slices.ContainsFunc(links, func(l wire.LinkStatus) bool {
		return slices.ContainsFunc(l.Topics, func(t wire.LinkedTopic) bool { return t.IncompleteState == application })
	})
}

// TopicLink is the link that a topic belongs to, and the topic's state in it.
type TopicLink struct {
	Name  string         `json:"name"`
	State wire.LinkState `json:"state"`
}

// TopicLinks returns the links of topics.
func (c *LinkClient) TopicLinks(ctx context.Context) (map[string]*TopicLink, error) {
	all := map[string]*TopicLink{}
	links, err := c.List(ctx)
	for _, l := range links {
		for _, t := range l.Topics {
			if t.State != wire.Unlinked {
				all[t.Topic] = &TopicLink{l.Name, t.State}
			}
		}
	}
	return all, err
}
