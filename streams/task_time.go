package streams

import (
	"maps"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
)

// Windows, suppressions and outer joins each have a time of their own: the highest timestamp that has reached them. It
// decides which records are late, so it is state. It cannot be derived from the task's stream time, because a filter or
// a buffer can keep records from an operator. Nor is it in a changelog, whose bytes are Java's.
//
// So it is committed with the input offsets. Java's metadata has a map for operators, and Java keeps the entries that it
// does not know. An entry's name is a hash, because brokers limit the size of the metadata.

// maxCommitMetadata is the default of the broker's offset.metadata.max.bytes.
const maxCommitMetadata = 4096

// operatorTime returns a time that the task commits with its offsets. The name begins with that of the operator's store,
// which outlasts changes to the topology.
func (t *streamTask) operatorTime(name string, initial int64) (at *int64, resumed bool) {
	key := streamcommit.TimeKey(name)
	for repeated := name; t.times[key] != nil; key = streamcommit.TimeKey(repeated) { // the operators of a cogroup share a store
		repeated += name
	}
	committed, resumed := t.committedTimes[key]
	if resumed {
		initial = committed
	}
	t.times[key] = &initial
	return &initial, resumed
}

// closeTime returns the time of an operator that aggregates by window: its highest timestamp minus the grace period. A
// deploy with a longer grace period therefore reopens nothing.
//
// At the time "expired", all windows that the store has forgotten are closed. The committed time can be lower if the
// changelog is ahead of the offsets, or if Java or an earlier release has committed them. A record for such a window would
// replace its result with a partial one.
func (t *streamTask) closeTime(store string, expired int64) *int64 {
	at, resumed := t.operatorTime(store, -1)
	if exact := resumed && !t.config.AtLeastOnce; !exact {
		*at = max(*at, expired)
	}
	return at
}

// commitMetadata returns the metadata to commit with a topic's offset: the partition time, the time up to which results
// of closed windows have been emitted, and the times of the operators. It uses Java's encoding (KIP-568). For the marks,
// see package order.
func (t *streamTask) commitMetadata(topic string, marks map[string]int64) string {
	time, ok := t.partition[topic]
	if !ok {
		time = -1
	}
	needed := maps.Clone(t.emitted)
	maps.Copy(needed, marks)
	entries := maps.Clone(needed)
	for key, at := range t.times {
		entries[key] = *at
	}
	if text := (streamcommit.Metadata{Time: time, Emitted: entries}).Encode(); len(text) <= maxCommitMetadata {
		return text
	}
	t.timesDropped = true
	return streamcommit.Metadata{Time: time, Emitted: needed}.Encode()
}

// resumeFrom restores the times in the result of commitMetadata. It ignores metadata in an unrecognized format.
func (t *streamTask) resumeFrom(topic, progress string) {
	p, ok := streamcommit.Parse(progress)
	if !ok {
		return
	}
	if p.Time = min(p.Time, t.clockAt(t.now)); p.Time >= 0 {
		t.partition[topic] = max(t.partition[topic], p.Time)
		t.streamTime = max(t.streamTime, p.Time)
	}
	for key, at := range p.Emitted {
		earlier, seen := t.committedTimes[key]
		switch {
		case !strings.HasPrefix(key, streamcommit.TimePrefix):
			t.emitted[key] = max(t.emitted[key], at)
		case t.times[key] != nil:
			*t.times[key] = max(*t.times[key], at)
		case !seen || at > earlier:
			t.committedTimes[key] = at
		}
	}
	for _, e := range t.heldExpiries {
		if isForeign := *e.horizon < 0; isForeign { // Java or an earlier release has let the rows expire up to this time
			e.horizon.Raise(p.Time)
		}
	}
}

// closeIdleWindows lets the operators' times follow the wall clock, Config.IdleTimeout behind it. Stream time itself
// stays at the last record, so the next pause is measured from a real timestamp again.
func (t *streamTask) closeIdleWindows(idleUntil int64) {
	overdue := idleUntil - t.activeAt - t.config.IdleTimeout.Milliseconds()
	if t.config.IdleTimeout <= 0 || overdue <= 0 || t.streamTime < 0 {
		return
	}
	for _, c := range t.heldClocks {
		c.idleTo = min(t.streamTime+overdue, t.clockAt(idleUntil-t.config.IdleTimeout.Milliseconds()))
	}
}

// emitDeferred emits the results that Config.EmitInterval has held back. No further record may come to trigger that.
func (t *streamTask) emitDeferred() (err error) {
	defer t.recoverError(&err)
	if t.config.EmitInterval > 0 {
		for _, emit := range t.deferredEmits {
			emit()
		}
	}
	return nil
}

// isFarAhead reports whether a timestamp exceeds Config.MaxTimestampAhead.
func (t *streamTask) isFarAhead(at int64) bool {
	return t.config.MaxTimestampAhead > 0 && at-t.now > t.config.MaxTimestampAhead.Milliseconds()
}
