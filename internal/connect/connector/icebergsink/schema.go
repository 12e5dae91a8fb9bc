package icebergsink

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

const defaultFileSize = 128 << 20

// mapFirst returns the row for the first of the records, which is valid until the next call. If the table lacks its columns,
// mapFirst adds those of all the records, to save commits.
func (t *table) mapFirst(records []*connect.Record) (rows.Row, error) {
	row, err := t.mapper.Map(t.row, records[0])
	if errors.Is(err, rows.ErrEvolve) {
		if err := t.evolve(records); err != nil {
			return nil, err
		}
		if row, err = t.mapper.Map(t.row, records[0]); errors.Is(err, rows.ErrEvolve) {
			return nil, errors.New("the catalog has not stored the columns as the sink named them; try field names in lower case")
		}
	}
	if conflicts, ok := errors.AsType[rows.TypeConflicts](err); ok {
		err = fmt.Errorf("%w, or %s", err, t.rebuilding(conflicts.Types()))
	}
	if misfit, ok := errors.AsType[*rows.Misfit](err); ok {
		err = fmt.Errorf("%w; %s; or, to leave such columns null and keep their values in %s, set %s=%s", err,
			t.rebuilding(map[string]rows.Type{misfit.Column.Name: misfit.Wanted}), rows.RestColumn, misfitOption, keepMisfits)
	}
	if err != nil {
		return nil, badRecord{err}
	}
	t.row = row
	return row, nil
}

// evolve creates or widens the table for some records. The schema has a commit of its own, because the catalog decides the ids of
// the columns, which the files need. A crash or a stale task then leaves only columns that the same records need again.
func (t *table) evolve(records []*connect.Record) error {
	records = slices.DeleteFunc(slices.Clone(records), func(r *connect.Record) bool { return r.Value == nil })
	return t.alter(func() error {
		if t.loaded == nil {
			return t.create(t.mapper.Evolve(records), t.areTyped(records))
		}
		return t.setSchema(func() *rows.Schema { return t.mapper.Evolve(records) })
	})
}

// alter applies a change of columns to the newest version of the table.
func (t *table) alter(change func() error) error {
	if err := t.files.closeAll(); err != nil {
		return err
	}
	err := t.untilSettled("a change of its columns", func() error {
		if err := t.refresh(); err != nil {
			return err
		}
		return change()
	})
	if err != nil {
		return err
	}
	return t.useSchema()
}

// setSchema commits what derive makes of the loaded schema, unless that is nil or the same.
func (t *table) setSchema(derive func() *rows.Schema) error {
	if err := t.useSchema(); err != nil {
		return err
	}
	wanted := derive()
	if wanted == nil || reflect.DeepEqual(wanted.Columns, t.schema.Columns) {
		return nil
	}
	evolved, err := t.loaded.Evolve(t.ctx, wanted, t.sink.host.Now())
	if err != nil {
		return err
	}
	return t.follow(evolved)
}

func (t *table) create(schema *rows.Schema, isTyped bool) error {
	config := t.sink.config
	if !config.Bool(createOption) {
		return fmt.Errorf("it does not exist; create it, or set %s=true", createOption)
	}
	definition := iceberg.Definition{Schema: schema, Properties: map[string]string{}, Now: t.sink.host.Now()}
	if isTyped {
		definition.Properties[typedProperty] = "true"
	}
	usual := "day(" + rows.TimestampColumn + ")"
	if t.upserts() {
		usual = unpartitioned
	}
	if by := cmp.Or(t.partitionBy(), usual); by != unpartitioned {
		definition.PartitionBy = by
	}
	for option, value := range config {
		if property, ok := strings.CutPrefix(option, createPrefix); ok {
			definition.Properties[property] = value
		}
	}
	created, err := t.sink.catalog.Create(t.ctx, t.name, definition)
	if errors.Is(err, iceberg.ErrExists) {
		return fmt.Errorf("%w: %v", iceberg.ErrConflict, err)
	}
	if err != nil {
		return err
	}
	return t.follow(created)
}

// useSchema makes the next rows and files follow the loaded table. No file may be open.
func (t *table) useSchema() (err error) {
	if t.schema == nil || !reflect.DeepEqual(t.schema.Columns, t.loaded.Schema.Columns) {
		if err := t.mapper.Use(t.loaded.Schema); err != nil {
			return err
		}
		if err := t.convertChanges(t.loaded.Schema); err != nil {
			return err
		}
		t.schema = t.loaded.Schema
		t.publish()
	}
	t.files.layout = t.layout()
	t.partitioner, err = t.loaded.Partitioner()
	return err
}

// layout returns how new data files are written.
func (t *table) layout() layout {
	property := func(name string) string {
		return strings.ToLower(strings.TrimSpace(cmp.Or(t.sink.config[writePrefix+name], t.loaded.Properties[name])))
	}
	l := layout{table: t.loaded, schema: t.loaded.Schema, fileSize: defaultFileSize}
	l.options.Codec = codecs[0]
	if codec := property(codecProperty); slices.Contains(codecs, codec) {
		l.options.Codec = codec
	}
	if size, err := strconv.ParseInt(property(fileSizeProperty), 10, 64); err == nil && size > 0 {
		l.fileSize = size
	}
	l.options.RowGroupBytes = int(min(maxRowGroup, l.fileSize/4, t.sink.pool.Limit()/4))
	if t.upserts() {
		l.options.PageBytes = upsertPageBytes
	}
	return l
}
