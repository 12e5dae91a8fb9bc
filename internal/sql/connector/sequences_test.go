package connector_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/sql/plan"
)

// The rows have been committed before the watermark lets the pattern see them.
func TestFailedPatternHasNoLagOfZeroAndContinues(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("t", 1, "delete")
	var all []kgo.Record
	for _, v := range "0" + strings.Repeat("1", 200) + "09" {
		all = append(all, kgo.Record{Topic: "t", Value: fmt.Appendf(nil, `{"v":%c}`, v), Timestamp: worldStart})
	}
	s.produce(all...)
	const script = `SET 'table.exec.source.idle-timeout' = '1 s';
		CREATE TEMPORARY TABLE t (WATERMARK FOR _timestamp AS _timestamp - INTERVAL '0' SECOND);
		CREATE TABLE q AS SELECT * FROM t MATCH_RECOGNIZE (ORDER BY _timestamp MEASURES COUNT(*) AS n PATTERN (a b* c* d* e* z)
		WITHIN INTERVAL '1' DAY DEFINE a AS v = 0, b AS v = 1, c AS v = 1, d AS v = 1, e AS v = 1, z AS v = 9 AND COUNT(c.*) = 0)`
	s.run(script)
	s.awaitState("q", "FAILED")
	if p := s.progressOf("q"); p.isAtEnd || !strings.Contains(p.failure, plan.SkipMisfits+" then replace the query") {
		t.Errorf("the failed query has %+v", p)
	}
	s.run("SET 'errors.tolerance' = 'all';" + script)
	s.awaitValues("the results differ", []string{`{"n":2}`}, func() []string { return s.values("q", false) })
}
