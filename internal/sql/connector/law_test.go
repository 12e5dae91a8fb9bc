package connector_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	undeclaredCount = flag.Int("undeclared", 10, "how many generated queries without declarations to compare with their one-off results")
	without         = flag.String("without", "", "parking or corrections: leave that out of those queries, so that some fail")
)

// The queries declare no time. Records are up to 20 minutes out of order, and worse things happen to them; see suffer. The table dims is
// written by a query, which is paused while the first records need its rows.
func TestUndeclaredQueriesEqualTheirSelects(t *testing.T) {
	for world := range uint64(*undeclaredCount / queriesPerWorld) {
		seed := *firstSeed + world
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			plugin, k := queries.Plugin("test", 16<<30), &killer{}
			if seed%4 < 3 {
				queries.SetLimits(plugin, blocks.Limits{Entries: 2, BlockBytes: 64})
			}
			queries.SetMissWait(plugin, quietTime)
			queries.CacheEagerly(plugin)
			switch *without {
			case "parking":
				queries.OmitParking(plugin)
			case "corrections":
				queries.OmitCorrections(plugin)
			}
			s := newSiteWith(t, plugin, k.dial, gregortest.With("log.cleaner.backoff.ms", "100"))
			k.client = s.cluster.Client
			compareUndeclared(s, generator{rand.New(rand.NewPCG(seed, 1)), worldStart})
			if k.kills.Load() == 0 {
				t.Error("no task was killed")
			}
		})
	}
}

// undeclaredSettings has the keys that records do not show. A short idle timeout lets each outage pass it.
func undeclaredSettings() string {
	text := "SET 'table.exec.source.idle-timeout' = '200 ms';\n"
	for _, topic := range []string{declaredKey, keylessRows} {
		text += fmt.Sprintf("CREATE TEMPORARY TABLE %s (PRIMARY KEY (id));\n", topic)
	}
	return text
}

// lateDims returns a row for each key but one. None changes, since a lookup joins the row that it finds.
func (g generator) lateDims(topic string) (all []kgo.Record) {
	for _, id := range g.Perm(6)[:5] {
		value := fmt.Appendf(nil, `{"id":%d,"label":"%s","weight":%d}`, id, g.pick("red", "grün", "青"), g.IntN(5))
		all = append(all, kgo.Record{Topic: topic, Partition: int32(id % 2), Key: fmt.Append(nil, id), Value: value})
	}
	return all
}

// chooseUndeclared leaves out the queries that are refused for the lack of a WATERMARK. Each third has a window, and each third joins dims.
func chooseUndeclared(t *testing.T, g generator, records []kgo.Record) (chosen []generated) {
	rehearsal := newSite(t)
	createWorld(rehearsal)
	rehearsal.produce(records...)
	for len(chosen) < queriesPerWorld {
		q := g.query(g.IntN(2) == 0, false)
		text, wanted := q.views+q.selection, []string{"window_end", " dims", ""}[len(chosen)%3]
		if q.views = undeclaredSettings() + q.views; strings.Contains(text, "AS OF") || !strings.Contains(text, wanted) {
			continue
		}
		err := rehearsal.try(q.views + "EXPLAIN CREATE TABLE q AS " + q.selection + q.emit).err
		if err != nil && strings.Contains(err.Error(), "WATERMARK") {
			continue
		}
		if answer := rehearsal.try(q.views + q.selection); answer.err != nil || len(q.final(answer.rows)) > 0 {
			q.isUpdating, q.mayAppend = true, true // the output's policy says which
			chosen = append(chosen, q)
		}
	}
	return chosen
}

func compareUndeclared(s *site, g generator) {
	createWorld(s)
	s.createTopic("origin", 2, "compact")
	dims, history := g.lateDims("origin"), g.history()
	steps := slices.DeleteFunc(g.withChanges(g.steps()), func(step []kgo.Record) bool { return step[0].Topic == "rates" })
	everything := slices.Concat(dims, history, slices.Concat(steps...))
	for i := range dims {
		everything[i].Topic = "dims"
	}
	chosen := chooseUndeclared(s.T, g, everything)

	const firstSteps = 3 // a record in each topic gives it its columns
	first, late := slices.Concat(dims[:1], history, slices.Concat(steps[:firstSteps]...)), []kgo.Record(nil)
	for _, row := range dims[1:] {
		needsRow := func(step []kgo.Record) bool { return slices.Contains(lookedUpKeys(step[0]), string(row.Key)) }
		if slices.ContainsFunc(steps[:firstSteps], needsRow) {
			first = append(first, row)
		} else {
			late = append(late, row)
		}
	}
	s.produce(first...)
	s.run("INSERT INTO dims SELECT * FROM origin")
	s.awaitEnd("dims")
	var all []*trial
	for i := range chosen {
		q := &trial{site: s, generated: chosen[i], name: fmt.Sprint("q", i), forbidsWarnings: true}
		if err := s.try(q.statement()).err; err != nil {
			q.fail(err)
		}
		all = append(all, q)
	}
	awaitAll := func() {
		for _, q := range all {
			q.await(nil)
		}
	}
	awaitAll()
	s.run("PAUSE QUERY dims")
	s.awaitState("dims", "PAUSED")
	s.produce(late...)
	suffer(s, g, steps[firstSteps:], func(turn int) {
		if turn == 0 {
			for _, q := range all {
				q.awaitMisses()
			}
			s.run("RESUME QUERY dims")
		}
		awaitAll()
		all[g.IntN(len(all))].restart()
	})
	s.awaitEnd("dims")
	compareAll(s, all)
}

// lookedUpKeys returns the keys that a generated query can derive from an event's k.
func lookedUpKeys(event kgo.Record) []string {
	var row struct{ K *float64 }
	if json.Unmarshal(event.Value, &row) != nil || row.K == nil {
		return nil
	}
	k := int(*row.K)
	return []string{strconv.Itoa(k), strconv.Itoa(k % 2), strconv.Itoa(k % 3)}
}

// awaitMisses waits until a query has processed its input, or has records that wait for their rows.
func (q *trial) awaitMisses() {
	if !q.hasFailed {
		harness.Retry(q, func() error {
			if p := q.progressOf(q.name); !p.isAtEnd && p.Waiting == 0 && p.failure == "" {
				return fmt.Errorf("%s has the status %+v", q.name, p)
			}
			return nil
		})
	}
}

// suffer writes records in turns, and calls pause after each. In a turn, one partition's producer may be cut off, and another one's
// records may be in a transaction that stays open, after one that is aborted.
func suffer(s *site, g generator, steps [][]kgo.Record, pause func(turn int)) {
	const turnLength = 80
	seeds := s.cluster.Client.OptValue(kgo.SeedBrokers).([]string)
	slow, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("slow"),
		kgo.TransactionTimeout(10*time.Minute), kgo.ProducerLinger(0))
	s.must(err)
	defer slow.Close()
	var delayed []kgo.Record
	for turn, part := range slices.Collect(slices.Chunk(steps, turnLength)) {
		cutTopic, cutPartition := g.pick("events", "others"), int32(g.IntN(3))
		s.must(slow.BeginTransaction())
		s.must(slow.ProduceSync(s.Context(), &kgo.Record{Topic: cutTopic, Value: []byte(`{"k":1,"t":"2025-10-25T10:00:00Z"}`)}).FirstErr())
		s.must(slow.EndTransaction(s.Context(), kgo.TryAbort))
		s.must(slow.BeginTransaction())
		backlog := delayed
		delayed = nil
		for _, r := range slices.Concat(part...) {
			switch isEvent := r.Topic == "events" || r.Topic == "others"; {
			case r.Topic == cutTopic && r.Partition == cutPartition:
				delayed = append(delayed, r)
			case isEvent && turn%2 == 1 && r.Partition == (cutPartition+1)%3:
				s.must(slow.ProduceSync(s.Context(), &r).FirstErr())
			default:
				s.produce(r)
			}
		}
		s.produce(backlog...)
		if turn%2 == 1 {
			time.Sleep(2 * quietTime) // the queries may do what they can without the open transaction
		}
		s.must(slow.EndTransaction(s.Context(), kgo.TryCommit))
		pause(turn)
	}
	s.produce(delayed...)
}
