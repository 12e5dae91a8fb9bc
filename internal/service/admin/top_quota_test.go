package admin

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestQuotaCommandLimitsOnlyItsRow(t *testing.T) {
	query := wire.UsageQuery{By: []wire.Dimension{wire.ByUser, wire.ByClientID}, Sort: wire.MeasureBytes}
	for _, c := range []struct{ user, clientID, want string }{
		{"alice", "app", "user=alice client-id=app --consume 20MB"},
		{"ANONYMOUS", "it's $HOME", `'client-id=it'\''s $HOME' --consume 20MB`},
		{"alice", "*", ""}, {"*", "app", ""}, {"alice", "", ""}, {"alice", "a\nb", ""}, {"alice", "long…", ""},
	} {
		got := quotaCommand(query, wire.UsageKey{User: c.user, ClientID: c.clientID}, TopRates{BytesIn: 100, BytesOut: 40e6})
		if strings.TrimPrefix(got, "gregor quota set ") != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
