package diagnose

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const totalsApplication = "sql-totals-n0123456789ab"

// withQuery returns a cluster whose one query is an hour behind in a topic.
func withQuery(topic string) *Snapshot {
	g := Group{Name: totalsApplication, Members: make([]Member, 1),
		Positions: []Position{{Topic: topic, Committed: 5, End: 105, Lag: 100, Waiting: time.Hour, Written: 10, Read: 1}}}
	c := Connector{Name: "totals", State: "RUNNING", Tasks: []Task{{State: "RUNNING"}}, Query: &Query{Application: totalsApplication}}
	return &Snapshot{Time: time.Now(), LagLimit: DefaultLagLimit, Groups: []Group{g}, Connectors: []Connector{c}}
}

func TestQueriesHaveTheirOwnProblems(t *testing.T) {
	const internal = totalsApplication + "-group-repartition"
	idle := func(change func(*Snapshot)) func(*Snapshot) {
		return func(s *Snapshot) { s.Groups[0].Members = nil; change(s) }
	}
	const other = "sql-totals-nba9876543210"
	notServing := func(s *Snapshot) {
		s.Connectors[0].Query = &Query{Application: other, Others: []string{totalsApplication}}
	}
	for _, c := range []struct {
		name, topic string
		change      func(*Snapshot)
		kind, text  string
	}{
		{"slow", "visits", func(*Snapshot) {}, "group_behind", "The query totals is 60 min behind"},
		{"old event times", internal, func(*Snapshot) {}, "", ""},
		{"stalled between its steps", internal, func(s *Snapshot) { s.Groups[0].Positions[0].Stalled = time.Hour }, "group_behind", "connector status totals"},
		{"paused", "visits", idle(func(s *Snapshot) { s.Connectors[0].State = "PAUSED" }), "group_behind", "connector resume totals"},
		{"failed", "visits", idle(func(s *Snapshot) { s.Connectors[0].Tasks[0].State = "FAILED" }), "connector_failed", "gregor sql --replace"},
		{"dropped", "visits", idle(func(s *Snapshot) { s.Connectors = []Connector{} }), "query_leftovers", `DROP QUERY "` + totalsApplication},
		{"rebuilding", "visits", notServing, "", ""},
		{"retired", "visits", idle(notServing), "", ""},
		{"switching", "visits", idle(func(s *Snapshot) { s.Connectors[0].Query.IsRebuilding = true }), "", ""},
		{"failed rebuild", internal, func(s *Snapshot) { s.Connectors[0].Query.RebuildFailure = "division by zero" },
			"query_rebuild_failed", `CANCEL REBUILD "totals"`},
		{"just created", internal, func(s *Snapshot) { s.Connectors = []Connector{} }, "", ""},
		{"mirrored", internal, idle(func(s *Snapshot) {
			s.Connectors = []Connector{{Name: "mirror", State: "RUNNING", Tasks: []Task{{State: "RUNNING"}}, Writes: []string{internal}}}
		}), "", ""},
		{"on a standby", internal, idle(func(s *Snapshot) { s.Connectors = nil }), "", ""},
		{"not checked", internal, idle(func(s *Snapshot) { s.Connectors = []Connector{}; s.NotChecked.Add(PartConnectors, "denied") }), "", ""},
	} {
		s := withQuery(c.topic)
		c.change(s)
		var kinds []string
		text := ""
		for _, p := range s.Problems() {
			kinds, text = append(kinds, p.Kind), text+fmt.Sprint(p.Sentence, p.Cause, p.Remedies)
		}
		misleads := strings.Contains(text, "group delete") || strings.Contains(text, "consumer")
		if strings.Join(kinds, " ") != c.kind || !strings.Contains(text, c.text) || misleads {
			t.Errorf("%s: got %q: %s", c.name, kinds, text)
		}
	}
}
