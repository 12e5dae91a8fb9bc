package apply

// A query can be checked only against the columns of its inputs, and an earlier change of the same run may create or alter those. So
// the plan simulates the run: the worker checks each query as if the changes before it had been made.
//
// A query comes after those whose outputs it reads. That order fails if a view loses a column, because the worker rejects this while a
// stored query reads it. So a rejected query is put off, and tried again after the next one that passes. Its objections count only once
// no query passes any more.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// pendingQuery is one that has no place in the plan yet.
type pendingQuery struct {
	connector
	objections problems // from its last trial
}

func (p *planner) planQueries(wanted []connector, have map[string]liveConnector) {
	var pending []*pendingQuery
	for _, want := range inOrderOfInputs(wanted) {
		pending = append(pending, &pendingQuery{connector: want})
	}
	for i := 0; i < len(pending) && p.ctx.Err() == nil; i++ {
		q := pending[i]
		q.objections = problems{}
		awaitsInput := slices.ContainsFunc(pending[:i], func(other *pendingQuery) bool {
			return q.query.Reads(other.query.Output) && have[other.Name].complete[wire.QueryOutputOption] != other.query.Output
		})
		if !awaitsInput && p.tryQuery(q, have) {
			pending, i = slices.Delete(pending, i, i+1), -1
		}
	}
	for _, q := range pending {
		p.addAll(q.objections)
	}
}

// inOrderOfInputs keeps the order of the files where it can. The worker rejects a cycle.
func inOrderOfInputs(queries []connector) (ordered []connector) {
	isVisited := map[string]bool{}
	var visit func(q connector)
	visit = func(q connector) {
		if isVisited[q.Name] {
			return
		}
		isVisited[q.Name] = true
		for _, other := range queries {
			if q.query.Reads(other.query.Output) {
				visit(other)
			}
		}
		ordered = append(ordered, q)
	}
	for _, q := range queries {
		visit(q)
	}
	return ordered
}

// tryQuery adds the change of a query to the plan, unless there are objections.
func (p *planner) tryQuery(q *pendingQuery, have map[string]liveConnector) bool {
	trial := *p
	trial.problems, trial.notes = problems{}, notes{}
	trial.planned.Topics = p.plannedTopics(*q.query)
	c, config := trial.queryChange(q.connector, have)
	if q.objections = trial.problems; trial.count > 0 && !p.lacksSecrets {
		return false
	}
	if trial.count > 0 {
		p.note("not checked, because the secret of another connector is missing", c.thing())
	}
	for remark, things := range trial.notes {
		p.notes[remark] = append(p.notes[remark], things...)
	}
	if config != nil {
		p.planned.Connectors[q.Name] = config
	}
	p.add(c)
	return true
}

// plannedTopics returns those in the files that a query uses, as in wire.Planned.
func (p *planner) plannedTopics(q Query) map[string]bool {
	topics := map[string]bool{}
	for _, t := range p.spec.Topics {
		if selected(p.Only, "topics") && (q.Reads(t.Name) || t.Name == q.Output) {
			topics[t.Name] = strings.Contains(t.Config["cleanup.policy"].text, "compact")
		}
	}
	for _, config := range p.planned.Connectors {
		if letters := config[wire.QueryLettersOption]; letters != "" && q.Reads(letters) {
			topics[letters] = false
		}
	}
	return topics
}

// queryChange also returns the config that the query will serve with, or nil if that stays as it is.
func (p *planner) queryChange(want connector, all map[string]liveConnector) (*Change, map[string]string) {
	have := all[want.Name]
	var warnings []string
	if want.query.Bind != nil {
		var err error
		if warnings, err = p.bind(&want, all, p.planned); err != nil {
			c := change(want.position, setConnectors, "connector", want.Name, have.Info.Config != nil)
			p.check(placeOf(err, want.position), c, err)
			if c.Action == Create { // a dry run shows it even if it cannot check it
				c.then(func(context.Context) error { return err })
			}
			return c, nil
		}
	}
	c, config := p.connectorChange(want, have)
	if config != nil {
		c.Warnings = append(c.Warnings, warnings...)
	} else if isRebuilding(have.complete) {
		config = have.complete
	}
	switch runs := cmp.Or(want.State, have.state()) == running; {
	case !isRebuilding(config):
		return c, config
	case runs:
		c.Rebuilds = true
		c.detail("rebuild: the old version serves until the new one has caught up")
		p.awaitRebuildIn(c)
		return c, config
	case len(c.steps) > 0:
		c.Rebuilds = true
		c.detail("rebuild: once the query is resumed")
	}
	return c, nil
}

func isRebuilding(config map[string]string) bool {
	return config[wire.QueryPhaseOption] != "" && !hasFailedRebuild(config)
}

func hasFailedRebuild(config map[string]string) bool {
	return config[wire.QueryPhaseOption] == wire.QueryFailedPhase
}

// awaitRebuildIn makes a change last until its query serves with the new statement.
func (p *planner) awaitRebuildIn(c *Change) {
	for i, s := range c.steps {
		c.steps[i] = func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, p.Timeout)
			defer cancel()
			return s(ctx)
		}
	}
	c.slow = true
	c.then(func(ctx context.Context) error { return p.awaitRebuild(ctx, c) })
}

// awaitRebuild gives up on what has lasted for the timeout. For a moment, a worker can be away, or show what was before the change.
func (p *planner) awaitRebuild(ctx context.Context, c *Change) error {
	wasFine := time.Now()
	for pauses := backoff.New(50*time.Millisecond, time.Second); ; {
		isOver, err := p.lookAtRebuild(ctx, c)
		switch {
		case isOver:
			return err
		case err == nil:
			wasFine = time.Now()
			p.plan.report(strings.TrimSuffix(", "+p.SQL.Progress(ctx, c.Name), ", "))
		case time.Since(wasFine) > p.Timeout:
			return err
		}
		if err := pauses.Wait(ctx); err != nil {
			return fmt.Errorf("its rebuild continues: %w", err)
		}
	}
}

func (p *planner) lookAtRebuild(ctx context.Context, c *Change) (isOver bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	var config map[string]string
	if err := p.Connect(ctx, http.MethodGet, connectorPath(c.Name)+"/config", nil, &config); err != nil {
		return false, err
	}
	switch {
	case config[wire.QueryApplicationOption] != c.application:
		return false, errors.New("another request has cancelled its rebuild, or replaced the query")
	case hasFailedRebuild(config):
		return true, fmt.Errorf("the rebuild has failed, and the old version serves: %s", config[wire.QueryFailureOption])
	case !isRebuilding(config):
		return true, nil
	}
	var now liveConnector
	if err := p.Connect(ctx, http.MethodGet, connectorPath(c.Name)+"/status", nil, &now.Status); err != nil {
		return false, err
	}
	if now.state() != running {
		return false, fmt.Errorf("the query is %s, so its rebuild waits", now.state())
	}
	for _, t := range now.Status.Tasks {
		if reason, _, _ := strings.Cut(t.Trace, "\n"); t.State == "FAILED" {
			return false, fmt.Errorf("a task has failed during the rebuild: %s", reason)
		}
	}
	return false, nil
}

// workerPosition matches the place in the option sql that a worker adds to a mistake.
var workerPosition = regexp.MustCompile(` \(line (\d+), column \d+\)`)

// placeInQuery returns the position of a worker's objection to a query, and the objection without the worker's own position.
func placeInQuery(want connector, message string) (position, string) {
	v, match := want.Config[wire.QueryOption], workerPosition.FindStringSubmatch(message)
	if match == nil || v.env != "" {
		return v.position, message
	}
	line, _ := strconv.Atoi(match[1]) // it is digits
	at := position{file: v.file, line: v.line}
	switch {
	case want.query.Bind != nil: // the lines are those of the stored statement
	case v.path != "":
		at = position{file: v.filePath(), line: line}
	case strings.Contains(v.text, "\n"): // a block begins below its key
		at.line += line
	}
	return at, strings.Replace(message, match[0], "", 1)
}
