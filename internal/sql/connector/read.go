package connector

import (
	"errors"
	"fmt"
	"slices"

	batch "github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// reading is a record that has been decoded. Its row has the slots of all sources, and is only valid for this record.
type reading struct {
	decoder *tables.Decoder
	record  tables.Record
	event   tables.Event
	row     row
	env     *expr.Env
	key     []byte // of a table's row, if the query knows it by columns
	spare   spareRow
}

// unavailable keeps the handlers from skipping a record while the registry does not answer.
func unavailable(err error) error {
	if _, isRegistry := errors.AsType[*tables.RegistryError](err); isRegistry {
		return fmt.Errorf("%w: %w", serde.ErrUnavailable, err)
	}
	return err
}

func headersOf(headers []streams.Header) (all []batch.Header) {
	for _, h := range headers {
		all = append(all, batch.Header(h))
	}
	return all
}

// resultHeaders returns the headers that a result takes from its record. The types fit only a record that is copied as it is, and their
// checksum covers columns that may be masked.
func (q *query) resultHeaders(headers []streams.Header) []streams.Header {
	isTypes := func(h streams.Header) bool { return h.Key == batch.TypesHeader }
	if q.CopiesRecords() || !slices.ContainsFunc(headers, isTypes) {
		return headers
	}
	return slices.DeleteFunc(slices.Clone(headers), isTypes)
}

// reader decodes the records of one source in one task.
type reader struct {
	*query
	reading
	source      *plan.Source               // with the columns of all uses that share the reader
	number      int                        // of the first use
	keys        *continuous.KeyReader      // may be nil
	keyWatch    *keyWatch                  // may be nil
	inserted    tables.KeySet              // nil unless the table SkipsSnapshots
	checkKey    func(*tables.Record) error // nil unless the table NeedsKeyChecker
	identity    []byte
	usesHeaders bool
	keepsRows   bool // a step has the source's rows, and completes an update from them
	isFirst     bool // of the sources that read its topic
	element     int  // of the record; see tables.Record
	count       int64
	ages        checkedAges
}

func (q *query) newReader(first, all *plan.Source, into row) *reader {
	r := &reader{query: q, source: all, number: slices.Index(q.Sources, first)}
	r.decoder = tables.NewDecoder(all.Table, all.Uses, all.HasStar, q.schemas, q.Settings.Zone)
	r.row, r.usesHeaders = into, r.decoder.UsesHeaders()
	r.keepsRows = all.Computed == nil && slices.ContainsFunc(q.Operators, func(o *continuous.Operator) bool {
		scan, isTable := o.Node.(*tree.Scan)
		return isTable && scan.Source == first
	})
	if key := q.KeyOf(first); key != nil {
		r.keys = key.NewReader(q.Slots, q.schemas, q.Settings.Zone)
		r.keys.Rows = r.decoder
	}
	return r
}

// decode takes the environment of the reader's row, and the parts of a record.
func (r *reader) decode(c *stepContext, env *expr.Env, key, value []byte, timestamp int64, headers []streams.Header) (hasRow bool, err error) {
	s := r.source
	at, _ := c.RecordMetadata() // a source's records always have it
	if r.isFirst && r.element == 0 {
		r.tally.read.add(int64(at.Partition))
	}
	r.record = tables.Record{Partition: at.Partition, Offset: at.Offset, Timestamp: timestamp, Key: key, Value: value, Element: r.element}
	if r.usesHeaders {
		r.record.Headers = headersOf(headers)
	}
	for _, h := range headers {
		r.record.NoteHeader(h.Key, h.Value)
	}
	r.reading.env = env
	r.setOrigin()
	if r.checkKey != nil {
		if err := r.checkKey(&r.record); err != nil {
			return false, err
		}
	}
	r.event, err = r.decoder.Decode(r.ctx, &r.record, r.row)
	if r.keepsRows && r.decoder.Unsent() != nil {
		err = nil
	}
	if err == nil && r.event == tables.Row {
		err = r.decoder.CheckRenames()
	}
	if r.inserted != nil && err == nil {
		if repeats, err := r.repeats(); repeats || err != nil {
			return false, err
		}
	}
	isLeftOut := r.record.IsSuperseded && r.PassesValues() && s.Table.Read == tables.CurrentRows // a copy needs all columns
	if err != nil || r.event == tables.Nothing || isLeftOut {
		return false, err
	}
	if r.event == tables.Deletion && s.Table.Read != tables.CurrentRows {
		r.tally.tombstones.Add(1)
		return false, nil
	}
	if hasFields := r.event == tables.Row || r.record.Key == nil || s.Table.UsesBefore; hasFields {
		err = s.Compute(r.reading.env)
	}
	if r.keys != nil && err == nil {
		r.key, err = r.keys.Read(r.ctx, &r.record, r.event, r.reading.env)
	}
	r.watchKey(s)
	r.watchFields(s)
	return err == nil, err
}

func (r *reader) setOrigin() {
	origin := r.row.origin()
	clear(origin)
	origin[originSource] = value.NewBigint(int64(r.number))
	origin[originPartition] = value.NewBigint(int64(r.record.Partition))
	origin[originOffset] = value.NewBigint(r.record.Offset)
}

// keepRecord puts what later steps need of the record into a row's origin.
func (q *query) keepRecord(r row, in *reading) {
	hasLetters := q.Settings.DeadLetterTopic != ""
	if hasLetters || q.Output.KeepsKey {
		r.origin()[originKey] = bytesValue(in.record.Key)
	}
	if hasLetters || q.PassesValues() {
		r.origin()[originValue] = bytesValue(in.record.Value)
	}
}

// watchFields looks at the first records, and then at one in many.
func (r *reader) watchFields(s *plan.Source) {
	const interval = 100
	if r.count++; r.count < interval || r.count%interval == 0 || r.decoder.HasNews() {
		r.decoder.CompareVersions(r.ctx, &r.record, r.row)
		r.tally.noteFields(s.Table, r.decoder)
	}
}

var errNoKey = &tables.Misfit{Problem: "the record has no key, so it is unknown which row it replaces", Remedy: "declare a PRIMARY KEY"}

// setRowKey puts the key into the origin of a row of the table that the query follows.
func (q *query) setRowKey(r row, in *reading) error {
	if q.RowKey != nil {
		key, err := q.Output.KeyOf(in.env)
		r.origin()[originKey] = bytesValue(key)
		return err
	} else if in.record.Key == nil {
		return errNoKey
	}
	return nil
}
