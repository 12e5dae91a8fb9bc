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
	"sync"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// version is what one record says about its key.
type version struct {
	position
	time      int64
	row       string
	recordKey string // only with a declared key
	encoding  uint64 // a hash of the bytes of the record's key
	isDeleted bool
	misfit    error
	doubts    []string // shared
}

func (v *version) size() int {
	const versionSize, misfitSize = 128, 400
	if v.misfit != nil {
		return versionSize + misfitSize + len(v.recordKey)
	}
	return versionSize + len(v.row) + len(v.recordKey)
}

// tiesWith reports whether two versions differ, and nothing but the numbers of their partitions orders them.
func (v *version) tiesWith(other *version) bool {
	return v.time == other.time && v.partition != other.partition && (v.row != other.row || v.isDeleted != other.isDeleted)
}

// isRecoded reports whether the records of two versions have one key, in two encodings.
func (v *version) isRecoded(other *version) bool {
	return v.recordKey == other.recordKey && v.encoding != other.encoding
}

var keySeed = maphash.MakeSeed()

// versions has the records of a table that can still matter.
type versions struct {
	keepsHistory bool
	isOrdered    bool // the records of each partition come in order
	what         string
	memory       *budget

	mu         sync.Mutex
	byKey      map[string][]version
	tombstones map[string][]version // by their record keys, if another key is declared
	hasRecoded bool

	// These are for a table that DoubtsKeys.
	marks  map[int32]tables.KeyMap // by partition
	owners map[string][]byte       // the primary key of each record key
}

func (r *run) newVersions(s *plan.Source) *versions {
	return &versions{keepsHistory: s.Join != nil && s.Join.AsOf != nil, what: "finding the current rows of " + s.Table.Name,
		memory: r.memory, byKey: map[string][]version{}, tombstones: map[string][]version{},
		marks: map[int32]tables.KeyMap{}, owners: map[string][]byte{}}
}

// currentRows calls take for each current row. For a temporal join, it calls it for each version, and sets the worker's validity.
func (r *run) currentRows(ctx context.Context, of *reading, take func(*worker) error) error {
	s := of.source
	all := r.newVersions(s)
	if s.Table.NeedsKeyChecker() {
		all.isOrdered, of.isOrdered = true, true
	}
	read := r.tableRecords
	if of.keys != nil {
		read = r.keyRecords
	}
	err := read(ctx, of, all.add)
	if errors.Is(err, errNeedsOrder) {
		all, err = r.readInOrder(ctx, of, all)
	}
	if err != nil {
		return err
	}
	defer func() {
		if all.hasRecoded && !s.Table.IsKeyless {
			r.warn("%s", s.Table.EncodingWarning())
		}
	}()
	return r.parallel(ctx, s, 1, func(w *worker, _ int) error {
		for key, list := range all.byKey { // the rows have no order
			delete(all.byKey, key)
			all.free(key, list)
			if err := all.resolve(w, list, take); err != nil {
				return err
			}
		}
		return nil
	})
}

// free gives back the memory of a key's versions.
func (all *versions) free(key string, list []version) {
	freed := entrySize + len(key)
	for i := range list {
		freed += list[i].size()
	}
	_ = all.memory.take(-freed, all.what) // giving back never fails
}

func isMisfit(err error) bool {
	_, isRecords := errors.AsType[*tables.Misfit](err)
	_, isExpressions := errors.AsType[*syntax.Error](err)
	return isRecords || isExpressions
}

func (all *versions) add(w *worker, record *tables.Record) (err error) {
	s, recordKey := w.source, w.source.Table.KeyOfRow(record)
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
	if all.keepsHistory && (!v.isDeleted || s.FollowsCommits) {
		if v.time, err = s.EventTime(&w.env); err != nil {
			return err
		}
	}
	if w.key = w.key[:0]; recordKey != nil {
		if w.key, err = w.decoder.AppendIdentity(w.ctx, w.key, record.Key); err != nil {
			return err
		}
		v.encoding = maphash.Bytes(keySeed, record.Key)
	}
	if s.PrimaryKey != nil {
		v.recordKey = string(w.key)
	}
	switch {
	case s.PrimaryKey == nil && record.Key == nil && s.Table.Flink != nil && s.Table.IsEnvelope:
		return s.Table.KeyNotUnique()
	case s.PrimaryKey == nil && record.Key == nil:
		return &tables.Misfit{Problem: "the record has no key, so it is unknown which row it replaces",
			Remedy: "declare a PRIMARY KEY, or the option 'read' = 'inserts', with CREATE TEMPORARY TABLE"}
	case s.PrimaryKey == nil:
		return all.put(all.byKey, w.key, v)
	case v.isDeleted && recordKey != nil:
		return all.put(all.tombstones, w.key, v)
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
		if err := all.checkOwner(w, v.recordKey); err != nil {
			return err
		}
	}
	if err := all.put(all.byKey, w.key, v); err != nil || !w.decoder.HasBefore() {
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
	update.row, update.misfit, update.isDeleted = "", nil, true
	return all.put(all.byKey, former, update)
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

func (all *versions) put(lists map[string][]version, key []byte, v version) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	list, exists := lists[string(key)]
	grown := v.size()
	if !exists {
		grown += entrySize + len(key)
	} else if v.isRecoded(&list[len(list)-1]) {
		all.hasRecoded = true
	}
	i := -1
	if !all.keepsHistory {
		i = slices.IndexFunc(list, func(other version) bool { return other.partition == v.partition })
	}
	switch {
	case i < 0:
		lists[string(key)] = append(list, v)
	case list[i].offset < v.offset:
		grown -= list[i].size()
		list[i] = v
	default:
		return nil
	}
	return all.memory.take(grown, all.what)
}

// resolve takes the versions of one key.
func (all *versions) resolve(w *worker, list []version, take func(*worker) error) error {
	if len(all.tombstones) > 0 {
		isAdded := map[string]bool{}
		for _, v := range list {
			if tombstones := all.tombstones[v.recordKey]; tombstones != nil && !isAdded[v.recordKey] {
				list, isAdded[v.recordKey] = append(list, tombstones...), true
				all.hasRecoded = all.hasRecoded || v.isRecoded(&tombstones[0])
			}
		}
	}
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
