package monitor

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestQueryHasAllItsGenerations(t *testing.T) {
	previous, _ := json.Marshal(map[string]string{wire.QueryApplicationOption: "old", wire.QueryInputsOption: "a,b"})
	config := map[string]string{wire.QueryApplicationOption: "new", wire.QueryInputsOption: "b,c", wire.QueryRetiredOption: "retired",
		wire.QueryPreviousOption: string(previous), wire.QueryPhaseOption: wire.QueryFailedPhase, wire.QueryFailureOption: "division by zero"}
	want := &diagnose.Query{Application: "old", Inputs: []string{"a", "b", "c"}, Others: []string{"new", "retired"},
		RebuildFailure: "division by zero"}
	if got := queryOf(config); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
