package sql

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

type connectorInfo struct{ Config map[string]string }

type connectorStatus struct {
	IsQuery   bool `json:"is_query"`
	Connector struct{ State, Trace string }
	Rebuild   *host.RebuildStatus
	Tasks     []struct {
		State, Trace, Outage string
		Query                host.QueryStatus
	}
}

// storedQuery is what the REST API has of a connector.
type storedQuery struct {
	Info   connectorInfo
	Status connectorStatus
}

func (s *Session) storedConnectors(ctx context.Context) (all map[string]storedQuery, err error) {
	err = s.queries.Connect(ctx, http.MethodGet, "/connectors?expand=info&expand=status&expand=check", nil, &all)
	return all, err
}

func (s *Session) storedQueries(ctx context.Context) (map[string]storedQuery, error) {
	all, err := s.storedConnectors(ctx)
	maps.DeleteFunc(all, func(_ string, q storedQuery) bool { return !q.Status.IsQuery })
	return all, err
}

// state is "running" only if every task is, and makes progress.
func (q storedQuery) state() string {
	state := strings.ToLower(q.Status.Connector.State)
	if state != "running" && state != "unassigned" {
		return state
	}
	if len(q.Status.Tasks) == 0 {
		return "starting"
	}
	state = "running"
	for _, t := range q.Status.Tasks {
		switch {
		case t.State == "FAILED":
			return "failed"
		case t.Outage != "":
			state = "retrying"
		case t.State != "RUNNING" && state == "running":
			state = "starting"
		}
	}
	return state
}

// total adds up the statuses of the tasks. The errors are those that stop a task, or that it retries.
func (q storedQuery) total() (sum host.QueryStatus, errors []string) {
	add := func(list []string, texts ...string) []string {
		for _, text := range texts {
			if line, _, _ := strings.Cut(text, "\n"); line != "" && !slices.Contains(list, line) {
				list = append(list, line)
			}
		}
		return list
	}
	errors = add(nil, q.Status.Connector.Trace)
	for _, t := range q.Status.Tasks {
		s := t.Query
		sum.Read, sum.Written, sum.StateBytes = sum.Read+s.Read, sum.Written+s.Written, sum.StateBytes+s.StateBytes
		sum.Late, sum.Skipped, sum.DeadLetters, sum.Missed = sum.Late+s.Late, sum.Skipped+s.Skipped, sum.DeadLetters+s.DeadLetters, sum.Missed+s.Missed
		sum.Waiting += s.Waiting
		sum.Cached += s.Cached
		sum.Lookups, sum.Misses, sum.Expired = sum.Lookups+s.Lookups, sum.Misses+s.Misses, sum.Expired+s.Expired
		sum.InternalBytes, sum.Steps = sum.InternalBytes+s.InternalBytes, host.AddSteps(sum.Steps, s.Steps)
		sum.Notes, sum.Warnings, errors = add(sum.Notes, s.Notes...), add(sum.Warnings, s.Warnings...), add(errors, t.Trace, t.Outage)
	}
	return sum, errors
}

// lag is NULL if it is unknown.
func (s *Session) lag(ctx context.Context, name string) value.Value {
	var offsets struct{ Lag struct{ Records *int64 } }
	if s.queries.Connect(ctx, http.MethodGet, queryPath(name)+"/offsets?expand=lag", nil, &offsets) != nil || offsets.Lag.Records == nil {
		return value.Value{}
	}
	return value.NewBigint(*offsets.Lag.Records)
}

func (s *Session) showQueries(ctx context.Context, out scan.Output) error {
	all, err := s.storedQueries(ctx)
	if err != nil {
		return err
	}
	text := value.Of(value.String)
	err = out.Begin([]value.Field{{Name: "name", Type: text}, {Name: "state", Type: text}, {Name: "inputs", Type: text},
		{Name: "output", Type: text}, {Name: "lag", Type: value.Of(value.Bigint)}, {Name: "problem", Type: text},
		{Name: "rebuild", Type: text}}, time.UTC)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err != nil {
			break
		}
		q := all[name]
		sum, errors := q.total()
		problem, _, _ := strings.Cut(append(slices.Concat(errors, sum.Warnings), "")[0], "; ")
		err = out.Row([]value.Value{value.NewString(name), value.NewString(q.state()), value.NewString(q.Info.Config[wire.QueryInputsOption]),
			value.NewString(q.Info.Config[wire.QueryOutputOption]), s.lag(ctx, name), value.NewString(problem),
			value.NewString(q.Status.Rebuild.String())})
	}
	return err
}

func (s *Session) describeQuery(ctx context.Context, name string, q storedQuery, out scan.Output) error {
	sum, errors := q.total()
	config, lag := q.Info.Config, "unknown"
	if records := s.lag(ctx, name); !records.IsNull() {
		lag = strconv.FormatInt(records.Int(), 10)
	}
	lines := [][]string{{"name", name}, {"state", q.state()}, {"inputs", config[wire.QueryInputsOption]}, {"output", config[wire.QueryOutputOption]}, {"lag", lag}}
	addAll := func(property string, texts []string) {
		for _, text := range texts {
			lines = append(lines, []string{property, text})
		}
	}
	count := func(property string, n int64, isShown bool) {
		if isShown {
			addAll(property, []string{strconv.FormatInt(n, 10)})
		}
	}
	if rebuild := q.Status.Rebuild; rebuild != nil {
		addAll("rebuild", []string{rebuild.String()})
	}
	count("read", sum.Read, true)
	count("written", sum.Written, true)
	count("late", sum.Late, true)
	count("skipped", sum.Skipped, true)
	count("dead letters", sum.DeadLetters, config[wire.QueryLettersOption] != "")
	count("deleted unread", sum.Missed, sum.Missed > 0)
	count("expired keys", sum.Expired, sum.Expired > 0)
	count("lookups", sum.Lookups, sum.Lookups > 0)
	count("lookup misses", sum.Misses, sum.Lookups > 0)
	count("lookups cached", sum.Cached, sum.Cached > 0)
	count("lookups waiting", sum.Waiting, sum.Waiting > 0)
	for _, step := range sum.Steps {
		if step.Rows != nil {
			addAll("rows of "+step.Step, []string{step.Rows.String()})
		}
	}
	addAll("state on disk", []string{bytesize.Format(sum.StateBytes)})
	for _, step := range sum.Steps {
		if !step.IsStateless {
			addAll("state of "+step.Step, []string{bytesize.Format(step.StateBytes)})
		}
	}
	if host.HasState(sum.Steps) {
		addAll("internal writes", []string{bytesize.Format(sum.InternalBytes)})
	}
	addAll("error", errors)
	addAll("warning", sum.Warnings)
	addAll("note", sum.Notes)
	addAll("sql", strings.Split(config[wire.QueryOption], "\n"))
	return WriteTexts(out, []string{"property", "value"}, lines)
}
