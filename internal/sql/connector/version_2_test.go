package connector_test

import (
	"net/http"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/planversion"
)

const secondVersionText = "2-draft.6"

// createSecondVersion applies an export whose columns come from a sample.
func (s *site) createSecondVersion(name, script string) error {
	config := map[string]string{"connector.class": wire.QueryClass, wire.QueryOption: script, wire.QueryTablesOption: "-- plan version 2"}
	return s.call(s.Context(), http.MethodPut, "/connectors/"+name+"/config", config, nil)
}

func TestSecondVersionStaysWhileItHasState(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("t", 1, "delete")
	s.produceID(1)
	s.must(s.createSecondVersion("q", sumOfIDs))
	s.awaitEnd("q")
	s.wantVersion("q", secondVersionText)
	stored := s.configOf("q")

	const tolerant = "SET 'errors.tolerance' = 'all'; " + sumOfIDs
	s.run(tolerant)
	s.wantVersion("q", secondVersionText)
	s.must(s.call(t.Context(), http.MethodPut, "/connectors/q/config", exported(stored), nil))
	s.wantVersion("q", secondVersionText)
	if got, want := s.configOf("q")[wire.QueryApplicationOption], stored[wire.QueryApplicationOption]; got != want {
		t.Errorf("the query has the application %s, want %s", got, want)
	}
	s.wantRejected("q", with(exported(stored), wire.QueryTablesOption, "-- plan version 99\n"+idColumn), "upgrade it")

	s.run("RESET QUERY q")
	s.wantVersion("q", planversion.Newest.Stored())
	s.produceID(2)
	s.awaitTotal(`{"total":3}`)
}

func TestExportOfTheNewestVersionRebuildsTheSecond(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("t", 1, "delete")
	s.produceID(1)
	s.must(s.createSecondVersion("q", sumOfIDs))
	s.awaitEnd("q")
	export := with(exported(s.configOf("q")), wire.QueryTablesOption, "-- plan version 3\n"+idColumn)
	s.must(s.call(t.Context(), http.MethodPut, "/connectors/q/config", export, nil))
	s.awaitNoRebuild("q")
	s.wantVersion("q", planversion.Newest.Stored())
	s.produceID(2)
	s.awaitTotal(`{"total":3}`)
}
