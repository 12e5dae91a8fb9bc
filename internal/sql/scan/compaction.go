package scan

// The cleaner can remove a record that a scan has yet to reach, in favor of one beyond the scan's ends. The key would then be missing,
// or have an older row. So a table with holes is read on to its present ends, where the replacements are. The same can happen to
// those records, and so it repeats.
//
// A further read of the table goes up to the same ends. If it finds as many records, the cleaner has removed none, and both see one state.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const (
	// maxCatchUps ends the scan of a table whose writes never pause.
	maxCatchUps = 4
	// shortCatchUp is taken as too little time to replace a record, close the segment of the replacement, and clean that.
	// The holes of such a pass are harmless. Every transaction leaves one.
	shortCatchUp = time.Second
)

// tableRecords is like records, and also visits the records that may have replaced some of them during the scan.
func (r *run) tableRecords(ctx context.Context, of *reading, visit func(*worker, *tables.Record) error) error {
	ranges, whole := of.ranges, slices.Clone(of.ranges)
	expected, total := cmp.Or(of.visited, browse.Length(ranges)), int64(0)
	var located time.Time
	for catchUps := 0; ; catchUps++ {
		visited, err := r.pass(ctx, of, ranges, visit)
		if err != nil {
			return err
		}
		for i := range ranges {
			whole[i].To = ranges[i].To
		}
		total += visited
		wasShort := catchUps > 0 && time.Since(located) < shortCatchUp
		if hasHoles := visited < expected; !hasHoles || wasShort {
			break
		}
		located = time.Now()
		if ranges, err = r.replacements(ctx, of.topic, ranges); err != nil {
			return err
		}
		if expected = browse.Length(ranges); expected == 0 {
			break
		} else if catchUps == maxCatchUps {
			return fmt.Errorf("rows of %s may be missing or outdated, because the query could not catch up with its writes, "+
				"and compaction may have removed records before they were read; run it again", of.topic.Name)
		}
		r.Progress.Total.Add(expected)
	}
	of.ranges, of.visited = whole, total
	return nil
}

// pass visits the records of some ranges, and counts them.
func (r *run) pass(ctx context.Context, of *reading, ranges []admin.Range, visit func(*worker, *tables.Record) error) (_ int64, err error) {
	var visited atomic.Int64
	parts := ranges
	if !of.isOrdered {
		parts = split(ranges, r.Workers)
	}
	err = r.records(ctx, of, parts, func(w *worker, record *tables.Record) error {
		visited.Add(1)
		return visit(w, record)
	})
	return visited.Load(), err
}

// replacements returns the committed offsets that follow some ranges, or none if the topic is known not to be compacted.
// The cleaner stops at an open transaction too.
func (r *run) replacements(ctx context.Context, topic admin.Topic, read []admin.Range) ([]admin.Range, error) {
	later, err := r.cluster.Ranges(ctx, topic, admin.Position{Kind: admin.Earliest}, true)
	if err != nil {
		return nil, err
	}
	for i := range later {
		later[i].From = read[i].To
		later[i].To = max(later[i].To, read[i].To) // a new leader can be behind for a moment
	}
	if browse.Length(later) == 0 {
		return nil, nil
	}
	configs, err := r.cluster.Configs(ctx, topic.Name)
	if errors.Is(err, kerr.TopicAuthorizationFailed) || tables.IsCompacted(configs) {
		return later, nil
	}
	return nil, err
}
