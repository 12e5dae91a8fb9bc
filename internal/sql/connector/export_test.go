package connector_test

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/continuous"
)

// An export has a query's statement and tables, but none of the options that the worker assigns.
func TestExportedQueryKeepsItsPlanVersion(t *testing.T) {
	t.Parallel()
	for _, level := range []int64{wire.QueryLevel, wire.ConnectorLevel} {
		from, to := newSite(t), newSite(t)
		for _, s := range []*site{from, to} {
			s.createTopic("t", 1, "delete")
			s.produce(kgo.Record{Topic: "t", Value: []byte(`{"id":1}`)})
		}
		from.level.Store(level)
		from.run("CREATE TABLE q AS SELECT id FROM t")
		var stored map[string]string
		from.must(from.call(t.Context(), http.MethodGet, "/connectors/q/config", nil, &stored))
		exported := map[string]string{"connector.class": wire.QueryClass, wire.QueryOption: stored[wire.QueryOption],
			wire.QueryTablesOption: stored[wire.QueryTablesOption]}
		var applied struct{ Config map[string]string }
		to.must(to.call(t.Context(), http.MethodPut, "/connectors/q/config", exported, &applied))
		for _, option := range []string{continuous.VersionOption, wire.QueryTablesOption} {
			if applied.Config[option] != stored[option] {
				t.Errorf("%s was %q, and is %q", option, stored[option], applied.Config[option])
			}
		}
	}
}
