package streams

import (
	"slices"

	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/internal/store"
)

// A rewriter logs what a store holds for a key of its changelog, or a tombstone. That undoes the foreign rows with that key,
// whose timestamps it gets; see app_foreign_rows.go. It skips a key that no store of its kind can have.
type rewriter func(log changelog, key []byte, times []int64)

// Rewrite implements engine.Task.
func (t *streamTask) Rewrite(topic string, key []byte, times []int64) (err error) {
	defer t.recoverError(&err)
	t.rewrites[topic](changelog{task: t, topic: topic}, key, times)
	return nil
}

// rewriteBytes is for a store whose keys and values are those of its changelog.
func rewriteBytes(rows store.KeyValue) rewriter {
	return func(log changelog, key []byte, times []int64) { log.write(key, rows.Get(key), times[0]) }
}

// rewrite logs a stored row, which may be nil.
func (f rowFormat) rewrite(log changelog, key, row []byte, deletedAt int64) {
	if row == nil {
		log.write(key, nil, deletedAt)
		return
	}
	time, value, headers := f.parse(row)
	log.write(key, value, time, headers...)
}

// rewriteVersions replaces each foreign version. The latest version comes last, because compaction keeps that row.
func rewriteVersions(history store.Versioned, log changelog, key []byte, times []int64) {
	for _, time := range slices.Compact(slices.Sorted(slices.Values(times))) {
		valid, _ := history.GetAsOf(key, max(time, history.Oldest()))
		log.write(key, valid.Value, time)
	}
	if latest, _ := history.Get(key); latest.Time > slices.Max(times) {
		log.write(key, latest.Value, latest.Time)
	}
}

func (s *typedKV[K, V]) rewrite(log changelog, key []byte, times []int64) {
	if s.history != nil {
		rewriteVersions(s.history, log, key, times)
		return
	}
	s.format.rewrite(log, key, s.rows.Get(key), times[0])
}

func (s *typedWindows[K, V]) rewrite(log changelog, logged []byte, times []int64) {
	if key, start, _, err := layout.ParseWindowKey(logged); err == nil {
		s.format.rewrite(log, logged, s.rows.Get(key, start), times[0])
	}
}

func (s *typedSessions[K, V]) rewrite(log changelog, logged []byte, times []int64) {
	if key, start, end, err := layout.ParseSessionKey(logged); err == nil {
		headers, value := s.format.parseTimeless(s.rows.Get(key, start, end))
		log.write(logged, value, times[0], headers...)
	}
}

func (s *joinBufferStore[K, V]) rewrite(log changelog, logged []byte, _ []int64) {
	if key, time, seq, err := layout.ParseWindowKey(logged); err == nil {
		log.write(logged, s.rows.GetNumbered(key, time, seq), time)
	}
}

func (s *suppressBuffer[K, V]) rewrite(log changelog, key []byte, _ []int64) {
	if time, r := s.rows.Get(key); r != nil {
		log.write(key, r.Append(nil, time), engine.NoTimestamp, bufferVersion)
	} else {
		log.write(key, nil, engine.NoTimestamp)
	}
}
