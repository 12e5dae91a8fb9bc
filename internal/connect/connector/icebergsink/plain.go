package icebergsink

import (
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// typedProperty marks a table that was created from plain JSON with types in a header. Other tables may have inferred columns.
const typedProperty = "gregor.typed"

// readsPlainJSON reports whether a value's schema can only come from a header.
func readsPlainJSON(config connect.Config) bool {
	options := map[string]string{"schemas.enable": config["value.converter.schemas.enable"]}
	c, err := convert.New(config["value.converter"], options, convert.Options{})
	return err == nil && convert.IsPlainJSON(c)
}

// asInferred applies rows.Mapper.AsInferred, if the table needs it.
func (t *table) asInferred(r *connect.Record) (*connect.Record, error) {
	if !t.sink.readsPlainJSON || t.loaded == nil || t.loaded.Properties[typedProperty] != "" {
		return r, nil
	}
	r, err := t.mapper.AsInferred(r)
	if err != nil {
		return nil, badRecord{err}
	}
	return r, nil
}

// areTyped reports whether all records have their schemas from a header.
func (t *table) areTyped(records []*connect.Record) bool {
	isPlain := func(r *connect.Record) bool {
		_, hasSchema := r.Value.(*connect.Struct)
		return !hasSchema
	}
	return t.sink.readsPlainJSON && len(records) > 0 && !slices.ContainsFunc(records, isPlain)
}
