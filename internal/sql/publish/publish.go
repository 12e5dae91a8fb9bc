// Package publish makes a compacted topic have the rows of another topic, and writes only what differs.
//
// Neither topic fits into memory, and both have outdated records. So the digest of each key's latest record goes into a temporary
// database, in which the two sides of a key are neighbours. One walk through that writes the tombstones, and notes the offsets of the rows
// that differ. A second reading of the source then copies those. Nothing is kept: after a failure, the next attempt compares again.
package publish

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// Job is one attempt. Nobody else may write to its topics.
type Job struct {
	Cluster *tables.Cluster
	Writer  *Writer
	Dir     string // for the database; it is deleted before and afterward

	Source, Output string
	Partitions     int // those of the output that get rows
	// RowOf turns a record of the source into the output's. It returns nil for one that has no row. A RowError counts only for the latest
	// record of a key, and comes before the first write.
	RowOf func(*browse.Record) (*kgo.Record, error)
	// Identity says which keys readers take for one, such as {"a":1} and {"a":1,"b":null}. Those can be in different partitions, where
	// only a later timestamp lets the new row win over the old one's tombstone. It is nil if the keys keep their shape.
	Identity func(key []byte) ([]byte, error)
	// Floor is the timestamp before which the output keeps its rows.
	Floor    int64
	Progress *Progress

	db    *pebble.DB
	batch *pebble.Batch
}

// Progress is safe for concurrent use.
type Progress struct{ Compared, Total, Written, Deleted atomic.Int64 }

// RowError says why the source has no row for a key.
type RowError struct {
	Key []byte
	Err error
}

func (e *RowError) Error() string { return e.Err.Error() }

// The first byte of a key in the database.
const (
	errorSpace  = iota // row key → the text of a RowError
	rowSpace           // row key, side → an entry
	wantedSpace        // the source's partition and offset → the least timestamp of its row
	buriedSpace        // an identity → the timestamp of its tombstone
)

const outputSide, sourceSide = 0, 1

// entry is the latest record of a key, unless that is a tombstone.
type entry struct {
	Digest    [16]byte
	Timestamp int64
	Partition int32
	Offset    int64
}

const batchBytes = 1 << 20

type silentLog struct{ pebble.Logger }

func (silentLog) Infof(string, ...any) {}

// Run returns once the differences are committed.
func (j *Job) Run(ctx context.Context) (err error) {
	if err := os.RemoveAll(j.Dir); err != nil {
		return err
	}
	if j.db, err = pebble.Open(j.Dir, &pebble.Options{DisableWAL: true, Logger: silentLog{pebble.DefaultLogger}}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, j.db.Close(), os.RemoveAll(j.Dir)) }()
	j.batch = j.db.NewBatch()
	for _, step := range []func(context.Context) error{j.count, j.indexSource, j.findError, j.indexOutput, j.compare, j.copyRows} {
		if err := step(ctx); err != nil {
			return err
		}
		if err := j.flush(0); err != nil {
			return err
		}
	}
	return j.Writer.Commit(ctx)
}

func (j *Job) flush(above int) error {
	if j.batch.Len() <= above {
		return nil
	}
	defer j.batch.Reset()
	return j.batch.Commit(pebble.NoSync)
}

// set deletes a key if the value is nil.
func (j *Job) set(key, value []byte) error {
	if value == nil {
		return errors.Join(j.batch.Delete(key, nil), j.flush(batchBytes))
	}
	return errors.Join(j.batch.Set(key, value, nil), j.flush(batchBytes))
}

func (j *Job) ranges(ctx context.Context, name string) (admin.Topic, []admin.Range, error) {
	topics, err := j.Cluster.Admin().FreshTopics(ctx, name)
	if err != nil {
		return admin.Topic{}, nil, err
	}
	ranges, err := j.Cluster.Ranges(ctx, topics[0], admin.Position{Kind: admin.Earliest}, false)
	return topics[0], ranges, err
}

func (j *Job) count(ctx context.Context) error {
	for _, counter := range []*atomic.Int64{&j.Progress.Compared, &j.Progress.Total} {
		counter.Store(0)
	}
	for _, name := range []string{j.Source, j.Output} {
		_, ranges, err := j.ranges(ctx, name)
		if err != nil {
			return err
		}
		j.Progress.Total.Add(browse.Length(ranges))
	}
	return nil
}

// Scan visits the committed records of a topic, in the order of their partitions and offsets. It fails at an open transaction.
func (j *Job) Scan(ctx context.Context, name string, visit func(*browse.Record) error) error {
	topic, ranges, err := j.ranges(ctx, name)
	source := browse.NewSource(j.Cluster.Client, topic, j.Cluster.Timeout)
	for i := 0; i < len(ranges) && err == nil; i++ {
		err = source.Scan(ctx, ranges[i].Partition, ranges[i].From, ranges[i].To, func(r *browse.Record) error {
			switch r.Transaction {
			case browse.Open:
				return fmt.Errorf("%s has an open transaction", name)
			case browse.Aborted:
				return nil
			}
			return visit(r)
		})
	}
	return err
}

// rowKey begins with the length of a key, so that no other key comes between its sides.
func rowKey(space byte, partition int32, key []byte) []byte {
	b := binary.BigEndian.AppendUint32([]byte{space}, uint32(partition))
	return append(binary.BigEndian.AppendUint32(b, uint32(len(key))), key...)
}

func parseRowKey(b []byte) (partition int32, key []byte) {
	return int32(binary.BigEndian.Uint32(b[1:])), b[9:]
}

func (j *Job) index(side byte, r *kgo.Record, from *browse.Record) error {
	key := append(rowKey(rowSpace, r.Partition, r.Key), side)
	if r.Value == nil {
		return j.set(key, nil)
	}
	content := binary.AppendUvarint(nil, uint64(len(r.Headers)))
	for _, h := range r.Headers {
		content = fmt.Appendf(content, "%d %s%d %s", len(h.Key), h.Key, len(h.Value), h.Value)
	}
	digest := sha256.Sum256(append(content, r.Value...))
	encoded, err := binary.Append(nil, binary.BigEndian, entry{[16]byte(digest[:]), r.Timestamp.UnixMilli(), from.Partition, from.Offset})
	return errors.Join(err, j.set(key, encoded))
}

// rowOf gives a row its partition.
func (j *Job) rowOf(found *browse.Record) (*kgo.Record, error) {
	r, err := j.RowOf(found)
	if r != nil {
		r.Topic, r.Partition = j.Output, kafka.PartitionOf(r.Key, j.Partitions)
	}
	return r, err
}

func (j *Job) indexSource(ctx context.Context) error {
	hasErrors := false
	return j.Scan(ctx, j.Source, func(found *browse.Record) error {
		j.Progress.Compared.Add(1)
		r, err := j.rowOf(found)
		if failure, isOfRow := errors.AsType[*RowError](err); isOfRow {
			hasErrors = true
			return j.set(rowKey(errorSpace, 0, failure.Key), []byte(failure.Error()))
		} else if r == nil || err != nil {
			return err
		}
		if hasErrors {
			err = j.set(rowKey(errorSpace, 0, r.Key), nil)
		}
		return errors.Join(err, j.index(sourceSide, r, found))
	})
}

func (j *Job) findError(context.Context) error {
	return j.walk(errorSpace, func(key, text []byte) error {
		_, key = parseRowKey(key)
		return &RowError{bytes.Clone(key), errors.New(string(text))}
	})
}

func (j *Job) indexOutput(ctx context.Context) error {
	return j.Scan(ctx, j.Output, func(found *browse.Record) error {
		j.Progress.Compared.Add(1)
		r, err := found.Kafka(j.Output)
		if err != nil || r.Key == nil {
			return err
		}
		if r.Partition = found.Partition; r.Value == nil { // perhaps of an earlier attempt
			err = j.noteTombstone(r)
		}
		return errors.Join(err, j.index(outputSide, r, found))
	})
}

func (j *Job) noteTombstone(r *kgo.Record) error {
	if j.Identity == nil {
		return nil
	}
	identity, err := j.Identity(r.Key)
	if err != nil {
		return err
	}
	return j.set(append([]byte{buriedSpace}, identity...), binary.BigEndian.AppendUint64(nil, uint64(r.Timestamp.UnixMilli())))
}

// followTombstone makes a row later than the tombstone of its identity.
func (j *Job) followTombstone(r *kgo.Record) error {
	if j.Identity == nil {
		return nil
	}
	identity, err := j.Identity(r.Key)
	if err != nil {
		return err
	}
	buried, closer, err := j.db.Get(append([]byte{buriedSpace}, identity...))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	r.Timestamp = time.UnixMilli(max(r.Timestamp.UnixMilli(), int64(binary.BigEndian.Uint64(buried))+1))
	return closer.Close()
}

func (j *Job) iterator(space byte) (*pebble.Iterator, error) {
	return j.db.NewIter(&pebble.IterOptions{LowerBound: []byte{space}, UpperBound: []byte{space + 1}})
}

func (j *Job) walk(space byte, visit func(key, value []byte) error) error {
	it, err := j.iterator(space)
	if err != nil {
		return err
	}
	for it.First(); it.Valid() && err == nil; it.Next() {
		err = visit(it.Key(), it.Value())
	}
	return errors.Join(err, it.Close())
}

// compare writes the tombstones, and notes the rows to copy.
func (j *Job) compare(ctx context.Context) error {
	var waiting []byte // the key of the output's row that has not met its other side yet
	var old entry
	bury := func() error {
		if waiting == nil || old.Timestamp < j.Floor {
			return nil
		}
		partition, key := parseRowKey(waiting)
		j.Progress.Deleted.Add(1)
		tombstone := &kgo.Record{Topic: j.Output, Partition: partition, Key: key, Timestamp: time.UnixMilli(old.Timestamp)}
		return errors.Join(j.noteTombstone(tombstone), j.Writer.Write(ctx, tombstone))
	}
	err := j.walk(rowSpace, func(stored, value []byte) error {
		key, side := stored[:len(stored)-1], stored[len(stored)-1]
		var e entry
		if _, err := binary.Decode(value, binary.BigEndian, &e); err != nil {
			return err
		}
		isPair := bytes.Equal(key, waiting)
		if !isPair {
			if err := bury(); err != nil {
				return err
			}
			old = entry{}
		}
		if waiting = nil; side == outputSide {
			waiting, old = bytes.Clone(key), e
		} else if !isPair || e.Digest != old.Digest {
			return j.set(wantedKey(e.Partition, e.Offset), binary.BigEndian.AppendUint64(nil, uint64(old.Timestamp)))
		}
		return errors.Join(ctx.Err(), j.Writer.CommitIfDue(ctx))
	})
	if err != nil {
		return err
	}
	return bury()
}

func wantedKey(partition int32, offset int64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32([]byte{wantedSpace}, uint32(partition)), uint64(offset))
}

// copyRows keeps a row's timestamp from going back, since readers may order a key's records by that.
func (j *Job) copyRows(ctx context.Context) (err error) {
	wanted, err := j.iterator(wantedSpace)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, wanted.Close()) }()
	if !wanted.First() {
		return nil
	}
	err = j.Scan(ctx, j.Source, func(found *browse.Record) error {
		if !wanted.Valid() || !bytes.Equal(wanted.Key(), wantedKey(found.Partition, found.Offset)) {
			return j.Writer.CommitIfDue(ctx)
		}
		r, err := j.rowOf(found)
		if err != nil {
			return err
		}
		row := &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value),
			Timestamp: time.UnixMilli(max(r.Timestamp.UnixMilli(), int64(binary.BigEndian.Uint64(wanted.Value()))))}
		for _, h := range r.Headers {
			row.Headers = append(row.Headers, kgo.RecordHeader{Key: h.Key, Value: bytes.Clone(h.Value)})
		}
		if err := j.followTombstone(row); err != nil {
			return err
		}
		wanted.Next()
		j.Progress.Written.Add(1)
		return j.Writer.Write(ctx, row)
	})
	if err == nil && wanted.Valid() {
		return fmt.Errorf("%s has changed while it was compared", j.Source)
	}
	return err
}
