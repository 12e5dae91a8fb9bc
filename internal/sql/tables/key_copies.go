package tables

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// findKeyCopies sets KeyCopies. A key such as "7" does not say which field it is, but a join on that field has one match at most.
func (t *Table) findKeyCopies(ctx context.Context, sample []Record, schemas browse.Schemas) {
	const mostRecords = 100
	key := Use{Path: []string{KeyColumn}, Type: t.Column(KeyColumn).Type}
	if fields := key.Type.Fields; len(fields) == 1 {
		key.Path, key.Type = append(key.Path, fields[0].Name), fields[0].Type
	}
	if !key.Type.Kind.IsScalar() || !t.Column(KeyColumn).IsExtra {
		return
	}
	uses := []Use{key}
	for _, c := range t.Columns {
		if c.isField() {
			uses = appendScalars(uses, []string{c.Name}, c.Type)
		}
	}
	read := *t
	read.seen = &seen{}
	decoder, row := NewDecoder(&read, uses, false, schemas, time.UTC), make([]value.Value, len(uses))
	text := func(u Use) []byte {
		return value.AppendText(nil, row[u.Slot].Canonical(value.Type{}), u.Type, time.UTC)
	}
	copies, hasRows := slices.Clone(uses[1:]), false
	for i := 0; i < len(sample) && len(copies) > 0; i += 1 + len(sample)/mostRecords {
		if sample[i].Key == nil {
			continue
		}
		if event, err := decoder.Decode(ctx, &sample[i], row); err == nil && event == Row {
			copies, hasRows = slices.DeleteFunc(copies, func(u Use) bool { return !bytes.Equal(text(u), text(key)) }), true
		}
	}
	if !hasRows {
		return
	}
	t.KeyCopies = []string{}
	for _, u := range copies {
		t.KeyCopies = append(t.KeyCopies, PathText(u.Path))
	}
}

// appendScalars gives each a slot of its own.
func appendScalars(uses []Use, path []string, t value.Type) []Use {
	if t.Kind.IsScalar() {
		return append(uses, Use{Path: path, Type: t, Slot: len(uses)})
	}
	for _, f := range t.Fields {
		uses = appendScalars(uses, append(slices.Clip(path), f.Name), f.Type)
	}
	return uses
}
