package records

// A Parquet or CSV file names its columns once, but a field can first appear in the last record. Reading the topic twice
// would not work for a group, nor beside retention. So an export spools the records to a temporary file while it surveys
// their fields, and converts them at the end. Without an end, it converts after each poll, and the first poll decides
// the columns.

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// rowFile is the output of an export.
type rowFile interface {
	Write(rows.Row) error
}

// export writes records as typed rows.
type export struct {
	o       *consumeOptions
	out     *bufio.Writer
	decoder *recordDecoder
	mapper  *rows.Mapper
	survey  *rows.Survey
	spool   *spool
	file    rowFile // nil until the columns are decided

	undecoded, withHeaders int64
	firstUndecoded         error
}

func newExport(o *consumeOptions, out *bufio.Writer, severalTopics bool) (_ *export, err error) {
	e := &export{o: o, out: out}
	e.mapper = rows.NewMapper(rows.Options{Types: o.types, Frozen: true, Tolerant: true, Flat: o.Output == "csv", Topic: severalTopics})
	e.survey = e.mapper.Survey()
	if e.decoder, err = newRecordDecoder(&o.decoder); err != nil {
		return nil, err
	}
	e.spool, err = newSpool()
	return e, err
}

func (e *export) add(ctx context.Context, r *kgo.Record) error {
	if len(r.Headers) > 0 {
		e.withHeaders++
	}
	if e.file == nil {
		decoded, _, err := e.decoder.decode(ctx, r)
		if err != nil {
			return err
		}
		e.survey.Add(decoded)
	}
	return e.spool.add(r)
}

// convert writes the spooled records, and calls done for each. That completes a Parquet file.
func (e *export) convert(ctx context.Context, done func()) error {
	if e.file == nil {
		if err := e.begin(); err != nil {
			return err
		}
	}
	var row rows.Row
	err := e.spool.drain(func(r *kgo.Record) error {
		decoded, flaw, err := e.decoder.decode(ctx, r)
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		if flaw != nil {
			e.undecoded++
			e.firstUndecoded = cmp.Or(e.firstUndecoded, atRecord(r, flaw))
		}
		if row, err = e.mapper.Map(row, decoded); err != nil {
			return atRecord(r, err)
		}
		done()
		return command.AsOutputError(e.file.Write(row))
	})
	if err != nil {
		return err
	}
	if file, ok := e.file.(*rows.Writer); ok {
		_, err = file.Close()
	}
	return command.AsOutputError(cmp.Or(err, e.out.Flush()))
}

func atRecord(r *kgo.Record, err error) error {
	return fmt.Errorf("offset %d of %s/%d: %w", r.Offset, r.Topic, r.Partition, err)
}

func (e *export) begin() (err error) {
	columns, _ := e.survey.Schema().Numbered(0)
	if err := e.mapper.Use(columns); err != nil {
		return err
	}
	if e.o.Output == "parquet" {
		e.file, err = rows.NewWriter(e.out, columns, rows.WriterOptions{})
		return err
	}
	file := &csvWriter{out: e.out, columns: columns.Columns, null: e.o.null, guard: !e.o.noFormulaGuard}
	e.file = file
	return command.AsOutputError(file.writeHeader())
}

// notices lists where the rows differ from the records.
func (e *export) notices() (all []string) {
	if e.file == nil {
		return nil
	}
	add := func(count int64, noun, text string, args ...any) {
		if count > 0 {
			all = append(all, command.Cell(fmt.Sprintf(text, append([]any{command.Plural(count, noun)}, args...)...)))
		}
	}
	misfits := e.mapper.TakeMisfits()
	add(misfits[rows.RestColumn], "value", "the column _rest has %s of fields without a column")
	delete(misfits, rows.RestColumn)
	for _, column := range slices.Sorted(maps.Keys(misfits)) {
		add(misfits[column], "value", "the column _rest has %s that did not fit the column %s; --column-types sets its type", column)
	}
	add(e.undecoded, "value", "kept %s undecoded in the column _value; the first is at %v", e.firstUndecoded)
	add(e.withHeaders, "record", "left out the headers of %s; -o json has them")
	if file, ok := e.file.(*csvWriter); ok {
		add(file.guarded, "cell", "put ' before %s that a spreadsheet would run as a formula; --no-formula-guard turns that off")
	}
	for _, name := range slices.Sorted(maps.Keys(e.o.types)) {
		if !e.survey.Has(name) && e.o.hasEnd() {
			all = append(all, fmt.Sprintf("no record has the field %q of --column-types", name))
		}
	}
	return all
}
