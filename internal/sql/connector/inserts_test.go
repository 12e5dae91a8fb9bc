package connector_test

import (
	"net/http"
	"testing"
	"time"
)

func TestInsertsFromTheLatestOffsetsHaveNoSnapshot(t *testing.T) {
	t.Parallel()
	r := &caseRun{site: newSite(t), written: map[string]int64{}, clock: time.Now()}
	const snapshot = `1 => {"op":"r","before":null,"after":{"id":1},"source":{}}`
	r.runSteps([]step{parseStep("topic t", 0), {verb: "write", words: []string{"t"}, body: []string{snapshot}}})
	r.must(r.call(t.Context(), http.MethodPut, "/connectors/out/config", map[string]string{"connector.class": "SQL", "sql.from": "latest",
		"sql": "CREATE TEMPORARY TABLE t WITH ('read' = 'inserts'); CREATE TABLE out AS SELECT id FROM t"}, nil))
	r.runSteps([]step{
		{verb: "write", words: []string{"t"}, body: []string{snapshot, `2 => {"op":"c","before":null,"after":{"id":2},"source":{}}`}},
		{verb: "records", words: []string{"out"}, body: []string{`2 => {"id":2}`}},
	})
}
