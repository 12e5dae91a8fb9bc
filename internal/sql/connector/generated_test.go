package connector_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	queryCount = flag.Int("queries", 20, "how many generated queries to compare with their one-off results")
	firstSeed  = flag.Uint64("seed", 1, "the seed of the first ten")
)

const queriesPerWorld = 10

// Odd seeds run on a backlog, and even ones live. Each query is restarted while it works.
func TestResultsAreThoseOfOneOffQueries(t *testing.T) {
	for world := range uint64(*queryCount / queriesPerWorld) {
		seed := *firstSeed + world
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			compareWorld(newSite(t), generator{rand.New(rand.NewPCG(seed, 0))}, seed%2 == 0)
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
	var all []generated
	for i := range queriesPerWorld {
		q := g.query()
		all = append(all, q)
		s.run(fmt.Sprintf("%sCREATE TABLE q%d AS %s%s", declarations, i, q.selection, q.emit))
	}
	restart := func(i int) {
		s.must(s.call(s.Context(), http.MethodPost, fmt.Sprintf("/connectors/q%d/restart?includeTasks=true", i), nil, nil))
	}
	for i := range all {
		if isLive {
			s.awaitEnd(fmt.Sprint("q", i))
		} else {
			restart(i)
		}
	}
	for i, step := range steps[existing:] {
		if s.produce(step...); i%40 == 0 && i/40 < len(all) {
			s.awaitEnd(fmt.Sprint("q", i/40))
			restart((i/40 + 5) % len(all))
		}
	}
	rows := 0
	for i, q := range all {
		name := fmt.Sprint("q", i)
		final := func(rows []string) []string {
			return slices.DeleteFunc(rows, func(row string) bool { return q.isFinal != nil && !q.isFinal(row) })
		}
		want := final(s.run(declarations + q.selection))
		if status := s.awaitEnd(name); status.Late+status.Skipped > 0 {
			s.Errorf("%s%s: %+v", q.selection, q.emit, status)
		}
		s.awaitValues(declarations+q.selection+q.emit, want, func() []string { return final(s.values(name, q.isUpdating)) })
		rows += len(want)
	}
	if s.Logf("%d queries have %d rows", len(all), rows); rows < 10*len(all) {
		s.Error("the queries have too few results to prove much")
	}
}
