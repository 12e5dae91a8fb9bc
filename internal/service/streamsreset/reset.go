// Package streamsreset makes a stream application, written in Go or Java, start over with empty state. It needs only
// Kafka's public protocol.
//
// A reset is several requests, and can stop after any of them. If the offsets moved first, an application that started
// after half a reset would add its input to the old state a second time. The order is therefore:
//
//  1. Delete the changelogs.
//  2. Delete the repartition topics. Until then, the group's offsets in them are evidence for the changelogs' owner.
//  3. Move the offsets of the input topics.
//  4. Delete the manifest. Until then, it makes a Go application refuse to start without its changelogs.
//
// Each step runs only if all earlier ones have succeeded, and leaves the evidence that a second run needs.
package streamsreset

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Client resets the applications of one cluster.
type Client struct {
	kafka   *kgo.Client
	admin   *admin.Client
	timeout time.Duration
}

// New returns a client that sends its requests through c. The timeout applies to a plan, and to each step of a reset.
func New(c *kgo.Client, timeout time.Duration) *Client {
	return &Client{kafka: c, admin: admin.New(c, timeout), timeout: timeout}
}

// Request says which application to reset, and what the user knows about its topics.
type Request struct {
	Application string
	To          admin.Position
	Inputs      []string // input topics, in addition to those that the cluster knows of
	Delete      []string // internal topics of the application; they need not exist any more
	Keep        []string // topics that must stay
}

// Plan is what a reset changes.
type Plan struct {
	Application string              `json:"application"`
	Offsets     []admin.OffsetReset `json:"offsets"`
	Topics      []Topic             `json:"topics"` // in the order of their deletion
	Done        bool                `json:"done"`

	onlyTopics bool // the application has no group and no manifest, so it is unknown once its topics are deleted
}

// Names returns the topics for which an action is planned.
func (p *Plan) Names(action Action) []string {
	var names []string
	for _, t := range p.Topics {
		if t.Action == action {
			names = append(names, t.Name)
		}
	}
	return names
}

// Check returns an error if the user has yet to decide about a topic. It is not safe to keep such a topic and go on: if
// it does hold the application's state, the application counts its input twice.
func (p *Plan) Check() error {
	undecided := p.Names(Undecided)
	if len(undecided) == 0 {
		return nil
	}
	return fmt.Errorf("nothing was changed: cannot tell whether application %q owns %s; decide with --delete-topic or --keep-topic",
		p.Application, strings.Join(undecided, ", "))
}

// Plan returns what a reset would change. It fails if the application is running or unknown.
func (c *Client) Plan(ctx context.Context, r Request) (*Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	s, err := c.survey(ctx, r)
	if err != nil {
		return nil, err
	}
	if err := checkStopped(s.app.group); err != nil {
		return nil, err
	}
	plan := &Plan{Application: r.Application, Offsets: []admin.OffsetReset{}, Topics: s.judgeAll(ctx)}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := s.applyChoices(plan.Topics); err != nil {
		return nil, err
	}
	hasTopics := len(plan.Names(Keep)) < len(plan.Topics)
	if !s.app.hasGroup && !hasTopics {
		return nil, &admin.NotFoundError{Kind: "application", Name: r.Application, Known: s.groups}
	}
	_, hasManifest := s.topics[r.Application+manifestSuffix]
	plan.onlyTopics = !s.app.hasGroup && !hasManifest
	inputs := s.inputPartitions(plan)
	if len(inputs) == 0 {
		if r.To.Kind != admin.Earliest {
			return nil, fmt.Errorf("the input topics of application %q are unknown: name them with --input-topic", r.Application)
		}
		return plan, nil
	}
	plan.Offsets, err = c.admin.Groups.PlanReset(ctx, r.Application, inputs, r.To, true)
	if err != nil {
		return nil, err
	}
	return plan, nil
}

// inputPartitions returns all partitions of the existing input topics, including those without a committed offset.
func (s *survey) inputPartitions(plan *Plan) []admin.TopicPartition {
	internal := slices.Concat(plan.Names(Delete), plan.Names(Undecided))
	var partitions []admin.TopicPartition
	for _, name := range slices.Sorted(maps.Keys(s.topics)) {
		isRead := s.app.inputs[name] || s.app.committed[name]
		if !isRead || s.app.internal[name] || slices.Contains(internal, name) {
			continue
		}
		for _, p := range s.topics[name].Partitions {
			partitions = append(partitions, admin.TopicPartition{Topic: name, Partition: p.Partition})
		}
	}
	return partitions
}

// checkStopped returns an error unless g can be the group of a stopped application. The zero Group can.
func checkStopped(g admin.Group) error {
	if !canBeApplication(g) {
		return fmt.Errorf("group %q is of type %q, so it is not a stream application", g.Group, g.Type)
	}
	if len(g.Members) > 0 {
		return fmt.Errorf("application %q is running: its group has %s; stop all instances, and wait until their sessions expire",
			g.Group, diagnose.Count(len(g.Members), "member"))
	}
	return nil
}

// Apply carries out a plan, and records its progress in the plan.
func (c *Client) Apply(ctx context.Context, p *Plan) error {
	if err := p.Check(); err != nil {
		return err
	}
	if err := c.checkCanCommit(ctx, p); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	// These errors do not wrap their cause, so that the advice survives callers that reword a timeout.
	const unfinished = "the reset is not finished: %v; run it again%s before you start the application"
	if err := c.deleteTopics(ctx, p, Changelog, Repartition, Subscription); err != nil {
		return fmt.Errorf(unfinished, err, "")
	}
	if err := c.moveOffsets(ctx, p); err != nil {
		if p.onlyTopics {
			return fmt.Errorf(`the state is deleted, but the offsets are not set: %v; set them with "gregor group reset --create"`, err)
		}
		return fmt.Errorf(unfinished, err, "")
	}
	if err := c.deleteTopics(ctx, p, Manifest); err != nil {
		return fmt.Errorf(unfinished, err, " with --to +0, as the offsets have moved,")
	}
	p.Done = true
	return nil
}

// checkCanCommit commits the inputs' current offsets once more. The coordinator refuses that if a member has joined, or
// if the user may not move the offsets, which has to be known before the state is deleted.
func (c *Client) checkCanCommit(ctx context.Context, p *Plan) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	commits, err := c.commits(ctx, p.Application)
	if err != nil {
		return err
	}
	inputs := map[admin.TopicPartition]admin.Commit{}
	for _, o := range p.Offsets {
		partition := admin.TopicPartition{Topic: o.Topic, Partition: o.Partition}
		if commit, ok := commits[partition]; ok {
			inputs[partition] = commit
		}
	}
	if len(inputs) == 0 {
		return nil
	}
	return c.admin.Groups.Commit(ctx, p.Application, inputs)
}

// deleteTopics deletes the planned topics of some kinds. The brokers delete the group's offsets in them, too.
func (c *Client) deleteTopics(ctx context.Context, p *Plan, kinds ...Kind) error {
	for i, t := range p.Topics {
		if t.Action != Delete || !slices.Contains(kinds, t.Kind) {
			continue
		}
		step, cancel := context.WithTimeout(ctx, c.timeout)
		err := c.admin.DeleteTopic(step, t.Name)
		cancel()
		if err != nil && !isNotFound(err) {
			return err
		}
		p.Topics[i].Deleted = true
	}
	return nil
}

// moveOffsets commits the new offsets. They have no metadata, so the application forgets its stream time.
func (c *Client) moveOffsets(ctx context.Context, p *Plan) error {
	if len(p.Offsets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return c.admin.Groups.ResetGroup(ctx, p.Application, p.Offsets, false)
}

func isNotFound(err error) bool {
	_, ok := errors.AsType[*admin.NotFoundError](err)
	return ok
}
