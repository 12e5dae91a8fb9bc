package connector_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/test/harness"
)

// The key 1 expires between its second and its third row. The key 2 only moves the time.
func TestKeysStartAnewOnceTheyHaveExpired(t *testing.T) {
	for name, c := range map[string]struct {
		selection string
		folds     bool
		want      []string
	}{
		"group": {"SELECT k, COUNT(DISTINCT v) AS n FROM t GROUP BY k HAVING k = 1", true, []string{`{"k":1,"n":1}`}},
		"join": {"SELECT a.v, b.v AS w FROM t a JOIN t b ON a.k = b.k AND a.v >= b.v WHERE a.v + b.v > 0", false,
			[]string{`{"v":8,"w":8}`, `{"v":8,"w":8}`, `{"v":9,"w":8}`, `{"v":9,"w":9}`}},
		"top": {"SELECT v FROM t QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY v DESC) = 1 AND v > 0", true, []string{`{"v":8}`}},
		"over": {"SELECT SUM(v) OVER w AS s FROM t WINDOW w AS (PARTITION BY k ORDER BY _timestamp) QUALIFY s > 0", false,
			[]string{`{"s":17}`, `{"s":8}`, `{"s":9}`}},
		"pattern": {"SELECT p FROM t MATCH_RECOGNIZE (PARTITION BY k ORDER BY _timestamp MEASURES PREV(v) AS p PATTERN (a) WITHIN INTERVAL '1' SECOND " +
			"DEFINE a AS v = 8)", false, []string{`{"p":9}`, `{"p":null}`}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.createTopic("t", 1, "delete")
			write := func(second, k, v int) {
				s.produce(kgo.Record{Topic: "t", Value: fmt.Appendf(nil, `{"k":%d,"v":%d}`, k, v), Timestamp: worldStart.Add(time.Duration(second) * time.Second)})
			}
			write(0, 1, 9)
			s.run("SET 'table.exec.state.ttl' = '1 min'; CREATE TEMPORARY TABLE t (WATERMARK FOR _timestamp AS _timestamp - INTERVAL '0' SECOND);" +
				"CREATE TABLE q AS " + c.selection)
			write(58, 2, 0)
			s.awaitEnd("q")
			write(59, 1, 8)
			write(117, 2, 0)
			s.awaitEnd("q")
			write(120, 2, 0)
			harness.Retry(s, func() error {
				if expired := s.progressOf("q").Expired; expired != 1 {
					return fmt.Errorf("%d keys have expired", expired)
				}
				return nil
			})
			write(121, 1, 8)
			write(122, 2, 0)
			s.awaitValues("the rows differ", slices.Sorted(slices.Values(c.want)), func() []string { return s.values("q", c.folds) })
		})
	}
}

// writeHours writes a record for each of some hours, with that as its key k.
func (s *site) writeHours(topic string, from, before int) {
	var all []kgo.Record
	for k := from; k < before; k++ {
		all = append(all, kgo.Record{Topic: topic, Value: fmt.Appendf(nil, `{"k":%d}`, k), Timestamp: worldStart.Add(time.Duration(k) * time.Hour)})
	}
	s.produce(all...)
}

func TestJoinKeepsItsRowsForTheSideThatIsBackfilledLater(t *testing.T) {
	t.Parallel()
	const hours = 20
	s := newSite(t)
	for _, topic := range []string{"a", "b"} {
		s.createTopic(topic, 1, "delete")
		s.writeHours(topic, 0, 1)
	}
	s.run("SET 'table.exec.state.ttl' = '1 h'; CREATE TABLE q WITH ('partitions' = '1') AS SELECT a.k FROM a JOIN b ON a.k = b.k")
	for _, topic := range []string{"a", "b"} {
		s.writeHours(topic, 1, hours)
		s.awaitEnd("q")
	}
	if pairs := s.values("q", false); len(pairs) != hours {
		t.Errorf("the pairs are %v, want %d", pairs, hours)
	}
	s.statusThat("q", func(status host.QueryStatus) bool { return status.Expired >= hours-2 })
}

// Both sides have been quiet for longer than the idle timeout when their records come.
func TestJoinKeepsItsRowsForTheResultsOfAPausedQuery(t *testing.T) {
	t.Parallel()
	const hours, timeout = 20, 200 * time.Millisecond
	s := newSite(t)
	for _, topic := range []string{"a", "b"} {
		s.createTopic(topic, 1, "delete")
		s.writeHours(topic, 0, 1)
	}
	s.run("CREATE TABLE copied AS SELECT k FROM b")
	s.run(fmt.Sprintf("SET 'table.exec.state.ttl' = '1 h'; SET 'table.exec.source.idle-timeout' = '%d ms';"+
		"CREATE TABLE q WITH ('partitions' = '1') AS SELECT a.k FROM a JOIN copied c ON a.k = c.k", timeout.Milliseconds()))
	s.awaitRows("q", `{"k":0}`)
	s.run("PAUSE QUERY copied")
	s.awaitState("copied", "PAUSED")
	time.Sleep(2 * timeout)
	s.writeHours("b", 1, hours)
	s.writeHours("a", 1, hours)
	s.awaitEnd("q")
	time.Sleep(10 * timeout) // for an expiry that must not happen
	s.run("RESUME QUERY copied")
	s.awaitEnd("copied")
	s.awaitEnd("q")
	if pairs := s.values("q", false); len(pairs) != hours {
		t.Errorf("the pairs are %v, want %d", pairs, hours)
	}

	s.writeHours("a", hours, 3*hours) // the other side stays quiet
	s.statusThat("q", func(status host.QueryStatus) bool { return status.Expired >= 2*hours })
}
