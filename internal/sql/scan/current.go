package scan

// A key's records are usually in one partition, where the offsets order them. After partitions were added, or with a declared key,
// they can be in several. The latest of each partition then competes by its timestamp.
//
// A tombstone has only the record's key. With a declared key, it therefore deletes the rows that were written with that record key.
// An update that changes the declared key also deletes the row with the key before it.
//
// An old record that does not fit matters as little as compaction has let it live. So its error is kept, and is raised only if
// the record turns out to be current.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// mostReads limits how often a query reads a table that does not fit into its memory; see versions.go.
const mostReads = 16

// currentRows calls take for each current row. For a temporal join, it calls it for each version, and sets the worker's validity.
func (r *run) currentRows(ctx context.Context, of *reading, take func(*worker) error) error {
	table, hasRecoded := of.source.Table, false
	defer func() {
		if hasRecoded && !table.IsKeyless {
			r.warn("%s", table.EncodingWarning())
		}
	}()
	of.isOrdered = table.NeedsKeyChecker()
	for first, reads := 0, 1; ; reads++ {
		all, err := r.readVersions(ctx, of, first)
		if err != nil {
			return err
		}
		kept := int(all.end.Load()) - first
		err = r.parallel(ctx, of.source, kept, func(w *worker, job int) error { return all.passOn(w, &all.shards[first+job], take) })
		all.release()
		first, hasRecoded = first+kept, hasRecoded || all.hasRecoded.Load()
		if err != nil || first == shards {
			return err
		} else if shards-first > kept*(mostReads-reads) {
			return r.memory.exceeded(all.what)
		}
		r.Progress.Total.Add(browse.Length(of.ranges))
	}
}

// readVersions reads the topic for the shards from one on, or for as many of them as fit.
func (r *run) readVersions(ctx context.Context, of *reading, first int) (*versions, error) {
	all, read := r.newVersions(of, first), r.tableRecords
	if of.keys != nil {
		read = r.keyRecords
	}
	err := read(ctx, of, all.visit)
	if errors.Is(err, errNeedsOrder) {
		all.release()
		return r.readInOrder(ctx, of, first)
	}
	switch {
	case err != nil:
	case of.keys != nil: // the index has the latest records
		err = r.seeEnds(ctx, of.topic)
	default: // the read may have gone beyond its first ends
		err = r.Snapshot.see(r.statement, of.topic, of.ranges)
	}
	return all, err
}

// visit leaves the counting of skipped records to the first read.
func (all *versions) visit(w *worker, record *tables.Record) error {
	err := all.add(w, record)
	if err != nil && all.first > 0 && w.Settings.SkipsMisfits && isMisfit(err) {
		return nil
	}
	return err
}

// isOfOtherRead spares the decoding of a record whose key shows that.
func (all *versions) isOfOtherRead(w *worker, recordKey []byte) bool {
	if !all.isPartial() || recordKey == nil || w.source.PrimaryKey != nil {
		return false
	}
	var err error
	w.key, err = w.decoder.AppendIdentity(w.ctx, w.key[:0], recordKey)
	return err == nil && all.shardOf(w.key) == nil
}

// isFilteredOut reports whether the worker's row can count as a deletion, to save memory. While that suffices, it is not worth filtering
// the outdated rows too.
func (all *versions) isFilteredOut(w *worker, v *version) bool {
	if all.filter == nil || v.isDeleted || v.exists() || !all.isPartial() {
		return false
	}
	holds, err := all.filter.Holds(&w.env)
	return !holds && err == nil
}

func isMisfit(err error) bool {
	_, isRecords := errors.AsType[*tables.Misfit](err)
	_, isExpressions := errors.AsType[*syntax.Error](err)
	return isRecords || isExpressions
}

func (all *versions) add(w *worker, record *tables.Record) (err error) {
	s, recordKey := w.source, w.source.Table.KeyOfRow(record)
	if all.isOfOtherRead(w, recordKey) {
		return nil
	}
	if s.Table.NeedsKeyChecker() {
		if err := all.checkKey(w, record); err != nil {
			return err
		}
	}
	event, misfit := w.decode(record)
	if misfit != nil && w.decoder.Unsent() != nil && s.Computed == nil {
		misfit = all.complete(w, record, misfit)
	}
	if misfit != nil && (!isMisfit(misfit) || all.keepsHistory) || event == tables.Nothing {
		return misfit
	}
	v := version{position: position{record.Partition, record.Offset}, time: record.Timestamp, isDeleted: event == tables.Deletion}
	if !v.isDeleted {
		v.row, v.misfit, v.doubts = w.pack(s.Slots), misfit, w.decoder.Doubts()
	}
	if all.isFilteredOut(w, &v) {
		v.row, v.isDeleted = nil, true
	}
	if all.keepsHistory && (!v.isDeleted || s.FollowsCommits) {
		if v.time, err = s.EventTime(&w.env); err != nil {
			return err
		}
	}
	if w.key = w.key[:0]; recordKey != nil {
		if w.key, err = w.decoder.AppendIdentity(w.ctx, w.key, record.Key); err != nil {
			return err
		}
		if !bytes.Equal(w.key, record.Key) {
			v.encoding = uint32(maphash.Bytes(keySeed, record.Key))
		}
	}
	if s.PrimaryKey != nil {
		w.recordKey = append(w.recordKey[:0], w.key...)
		v.recordKey = w.recordKey
	}
	switch {
	case s.PrimaryKey == nil && record.Key == nil && s.Table.Flink != nil && s.Table.IsEnvelope:
		return s.Table.KeyNotUnique()
	case s.PrimaryKey == nil && record.Key == nil:
		return &tables.Misfit{Problem: "the record has no key, so it is unknown which row it replaces",
			Remedy: "declare a PRIMARY KEY, or the option 'read' = 'inserts', with CREATE TEMPORARY TABLE"}
	case s.PrimaryKey == nil:
		return all.put(all.shardOf(w.key), w.key, &v)
	case event == tables.Deletion && recordKey != nil:
		return all.put(&all.tombstones, w.key, &v)
	case misfit != nil && !w.decodeKey(record, (*tables.Decoder).Decode):
		return misfit
	}
	var hasNull bool
	if w.key, hasNull, err = plan.AppendKey(w.key[:0], s.PrimaryKey, &w.env); err != nil {
		return err
	} else if hasNull {
		return &tables.Misfit{Problem: "the PRIMARY KEY is NULL"}
	}
	if s.Table.DoubtsKeys && recordKey != nil {
		if err := all.checkOwner(w, string(v.recordKey)); err != nil {
			return err
		}
	}
	if err := all.put(all.shardOf(w.key), w.key, &v); err != nil || !w.decoder.HasBefore() {
		return err
	}
	return all.deleteFormerKey(w, record, v)
}

// deleteFormerKey takes an update, whose new key the worker has. A former key that does not fit, or is NULL, has no row.
func (all *versions) deleteFormerKey(w *worker, record *tables.Record, update version) error {
	if !w.decodeKey(record, (*tables.Decoder).DecodeBefore) {
		return nil
	}
	both, hasNull, err := plan.AppendKey(w.key, w.source.PrimaryKey, &w.env)
	if err != nil || hasNull {
		return err
	}
	current, former := both[:len(w.key)], both[len(w.key):]
	if w.key = both; bytes.Equal(current, former) {
		return nil
	}
	update.row, update.trouble, update.isDeleted = nil, trouble{}, true
	return all.put(all.shardOf(former), former, &update)
}

type decodeFunc = func(*tables.Decoder, context.Context, *tables.Record, []value.Value) (tables.Event, error)

// decodeKey sets only the slots that the declared key needs, and reports whether they fit.
func (w *worker) decodeKey(record *tables.Record, decode decodeFunc) bool {
	if w.keySource == nil {
		w.keySource = w.source.Narrowed(w.source.PrimaryKey)
		w.keyDecoder = tables.NewDecoder(w.source.Table, w.keySource.Uses, false, w.cluster.Schemas, w.Settings.Zone)
	}
	_, err := decode(w.keyDecoder, w.ctx, record, w.env.Row)
	return err == nil && w.keySource.Compute(&w.env) == nil
}

// passOn takes the rows of a shard, and drops it.
func (all *versions) passOn(w *worker, s *shard, take func(*worker) error) error {
	defer all.drop(s)
	var list []version
	for newest := range s.byKey.lists() {
		list = list[:0]
		for packed := range s.byKey.values(newest) {
			list = append(list, s.unpack(packed))
		}
		list = all.addTombstones(list)
		if err := all.resolve(w, list, take); err != nil {
			return err
		}
	}
	return nil
}

// addTombstones adds those of the record keys that the versions of a declared key have.
func (all *versions) addTombstones(list []version) []version {
	tombstones := &all.tombstones.byKey
	if tombstones.keys == 0 {
		return list
	}
	isAdded := map[string]bool{}
	for _, v := range list {
		if isAdded[string(v.recordKey)] {
			continue
		}
		for packed := range tombstones.values(tombstones.list(v.recordKey)) {
			list, isAdded[string(v.recordKey)] = append(list, all.tombstones.unpack(packed)), true
			if v.isRecoded(&list[len(list)-1]) {
				all.hasRecoded.Store(true)
			}
		}
	}
	return list
}

// resolve takes the versions of one key.
func (all *versions) resolve(w *worker, list []version, take func(*worker) error) error {
	if w.source.FollowsCommits {
		list = inCommitOrder(list)
	}
	if !all.keepsHistory {
		slices.SortFunc(list, func(a, b version) int {
			return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(b.offset, a.offset))
		})
		list = slices.CompactFunc(list, func(a, b version) bool { return a.partition == b.partition })
	}
	slices.SortFunc(list, func(a, b version) int {
		return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
	})
	for i, v := range list {
		isLast := i == len(list)-1
		if i > 0 && (isLast || all.keepsHistory) && v.tiesWith(&list[i-1]) {
			w.findings.ties++
		}
		if v.isDeleted || !isLast && !all.keepsHistory {
			continue
		}
		if w.validity = (plan.Bounds{Start: v.time, End: math.MaxInt64}); !isLast {
			w.validity.End = list[i+1].time
		}
		if err := w.blame(w.takeVersion(&v, take), v.position); err != nil {
			return err
		}
	}
	return nil
}

// inCommitOrder makes no version earlier than the one before it in its partition. It drops the tombstone after the event of a
// deletion, which has only the time of its capture.
func inCommitOrder(list []version) (ordered []version) {
	slices.SortFunc(list, func(a, b version) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
	})
	previous := version{isDeleted: true}
	for _, v := range list {
		if v.isDeleted && previous.isDeleted {
			continue
		}
		if v.partition == previous.partition {
			v.time = max(v.time, previous.time)
		}
		ordered, previous = append(ordered, v), v
	}
	return ordered
}

func (w *worker) takeVersion(v *version, take func(*worker) error) error {
	if v.misfit != nil {
		return v.misfit
	}
	if v.doubts != nil {
		return errors.New(v.doubts[0])
	}
	w.at = v.position
	w.env.NextRow()
	if err := cmp.Or(w.env.Spend(w.rowWork), w.unpack(w.source.Slots, v.row)); err != nil {
		return err
	}
	return take(w)
}
