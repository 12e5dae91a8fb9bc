package flow

import (
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func TestLossesMarkTheirArrows(t *testing.T) {
	s := &diagnose.Snapshot{Topics: topics("a"), Nodes: []diagnose.Node{{Health: wire.Health{Losses: []wire.Loss{
		{Topic: "a", User: "ann", ClientID: "web", Reason: wire.LossFalseRetry},
		{Topic: "Syslog", User: "ann", ClientID: "rsyslog", Reason: wire.LossPolicy},
		{Topic: "a", User: "ann", ClientID: "py", Reason: wire.LossSeconds},
		{Topic: "deleted", User: "ann", ClientID: "py", Reason: wire.LossSeconds},
	}}}}}
	m := Build(s, nil, Facts{Uses: admin.Uses{Clients: []admin.ClientUse{writes("web", "a", 1), writes("rsyslog", "a", 1)}}}, false)
	var got []string
	for _, a := range m.Arrows {
		got = append(got, m.Box(a.From).Name+" > "+m.Box(a.To).Name+":"+a.Loss)
	}
	want := []string{"py > a:expiring", "rsyslog > Syslog:refused", "rsyslog > a:", "web > a:dropped"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
