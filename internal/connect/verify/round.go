package verify

import (
	"context"
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/incremental"
)

// round is one comparison, and the repair of what it has found.
type round struct {
	*job
	mayRepair bool

	shape    *debezium.Chunk // the table's first row, if it has one
	sample   connect.Record  // that row, or else one with zeros
	encoded  written         // that record, as the source writes it
	pipeline Pipeline        // the recorder's, while that runs
	topic    *topicCopy
	table    *sinkCopy // nil if no sink is compared
	mismatch int64     // the number of the table's last mismatch before the scan
	repair   repair
	erased   erasedKeys
}

// compared is the part of a topicCopy or a sinkCopy that a round needs.
type compared struct {
	Copy
	columns  []string
	defaults cells  // of the columns; only a topic has them
	expected sorter // the table's history
	found    sorter
	// doubt is set if a key that the table lacks may still belong in the copy. It says why.
	doubt         string
	findDoubt     func() string // looks for one at the first such key; may be nil
	siblings      []string      // the source's other tables whose rows are known to go to the copy; they are also a doubt
	replaced      replaced
	replacesNulls bool // see restoreNulls
	// project returns what each record means for the copy. The key is empty if it means nothing.
	project func(ctx context.Context, records []written) ([]row, error)
}

func (r *round) copies() []*compared {
	if r.table == nil {
		return []*compared{&r.topic.compared}
	}
	return []*compared{&r.topic.compared, &r.table.compared}
}

// run compares, and reports whether it has then written a repair.
func (r *round) run(ctx context.Context) (repaired bool, err error) {
	defer r.close(ctx)
	if err := r.open(ctx); err != nil {
		return false, err
	}
	if err := r.read(ctx); err != nil {
		return false, err
	}
	r.report("comparing %d rows", r.Rows)
	if err := r.compare(ctx); err != nil {
		return false, err
	}
	earlier := r.Copies
	r.Copies = nil
	for _, c := range r.copies() {
		r.Copies = append(r.Copies, c.Copy)
	}
	r.Equal = unequal(r.Copies) == 0
	lastRepairHelped := earlier == nil || unequal(r.Copies) < unequal(earlier)
	if r.Equal || !r.mayRepair || !lastRepairHelped {
		return false, nil
	}
	repaired, err = r.writeRepair(ctx)
	if repaired && r.Found == nil {
		r.Found = r.Copies
	}
	return repaired, err
}

func (r *round) close(ctx context.Context) {
	_ = r.stream.Watch(ctx, nil) // it fails only if the job has been stopped
	if r.topic != nil {
		for _, c := range r.copies() {
			c.expected.close()
			c.found.close()
		}
	}
	if r.table != nil {
		r.table.rows.Close()
	}
	r.repair.doomed.close()
}

// open finds out from one row where the table's records go, and what they look like there.
func (r *round) open(ctx context.Context) error {
	r.report("starting")
	reader, err := r.stream.Database.OpenChunks(ctx)
	if err != nil {
		return sourceError{err}
	}
	defer reader.Close()
	tables, err := reader.Tables(ctx)
	if err == nil {
		r.omission, err = reader.Omission(ctx)
	}
	if err == nil {
		r.shape, err = reader.Read(ctx, r.Table, debezium.Cursor{}, 1)
	}
	if err != nil {
		return sourceError{err}
	}
	if err := incremental.FirstRefusal(r.shape.Records); err != nil {
		return err
	}
	twins, err := r.openTopicCopy(tables)
	if err != nil {
		return err
	}
	switch {
	case r.sink == nil:
	case r.sink.Reads(r.topic.Name):
		r.table, err = r.openSinkTable(ctx, twins)
	case r.SinkOptional:
		r.Sink, r.sink = "", nil
	default:
		err = fmt.Errorf("the sink %s does not read the topic %s", r.Sink, r.topic.Name)
	}
	return err
}

// openTopicCopy sets r.topic from r.shape, and returns the twins of its row. tables are all that the source follows.
func (r *round) openTopicCopy(tables []string) (twins []written, err error) {
	r.sample = r.shape.Template.Row
	if len(r.shape.Records) > 0 { // transformations may refuse zeros
		r.sample = r.shape.Records[0].Record
	}
	if r.pipeline, err = r.task.NewPipeline(); err != nil {
		return nil, err
	}
	if twins, err = write(r.pipeline, []connect.Record{r.sample, twinOf(r.sample)}); err != nil {
		return nil, err
	}
	r.encoded = twins[0]
	r.topic, err = r.openTopic(twins, tables)
	return twins, err
}

// read records the table's history, and reads the copies.
func (r *round) read(ctx context.Context) (err error) {
	reading, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	rec := startRecorder(reading, fail, r)
	defer func() {
		if err != nil {
			fail(err)
		}
		// From here on, changes only protect their keys from a repair's deletions.
		stopErr := r.stream.Watch(ctx, r.repair.watch(r.shape.Template))
		if stopErr != nil {
			fail(stopErr)
		}
		rec.finish()
		err = context.Cause(reading)
	}()
	if err := r.stream.Watch(ctx, rec.watch); err != nil {
		return err
	}
	if err := r.scan(ctx, rec); err != nil {
		return err
	}
	if err := r.stream.Write(ctx); err != nil { // all changes during the scan are now in the topic
		return err
	}
	ends, err := r.readTopic(reading)
	if err != nil || r.table == nil {
		return err
	}
	if err := r.awaitSink(reading, ends); err != nil {
		return err
	}
	return r.readSink(reading)
}

func (r *round) scan(ctx context.Context, rec *recorder) error {
	r.Rows = 0
	var own error
	err := r.stream.Scan(ctx, r.Table, func(rows incremental.Rows) ([]connect.SourceRecord, error) {
		if !rec.begun {
			rec.begun, r.mismatch = true, r.task.LastMismatch(r.Table)
		}
		if own = errors.Join(r.checkShape(rows.Chunk), incremental.FirstRefusal(rows.Current)); own == nil {
			own = rec.add(fromTable, rows.Current)
		}
		rec.scanned = rows.Last
		r.Rows += int64(rows.Read)
		r.report("reading the table, %s", incremental.RowsOf(r.Rows, rows.Chunk.Estimate))
		return nil, own
	})
	if err != nil && own == nil {
		return sourceError{err}
	}
	return err
}

func (r *round) checkShape(chunk *debezium.Chunk) error {
	if chunk.Next.Key != r.shape.Next.Key || !incremental.SameShape(&chunk.Template.Row, &r.shape.Template.Row) {
		return debezium.ErrAltered
	}
	return nil
}
