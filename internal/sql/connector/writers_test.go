package connector_test

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/render"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/test/harness"
)

const lateWorkers = "the workers have not said in time"

func TestASelectWarnsIfItCannotCheckTheQueries(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("flights", 1, "delete")
	s.produce(kgo.Record{Topic: "flights", Value: []byte(`{"origin":1}`)})
	warningsOf := func(topic string) (warnings []string) {
		warn := func(text string) { warnings = append(warnings, text) }
		session := sql.NewSession(new(*s.cluster), scan.Options{Workers: 1, Memory: 1 << 24, Progress: new(scan.Progress), Warn: warn})
		session.EnableQueries(sql.Queries{Connect: func(ctx context.Context, _, _ string, _, _ any) error {
			<-ctx.Done()
			return ctx.Err()
		}})
		session.Text = "SELECT * FROM " + topic
		statements, err := syntax.Parse(session.Text)
		s.must(err)
		s.must(session.Run(t.Context(), statements[0], render.JSON(io.Discard)))
		return warnings
	}
	if warnings := warningsOf("flights"); warnings != nil {
		t.Errorf("without any query: %q", warnings)
	}
	s.run("CREATE TABLE kept AS SELECT origin FROM flights")
	s.awaitEnd("kept")
	harness.Retry(s, func() error { // the client can remember the earlier topics
		if warnings := warningsOf("kept"); len(warnings) != 1 || !strings.Contains(warnings[0], lateWorkers) {
			return fmt.Errorf("with a query: %q", warnings)
		}
		return nil
	})
}

// The SELECT follows the queries' creation at once, so it either waits long enough, or warns.
func TestASelectOnResultsIsCompleteOrWarns(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("flights", 2, "delete")
	var flights []kgo.Record
	for i := range 20_000 {
		flights = append(flights, kgo.Record{Topic: "flights", Partition: int32(i % 2), Value: fmt.Appendf(nil, `{"origin":%d}`, i%52)})
	}
	s.produce(flights...)
	s.run("CREATE TABLE kept AS SELECT origin FROM flights; CREATE TABLE totals AS SELECT origin, COUNT(*) AS n FROM kept GROUP BY origin")
	harness.Retry(s, func() error {
		o := s.try("SELECT COUNT(*) AS origins, SUM(n) AS n FROM totals")
		if s.must(o.err); len(o.warnings) > 0 {
			if !strings.HasPrefix(o.warnings[0], "totals may be incomplete, because the query ") && !strings.Contains(o.warnings[0], lateWorkers) {
				t.Fatal(o.warnings)
			}
			return fmt.Errorf("it still warns: %s", o.warnings)
		}
		if !slices.Equal(o.rows, []string{`{"origins":52,"n":20000}`}) {
			t.Fatalf("got %s without a warning", o.rows)
		}
		return nil
	})
}
