package connector_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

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
			if !strings.HasPrefix(o.warnings[0], "totals may be incomplete, because the query ") {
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
