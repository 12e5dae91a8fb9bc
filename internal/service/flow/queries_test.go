package flow

import (
	"reflect"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

const (
	queryApp       = "sql-named-n0123456789ab"
	queryChangelog = queryApp + "-lookup-changelog"
)

func snapshotWithQuery() *diagnose.Snapshot {
	return &diagnose.Snapshot{Topics: topics("orders", "customers", "named", "misfits", queryChangelog),
		Connectors: []diagnose.Connector{{Name: "named", State: "PAUSED", Writes: []string{"named"}, DeadLetters: "misfits",
			Query: &diagnose.Query{Application: queryApp, Inputs: []string{"orders", "customers"}}}}}
}

func TestQueryIsOneBox(t *testing.T) {
	for _, client := range []string{queryApp, wire.ConnectClientID + "/named"} {
		for _, applications := range [][]streamsapp.Summary{nil, {{Name: queryApp, Inputs: []string{"orders"}, Internal: []string{queryChangelog}}}} {
			s := snapshotWithQuery()
			s.Nodes, s.Groups = make([]diagnose.Node, 1), []diagnose.Group{group(queryApp, "orders", client)}
			uses := []admin.ClientUse{reads(client, "orders", 5), writes(client, "named", 4), writes(client, queryChangelog, 1), reads(client, queryChangelog, 1)}
			problem := diagnose.Problem{Severity: diagnose.Warning, Subject: diagnose.Subject{Kind: "group", Name: queryApp}}
			m := Build(s, []diagnose.Problem{problem}, Facts{Applications: applications, Uses: admin.Uses{Clients: uses}}, false)
			want := []string{"query named > dead_letters misfits: 0", "query named > topic named: 4",
				"topic customers > query named: 0", "topic orders > query named: 5"}
			if got := arrowsOf(m); !slices.Equal(got, want) || len(m.Boxes) != 5 {
				t.Errorf("client %s: arrows %q, boxes %+v", client, got, m.Boxes)
			}
			if box := m.Box(TopicID(queryChangelog)); box.Kind != Query || len(box.Folded) != 1 || len(box.Problems) != 1 {
				t.Errorf("client %s: the changelog is in %+v", client, box)
			}
		}
	}
}

func TestPausedQueryNeedsItsTopics(t *testing.T) {
	want := map[string][]string{"orders": {"query named reads it"}, "customers": {"query named reads it"}, "named": {"query named writes to it"},
		"misfits": {"query named sends its dead letters there"}, queryChangelog: {"query named keeps its state there"}}
	if got, err := Needs(snapshotWithQuery(), Facts{}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestDroppedQueryLeavesNoClient(t *testing.T) {
	client := wire.ConnectorClientID("named")
	facts := Facts{Uses: admin.Uses{Clients: []admin.ClientUse{reads(client, "orders", 5), writes(client, "named", 4)}}}
	s := &diagnose.Snapshot{Nodes: make([]diagnose.Node, 1), Topics: topics("orders", "named")}
	if got := arrowsOf(Build(s, nil, facts, false)); len(got) != 2 {
		t.Errorf("without a list of connectors: %q", got)
	}
	s.Connectors = []diagnose.Connector{}
	if got := arrowsOf(Build(s, nil, facts, false)); len(got) != 0 {
		t.Errorf("after the drop: %q", got)
	}
}
