package usage

// The saved state must never say that a topic is quiet after it was used. It is written rarely, so while the node runs, it calls
// only those topics quiet that have been so for an hour, and the use of such a topic makes a save due at the next tick.
//
// The state is worth nothing if the node has served clients since without updating it: in an older version, or before its
// disk was replaced by a copy. So it names the process that wrote it, and only the next process believes it.

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// SaveInterval is how often a node saves the state if no save is due earlier.
	SaveInterval = 10 * time.Minute
	// minSavedQuiet is the shortest quiet time that survives a crash.
	minSavedQuiet = time.Hour
	// A state looks like an old copy if it is older than maxStop after a clean stop, or than maxCrash otherwise.
	maxStop, maxCrash = 72 * time.Hour, time.Hour
	// maxSaved is more than any age in a valid state.
	maxSaved     = 100 * 365 * 24 * time.Hour
	savedVersion = 1
)

// NoEpoch is the epoch before a node's first registration.
const NoEpoch = -1

type savedState struct {
	Version int                     `json:"version"`
	Epoch   int64                   `json:"epoch"` // the broker epoch of the process
	TimeMs  int64                   `json:"time_ms"`
	Stopped bool                    `json:"stopped"`
	Nodes   map[kafka.NodeID]uint64 `json:"nodes"`
	Topics  []savedTopic            `json:"topics"`
}

type savedTopic struct {
	ID         string `json:"id"`
	WriteAgeMs int64  `json:"write_age_ms"`
	ReadAgeMs  int64  `json:"read_age_ms"`
	QuietMs    int64  `json:"quiet_ms"`
	Joined     bool   `json:"joined,omitempty"`
}

// MustSave reports whether the last result of Save is wrong by now.
func (l *Ledger) MustSave() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.watch.unsaved
}

// Save returns the topics' times, for Restore in the next process. stopped says that the node serves no more clients.
func (l *Ledger) Save(now time.Time, epoch int64, stopped bool) []byte {
	l.mu.Lock()
	l.collectAll()
	w := &l.watch
	state := savedState{Version: savedVersion, Epoch: epoch, TimeMs: now.UnixMilli(), Stopped: stopped, Nodes: w.nodes}
	for id, t := range w.topics { // any order
		quiet := w.quiet(t)
		if !stopped && quiet < minSavedQuiet {
			quiet = 0
		}
		t.savedQuiet = quiet > 0 || t.joined
		state.Topics = append(state.Topics, savedTopic{id.String(), ageMs(now, t.write), ageMs(now, t.read), quiet.Milliseconds(), t.joined})
	}
	w.unsaved = false
	l.mu.Unlock()

	slices.SortFunc(state.Topics, func(a, b savedTopic) int { return cmp.Compare(a.ID, b.ID) })
	body, _ := json.Marshal(state) // the type is always valid
	return append(checksumLine(body), body...)
}

func checksumLine(body []byte) []byte { return fmt.Appendf(nil, "%08x\n", crc32.ChecksumIEEE(body)) }

func decodeState(data []byte) (state savedState, ok bool) {
	_, body, _ := bytes.Cut(data, []byte("\n"))
	ok = bytes.HasPrefix(data, checksumLine(body)) && json.Unmarshal(body, &state) == nil
	return state, ok && state.Version == savedVersion
}

// Restore takes over a result of Save, which may be missing or damaged. previous is the broker epoch of the last process.
// A node calls it once, before the first Tick.
func (l *Ledger) Restore(now time.Time, data []byte, previous int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &l.watch
	w.returning = previous != NoEpoch
	state, ok := decodeState(data)
	if !ok {
		w.joining = previous == NoEpoch
		return
	}
	pause, maxPause := now.Sub(time.UnixMilli(state.TimeMs)), maxCrash
	if state.Stopped {
		maxPause = maxStop
	}
	isLatest := state.Epoch == previous && pause > -maxCrash && pause < maxPause
	at := func(ageMs int64) time.Time {
		if ageMs < 0 {
			return time.Time{}
		}
		return now.Add(-savedDuration(ageMs) - min(max(pause, 0), maxSaved))
	}
	for _, saved := range state.Topics {
		id, err := kafka.ParseTopicID(saved.ID)
		if err != nil {
			continue
		}
		usedSince := w.topics[id] != nil
		t := w.topic(id)
		t.write, t.read = later(t.write, at(saved.WriteAgeMs)), later(t.read, at(saved.ReadAgeMs))
		if isLatest && !usedSince {
			t.quietSince, t.joined = w.elapsed-savedDuration(saved.QuietMs), saved.Joined
		}
	}
	w.nodes, w.image = state.Nodes, nil
}

func savedDuration(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), maxSaved.Milliseconds())) * time.Millisecond
}
