package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Command carries out an operator's command on the active controller's node.
func (s *Service) Command(c wire.LinkCommand, done func(wire.Outcome)) {
	route.Relay(s.commands.Cluster, wire.RelayLinkCommand, c, func(o wire.Outcome, err error) {
		if err != nil {
			o = wire.Outcome{Error: err.Error(), Again: !errors.Is(err, kafka.InvalidRequest)}
		}
		done(o)
	})
}

// refuse returns an error that repeating the command does not mend.
func refuse(format string, args ...any) error {
	return kafka.Errorf(kafka.InvalidRequest, format, args...)
}

// order is a command for an existing link.
type order struct {
	*task
	wire.LinkCommand
	link    metadata.Link
	topics  []metadata.LinkedTopic // that it concerns
	pilot   *pilot
	outcome wire.Outcome
}

func (s *Service) execute(t *task, c wire.LinkCommand) (wire.Outcome, error) {
	if t.Dial == nil {
		return wire.Outcome{}, refuse("this node cannot run links")
	}
	err := t.edit(func(*controller.Editor) error { return nil }) // the node then has the newest metadata
	if err == nil && (c.Action == wire.CreateLink || c.Action == wire.UpdateLink) {
		err = define(t, c)
	}
	link, exists := t.Image().Link(c.Name)
	running := s.running(c.Name)
	switch {
	case errors.Is(err, errExists): // older clients match the words of these two
		return wire.Outcome{Refusal: wire.AlreadyExists, Error: fmt.Sprintf("the link %s already exists", c.Name)}, nil
	case err != nil:
		return wire.Outcome{}, err
	case !exists:
		return wire.Outcome{Refusal: wire.NotFound, Error: fmt.Sprintf("there is no link %q", c.Name)}, nil
	case running == nil:
		return wire.Outcome{}, errOutdated
	}
	o := &order{task: t, LinkCommand: c, link: link, pilot: running.pilot}
	o.topics = o.current()
	for _, name := range c.Topics {
		if !slices.ContainsFunc(o.topics, func(t metadata.LinkedTopic) bool { return t.Name == name }) {
			return o.outcome, refuse("the link %s has no topic %q", c.Name, name)
		}
	}
	if err = o.run(); c.Action != wire.DeleteLink {
		o.outcome.Link = new(o.pilot.status())
		o.outcome.Link.Obstacles = obstaclesFor(c, o.outcome.Link.Obstacles)
		o.addDifferences()
	}
	if c.Action != wire.VerifyLink {
		o.pilot.hurry.Store(true)
	}
	return o.outcome, err
}

func (o *order) current() []metadata.LinkedTopic {
	return slices.DeleteFunc(o.Image().LinkedTopics(o.Name), func(t metadata.LinkedTopic) bool { return !concerns(o.LinkCommand, t.Name) })
}

// closed returns the topics that are not open yet.
func (o *order) closed() []metadata.LinkedTopic {
	return slices.DeleteFunc(o.current(), func(t metadata.LinkedTopic) bool { return t.State.Open() })
}

func (o *order) run() error {
	switch o.Action {
	case wire.CreateLink, wire.UpdateLink:
		o.outcome.Again = o.pilot.last.Load() == nil
		if sentence := trimNote(o.link); sentence != "" {
			o.say("%s", sentence)
		}
		return nil
	case wire.PauseLink, wire.ResumeLink:
		if o.link.State.Open() {
			return refuse("the link has ended: its topics are open to producers")
		} else if o.Action == wire.ResumeLink {
			return o.resume()
		}
		return cmp.Or(o.setState(wire.Paused), o.move(wire.Paused, "", inState(o.current(), wire.Copying, wire.Promoting)...))
	case wire.VerifyLink:
		o.verify()
		return nil
	case wire.PromoteLink:
		return o.promote()
	case wire.FailOverLink:
		return o.failOver()
	case wire.DeleteLink:
		return o.remove()
	}
	return refuse("unknown action %q", o.Action)
}

// setState sets the link's state, if the command is for all of it.
func (o *order) setState(state wire.LinkState) error {
	return o.edit(func(e *controller.Editor) error {
		link, ok := e.Image().Link(o.Name)
		if !ok || len(o.Topics) > 0 || link.State.Open() {
			return nil
		}
		if state == wire.Promoted && slices.ContainsFunc(e.Image().LinkedTopics(o.Name), func(t metadata.LinkedTopic) bool { return !t.State.Open() }) {
			return errOutdated
		}
		link.State = state
		e.Add(link.Record())
		return nil
	})
}

func (o *order) say(format string, args ...any) {
	o.outcome.Messages = append(o.outcome.Messages, fmt.Sprintf(format, args...))
}

func (o *order) resume() error {
	stopped := inState(o.topics, wire.Paused, wire.Failed)
	switch {
	case (o.Discard || o.SkipGap) && (len(o.Topics) == 0 || len(stopped) < len(o.topics)):
		return refuse("name the failed or paused topics whose records you give up")
	case o.link.State == wire.Paused && len(o.Topics) > 0:
		return refuse("the whole link is paused: resume it first")
	case o.Discard:
		return o.discard(stopped)
	case o.SkipGap:
		for _, t := range stopped {
			o.say("%s continues without what the source has deleted (%s)", t.Name, cmp.Or(t.Reason, "it was paused"))
		}
	}
	return cmp.Or(o.setState(wire.Copying), o.change(stopped, func(_ *controller.Editor, t *metadata.LinkedTopic) error {
		t.Move(wire.Copying, "")
		t.SkipGap = o.SkipGap
		return nil
	}))
}

// discard deletes copies. The next round creates them again.
func (o *order) discard(topics []metadata.LinkedTopic) error {
	reports := gather(o.task, o.Name, nil)
	for _, t := range topics {
		own, _ := reportsOf(o.Image(), reports, t)
		var offsets int64
		for _, r := range own {
			offsets += r.End - r.Start
		}
		o.say("deleted the copy of %s, with at least %s", t.Name, diagnose.Count(int(offsets), "offset"))
	}
	return o.change(topics, func(e *controller.Editor, t *metadata.LinkedTopic) error {
		e.Add(&metadata.RemoveTopic{ID: t.ID})
		return nil
	})
}

func (o *order) promote() error {
	o.pilot.wish.Store(&wish{o.LinkCommand, o.Runtime.Now()})
	last, closed := o.pilot.last.Load(), o.closed()
	if len(closed) == 0 && (o.link.State.Open() || len(o.Topics) > 0) {
		return nil
	}
	if o.outcome.Again = true; !o.isFresh(last) || last.wish == nil || last.wish.Ticket != o.Ticket {
		return nil
	}
	obstacles := obstaclesFor(o.LinkCommand, last.Obstacles)
	onlyDiffers := len(obstacles) > 0 && !slices.ContainsFunc(obstacles, func(o wire.Obstacle) bool { return o.Kind != wire.DifferenceObstacle })
	switch {
	case o.DryRun:
		o.outcome.Again = !last.watched
	case onlyDiffers || slices.ContainsFunc(obstacles, func(o wire.Obstacle) bool { return o.Kind == "state" || o.Kind == "users" }):
		o.pilot.wish.Store(new(wish))
		o.outcome = wire.Outcome{Error: "the link cannot be promoted yet"}
	case len(closed) == 0 && len(obstacles) == 0:
		o.outcome.Again = false
		return o.setState(wire.Promoted)
	}
	return nil
}

func (o *order) failOver() error {
	if h := o.pilot.handover.Load(); len(o.closed()) > 0 && (h == nil || h.ticket != o.Ticket) {
		o.pilot.handover.Store(&handover{o.Ticket, o.lastDifferences()})
	}
	err := cmp.Or(o.setState(wire.FailedOver), o.move(wire.FailingOver, "", inState(o.current(), wire.Copying, wire.Paused, wire.Failed, wire.Promoting)...))
	finishFailover(o.task, o.Name, gather(o.task, o.Name, nil))
	o.warnOfMissingState()
	if err == nil && len(o.closed()) > 0 {
		return errUnsettled
	}
	return err
}

func (o *order) remove() error {
	o.Topics = nil
	if closed := o.closed(); len(closed) > 0 && !o.Discard {
		return refuse("the link has %s that producers cannot use yet: promote it, fail over, or delete the copies with --discard", diagnose.Count(len(closed), "topic"))
	}
	if err := o.setState(wire.Paused); err != nil {
		return err
	}
	if err := o.discard(o.closed()); err != nil {
		return err
	}
	records := groupMarkRemovals(o.Image(), o.Name, func(string) bool { return true })
	for _, mark := range marksOf(o.Image(), o.Name) {
		records = append(records, metadata.Document(metadata.LinkedACLResource, mark, nil))
	}
	for _, t := range o.Image().StoredLinkedTopics(o.Name) {
		records = append(records, metadata.Document(metadata.LinkedTopicResource, t.Name, nil))
	}
	return editAll(o.task, append(records, metadata.Document(metadata.LinkResource, o.Name, nil)), func(e *controller.Editor, r metadata.Record) error {
		e.Add(r)
		return nil
	})
}
