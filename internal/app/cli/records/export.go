package records

// A Parquet or CSV file names its columns once, but a field can first appear in the last record. Reading the topic twice
// would not work for a group, nor beside retention. So an export spools the records to a temporary file while it surveys
// their fields, and converts them at the end. The spool keeps what the survey has decoded. Without an end, an export
// converts after each poll, and the first poll decides the columns.

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/protocol/record"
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
	mapping rows.Options
	mapper  *rows.Mapper // nil until the columns are decided
	survey  *rows.Survey
	spool   *spool
	file    rowFile // nil until the columns are decided
	columns *rows.Schema

	inferred inferredColumns

	withHeaders, withFields, withoutTime int64
	undecoded, withoutFields             findings
	// These count the surveyed values that have a schema id.
	framed    int64
	badFrames findings
}

// findings counts records, and describes the first.
type findings struct {
	count int64
	first error
}

func (f *findings) add(r *kgo.Record, flaw error) {
	if f.count++; f.first == nil {
		f.first = atRecord(r, flaw)
	}
}

var errNoObject = errors.New("it is not a JSON object")

func newExport(o *consumeOptions, out *bufio.Writer, severalTopics bool) (_ *export, err error) {
	e := &export{o: o, out: out}
	e.mapping = rows.Options{Types: o.types, Frozen: true, Tolerant: true, Flat: o.Output == "csv", Topic: severalTopics}
	e.survey = rows.NewMapper(e.mapping).Survey()
	if e.decoder, err = newRecordDecoder(&o.decoder); err != nil {
		return nil, err
	}
	e.spool, err = newSpool()
	return e, err
}

func (e *export) add(ctx context.Context, r *kgo.Record) error {
	if slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key != record.TypesHeader }) {
		e.withHeaders++
	}
	if e.file != nil {
		return e.spool.add(r, nil)
	}
	decoded, flaw, err := e.decoder.decode(ctx, r)
	if err != nil {
		return err
	}
	e.survey.Add(decoded)
	e.infer(r.Value, decoded)
	if e.decoder.isFramed(r.Value) {
		if e.framed++; flaw != nil {
			e.badFrames.add(r, flaw)
		}
	}
	if flaw != nil { // convert finds it again
		return e.spool.add(r, nil)
	}
	return e.spool.add(r, decoded)
}

// convert writes the spooled records, and calls done for each. That completes a Parquet file.
func (e *export) convert(ctx context.Context, done func()) error {
	if e.file == nil {
		if err := e.begin(); err != nil {
			return err
		}
	}
	var row rows.Row
	err := e.spool.drain(func(r *kgo.Record, decoded *connect.Record) (err error) {
		var flaw error
		if decoded == nil {
			decoded, flaw, err = e.decoder.decode(ctx, r)
		}
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		e.count(r, decoded, flaw)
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

// count notes a record for the notices.
func (e *export) count(r *kgo.Record, decoded *connect.Record, flaw error) {
	if !rows.IsTimestamp(r.Timestamp) {
		e.withoutTime++
	}
	switch {
	case flaw != nil:
		e.undecoded.add(r, flaw)
	case rows.IsObject(decoded.Value) || decoded.ValueSchema != nil:
		e.withFields++
	case decoded.Value != nil:
		e.withoutFields.add(r, errNoObject)
	}
}

func atRecord(r *kgo.Record, err error) error {
	return fmt.Errorf("offset %d of %s/%d: %w", r.Offset, r.Topic, r.Partition, err)
}

func (e *export) begin() (err error) {
	if e.framed > 0 && e.badFrames.count == e.framed {
		return fmt.Errorf("no value with a schema id can be decoded, so nothing was written or committed; the first is at %w; "+
			"check --registry and --schema-context, or export the raw bytes with --decode base64", e.badFrames.first)
	}
	columns, types := e.chooseColumns()
	columns, _ = columns.Numbered(0)
	e.mapping.Types = types
	e.columns, e.mapper = columns, rows.NewMapper(e.mapping)
	if err := e.mapper.Use(columns); err != nil {
		return err
	}
	if e.o.Output == "parquet" {
		e.file, err = rows.NewWriter(e.out, columns, rows.WriterOptions{})
		return err
	}
	file := &csvWriter{CSVWriter: rows.CSVWriter{Out: e.out, Null: e.o.null, Guard: !e.o.noFormulaGuard}, columns: columns.Columns}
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
	add(misfits[rows.RestColumn], "value", "the column _rest has %s of fields without a column that are not listed here")
	delete(misfits, rows.RestColumn)
	for _, column := range slices.Sorted(maps.Keys(misfits)) {
		if e.columns.Index(column) < 0 {
			add(misfits[column], "value", "the column _rest has %s of the field %s, which has no column", column)
		} else {
			add(misfits[column], "value", "the column _rest has %s that did not fit the column %s; --column-types sets its type", column)
		}
	}
	add(e.undecoded.count, "value", "kept %s undecoded in the column _value; the first is at %v", e.undecoded.first)
	if e.withFields > 0 {
		add(e.withoutFields.count, "value", "kept %s without fields in the column _value; the first is at %v", e.withoutFields.first)
	}
	add(e.withoutTime, "record", "_timestamp is null for %s with no timestamp, or with one after the year 2262")
	add(e.withHeaders, "record", "left out the headers of %s; -o json has them")
	if file, ok := e.file.(*csvWriter); ok {
		add(file.Guarded, "cell", "put ' before %s that a spreadsheet would run as a formula; --no-formula-guard turns that off")
	}
	for _, name := range slices.Sorted(maps.Keys(e.o.types)) {
		if !e.survey.Has(name) && e.o.hasEnd() {
			all = append(all, fmt.Sprintf("no record has the field %q of --column-types", name))
		}
	}
	return append(all, e.inferred.notices...)
}
