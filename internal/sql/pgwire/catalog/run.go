package catalog

// A statement needs the list of topics, and samples of some, and only running it shows which. Fetching them from inside SQLite would
// hold one of the two engines for as long as a broker takes. So an attempt only notes what it misses, and stops. The run fetches that
// without an engine, and tries again. Each attempt may note as many topics as all before it, so n samples need log n attempts, and a
// LIMIT takes at most twice the samples that it needs.

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// errIncomplete ends an attempt that misses something.
var errIncomplete = errors.New("the catalog is incomplete")

// run is one execution of a statement.
type run struct {
	*Statement
	session   Session
	arguments []value.Value

	relations *relations          // nil until the topics have been listed
	samples   map[string][]column // by topic
	unsampled []error
	indexes   map[indexKey]map[driver.Value][]row
	rows      map[*table][]row
	patterns  map[[2]string]*regexp.Regexp

	attempt
}

type attempt struct {
	ctx           context.Context
	err           error // of a function or a table, which SQLite would reduce to text
	missesTopics  bool
	missedSamples map[string]bool
	undo          []func() // for its changes of settings
}

func (r *run) complete(ctx context.Context) ([][]value.Value, error) {
	r.indexes, r.rows = map[indexKey]map[driver.Value][]row{}, map[*table][]row{}
	for {
		r.attempt = attempt{missedSamples: map[string]bool{}}
		rows, err := execute(ctx, r)
		if !r.missesTopics && len(r.missedSamples) == 0 {
			r.warnOfUnsampled()
			return rows, err
		}
		for _, undo := range slices.Backward(r.undo) {
			undo()
		}
		if err := r.fetchMissed(ctx); err != nil {
			return nil, err
		}
	}
}

func (r *run) fetchMissed(ctx context.Context) error {
	if r.missesTopics {
		topics, err := r.session.Topics(ctx)
		if err != nil {
			return err
		}
		r.relations = relationsOf(topics)
	}
	for topic := range r.missedSamples { // any order
		sampled, err := r.session.Columns(ctx, topic)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		} else if err != nil {
			r.unsampled = append(r.unsampled, fmt.Errorf("the catalog has no columns for the topic %s: %w", topic, err))
		}
		columns := make([]column, len(sampled))
		for i, c := range sampled {
			columns[i] = column{c.Name, kindOf(c.OID).orText(), c.Modifier}
		}
		r.samples[topic] = columns
	}
	return nil
}

func (r *run) warnOfUnsampled() {
	if len(r.unsampled) > 0 {
		r.session.Warn(r.unsampled[0].Error())
	}
	if len(r.unsampled) > 1 {
		r.session.Warn(fmt.Sprintf("the catalog has no columns for %d topics in all", len(r.unsampled)))
	}
}

// guard runs a step of a function or a table, which fails by panicking with an error. A panic must not pass through SQLite's frames.
func (r *run) guard(step func()) (err error) {
	defer func() {
		switch failure := recover().(type) {
		case nil:
			return
		case error:
			err = failure
		default:
			err = fmt.Errorf("internal error in the catalog: %v", failure)
		}
		r.err = err
	}()
	if err := context.Cause(r.ctx); err != nil {
		panic(err)
	}
	step()
	return nil
}

// all returns the relations, or ends the attempt.
func (r *run) all() *relations {
	if r.relations == nil {
		r.missesTopics = true
		panic(errIncomplete)
	}
	return r.relations
}

// columnsOf gives a topic no columns in an attempt that misses its sample.
func (r *run) columnsOf(t *table) []column {
	if t.schema != "public" {
		return t.columns
	}
	columns, isSampled := r.samples[t.name]
	if !isSampled {
		if r.missedSamples[t.name] = true; len(r.missedSamples) >= len(r.samples) {
			panic(errIncomplete)
		}
	}
	return columns
}
