package apply

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// Options say how far a plan may go.
type Options struct {
	Only       []string // the sections to apply; empty for all
	Prune      bool     // delete what the sections do not name
	Force      bool     // allow a prune of a whole section or with another cluster's export, and changes that may lock the user out
	SetSecrets bool     // set the secrets again that the cluster does not reveal
	KeepTopics bool     // leave existing topics as they are
	DryRun     bool     // the plan will not run, so the user needs neither secrets nor the permission to change anything
}

// Action is what a change does.
type Action string

// The actions.
const (
	Create Action = "create"
	Update Action = "update"
	Delete Action = "delete"
)

// Change is one step of a plan. None of its texts contains a secret.
type Change struct {
	Action   Action   `json:"action"`
	Kind     string   `json:"kind"`
	Name     string   `json:"name"`
	Source   string   `json:"source,omitempty"` // FILE:LINE
	Details  []string `json:"details,omitempty"`
	Losses   []string `json:"loses_records,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Rebuilds bool     `json:"rebuilds,omitempty"`
	Done     bool     `json:"done"`

	phase    phase
	identity string // the id of a topic, because a name can pass to another one
	steps    []step
	slow     bool // the steps may take longer than Cluster.Timeout
	overlaps bool // its order among the changes of the same phase and kind does not matter
	secrets  secrets

	application string // of the query that is stored, also after the change
}

type step func(context.Context) error

func (c *Change) String() string { return string(c.Action) + " " + c.thing() }

func (c *Change) thing() string { return c.Kind + " " + c.Name }

func (c *Change) detail(format string, args ...any) {
	c.Details = append(c.Details, fmt.Sprintf(format, args...))
}

func (c *Change) warn(text string) { c.Warnings = append(c.Warnings, text) }

func (c *Change) then(s step) { c.steps = append(c.steps, s) }

// phase orders the changes, so that each finds what it needs, and a run that stops halfway has exposed nothing: rules that
// deny come before those that allow, and go after them.
type phase int

const (
	setTopics phase = iota
	setConfigs
	resetTopics // a topic returns to a default only once that has its new value
	addDeadLetters
	setQuotas
	allowSelf
	addDenials
	addAccess
	openSubjects
	importSchemas
	endImports
	registerSchemas
	closeSubjects
	deleteConnectors // before others start, because a connector may have been renamed
	setConnectors
	deleteData
	removeAccess
	removeDenials
)

// Plan is the changes that make a cluster match a Spec, in the order in which they run.
type Plan struct {
	Cluster string    `json:"cluster"`
	Changes []*Change `json:"changes"`
	Notes   []string  `json:"notes"` // what the plan keeps, and what it could not compare

	cluster *Cluster
	spec    *Spec
	options Options
	effects map[string][]loss.Effect // by topic
	report  func(string)
}

type planner struct {
	*state
	Options
	problems
	notes
	spec *Spec
	plan *Plan

	resets  []func() // these mark the losses in resetTopics, once the defaults are planned
	pruned  []string // what the plan removes because the files do not name it
	trials  []trial  // that have yet to run
	access  accessChanges
	allowed map[auth.Operation]error

	wantedConnectors func() []connector
	planned          wire.Planned // the changes of connectors so far
	lacksSecrets     bool         // those of a connector that is therefore not in planned
}

// Plan compares the cluster with a Spec, and has the cluster check the changes. It changes nothing.
func (c *Cluster) Plan(ctx context.Context, spec *Spec, o Options) (*Plan, error) {
	if o.Prune && len(spec.Incomplete) > 0 {
		return nil, fmt.Errorf("--prune would delete what is missing from these incomplete files (%s): export them again",
			strings.Join(spec.Incomplete, "; "))
	}
	p := &planner{state: c.state(ctx), Options: o, notes: notes{}, spec: spec, allowed: map[auth.Operation]error{}}
	p.wantedConnectors = sync.OnceValue(p.gatherConnectors)
	described, err := p.described()
	if err != nil {
		return nil, err
	}
	if spec.Cluster != "" && spec.Cluster != described.ID {
		return nil, fmt.Errorf("the files are for the cluster %q, but this is %q: check the address; "+
			"for a restored cluster or a standby, change the field cluster", spec.Cluster, described.ID)
	}
	p.plan = &Plan{Cluster: described.ID, Changes: []*Change{}, cluster: c, spec: spec, options: o, effects: map[string][]loss.Effect{}}
	p.planSections()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := p.err(); err != nil {
		return nil, err
	}
	slices.SortStableFunc(p.plan.Changes, func(a, b *Change) int { return int(a.phase - b.phase) })
	for _, change := range p.plan.Changes {
		change.secrets.redactLimits(change.Losses)
	}
	p.plan.Notes = p.lines()
	return p.plan, nil
}

func (p *planner) planSections() {
	planSection(p, "topics", p.spec.Topics, p.planTopics)
	planSection(p, "configs", p.spec.Configs, p.planConfigs)
	for _, mark := range p.resets {
		mark()
	}
	planSection(p, "users", p.spec.Users, p.planUsers)
	planSection(p, "roles", p.spec.Roles, p.planRoles)
	planSection(p, "acls", p.spec.ACLs, p.planACLs)
	planSection(p, "quotas", p.spec.Quotas, p.planQuotas)
	planSection(p, "schemas", p.spec.Schemas, p.planSchemas)
	if len(p.spec.scripts) > 0 {
		planSection(p, "connectors", p.spec.scripts, p.planConnectors)
	} else {
		planSection(p, "connectors", p.spec.Connectors, p.planConnectors)
	}
	p.checkOrigins()
	if err := p.checkLockout(); err != nil {
		p.fail(position{}, "%v", err)
	}
}

func planSection[T any](p *planner, name string, items section[T], plan func() error) {
	hasWork := len(items) > 0 || items != nil && p.Prune
	if !hasWork || !selected(p.Only, name) {
		return
	}
	err := plan()
	p.runTrials()
	if err != nil {
		p.fail(position{}, "%s: %v", name, err)
	}
}

// change returns a change without steps, which creates a thing unless that exists.
func change(at position, when phase, kind, name string, exists bool) *Change {
	c := &Change{Action: Create, Kind: kind, Name: name, Source: at.place(), phase: when}
	if exists {
		c.Action = Update
	}
	return c
}

func deletion(when phase, kind, name string, s step) *Change {
	return &Change{Action: Delete, Kind: kind, Name: name, phase: when, steps: []step{s}}
}

// add makes a change part of the plan, unless it has no steps.
func (p *planner) add(c *Change) {
	if len(c.steps) > 0 {
		p.plan.Changes = append(p.plan.Changes, c)
	}
}

// addNeeding is like add, for a change that needs a permission on the cluster.
func (p *planner) addNeeding(o auth.Operation, at position, c *Change) {
	if len(c.steps) == 0 {
		return
	}
	if _, asked := p.allowed[o]; !asked {
		p.allowed[o] = p.Admin.CheckClusterOperation(p.ctx, o)
	}
	p.check(at, c, p.allowed[o])
	p.add(c)
}

// trial has the cluster check a change. Trials run concurrently, so one may write only to its change.
type trial struct {
	change  *Change
	at      position
	configs settings // an objection that names one of them is reported at its position
	run     func() error
}

// try adds a trial to those that run at the end of the section.
func (p *planner) try(at position, c *Change, configs settings, run func() error) {
	p.trials = append(p.trials, trial{c, at, configs, run})
}

func (p *planner) runTrials() {
	for i, err := range admin.Each(p.trials, func(t trial) error { return t.run() }) {
		t := p.trials[i]
		p.check(t.configs.blame(err, t.at), t.change, err)
	}
	p.trials = nil
}

// check records the cluster's objection to a change, if there is one.
func (p *planner) check(at position, c *Change, err error) {
	switch {
	case err == nil:
	case p.DryRun && isDenied(err):
		p.note("not checked, because this user may not make the change", c.thing())
	default:
		p.fail(at, "%v", c.explain(err))
	}
}

// explain returns an error that names the thing, and has no secrets.
func (c *Change) explain(err error) error {
	err = c.secrets.redact(err)
	named := strings.Contains(err.Error(), c.thing()) || strings.Contains(err.Error(), fmt.Sprintf("%s %q", c.Kind, c.Name))
	if named {
		return err
	}
	return fmt.Errorf("%s: %w", c.thing(), err)
}

// prunes reports whether the plan deletes a thing that the files do not name. It does not if there is a reason to keep it.
func (p *planner) prunes(thing, reason string) bool {
	switch {
	case p.Prune && reason == "":
		p.pruned = append(p.pruned, thing)
	case p.Prune:
		p.note("kept ("+reason+")", thing)
	case reason == "":
		p.note("not in the files, and kept without --prune", thing)
	}
	return p.Prune && reason == ""
}
