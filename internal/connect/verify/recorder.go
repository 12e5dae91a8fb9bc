package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/incremental"
)

const (
	// pieceSize is the number of records that are converted at a time.
	pieceSize = 512
	// maxRecorderPause is how long the stream waits for the recorder, before the verification is given up instead.
	maxRecorderPause = 30 * time.Second
)

var errRecorderStalled = errors.New("the schema registry or the sink's database did not answer, and the stream could not wait any longer")

// recorder adds rows and changes to the histories of a round's copies. It has a goroutine of its own, because converters and
// sinks call other systems, and the stream must not depend on those.
type recorder struct {
	round  *round
	ctx    context.Context
	fail   context.CancelCauseFunc
	pieces chan piece
	end    chan struct{} // closed once no more pieces come
	ended  chan struct{}

	begun, scanned bool // only the stream uses them
}

type piece struct {
	origin  origin
	records []connect.Record
}

func startRecorder(ctx context.Context, fail context.CancelCauseFunc, r *round) *recorder {
	rec := &recorder{round: r, ctx: ctx, fail: fail, pieces: make(chan piece), end: make(chan struct{}), ended: make(chan struct{})}
	go func() {
		defer close(rec.ended)
		if err := host.Guard(rec.run); err != nil {
			fail(err)
		}
	}()
	return rec
}

func (rec *recorder) run() error {
	for {
		select {
		case p := <-rec.pieces:
			if err := rec.record(p); err != nil {
				return err
			}
		case <-rec.end:
			return nil
		}
	}
}

func (rec *recorder) finish() {
	close(rec.end)
	<-rec.ended
}

// watch takes in a batch of the stream.
func (rec *recorder) watch(batch []connect.SourceRecord) {
	if !rec.begun {
		return
	}
	table := &rec.round.shape.Template.Row
	var changes []connect.SourceRecord
	for _, change := range batch {
		if change.Topic != table.Topic || change.Err != nil {
			continue
		}
		if !incremental.SameShape(&change.Record, table) {
			rec.fail(debezium.ErrAltered)
			return
		}
		changes = append(changes, change)
	}
	from := fromChange
	if rec.scanned {
		from = fromLater
	}
	_ = rec.add(from, changes) // the context has the error
}

func (rec *recorder) add(from origin, records []connect.SourceRecord) error {
	for some := range slices.Chunk(records, pieceSize) {
		p := piece{origin: from, records: recordsOf(some)}
		select {
		case rec.pieces <- p:
		case <-rec.ctx.Done():
		case <-time.After(maxRecorderPause):
			rec.fail(errRecorderStalled)
		}
	}
	return context.Cause(rec.ctx)
}

func recordsOf(all []connect.SourceRecord) []connect.Record {
	records := make([]connect.Record, len(all))
	for i := range all {
		records[i] = all[i].Record
	}
	return records
}

func (rec *recorder) record(p piece) error {
	records, err := write(rec.round.pipeline, p.records)
	if err != nil {
		return err
	}
	var buffer []byte
	for _, c := range rec.round.copies() {
		rows, err := c.project(rec.ctx, records)
		if err != nil {
			return err
		}
		for i, r := range rows {
			if r.key == "" {
				continue
			}
			c.restoreNulls(r.cells, records[i].nulls)
			e := entry{origin: p.origin, source: records[i].source, spelling: records[i].spelling, cells: r.cells}
			buffer = e.append(buffer[:0])
			if err := c.expected.add(r.key, buffer); err != nil {
				return err
			}
		}
	}
	return nil
}

// restoreNulls undoes what replace.null.with.default has done to a row, because the table has no such value.
func (c *compared) restoreNulls(row cells, names []string) {
	for _, name := range names {
		if at := slices.Index(c.columns, name); row != nil && at >= 0 && row[at] != null {
			row[at] = null
			c.replacesNulls = true
		}
	}
}

// written is a record as the source would write it.
type written struct {
	*kgo.Record          // nil if a transformation drops it
	source      uint64   // see sourceHash
	spelling    uint32   // see spellingOf
	nulls       []string // the columns that are null although they have a default
}

func write(p Pipeline, records []connect.Record) ([]written, error) {
	all := make([]written, len(records))
	for i := range records {
		r := records[i] // a transformation may change it
		encoded, err := p.Write(&r)
		if err != nil {
			return nil, fmt.Errorf("the row with %s: %w", keyOf(records[i].Key), err)
		}
		all[i] = written{Record: encoded, source: sourceHash(records[i].Key)}
		if encoded != nil && encoded.Key != nil {
			all[i].spelling = spellingOf(encoded.Key)
		}
		if row, isRow := debezium.Unwrap(records[i].Value).(*connect.Struct); isRow {
			for column, f := range row.Schema.Fields {
				if row.Values[column] == nil && f.Schema.Default != nil {
					all[i].nulls = append(all[i].nulls, f.Name)
				}
			}
		}
	}
	return all, nil
}
