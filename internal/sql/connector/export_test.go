package connector_test

import (
	"net/http"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/continuous"
)

func (s *site) configOf(name string) (config map[string]string) {
	s.Helper()
	s.must(s.call(s.Context(), http.MethodGet, "/connectors/"+name+"/config", nil, &config))
	return config
}

// exported returns a query's statement and tables, without the options that the worker assigns.
func exported(stored map[string]string) map[string]string {
	return map[string]string{"connector.class": wire.QueryClass, wire.QueryOption: stored[wire.QueryOption],
		wire.QueryTablesOption: stored[wire.QueryTablesOption]}
}

func TestExportedQueryKeepsItsPlanVersion(t *testing.T) {
	t.Parallel()
	from, to := newSite(t), newSite(t)
	for _, s := range []*site{from, to} {
		s.createTopic("t", 1, "delete")
		s.produceID(1)
	}
	from.run("CREATE TABLE q AS SELECT id FROM t")
	stored := from.configOf("q")
	to.must(to.call(t.Context(), http.MethodPut, "/connectors/q/config", exported(stored), nil))
	applied := to.configOf("q")
	for _, option := range []string{continuous.VersionOption, wire.QueryTablesOption} {
		if applied[option] != stored[option] {
			t.Errorf("%s was %q, and is %q", option, stored[option], applied[option])
		}
	}
}
