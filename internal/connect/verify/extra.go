package verify

// A key that only a copy has is not yet proven extra. The chunks may have skipped its row, and it may belong to another table that is
// written to the same copy. So such keys are set aside, and are looked for among all keys of those tables, which a plain query reads.
// Each of these goes the way of a deletion into the copy. A row is thus found exactly if the deletion of its key would hit the copy's row.

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// These are the values in strays.entries.
const (
	ofCopy byte = iota
	ofOwnTable
	ofSibling
)

// strays are the keys of a copy that the table's history lacks.
type strays struct {
	entries sorter
	filter  *keySet // of the keys in the copy; nil if there are none
}

func (s *strays) add(k key) error {
	if s.filter == nil {
		s.filter = new(keySet)
	}
	s.filter.add(maphash.String(seed, string(k)))
	return s.entries.add(k, []byte{ofCopy})
}

// noteOwner notes that a table has a key, if that may be a stray.
func (s *strays) noteOwner(k key, owner byte) error {
	if !s.filter.has(maphash.String(seed, string(k))) {
		return nil
	}
	return s.entries.add(k, []byte{owner})
}

const foundAgainNote = "a second query has found keys in the source's table that the chunks lacked, so the repair has kept them; " +
	"verify the table again"

// judgeStrays counts the keys that only a copy has, and plans the deletion of those that are extra.
func (r *round) judgeStrays(ctx context.Context, c *compared, s *strays) error {
	if s.filter == nil {
		return nil
	}
	if err := r.findOwners(ctx, c, s); err != nil {
		return err
	}
	var places [ofSibling + 1]bool
	var extra []key
	err := byKey(s.entries.sorted(), func(value []byte) { places[value[0]] = true }, func(k key) error {
		switch {
		case !places[ofCopy], places[ofSibling]:
		case places[ofOwnTable]:
			c.add(Undecided, k, nil)
			c.note(foundAgainNote)
		case c.doubt != "":
			c.add(Undecided, k, nil)
			c.note("keys that the table lacks are undecided, because " + c.doubt)
		default:
			c.add(Extra, k, nil)
			if r.Repair {
				extra = append(extra, k)
			}
		}
		clear(places[:])
		if len(extra) < pieceSize {
			return ctx.Err()
		}
		err := r.doom(ctx, c, extra)
		extra = extra[:0]
		return err
	})
	if err != nil {
		return err
	}
	return r.doom(ctx, c, extra)
}

// findOwners looks for the strays in the table itself, if a repair would delete them, and else in the copy's other tables.
func (r *round) findOwners(ctx context.Context, c *compared, s *strays) error {
	if c.doubt == "" && r.Repair {
		return r.lookUp(ctx, r.Table, c, func(k key) error { return s.noteOwner(k, ofOwnTable) })
	}
	for _, table := range c.siblings {
		err := r.lookUp(ctx, table, c, func(k key) error { return s.noteOwner(k, ofSibling) })
		if isTemporary(err) || ctx.Err() != nil { // after any other error, its keys stay undecided
			return err
		}
	}
	return nil
}

// lookUp calls visit with the key that each row of a table has in a copy.
func (r *round) lookUp(ctx context.Context, table string, c *compared, visit func(key) error) error {
	r.report("looking up keys in %s", table)
	reader, err := r.stream.Database.OpenChunks(ctx)
	if err != nil {
		return sourceError{err}
	}
	defer reader.Close()
	schema := r.shape.Template.Row.KeySchema
	var piece []*connect.Struct
	var own error
	err = reader.Keys(ctx, table, func(k *connect.Struct) error {
		if !slices.EqualFunc(k.Schema.Fields, schema.Fields, isSameField) {
			own = debezium.ErrAltered
			return own
		}
		if piece = append(piece, &connect.Struct{Schema: schema, Values: k.Values}); len(piece) == pieceSize {
			own, piece = r.visitInCopy(ctx, c, piece, visit), piece[:0]
		}
		return own
	})
	if err != nil && !errors.Is(err, own) {
		return sourceError{fmt.Errorf("look up keys in %s: %w", table, err)}
	}
	if own != nil {
		return own
	}
	return r.visitInCopy(ctx, c, piece, visit)
}

func isSameField(a, b connect.Field) bool {
	return a.Name == b.Name && a.Schema.Type == b.Schema.Type && a.Schema.Name == b.Schema.Name
}

// visitInCopy calls visit with the copy's key for each of the source's. A deletion can have two records. The tombstone is cheaper
// to convert, so the other one is used only if the tombstone does not get to the copy.
func (r *round) visitInCopy(ctx context.Context, c *compared, keys []*connect.Struct, visit func(key) error) error {
	var deletions [][]connect.SourceRecord
	for _, k := range keys {
		deletions = append(deletions, r.shape.Template.Deletion(k))
	}
	for len(deletions) > 0 {
		last := make([]connect.Record, len(deletions))
		for i, d := range deletions {
			last[i] = d[len(d)-1].Record
		}
		records, err := write(r.pipeline, last)
		if err != nil {
			return err
		}
		rows, err := c.project(ctx, records)
		if err != nil {
			return err
		}
		var left [][]connect.SourceRecord
		for i, d := range deletions {
			if rows[i].key == "" && len(d) > 1 {
				left = append(left, d[:len(d)-1])
			} else if err := visit(rows[i].key); err != nil {
				return err
			}
		}
		deletions = left
	}
	return nil
}
