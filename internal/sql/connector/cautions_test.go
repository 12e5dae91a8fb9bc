package connector_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Case files cannot show this, because they allow further notices.
func TestCreationSaysWhichStateGrows(t *testing.T) {
	t.Parallel()
	r := &caseRun{site: newSite(t)}
	r.topic(parseStep("topic t cleanup.policy=compact", 0))
	r.topic(parseStep("topic a", 0))
	r.topic(parseStep("topic b", 0))
	for _, topic := range []string{"t", "a", "b"} {
		r.produce(kgo.Record{Topic: topic, Key: []byte("1"), Value: []byte(`{"id":1,"v":1}`)})
	}
	const (
		join    = "the step joined-1 grows with %s, because it keeps all rows of both sides for ever"
		windows = "(SELECT * FROM TUMBLE(TABLE %s, DESCRIPTOR(_timestamp), INTERVAL '1' MINUTE))"
		first   = " QUALIFY ROW_NUMBER() OVER (%s ORDER BY v) = 1"
	)
	twoWindows := fmt.Sprintf("SELECT id FROM "+windows+" a JOIN "+windows+" b USING ", "a", "b")
	for i, c := range []struct {
		query string
		want  []string
	}{
		{"SELECT id FROM a JOIN b USING (id)", []string{fmt.Sprintf(join, "a and b")}},
		{"SELECT id FROM t JOIN b USING (id)", []string{fmt.Sprintf(join, "b")}},
		{twoWindows + "(id, window_start)", []string{fmt.Sprintf(join, "a and b")}},
		{"SELECT id FROM a" + fmt.Sprintf(first, "PARTITION BY id"),
			[]string{"the step rank-1 grows with a, because it keeps the first rows of each partition for ever"}},
		{"SELECT n, COUNT(*) AS ids FROM (SELECT COUNT(*) AS n FROM a GROUP BY id) GROUP BY n",
			[]string{"GROUP BY without a window keeps each group for ever", "the step totals-1 grows with a, because it keeps each group for ever"}},

		{query: "SELECT id FROM a JOIN t USING (id)"},
		{query: "SELECT x.v, MAX(y.v) AS most FROM t x JOIN t y USING (id) GROUP BY x.v"},
		{query: twoWindows + "(id, window_end)"},
		{query: "SELECT id FROM a" + fmt.Sprintf(first, "")},
	} {
		o := r.try(fmt.Sprintf("CREATE TABLE out%d AS %s", i, c.query))
		cautions := slices.DeleteFunc(o.notices, func(notice string) bool { return strings.HasPrefix(notice, "started the query") })
		if o.err != nil || o.warnings != nil || !slices.EqualFunc(cautions, c.want, strings.HasPrefix) {
			t.Errorf("%s gives %v, the warnings %q and the notices %q, want %q", c.query, o.err, o.warnings, cautions, c.want)
		}
		r.run(fmt.Sprint("DROP QUERY out", i))
	}
}
