package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// production is a running produce command.
type production struct {
	deliveries
	o                 *produceOptions
	topic             string
	rules             admin.RecordRules
	keys, values      *schemaEncoder // nil without a schema
	client            *kgo.Client
	progress          *progress
	notices           io.Writer
	stopReading       context.CancelFunc
	removedConditions bool
}

// allocatedRecords is how many records are allocated at a time.
const allocatedRecords = 512

func (p *production) run(ctx context.Context, source recordSource) error {
	work, fail := context.WithCancelCause(context.WithoutCancel(ctx))
	defer fail(nil)
	context.AfterFunc(work, p.stopReading)
	// After Ctrl-C, the command waits briefly for the acknowledgements of records that were already sent.
	defer context.AfterFunc(ctx, func() { time.AfterFunc(command.InterruptGrace/2, func() { fail(command.ErrInterrupted) }) })()
	p.progress.start()
	defer p.progress.end()
	done := func(r *kgo.Record, err error) {
		if err != nil {
			fail(err)
			return
		}
		p.acknowledged.Add(1)
		p.progress.add(1, int64(len(r.Key)+len(r.Value)))
	}
	go func() { fail(p.watch(work, p.client, p.o.Timeout, p.explainStall)) }()
	err := p.each(work, source, func(r *kgo.Record) error {
		p.given.Add(1)
		p.client.Produce(work, r, done) // blocks while the client's buffer is full
		return nil
	})
	if work.Err() == nil {
		_ = p.client.Flush(work) // errors are reported to each record's callback
	}
	p.progress.end()
	acknowledged := command.Plural(p.acknowledged.Load(), "record") + " acknowledged"
	switch table, isTable := source.(*csvSource); {
	case work.Err() != nil:
		return p.failure(context.Cause(work), acknowledged)
	case ctx.Err() != nil:
		return fmt.Errorf("interrupted; %s", acknowledged)
	case err != nil && isTable:
		return fmt.Errorf("%w; %s", err, table.outcome())
	case err != nil:
		return fmt.Errorf("%w; %s", err, acknowledged)
	}
	p.progress.summary("produced")
	return nil
}

// explainStall prints a message for each disk that is full or has failed. The Kafka client reports no error in these
// cases: it keeps retrying, because the partition may get a new leader or disk space may be freed.
func (p *production) explainStall(work context.Context) {
	for _, problem := range p.diskProblems(work) {
		fmt.Fprintf(p.notices, "gregor: %s; retrying for %v\n", problem, p.o.Timeout)
	}
}

func (p *production) diskProblems(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, stalledAfter)
	defer cancel()
	return admin.New(p.client, stalledAfter).Nodes.DiskProblems(ctx)
}

// each reads all records, completes and encodes them, and passes them to send.
func (p *production) each(work context.Context, source recordSource, send func(*kgo.Record) error) error {
	var headers []kgo.RecordHeader
	for _, h := range p.o.headers {
		key, value, _ := strings.Cut(h, "=")
		headers = append(headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}
	var records []kgo.Record
	for n := int64(1); work.Err() == nil; n++ {
		if len(records) == 0 {
			records = make([]kgo.Record, allocatedRecords)
		}
		r := &records[0]
		records = records[1:]
		if err := source.next(r); err == io.EOF {
			return nil
		} else if err != nil {
			return p.unreadable(n, err)
		}
		p.fitCopy(source, r)
		p.complete(r, headers)
		if err := p.encode(r); err != nil {
			return fmt.Errorf("%s: %w", place(source, n), err)
		}
		if err := p.check(source, n, r); err != nil {
			return err
		}
		if err := send(r); err != nil {
			return err
		}
	}
	return nil
}

// place names the record that a source has just returned, which is its nth.
func place(source recordSource, n int64) string {
	switch s := source.(type) {
	case *lineSource:
		return fmt.Sprint("line ", s.line)
	case *csvSource:
		return s.place()
	}
	return fmt.Sprint("record ", n)
}

// unreadable explains why a source has not returned its nth record.
func (p *production) unreadable(n int64, err error) error {
	switch {
	case p.o.csv.on, errors.As(err, new(*misfitError)): // these name their line
		return err
	case errors.Is(err, textfile.ErrWorkbook):
		return fmt.Errorf("%w; save the sheet as CSV and use --csv, or send the file as one record with --whole", err)
	case errors.Is(err, errTooLong):
		return fmt.Errorf("record %d is longer than the topic's max.message.bytes, %d", n, p.rules.MaxBytes)
	}
	return fmt.Errorf("record %d: %w", n, err)
}

// check returns an error if the topic would refuse the nth record.
func (p *production) check(source recordSource, n int64, r *kgo.Record) error {
	table, isTable := source.(*csvSource)
	remedy := "use --key or --key-delimiter"
	if isTable {
		remedy = "use --key-column"
	}
	switch {
	case r.Key == nil && p.rules.KeyRequired:
		return fmt.Errorf("record %d has no key, and topic %q is compacted: %s", n, p.topic, remedy)
	case r.Key == nil && (p.rules.Indexed || p.o.conditional):
		return fmt.Errorf("record %d has no key, which a key index needs: %s", n, remedy)
	case isTable:
		return table.checkSize(r)
	}
	return nil
}

// complete applies the flags to a record.
func (p *production) complete(r *kgo.Record, headers []kgo.RecordHeader) {
	if p.o.nullGiven {
		if string(r.Key) == p.o.null {
			r.Key = nil
		}
		if string(r.Value) == p.o.null {
			r.Value = nil
		}
	}
	if p.o.tombstones && len(r.Value) == 0 {
		r.Value = nil
	}
	if p.o.keyGiven && r.Key == nil {
		r.Key = []byte(p.o.key)
	}
	if p.o.partition >= 0 {
		r.Partition = p.o.partition
	}
	if len(headers) > 0 {
		r.Headers = append(slices.Clip(r.Headers), headers...)
	}
	p.o.addTimes(r)
}

// encode encodes the key and the value, each with its schema if it has one.
func (p *production) encode(r *kgo.Record) (err error) {
	if r.Key, err = p.keys.encode(r.Key); err != nil {
		return fmt.Errorf("key: %w", err)
	}
	if r.Value, err = p.values.encode(r.Value); err != nil {
		return fmt.Errorf("value: %w", err)
	}
	return nil
}

func (p *production) failure(err error, acknowledged string) error {
	if errors.Is(err, kerr.InvalidRecord) { // the client library drops the broker's reason
		ctx, cancel := context.WithTimeout(context.Background(), p.o.Timeout)
		defer cancel()
		if why := admin.New(p.client, p.o.Timeout).DeadLetterObstacle(ctx, p.topic); why != nil {
			return fmt.Errorf("a record was rejected instead of becoming a dead letter: %w; %s", why, acknowledged)
		}
	}
	switch {
	case errors.Is(err, command.ErrInterrupted):
		return fmt.Errorf("interrupted; %s; the topic may contain some of the other records", acknowledged)
	case errors.Is(err, errNoAcknowledgement):
		reason := err.Error()
		if problems := p.diskProblems(context.Background()); len(problems) > 0 {
			reason += ": " + strings.Join(problems, ", ")
		}
		return fmt.Errorf("%s; %s; the topic may contain some of the other records", reason, acknowledged)
	case errors.Is(err, kerr.InvalidRecord) && p.rules.Indexed:
		return fmt.Errorf("a record was rejected: %w; %s; %s", admin.Explain(err, ""), admin.KeyIndexRules, acknowledged)
	case errors.Is(err, kerr.InvalidRecord) && p.rules.Timed:
		return fmt.Errorf("a record was rejected: %w; %s; %s", admin.Explain(err, ""), admin.TimedRules, acknowledged)
	case errors.Is(err, kerr.InvalidRecord) && p.o.valueSchema == "":
		return fmt.Errorf("a record was rejected: %w; if the topic accepts only records with a schema, use --value-schema; %s", admin.Explain(err, ""), acknowledged)
	}
	err = admin.New(p.client, p.o.Timeout).ExplainRefusal(context.Background(), err, p.topic)
	return fmt.Errorf("a record was rejected: %w; %s", admin.Explain(p.o.Explain(err), ""), acknowledged)
}
