package connector_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/test/harness"
)

// The record would take an hour. A query that skips errors must not skip it because it is stopped.
func TestStoppedQueryEndsWithinARecord(t *testing.T) {
	s := newSite(t) // no other test may run, because this one looks at all stacks
	s.createTopic("t", 1, "delete")
	s.produce(kgo.Record{Topic: "t", Value: []byte(`{"n":1,"s":""}`)})
	s.run(`SET 'errors.tolerance' = 'all'; CREATE TABLE q AS SELECT n FROM t CROSS JOIN GENERATE_SERIES(1, CAST(n AS BIGINT)) AS g(i)
		WHERE REGEXP_COUNT(s, 'a*b|a') + i = 0`)
	s.awaitEnd("q")
	s.produce(kgo.Record{Topic: "t", Value: fmt.Appendf(nil, `{"n":10000,"s":%q}`, strings.Repeat("a", 3000))})
	harness.Retry(s, func() error {
		stacks := make([]byte, 16<<20)
		if !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("expr.regexpCount")) {
			return errors.New("the query has not begun the record")
		}
		return nil
	})
	s.must(s.call(t.Context(), http.MethodPut, "/connectors/q/pause", nil, nil))
	s.awaitState("q", "PAUSED")
	if p := s.progressOf("q"); p.isAtEnd || p.Skipped > 0 {
		t.Errorf("the record is gone: %+v", p)
	}
}

func TestCancelledStatementEndsWithinItsConstants(t *testing.T) {
	statements, err := syntax.Parse("SELECT CASE WHEN FALSE THEN REGEXP_COUNT(REPEAT('a', 5000), 'a*b|a') END")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := plan.Bind(ctx, statements[0].(*syntax.Select), plan.NewScript(), nil, time.Now()); !errors.Is(err, context.Canceled) {
		t.Errorf("the error is %v", err)
	}
}
