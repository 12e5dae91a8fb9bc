package connector_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/test/harness"
)

// The join compares a million pairs over many transactions, and has no result until the last.
func TestWorkThatIsPutOffCountsAsLag(t *testing.T) {
	t.Parallel()
	const rows = 1000
	plugin := queries.Plugin("test", 1<<30)
	queries.SetLimits(plugin, blocks.Limits{Entries: 64, BlockBytes: 32 << 10})
	s := newSiteWith(t, plugin, nil)
	write := func(topic string, from, before int) {
		var all []kgo.Record
		for n := from; n < before; n++ {
			all = append(all, kgo.Record{Topic: topic, Value: fmt.Appendf(nil, `{"k":1,"n":%d}`, n)})
		}
		s.produce(all...)
	}
	for _, topic := range []string{"a", "b"} {
		s.createTopic(topic, 1, "delete")
		write(topic, 0, rows)
	}
	s.run(fmt.Sprintf("CREATE TABLE pairs AS SELECT b.n FROM a JOIN b ON a.k = b.k AND a.n + 1 + MOD(b.n + 1, %d) * %[1]d = %[1]d", rows))
	s.awaitEnd("pairs")
	if got := s.values("pairs", false); !slices.Equal(got, []string{`{"n":999}`}) {
		t.Errorf("without a lag, the query has written %v", got)
	}

	write("b", rows, 2*rows)
	var read outcome
	harness.Retry(s, func() error {
		if read = s.try("SELECT n FROM pairs ORDER BY n"); len(read.warnings) > 0 {
			return fmt.Errorf("the query is behind: %v", read.warnings)
		}
		return read.err
	})
	if !slices.Equal(read.rows, []string{`{"n":999}`, `{"n":1999}`}) {
		t.Errorf("a one-off query without a warning has read %v", read.rows)
	}
}
