package connector_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	queryCount = flag.Int("queries", 20, "how many generated queries to compare with their one-off results")
	firstSeed  = flag.Uint64("seed", 1, "the seed of the first ten")
)

const (
	queriesPerWorld = 10
	longestWait     = 30 * time.Second
)

// Odd seeds run on a backlog, and even ones live. Each query is restarted while it works, and some lose a transaction. Three
// seeds in four have tiny batches.
func TestResultsAreThoseOfOneOffQueries(t *testing.T) {
	for world := range uint64(*queryCount / queriesPerWorld) {
		seed := *firstSeed + world
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			plugin, k := queries.Plugin("test", 16<<30), &killer{}
			if seed%8 < 6 {
				queries.SetLimits(plugin, blocks.Limits{Entries: 2, BlockBytes: 64})
			}
			s := newSiteWith(t, plugin, k.dial)
			k.client = s.cluster.Client
			g := generator{rand.New(rand.NewPCG(seed, 0)), worldStart}
			if seed%3 == 0 {
				g.start = springStart
			}
			compareWorld(s, g, seed%2 == 0)
			if t.Logf("%d kills", k.kills.Load()); k.kills.Load() == 0 {
				t.Error("no task was killed")
			}
		})
	}
}

func compareWorld(s *site, g generator, isLive bool) {
	s.createTopic("dims", 2, "compact")
	for topic, policy := range map[string]string{"events": "delete", "others": "delete", "rates": "compact", "stock": "compact"} {
		s.createTopic(topic, 3, policy)
	}
	s.produce(g.dims()...)
	steps, declarations := g.steps(), g.declarations()
	// Nothing waits for a version that has not been written, so all rates come first.
	isRate := func(step []kgo.Record) bool { return step[0].Topic == "rates" }
	for _, step := range steps {
		if isRate(step) {
			s.produce(step...)
		}
	}
	steps = slices.DeleteFunc(steps, isRate)
	existing := len(steps)
	if isLive {
		existing = 3 // a record in each topic gives it its columns
	}
	s.produce(slices.Concat(steps[:existing]...)...)
	var all []*trial
	for i := range queriesPerWorld {
		q := &trial{site: s, generated: g.query(), name: fmt.Sprint("q", i)}
		q.views = declarations + q.views
		if err := s.try(q.statement()).err; err != nil {
			q.fail(err)
		}
		all = append(all, q)
	}
	for _, q := range all {
		if isLive {
			q.await(nil)
		} else {
			q.restart()
		}
	}
	for i, step := range steps[existing:] {
		if s.produce(step...); i%40 == 0 && i/40 < len(all) {
			all[i/40].await(nil)
			all[(i/40+5)%len(all)].restart()
		}
	}
	rows := 0
	for _, q := range all {
		rows += q.compare()
	}
	if s.Logf("%d queries have %d rows", len(all), rows); rows < 10*len(all) {
		s.Error("the queries have too few results to prove much")
	}
}

// trial is a generated query that runs.
type trial struct {
	*site
	generated
	name      string
	hasFailed bool
}

func (q *trial) statement() string {
	return fmt.Sprintf("%sCREATE TABLE %s AS %s%s", q.views, q.name, q.selection, q.emit)
}

func (q *trial) fail(err error) {
	q.hasFailed = true
	q.Errorf("%s\n%v", q.statement(), err)
}

func (q *trial) restart() {
	if !q.hasFailed {
		q.must(q.call(q.Context(), http.MethodPost, "/connectors/"+q.name+"/restart?includeTasks=true", nil, nil))
	}
}

// await waits until the query has committed all its input, and passes a check, which may be nil.
func (q *trial) await(check func() error) {
	if q.hasFailed {
		return
	}
	limit := min(*patience, longestWait)
	if q.Failed() { // the queries have had their time
		limit /= 4
	}
	err := harness.Await(q.Context(), limit, func() error {
		switch p := q.progressOf(q.name); {
		case p.failure != "" || p.Late+p.Skipped > 0:
			return harness.Permanent(fmt.Errorf("the status is %+v", p))
		case !p.isAtEnd:
			return fmt.Errorf("the query has a lag, and the status %+v", p)
		case check != nil:
			return check()
		}
		return nil
	})
	if err != nil {
		q.fail(err)
	}
}

// compare returns how many rows the one-off query has.
func (q *trial) compare() int {
	final := func(rows []string) []string {
		return slices.DeleteFunc(rows, func(row string) bool { return q.isFinal != nil && !q.isFinal(row) })
	}
	answer := q.try(q.views + q.selection)
	if answer.err != nil && !q.hasFailed {
		q.fail(fmt.Errorf("as a one-off query: %w", answer.err))
	}
	want := final(slices.Sorted(slices.Values(answer.rows)))
	q.await(func() error { return compareValues("its rows differ", final(q.values(q.name, q.isUpdating)), want) })
	return len(want)
}
