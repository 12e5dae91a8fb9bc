package connector_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	queryCount = flag.Int("queries", 20, "how many generated queries to compare with their one-off results")
	firstSeed  = flag.Uint64("seed", 1, "the seed of the first ten")
	allRevise  = flag.Bool("revising", false, "give each generated query an operator that revises its results, and not only every other one")
	allInOrder = flag.Bool("sequences", false, "give each generated query OVER, a deduplication, a pattern or UNNEST, and not only every third one")
	unordered  = flag.Bool("unordered", false, "leave out the step that orders the results of generated queries, so that some fail")
)

const queriesPerWorld = 10

// Odd seeds run on a backlog, and even ones live. Each query is restarted while it works, and some lose a transaction. Three
// seeds in four have tiny batches.
func TestResultsAreThoseOfOneOffQueries(t *testing.T) {
	for world := range uint64(*queryCount / queriesPerWorld) {
		seed := *firstSeed + world
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			plugin, k := queries.Plugin("test", 16<<30), &killer{}
			queries.SetMissWait(plugin, 100*time.Millisecond)
			queries.CacheEagerly(plugin)
			if seed%8 < 6 {
				queries.SetLimits(plugin, blocks.Limits{Entries: 2, BlockBytes: 64})
			}
			if *unordered {
				queries.OmitOrdering(plugin)
			}
			s := newSiteWith(t, plugin, k.dial, gregortest.With("log.cleaner.backoff.ms", "100"))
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

func createWorld(s *site) {
	s.createTopic("dims", 2, "compact")
	for topic, policy := range map[string]string{"events": "delete", "others": "delete", "rates": "compact", "stock": "compact",
		objectKeys: "compact", declaredKey: "compact", keylessRows: "delete"} {
		s.createTopic(topic, 3, policy)
	}
	eager := map[string]*string{"cleanup.policy": new("compact"), "segment.ms": new("100"), "min.cleanable.dirty.ratio": new("0")}
	_, err := kadm.NewClient(s.cluster.Client).CreateTopic(s.Context(), 3, 1, eager, plainKeys)
	s.must(err)
}

// chooseQueries tries them as one-off queries on a copy of the whole world, since an empty result proves little. The first two have many
// rows. One that fails is chosen too, and then reported.
func chooseQueries(t *testing.T, g generator, declarations string, records []kgo.Record) (chosen []generated) {
	rehearsal := newSite(t)
	createWorld(rehearsal)
	rehearsal.produce(records...)
	for len(chosen) < queriesPerWorld {
		q, fewest := g.query(*allRevise || len(chosen)%2 == 1, *allInOrder || len(chosen)%3 == 2), 1
		if len(chosen) < 2 {
			fewest = 5 * queriesPerWorld
		}
		q.views = declarations + q.views
		if answer := rehearsal.try(q.views + q.selection); answer.err != nil || len(q.final(answer.rows)) >= fewest {
			chosen = append(chosen, q)
		}
	}
	return chosen
}

func compareWorld(s *site, g generator, isLive bool) {
	createWorld(s)
	dims, history, steps, declarations := g.dims(), g.history(), g.withChanges(g.steps()), g.declarations()
	chosen := chooseQueries(s.T, g, declarations, slices.Concat(dims, history, slices.Concat(steps...)))
	s.produce(dims...)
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
	backlog := append(history, slices.Concat(steps[:existing]...)...)
	s.produce(backlog...)
	s.awaitCompaction(plainKeys, backlog)
	var all []*trial
	for i := range chosen {
		q := &trial{site: s, generated: chosen[i], name: fmt.Sprint("q", i)}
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
	compareAll(s, all)
}

func compareAll(s *site, all []*trial) {
	var rows atomic.Int64
	var comparisons sync.WaitGroup
	for _, q := range all {
		comparisons.Go(func() { rows.Add(int64(q.compare())) })
	}
	comparisons.Wait()
	if s.Logf("%d queries have %d rows", len(all), rows.Load()); int(rows.Load()) < 10*len(all) {
		s.Error("the queries have too few results to prove much")
	}
}

// trial is a generated query that runs.
type trial struct {
	*site
	generated
	name      string
	hasFailed bool

	forbidsWarnings bool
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

// await waits until the query has committed all its input, and its settled output passes a check, which may be nil.
func (q *trial) await(check func() error) {
	if q.hasFailed {
		return
	}
	limit := *patience
	if q.Failed() { // the queries have had their time
		limit /= 4
	}
	err := harness.Await(q.Context(), limit, func() error {
		p := q.progressOf(q.name)
		if q.forbidsWarnings && len(p.Warnings) > 0 {
			return harness.Permanent(fmt.Errorf("the query warns: %q", p.Warnings))
		} else if check == nil {
			return p.checkIdle()
		}
		return q.whileSettled(q.name, check)
	})
	if err != nil {
		q.fail(err)
	}
}

// compare returns how many rows the one-off query has.
func (q *trial) compare() int {
	answer := q.try(q.views + q.selection)
	if answer.err != nil && !q.hasFailed {
		q.fail(fmt.Errorf("as a one-off query: %w", answer.err))
	}
	want := q.final(slices.Sorted(slices.Values(answer.rows)))
	q.await(func() error {
		folds := q.isUpdating && (!q.mayAppend || q.isCompacted(q.name))
		return compareValues("its rows differ", q.final(q.values(q.name, folds)), want)
	})
	return len(want)
}
