package iceberg

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
	"unique"
)

// Snapshot is the state of a table after one commit.
type Snapshot struct {
	ID, Parent, Sequence int64 // Parent is 0 for the first snapshot
	Time                 time.Time
	Summary              map[string]string
	ManifestList         string

	text    string                                           // in the metadata
	outline atomic.Pointer[[]unique.Handle[manifestOutline]] // of the manifest list, once it is known
}

type snapshotJSON struct {
	ID           int64             `json:"snapshot-id"`
	Parent       int64             `json:"parent-snapshot-id,omitempty"`
	Sequence     int64             `json:"sequence-number"`
	Time         int64             `json:"timestamp-ms"`
	Summary      map[string]string `json:"summary"`
	ManifestList string            `json:"manifest-list"`
	Schema       int               `json:"schema-id"`
}

func (j snapshotJSON) snapshot(text []byte) *Snapshot {
	return &Snapshot{ID: j.ID, Parent: j.Parent, Sequence: j.Sequence, Time: time.UnixMilli(j.Time), Summary: j.Summary,
		ManifestList: j.ManifestList, text: string(text)}
}

// NewSnapshotID returns a random, positive id.
func NewSnapshotID() int64 { return 1 + rand.Int64N(math.MaxInt64) }

// parseSnapshots returns the snapshots, oldest first.
func parseSnapshots(texts []json.RawMessage, known []*Snapshot) ([]*Snapshot, error) {
	byText := make(map[string]*Snapshot, len(known))
	for _, s := range known {
		byText[s.text] = s
	}
	snapshots := make([]*Snapshot, len(texts))
	for i, text := range texts {
		if snapshots[i] = byText[string(text)]; snapshots[i] != nil {
			continue
		}
		var parsed snapshotJSON
		if err := json.Unmarshal(text, &parsed); err != nil {
			return nil, fmt.Errorf("snapshots: %w", err)
		}
		snapshots[i] = parsed.snapshot(text)
	}
	slices.SortStableFunc(snapshots, func(a, b *Snapshot) int {
		return cmp.Or(cmp.Compare(a.Sequence, b.Sequence), a.Time.Compare(b.Time))
	})
	return snapshots, nil
}

func snapshotsByID(snapshots []*Snapshot) map[int64]*Snapshot {
	byID := make(map[int64]*Snapshot, len(snapshots))
	for _, s := range snapshots {
		byID[s.ID] = s
	}
	return byID
}

// ancestry returns a snapshot and its remaining ancestors, newest first.
func ancestry(byID map[int64]*Snapshot, head int64) []*Snapshot {
	var line []*Snapshot
	for s := byID[head]; s != nil && len(line) < len(byID); s = byID[s.Parent] { // damaged metadata can have a cycle
		line = append(line, s)
	}
	return line
}
