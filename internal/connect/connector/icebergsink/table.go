package icebergsink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

const (
	// linger is how long the first record after a start or a pause waits for others.
	linger = 3 * time.Second
	// maxCommitFiles bounds the memory for the descriptions of uncommitted files.
	maxCommitFiles = 2000
)

// table turns the records of one topic into the rows of its table. It lasts from Open to its first error.
type table struct {
	sink    *sink
	topic   string
	name    iceberg.Name
	mapping rows.Options
	ctx     context.Context // outlasts a call of the worker, as an upload does
	cancel  context.CancelFunc
	failure error
	mode    string // see mode.go

	status      atomic.Pointer[host.TableStatus]
	shownIndex  atomic.Pointer[keyindex.Table] // nil without upserts
	expiryError error

	loaded  *iceberg.Table // nil until the table exists
	checked time.Time      // when it was loaded
	ledger  ledger         // as in loaded
	doubt   *host.TableStop

	// These change together, while no file is open. So the schema can be older than that of loaded.
	schema      *rows.Schema
	mapper      *rows.Mapper
	partitioner *iceberg.Partitioner

	// These describe the next commit.
	files      fileSet
	tombstones int64
	hasRecords bool
	due        time.Time

	// These are for upserts.
	changes    changeSet
	keys       keyRules        // as of the changes
	keySchema  *connect.Schema // the last one that keys has allowed
	index      tableIndex
	source     sourceHistory // as of the changes
	incomplete keySample
	noted      map[int32]schemaPair // by partition: what mapChange has last seen
	retired    []succession         // for the running commit
	keyless    keylessRows

	// These are for merges. The contents can be older than loaded.
	contents      contents
	merge         *merge
	mergeDue      time.Time
	mergeError    error
	hasMissedFile bool  // in the last merge
	surveyed      int64 // a snapshot in which there was nothing to do
	unmerged      int   // files that were worth merging at the last look

	row    rows.Row // a buffer
	packed []byte   // a buffer
}

func newTable(ctx context.Context, s *sink, topic string, name iceberg.Name) *table {
	t := &table{sink: s, topic: topic, name: name, incomplete: keySample{}}
	t.mapping = t.mappingOptions()
	t.mapper = rows.NewMapper(t.mapping)
	t.ctx, t.cancel = context.WithCancel(context.WithoutCancel(ctx))
	t.files = fileSet{ctx: t.ctx, charge: s.charge}
	t.due = time.Now().Add(min(linger, t.interval()))
	t.source, t.noted = t.ledger.Source.clone(), map[int32]schemaPair{}
	t.publish()
	return t
}

// do runs a step for a call of the worker, and keeps its error. If the call's context ends meanwhile, so does the table's.
func (t *table) do(ctx context.Context, step func() error) {
	if t.failure != nil {
		return
	}
	defer context.AfterFunc(ctx, t.cancel)()
	t.failure = host.Guard(step)
	if errors.Is(t.failure, fs.ErrNotExist) && t.loaded != nil {
		t.failure = t.explainMissing(t.failure)
	}
	if t.failure != nil {
		t.close()
	}
}

// explainMissing looks whether a file has gone with its table, or through another engine's maintenance.
func (t *table) explainMissing(missing error) error {
	before := currentID(t.loaded)
	if err := t.refresh(); err != nil {
		return err
	}
	if currentID(t.loaded) != before {
		return fmt.Errorf("%w: %v", host.ErrTableChanged, missing)
	}
	reason := fmt.Sprintf("a file is missing (%v; if you can bring it back, restart the connector)", missing)
	return t.stop(&host.TableStop{Reason: reason, Event: reason})
}

// close drops what is not committed. Complete files stay, because a commit that is in doubt may name them.
func (t *table) close() {
	t.files.abort()
	t.clearChanges()
	t.cancel()
	if t.merge != nil {
		<-t.merge.done
	}
}

func (t *table) open() error {
	if err := t.setMode(configuredMode(t.sink.config)); err != nil {
		return err
	}
	loaded, err := t.load()
	if loaded == nil || err != nil {
		return err
	}
	t.ledger, t.doubt = examine(loaded, t.mode)
	if err := t.setMode(cmp.Or(t.mode, t.ledger.Mode)); err != nil {
		return err
	}
	t.keys, t.source = t.ledger.Keys, t.ledger.Source.clone()
	for _, key := range t.ledger.Incomplete {
		t.incomplete[key] = true
	}
	t.adopt(loaded)
	if isFinal := t.doubt != nil && t.doubt.Risk == ""; isFinal {
		return nil
	}
	return t.useSchema()
}

func (t *table) advanceContents() error {
	defer t.publish()
	return t.contents.advance(t.ctx, t.loaded, t.isOwnStep(t.contents.snapshot))
}

// isOwnStep reports whether the loaded snapshot is the sink's own, and follows another one.
func (t *table) isOwnStep(from int64) bool {
	return t.ledger.Snapshot == currentID(t.loaded) && t.ledger.Parent == from
}

func (t *table) state() host.TableState {
	state := host.TableState{
		Topic: t.topic, Name: t.name.String(), Directory: t.sink.catalog.Directory(), Upserts: t.mode != appendMode,
		Commit: t.ledger.Commit, Position: t.ledger.Position, Doubt: t.doubt,
	}
	if t.loaded != nil {
		state.UUID, state.IsEmpty = t.loaded.UUID, t.loaded.Current == nil || t.loaded.Current.Summary["total-records"] == "0"
	}
	return state
}

func (t *table) interval() time.Duration { return t.sink.config.Milliseconds(intervalOption) }

func (t *table) isDue() bool {
	isFull := len(t.files.closed) >= maxCommitFiles || t.changes.held >= maxChangeBytes
	return isFull || !time.Now().Before(t.due)
}

// badRecord is an error that follows errors.tolerance.
type badRecord struct{ error }

func (t *table) put(records []*connect.Record, reject func(index int, err error)) error {
	if earliest := time.Now().Add(min(linger, t.interval())); !t.hasRecords && t.due.Before(earliest) {
		t.due = earliest
	}
	t.hasRecords = true
	for i, r := range records {
		if r.Topic != t.topic {
			return fmt.Errorf("a transformation routes the topic %s to %s, but each topic has one table; remove it, and set %s",
				t.topic, r.Topic, host.TableOption(t.topic))
		}
		err := t.add(records[i:])
		if bad, isBad := err.(badRecord); isBad {
			reject(i, bad.error)
			if t.sink.stopsAtRejection {
				return nil
			}
		} else if err != nil {
			return err
		}
	}
	return nil
}

// add takes the first of the records.
func (t *table) add(records []*connect.Record) error {
	mode, err := t.modeFor(records[0])
	if err == nil {
		err = t.setMode(mode)
	}
	if err != nil {
		return err
	}
	if t.upserts() {
		return t.upsertRow(records[0])
	}
	return t.appendRow(records)
}

// appendRow writes the first of the records.
func (t *table) appendRow(records []*connect.Record) error {
	if records[0].Value == nil {
		if t.mode == appendMode {
			t.tombstones++
		}
		return nil
	}
	first, err := t.asInferred(records[0])
	if err != nil {
		return err
	}
	if first != records[0] {
		records = []*connect.Record{first}
	}
	row, err := t.mapFirst(records)
	if err != nil {
		return err
	}
	partition, err := t.partitioner.Of(row)
	if err != nil {
		return badRecord{err}
	}
	return t.files.write(partition, row)
}
