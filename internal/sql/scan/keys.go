package scan

// If WHERE names the keys of a table whose topic has a key index, the query reads only the last record of each. WHERE still filters
// the rows afterwards.

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/keyed"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxKeys limits those that a query looks up, since each takes a round trip.
const maxKeys = 1000

// keySeek is the conditions that name a table's keys, and the values of each key.
type keySeek struct {
	parts      []tables.Use
	conditions []*expr.Expr
	keys       [][]value.Value
}

// indexSeekOf returns the zero value unless the index can find all rows that meet some conditions.
func indexSeekOf(s *plan.Source, conditions []*expr.Expr) keySeek {
	if !identifiesRows(s) {
		return keySeek{}
	}
	return keySeekOf(s, s.Table.KeyChoices(), conditions)
}

// keySeekOf returns the zero value unless the conditions name all parts of one of the choices.
func keySeekOf(s *plan.Source, choices [][]tables.Use, conditions []*expr.Expr) keySeek {
	for _, parts := range choices {
		seek := keySeek{parts: parts, keys: [][]value.Value{nil}}
		for _, part := range parts {
			i := slices.IndexFunc(conditions, func(condition *expr.Expr) bool { return valuesOf(s, part, condition) != nil })
			if i < 0 || !seek.extend(conditions[i], valuesOf(s, part, conditions[i])) {
				break
			}
		}
		if len(seek.conditions) == len(parts) {
			return seek
		}
	}
	return keySeek{}
}

// identifiesRows reports whether the record's key does. A declared key must be that.
func identifiesRows(s *plan.Source) bool {
	return s.PrimaryKey == nil || slices.ContainsFunc(s.Table.KeyChoices(), func(parts []tables.Use) bool {
		isUndeclared := func(part tables.Use) bool {
			return !slices.ContainsFunc(s.PrimaryKey, func(column *expr.Expr) bool { return isPart(s, part, column) })
		}
		return len(parts) == len(s.PrimaryKey) && !slices.ContainsFunc(parts, isUndeclared)
	})
}

// isPart is false for a column that a declaration has given another kind of type, since other keys may then be equal to it.
func isPart(s *plan.Source, part tables.Use, column *expr.Expr) bool {
	u := s.StoredColumn(column)
	if u == nil || column.Op != expr.Column || !slices.Equal(u.Path, part.Path) {
		return false
	}
	return u.Type.Kind == part.Type.Kind || isExact(u.Type.Kind) && isExact(part.Type.Kind)
}

func isExact(kind value.Kind) bool { return kind == value.Bigint || kind == value.Decimal }

// valuesOf returns the constants that a condition compares a part of the key with, or nil.
func valuesOf(s *plan.Source, part tables.Use, condition *expr.Expr) (values []value.Value) {
	if column, op, constant := comparison(condition); op == "=" && isPart(s, part, column) {
		return []value.Value{constant}
	} else if condition.Op != "IN" || !isPart(s, part, condition.Args[0]) {
		return nil
	}
	for _, e := range condition.Args[1:] {
		if e.Op != expr.Constant || e.Value.IsNull() {
			return nil
		}
		values = append(values, e.Value)
	}
	return values
}

// extend reports false if there would be too many keys.
func (k *keySeek) extend(condition *expr.Expr, values []value.Value) bool {
	if len(k.keys)*len(values) > maxKeys {
		return false
	}
	var longer [][]value.Value
	for _, key := range k.keys {
		for _, v := range values {
			longer = append(longer, append(slices.Clip(key), v))
		}
	}
	k.conditions, k.keys = append(k.conditions, condition), longer
	return true
}

// leaveIndex makes a reading one of the whole topic.
func (r *run) leaveIndex(ctx context.Context, of *reading) error {
	whole, err := r.locateRanges(ctx, of.source, of.topic)
	if err == nil {
		of.keys, of.ranges = nil, whole.ranges
	}
	return err
}

// keyRecords visits the last record of each key. If the index refuses, as it does for misplaced records, it reads the whole topic.
func (r *run) keyRecords(ctx context.Context, of *reading, visit func(*worker, *tables.Record) error) error {
	client := keyed.New(r.cluster.Client)
	var hasMiss atomic.Bool
	err := r.parallel(ctx, of.source, len(of.keys), func(w *worker, job int) error {
		source, isFound := r.newSource(of), false
		visitFound := w.visitor(func(w *worker, record *tables.Record) error {
			isFound = true
			return visit(w, record)
		})
		for _, key := range of.source.Table.EncodeKey(of.keys[job]) {
			if err := source.LastOfKey(w.ctx, client, key, visitFound); err != nil {
				return err
			}
		}
		hasMiss.CompareAndSwap(false, !isFound)
		return nil
	})
	_, isOfIndex := errors.AsType[*browse.IndexError](err)
	switch {
	case isOfIndex && ctx.Err() == nil && !errors.Is(err, kerr.TopicAuthorizationFailed):
		if err := r.leaveIndex(ctx, of); err != nil {
			return err
		}
		return r.tableRecords(ctx, of, visit)
	case err != nil || !hasMiss.Load():
		return err
	}
	ranges, err := r.cluster.Ranges(ctx, of.topic, admin.Position{Kind: admin.Earliest}, false)
	if err != nil {
		return err
	}
	return CheckStart(ctx, r.cluster, of.source, of.topic, ranges) // a row that is missing may have been lost
}
