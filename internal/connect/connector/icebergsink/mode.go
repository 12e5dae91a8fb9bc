package icebergsink

// A table has either a row for each record, or one for each key. Unless an option chooses, its first row does: a change event with
// a key makes it a copy of the source's table, and so does a view's result. The ledger keeps that choice. A tombstone decides nothing,
// since there is no row yet.

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const undecided, appendMode, upsertMode = "", "append", "upsert"

func configuredMode(config connect.Config) string {
	switch {
	case strings.TrimSpace(config[upsertOption]) == "":
		return undecided
	case config.Bool(upsertOption):
		return upsertMode
	}
	return appendMode
}

// modeFor returns the mode of the table after a record.
func (t *table) modeFor(r *connect.Record) (string, error) {
	switch {
	case t.mode != undecided || r.Value == nil:
		return t.mode, nil
	case r.Key == nil:
		return appendMode, nil
	case debezium.IsEvent(r.Value) || checkEnvelope(r.Value) != nil || isResult(r):
		return upsertMode, nil
	}
	decoded, err := t.sink.withUpsertKey(r)
	if _, isOpaque := err.(badRecord); isOpaque {
		return appendMode, nil
	} else if err != nil {
		return undecided, err
	}
	if isResult(decoded) {
		return upsertMode, nil
	}
	return appendMode, nil
}

// isResult reports whether a record has the key of a view's result.
func isResult(r *connect.Record) bool {
	return r.KeySchema != nil && r.KeySchema.Name == wire.QueryKeyType
}

// DeletesByKey implements host.KeyedSink.
func (s *sink) DeletesByKey(_ context.Context, r *connect.Record) (bool, error) {
	t := s.table(origin(r))
	if t == nil {
		return false, nil
	}
	mode, err := t.modeFor(r)
	return mode == upsertMode, err
}

func (t *table) upserts() bool { return t.mode == upsertMode }

func (t *table) setMode(mode string) error {
	if mode == upsertMode && !t.upserts() {
		index, err := t.sink.openIndex(t.ctx)
		if err != nil {
			return err
		}
		t.index.Table = index.Table(t.topic)
		t.shownIndex.Store(t.index.Table)
	}
	if t.mode != mode && t.schema != nil { // the table was opened without a mode
		t.mode = mode
		return t.useSchema()
	}
	t.mode = mode
	return nil
}

// openIndex returns the task's index of keys, which it opens for the first table of upserts.
func (s *sink) openIndex(ctx context.Context) (_ *keyindex.Index, err error) {
	s.indexMu.Lock()
	defer s.indexMu.Unlock()
	if s.index == nil {
		s.index, err = keyindex.Open(ctx, s.host, s.indexMemory)
	}
	return s.index, err
}

// withUpsertKey decodes a key that has a schema. The worker does that only if all of the sink's tables have upserts.
func (s *sink) withUpsertKey(r *connect.Record) (*connect.Record, error) {
	raw, isRaw := r.Key.([]byte)
	if s.upsertKeys == nil || !isRaw {
		return r, nil
	}
	schema, key, err := convert.ForTopic(s.upsertKeys, origin(r)).Decode(raw)
	if _, isTemporary := errors.AsType[*connect.RetryError](err); isTemporary {
		return nil, err
	} else if err != nil {
		return nil, badRecord{fmt.Errorf("decode the key: %w", err)}
	}
	decoded := *r
	decoded.KeySchema, decoded.Key = schema, key
	return &decoded, nil
}
