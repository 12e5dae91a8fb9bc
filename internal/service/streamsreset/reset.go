// Package streamsreset makes a stream application, written in Go or Java, start over with empty state. That needs only
// Kafka's public protocol. Undoing it needs Gregor's trash.
//
// A reset is several requests, and can stop after any of them. If the offsets moved first, an application that started
// after half a reset would add its input to the old state a second time. The order is therefore:
//
//  1. Write the journal, for an undo.
//  2. Delete the changelogs.
//  3. Delete the repartition topics. Until then, the group's offsets in them are evidence for the changelogs' owner.
//  4. Move the offsets of the input topics.
//  5. Delete the positions and the manifest. Until then, a Go application refuses to start without its changelogs.
//  6. Delete the journal.
//
// Each step runs only if all earlier ones have succeeded, and leaves the evidence that a second run needs.
package streamsreset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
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
	To          admin.Position // where the streams resume; tables are read from their start
	Inputs      []string       // input topics, in addition to those that the cluster knows of
	Delete      []string       // internal topics of the application; they need not exist any more
	Keep        []string       // topics that must stay
	Tables      []string       // inputs that fill tables
	Streams     []string       // inputs that do not
	Skip        []string       // inputs that go on at their end
	AcceptLoss  bool           // reset even if the state cannot be computed again
}

// Plan is what a reset changes.
type Plan struct {
	Application string              `json:"application"`
	Offsets     []admin.OffsetReset `json:"offsets"`
	Topics      []Topic             `json:"topics"` // in the order of their deletion
	Done        bool                `json:"done"`

	Inputs      []Input      `json:"inputs"`
	Missing     []Missing    `json:"missing"`
	Differences []Difference `json:"differences"`
	Warnings    []string     `json:"warnings"`
	// Irreversible says why the reset cannot be undone even if the trash keeps its topics. It is usually empty.
	Irreversible string `json:"-"`
	// Undo is the id that Client.Undo takes. Apply sets it if the trash has kept everything.
	Undo string `json:"undo,omitempty"`

	survey     *survey
	repeated   []string // see repeatedOutputs
	onlyTopics bool     // the application has no group and no manifest, so it is unknown once its topics are deleted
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
// it does hold the application's state, the application counts its input twice. Check also fails if the state cannot be
// computed again, unless the user accepts that.
func (p *Plan) Check() error {
	undecided := p.Names(Undecided)
	if len(undecided) == 0 {
		return cmp.Or(p.checkRepeated(), p.checkMissing())
	}
	return fmt.Errorf("nothing was changed: cannot tell whether application %q owns %s; decide with --delete-topic or --keep-topic",
		p.Application, strings.Join(undecided, ", "))
}

func (p *Plan) checkRepeated() error {
	if len(p.repeated) == 0 {
		return nil
	}
	return fmt.Errorf("nothing was changed: application %q reads its own output, so the old records of %[2]s would count twice: "+
		"to skip them, with those of any other writer, add --skip-topic %[2]s; to read them, add --stream-topic %[2]s",
		p.Application, strings.Join(p.repeated, ","))
}

func (p *Plan) checkMissing() error {
	if len(p.Missing) == 0 || p.survey.request.AcceptLoss {
		return nil
	}
	var clauses []string
	for _, m := range p.Missing {
		clauses = append(clauses, m.Text)
	}
	return fmt.Errorf("nothing was changed: the state of application %q cannot be computed again: %s; "+
		"to continue with the input that is left, add --accept-loss", p.Application, strings.Join(clauses, ", and "))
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
	if s.commits, err = c.commits(ctx, r.Application); err != nil {
		return nil, err
	}
	if err := s.findJournal(ctx); err != nil {
		return nil, err
	}
	plan := &Plan{Application: r.Application, Topics: s.judgeAll(ctx), Irreversible: s.irreversible(), survey: s}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := s.applyChoices(plan.Topics); err != nil {
		return nil, err
	}
	hasTopics := len(plan.Names(Keep)) < len(plan.Topics)
	_, undoing := s.topics[r.Application+undoSuffix]
	if !s.app.hasGroup && !hasTopics && s.journal == nil && !undoing {
		return nil, &admin.NotFoundError{Kind: "application", Name: r.Application, Known: s.groups}
	}
	_, hasManifest := s.topics[r.Application+manifestSuffix]
	plan.onlyTopics = !s.app.hasGroup && !hasManifest
	if plan.Inputs, err = s.judgeInputs(ctx, plan); err != nil {
		return nil, err
	}
	if len(plan.Inputs) == 0 && r.To.Kind != admin.Earliest {
		return nil, fmt.Errorf("the input topics of application %q are unknown: name them with --input-topic", r.Application)
	}
	h, err := s.history(ctx, plan)
	if err != nil {
		return nil, err
	}
	if plan.Offsets, err = s.planOffsets(ctx, plan.Inputs); err != nil {
		return nil, err
	}
	plan.Missing, plan.Differences, plan.Warnings = s.missing(ctx, plan, h), s.differences(plan), s.tableWarnings(plan, h)
	plan.repeated = s.repeatedOutputs(plan, h)
	return plan, ctx.Err()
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
	j, err := c.beginJournal(ctx, p)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	// These errors do not wrap their cause, so that the advice survives callers that reword a timeout.
	const unfinished = "the reset is not finished: %v; run it again%s before you start the application"
	var withTables, withOffsets string // without a journal, the user has to carry these over to the next run
	if j == nil {
		withOffsets = " with --to +0, as the offsets have moved,"
		if tables := p.inputsFor(manifest.Table); len(tables) > 0 {
			withTables = " with --table-topic " + strings.Join(tables, ",")
		}
	}
	if err := c.deleteTopics(ctx, p, streamsapp.Changelog, streamsapp.Repartition, streamsapp.Subscription); err != nil {
		return fmt.Errorf(unfinished, err, withTables)
	}
	if err := c.moveOffsets(ctx, p); err != nil {
		if p.onlyTopics && j == nil {
			return fmt.Errorf(`the state is deleted, but the offsets are not set: %v; set them with "gregor group reset --create"`, err)
		}
		return fmt.Errorf(unfinished, err, withTables)
	}
	if err := c.deleteTopics(ctx, p, streamsapp.Positions, streamsapp.Manifest); err != nil {
		return fmt.Errorf(unfinished, err, withOffsets)
	}
	if _, undoing := p.survey.topics[p.Application+undoSuffix]; undoing {
		if err := c.deleteTopic(ctx, p.Application+undoSuffix); err != nil {
			return fmt.Errorf(unfinished, err, withOffsets)
		}
	}
	if j != nil {
		if err := c.endJournal(ctx, p, j); err != nil {
			return fmt.Errorf(unfinished, err, "")
		}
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
func (c *Client) deleteTopics(ctx context.Context, p *Plan, kinds ...streamsapp.Kind) error {
	for i, t := range p.Topics {
		if t.Action != Delete || !slices.Contains(kinds, t.Kind) {
			continue
		}
		if err := c.deleteTopic(ctx, t.Name); err != nil {
			return err
		}
		p.Topics[i].Deleted = true
	}
	return nil
}

// deleteTopic deletes a topic if it exists.
func (c *Client) deleteTopic(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if err := c.admin.DeleteTopic(ctx, name); !isNotFound(err) {
		return err
	}
	return nil
}

// moveOffsets commits the new offsets. Their metadata has no time, so the application forgets its stream time.
func (c *Client) moveOffsets(ctx context.Context, p *Plan) error {
	if len(p.Offsets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	tables, skipped := p.inputsFor(manifest.Table), p.inputsFor(Skipped)
	commits := map[admin.TopicPartition]admin.Commit{}
	for _, o := range p.Offsets {
		commit := admin.Commit{Offset: o.After}
		if slices.Contains(tables, o.Topic) {
			commit.Metadata = new(tableMark)
		} else if slices.Contains(skipped, o.Topic) {
			commit.Metadata = new(skippedMark)
		}
		commits[admin.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = commit
	}
	return c.admin.Groups.Commit(ctx, p.Application, commits)
}

func isNotFound(err error) bool {
	_, ok := errors.AsType[*admin.NotFoundError](err)
	return ok
}
