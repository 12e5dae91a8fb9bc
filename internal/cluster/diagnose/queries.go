package diagnose

// A continuous query is a connector with a consumer group. Its problems have their own wording, because the advice for other
// connectors and groups is wrong here: deleting the group, for example, would make the query count its input twice.

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (s *Snapshot) queryProblems(c *Connector) []*Problem {
	unstarted := []*Problem{s.noTasks(c), s.waitingTasks(c)}
	for _, p := range unstarted {
		if p != nil {
			p.Cause = "The query writes no results for the partitions of a task that no node runs."
		}
	}
	return append(unstarted, s.failedQuery(c), s.failedRebuild(c), s.connectorOutage(c), s.incompleteQuery(c))
}

func describeQuery(name, text string) Remedy {
	return Remedy{Text: text, Command: CommandFor("connector status", name), Label: "See the query", Link: "/connectors/" + url.PathEscape(name)}
}

func (s *Snapshot) failedQuery(c *Connector) *Problem {
	trace, hasFailed := c.Trace, c.State == "FAILED"
	if i := slices.IndexFunc(c.Tasks, func(t Task) bool { return t.State == "FAILED" }); i >= 0 && !hasFailed {
		trace, hasFailed = c.Tasks[i].Trace, true
	}
	if !hasFailed {
		return nil
	}
	p := s.problem("connector_failed", Critical, Subject{"connector", c.Name}, "The query "+c.Name+" has ", "failed", "")
	p.Cause = taskSentence(trace)
	p.remedy(describeQuery(c.Name, `Change the statement as the error says, and run it again with "gregor sql --replace".`))
	p.remedy(Remedy{Text: "If you have removed the cause in another way, restart the query. It continues where it stopped.", Label: "Restart",
		Command: CommandFor("connector restart", c.Name),
		Request: &Request{"POST", "/connect/connectors/" + url.PathEscape(c.Name) + "/restart?includeTasks=true&onlyFailed=true"}})
	return p
}

func (s *Snapshot) failedRebuild(c *Connector) *Problem {
	if c.Query.RebuildFailure == "" {
		return nil
	}
	p := s.problem("query_rebuild_failed", Warning, Subject{"connector", c.Name}, "The rebuild of the query "+c.Name+" has ", "failed", "")
	p.Cause = taskSentence(c.Query.RebuildFailure) + " The output still has the results of the old version."
	p.remedy(describeQuery(c.Name, `Change the statement as the error says, and run it again with "gregor sql --replace".`))
	p.remedy(Remedy{Text: "Or keep the old version, and delete the state of the new one.",
		Command: Command("sql", "CANCEL REBUILD "+quoteIdentifier(c.Name))})
	return p
}

func quoteIdentifier(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// incompleteQuery reports late and skipped records, gaps, and the other warnings of a query's tasks.
func (s *Snapshot) incompleteQuery(c *Connector) *Problem {
	causes := c.warnings()
	if len(causes) == 0 {
		return nil
	}
	p := s.problem("query_incomplete", Warning, Subject{"connector", c.Name}, "The results of the query "+c.Name+" may be ", "incomplete", "")
	p.Cause = strings.Join(causes, " ")
	p.remedy(describeQuery(c.Name, `Follow the warning's advice; "gregor sql --replace" changes the statement. `+
		"A warning about lost rows ends a day after the last one, or with a reset."))
	return p
}

// queryLeftovers reports the groups and internal topics of dropped queries. Those of standalone workers are not known here.
func (s *Snapshot) queryLeftovers() (problems []*Problem) {
	if s.Connectors == nil || s.NotChecked.Has(PartConnectors, PartGroups) {
		return nil
	}
	left := map[string][]string{}
	note := func(kind, name string) {
		if application, runsOnNodes := wire.QueryApplicationOf(name); runsOnNodes && s.queryOf(application) == nil {
			left[application] = append(left[application], kind+name)
		}
	}
	for i := range s.Topics {
		note("", s.Topics[i].Name)
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		if note("the group ", g.Name); len(g.Members) > 0 { // its query is starting or stopping right now
			delete(left, g.Name)
		}
	}
	for _, topic := range s.copiedTopics() { // their query runs on another cluster
		application, _ := wire.QueryApplicationOf(topic)
		delete(left, application)
	}
	for _, application := range slices.Sorted(maps.Keys(left)) {
		p := s.problem("query_leftovers/"+application, Warning, Subject{"cluster", ""}, "A dropped query has ", "left its state behind", "")
		p.Kind = "query_leftovers"
		p.Cause = "No query uses " + Names(left[application]) + "."
		p.remedy(Remedy{Text: "Delete the state. The query's output stays.", Command: Command("sql", `DROP QUERY "`+application+`"`)})
		problems = append(problems, p)
	}
	return problems
}

// copiedTopics returns the topics that links and source connectors, such as a mirror, have written.
func (s *Snapshot) copiedTopics() (topics []string) {
	for i := range s.Connectors {
		topics = append(topics, s.Connectors[i].Writes...)
	}
	links, _ := s.links()
	for _, l := range links {
		for _, t := range l.Topics {
			topics = append(topics, t.Topic)
		}
	}
	return topics
}

// queryOf returns the query with an application, or nil.
func (s *Snapshot) queryOf(application string) *Connector {
	for i := range s.Connectors {
		if c := &s.Connectors[i]; c.Query != nil && slices.Contains(c.Query.Applications(), application) {
			return c
		}
	}
	return nil
}

// isRebuildGroup reports whether a group belongs to a generation that does not serve. No reader waits for its results.
func (s *Snapshot) isRebuildGroup(name string) bool {
	c := s.queryOf(name)
	return c != nil && c.Query.Application != name
}

func isQueryGroup(name string) bool {
	application, _ := wire.QueryApplicationOf(name)
	return application != "" && application == name
}

// withoutEventTimes returns a query's group in which the records of internal topics wait only for as long as the query has not
// advanced. Their timestamps are event times, which say nothing about when they were written.
func withoutEventTimes(g *Group) *Group {
	own := *g
	own.Positions = slices.Clone(g.Positions)
	for i := range own.Positions {
		p := &own.Positions[i]
		if application, _ := wire.QueryApplicationOf(p.Topic); application != "" {
			p.Waiting = min(p.Waiting, max(p.Stalled, 0))
		}
	}
	return &own
}

// explainQuery explains the lag of a query's group.
func (l *lag) explainQuery() {
	c := l.s.queryOf(l.group.Name)
	if c != nil {
		l.Sentence = "The query " + c.Name + strings.TrimPrefix(l.Sentence, l.group.Name)
	}
	if len(l.group.Members) == 0 {
		l.idleQuery(c)
		return
	}
	if l.noLeader() || l.heldByTransaction() || l.catchingUp() {
		return
	}
	l.Cause = fmt.Sprintf("It has %s to read. The oldest is in %s.", l.total.Amount().Records(), l.partition())
	const advice = "A new query first reads the existing records. If the lag keeps growing, add nodes and raise its tasks.max."
	if c == nil {
		l.remedy(Remedy{Text: advice})
		return
	}
	l.remedy(describeQuery(c.Name, advice))
}

// idleQuery takes nil for a query that was dropped, or that belongs to standalone workers.
func (l *lag) idleQuery(c *Connector) {
	l.Cause = fmt.Sprintf("The query is not running, and %s %s waiting.", l.total.Amount().Records(), Verb(l.total.Lag, "is", "are"))
	_, runsOnNodes := wire.QueryApplicationOf(l.group.Name)
	switch {
	case c != nil && (c.State == "PAUSED" || c.State == "STOPPED"):
		l.remedy(Remedy{Text: "Resume the query before retention deletes its input.", Command: CommandFor("connector resume", c.Name)})
	case c != nil && c.Query.IsRebuilding:
		l.Cause = fmt.Sprintf("Its old version has stopped for a rebuild, and the new one will read the %s.", l.total.Amount().Records())
		l.remedy(describeQuery(c.Name, "See how far the rebuild is."))
		l.Severity = Info
	case c == nil && (!runsOnNodes || l.s.Connectors == nil):
		l.remedy(Remedy{Text: `Check that its workers run, and see its state with SHOW QUERIES in "gregor sql".`})
	default:
		l.Severity = Info // a failed query and leftovers are problems of their own
	}
	if l.total.Written <= 0 {
		l.Severity = Info
	}
}
