package connector_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/test/harness"
)

// internalTopics returns those of a query whose names end with some text.
func (s *site) internalTopics(query, suffix string) (names []string) {
	topics, err := s.cluster.Admin().FreshTopics(s.Context())
	s.must(err)
	application := s.configOf(query)[wire.QueryApplicationOption]
	for _, topic := range topics {
		if strings.HasPrefix(topic.Name, application) && strings.HasSuffix(topic.Name, suffix) {
			names = append(names, topic.Name)
		}
	}
	return names
}

// liveEntries counts what compaction would leave of a query's changelogs.
func (s *site) liveEntries(query string) (count int) {
	for _, topic := range s.internalTopics(query, "-changelog") {
		live := map[string]bool{}
		for _, r := range s.records(topic) {
			key := fmt.Sprint(r.Partition, r.Key)
			if live[key] = true; r.Value == nil {
				delete(live, key)
			}
		}
		count += len(live)
	}
	return count
}

func (s *site) awaitEntries(query string, most int) {
	s.Helper()
	harness.Retry(s, func() error {
		if count := s.liveEntries(query); count > most {
			return fmt.Errorf("the changelogs have %d live entries, want at most %d", count, most)
		}
		return nil
	})
}

const cartsAsTable = "CREATE TEMPORARY TABLE carts (shop BIGINT) WITH ('read' = 'table');"

func cart(partition int32, key string, isDeleted bool, at time.Time) kgo.Record {
	r := kgo.Record{Topic: "carts", Partition: partition, Key: []byte(key), Timestamp: at}
	if !isDeleted {
		r.Value = []byte(`{"shop":1}`)
	}
	return r
}

func newSiteKeepingDeletions(t *testing.T, wait time.Duration) *site {
	plugin := pluginWaiting(100 * time.Millisecond)
	queries.SetVersionWait(plugin, wait)
	s := newSiteWith(t, plugin, nil)
	s.createTopic("carts", 2, "compact")
	return s
}

func TestGrowthOfStateWithDeletedKeys(t *testing.T) {
	const live = 100
	for name, selection := range map[string]string{
		"grouping": "SELECT shop, COUNT(*) AS n FROM carts GROUP BY shop",
		"filter":   "SELECT shop FROM carts",
		"lookup":   "SELECT c.shop FROM visits v JOIN carts c ON c._key = v.cart",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSiteKeepingDeletions(t, 100*time.Millisecond)
			for i := range int32(live) {
				s.produce(cart(i%2, fmt.Sprint("live", i), false, time.Now()))
			}
			s.createTopic("visits", 1, "delete")
			s.produce(kgo.Record{Topic: "visits", Value: []byte(`{"cart":"live1"}`)})
			s.run(cartsAsTable + "CREATE TABLE q AS " + selection)
			s.awaitEnd("q")
			want, entries := s.values("q", true), s.liveEntries("q")
			for _, keys := range []int32{1000, 10_000} {
				var churn []kgo.Record
				for i := range keys {
					key := fmt.Sprint(keys, "-", i)
					churn = append(churn, cart(i%2, key, false, time.Now()), cart(i%2, key, true, time.Now()))
				}
				s.produce(churn...)
				s.awaitEnd("q")
				s.awaitEntries("q", entries+live/2)
				s.awaitValues("the rows differ", want, func() []string { return s.values("q", true) })
			}
		})
	}
}

// The older version is in the topic all along, but behind a transaction that is open.
func TestDeletionOutlastsAnOlderVersionOnItsWay(t *testing.T) {
	for name, c := range map[string]struct{ selection, want string }{
		"grouping": {"SELECT shop, COUNT(*) AS n FROM carts GROUP BY shop", `{"shop":1,"n":2}`},
		"copy":     {"SELECT _key AS k FROM carts", `{"k":"first"} {"k":"last"}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const wait = 50 * time.Millisecond
			s := newSiteKeepingDeletions(t, wait)
			s.produce(cart(0, "first", false, worldStart))
			s.run(cartsAsTable + "CREATE TABLE q WITH ('partitions' = '1') AS " + c.selection)
			s.awaitEnd("q")
			before := s.liveEntries("q")

			writer, err := kgo.NewClient(append(s.cluster.Client.Opts(), kgo.TransactionalID("slow"))...)
			s.must(err)
			defer writer.Close()
			s.must(writer.BeginTransaction())
			older := cart(1, "gone", false, worldStart)
			s.must(writer.ProduceSync(t.Context(), &older).FirstErr())
			s.produce(cart(0, "gone", true, worldStart.Add(time.Second)))
			harness.Retry(s, func() error {
				if s.liveEntries("q") <= before {
					return fmt.Errorf("the query has no mark of the deletion")
				}
				return nil
			})
			time.Sleep(40 * wait) // for a sweep that must not happen
			s.must(writer.EndTransaction(t.Context(), kgo.TryCommit))
			s.produce(cart(1, "last", false, worldStart))
			s.awaitEnd("q")
			if got := strings.Join(s.values("q", true), " "); got != c.want {
				t.Errorf("the rows are %v, want %s", got, c.want)
			}
		})
	}
}

// Two devices write to each side every 20 minutes. A third writes to one side.
func TestGrowthOfAJoinWithTheHoursOfABusyKey(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("a", 1, "delete")
	s.createTopic("b", 1, "delete")
	write := func(turn int) {
		row := func(topic string, device int) kgo.Record {
			return kgo.Record{Topic: topic, Value: fmt.Appendf(nil, `{"d":%d,"turn":%d}`, device, turn), Timestamp: worldStart.Add(time.Duration(turn) * 20 * time.Minute)}
		}
		s.produce(row("a", 1), row("a", 2), row("a", 3), row("b", 1), row("b", 2))
	}
	write(0)
	s.run("SET 'table.exec.state.ttl' = '1 h'; CREATE TABLE q AS SELECT a.d, a.turn AS l, b.turn AS r FROM a JOIN b ON a.d = b.d")
	const turns, mostEntries = 24, 60
	var want []string
	for turn := range turns {
		for other := max(turn-2, 0); other <= min(turn+2, turns-1); other++ {
			want = append(want, fmt.Sprintf(`{"d":1,"l":%d,"r":%d}`, turn, other), fmt.Sprintf(`{"d":2,"l":%d,"r":%d}`, turn, other))
		}
		if turn > 0 {
			write(turn)
			s.awaitEnd("q") // so that each row has its own entry
		}
	}
	s.awaitValues("the pairs differ", slices.Sorted(slices.Values(want)), func() []string { return s.values("q", false) })
	s.awaitEntries("q", mostEntries)
}

func TestGrowthOfInternalRecordsWithThePartitions(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	perRecord := func(partitions int32, options string) int {
		name := fmt.Sprint("q", partitions, "_", len(options))
		s.createTopic(name+"_in", partitions, "delete")
		var all []kgo.Record
		for partition := range partitions {
			all = append(all, kgo.Record{Topic: name + "_in", Partition: partition, Value: fmt.Appendf(nil, `{"k":%d}`, partition), Timestamp: worldStart})
		}
		s.produce(all...)
		s.run(fmt.Sprintf("CREATE TEMPORARY TABLE %[1]s_in (WATERMARK FOR _timestamp AS _timestamp);"+
			"CREATE TABLE %[1]s WITH ('partitions' = '%d'%s) AS SELECT COUNT(*) OVER (PARTITION BY k ORDER BY _timestamp) AS n FROM %[1]s_in",
			name, partitions, options))
		s.awaitEnd(name)
		topics, err := s.cluster.Admin().Topics(t.Context(), name)
		if s.must(err); len(topics[0].Partitions) != int(partitions) {
			t.Errorf("the output has %d partitions, want %d", len(topics[0].Partitions), partitions)
		}
		records := 0
		for _, topic := range s.internalTopics(name, "-repartition") {
			records += len(s.records(topic))
		}
		return records / int(partitions)
	}
	few, many, asked := perRecord(16, ""), perRecord(256, ""), perRecord(16, ", 'internal.partitions' = '40'")
	if few == 0 || many > few*3/2 || asked < 2*few {
		t.Errorf("a record gives %d internal ones with 16 partitions, %d with 256, and %d with 40 internal partitions", few, many, asked)
	}
}
