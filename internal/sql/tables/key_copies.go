package tables

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// findKeyCopies sets KeyCopies. A key such as "7" does not say which field it is, but a join on that field has one match at most.
func (t *Table) findKeyCopies(ctx context.Context, sample []Record, schemas browse.Schemas) {
	const mostRecords = 100
	keys := t.keyParts()
	if keys == nil {
		return
	}
	uses := slices.Clone(keys)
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
	differs := func(u Use) bool {
		return !slices.ContainsFunc(keys, func(key Use) bool {
			mayRepeat := len(keys) == 1 || strings.EqualFold(u.Path[len(u.Path)-1], key.Path[1])
			return mayRepeat && bytes.Equal(text(u), text(key))
		})
	}
	copies, hasRows := slices.Clone(uses[len(keys):]), false
	for i := 0; i < len(sample) && len(copies) > 0; i += 1 + len(sample)/mostRecords {
		if sample[i].Key == nil {
			continue
		}
		if event, err := decoder.Decode(ctx, &sample[i], row); err == nil && event == Row {
			copies, hasRows = slices.DeleteFunc(copies, differs), true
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

// keyParts returns the uses of the record's key, or of its fields. It returns nil unless those are scalars.
func (t *Table) keyParts() []Use {
	key := t.Column(KeyColumn)
	if !key.IsExtra || slices.ContainsFunc(key.Type.Fields, func(f value.Field) bool { return !f.Type.Kind.IsScalar() }) {
		return nil
	}
	return appendScalars(nil, []string{KeyColumn}, key.Type)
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
