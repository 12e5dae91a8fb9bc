// Package backup writes and reads the objects of a cluster's backup. Its calls block. Package archive decides when they
// are made; see its DESIGN.md, which also explains steps, cuts and runs.
package backup

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// The directories of a backup. Each name in them starts with the number of a step.
const (
	statesDir   = "backup/states/"
	stepsDir    = "backup/steps/"
	packsDir    = "backup/packs/"
	metadataDir = "backup/metadata/"
)

// Number identifies a step. It is the step's time in Unix milliseconds, followed by 16 random bits.
type Number int64

const randomBits = 16

// NumberAt returns the lowest number of a time.
func NumberAt(t time.Time) Number { return Number(t.UnixMilli() << randomBits) }

// Next returns the number for a later step, even if the clock has been set back.
func (n Number) Next(now time.Time, random *rand.Rand) Number {
	return max(NumberAt(now), n+2) + Number(random.IntN(1<<randomBits))
}

// Time returns when the step was taken.
func (n Number) Time() time.Time { return time.UnixMilli(int64(n) >> randomBits) }

// Cut names the state after a step. Only a complete one can be restored.
type Cut struct {
	Number
	Oldest   Number // the oldest step whose objects the state needs
	Complete bool
}

const (
	stateFormat = statesDir + "%016x-%016x-%t"
	stepFormat  = stepsDir + "%016x-%016x-%d" // with the previous step, and the number of packs
)

// Name returns the name of the state's object.
func (c Cut) Name() string { return fmt.Sprintf(stateFormat, c.Number, c.Oldest, c.Complete) }

// ParseCut undoes Cut.Name.
func ParseCut(name string) (c Cut, ok bool) {
	_, err := fmt.Sscanf(name, stateFormat, &c.Number, &c.Oldest, &c.Complete)
	return c, err == nil && c.Name() == name
}

func metadataName(n Number) string { return fmt.Sprintf(metadataDir+"%016x", n) }

// Run is a copy of a partition's log at the offsets [Start, End).
type Run struct {
	ID    Number `json:"id"` // the step in which it began, less one for a renewal
	Start int64  `json:"start"`
	End   int64  `json:"end"`
	Epoch int32  `json:"epoch"` // the leader epoch of its last batch
	Bytes int64  `json:"bytes"`
	// Stamp identifies the version of the log with which the run began. It is 0 once the run has caught up.
	Stamp uint64 `json:"stamp,omitempty"`
}

// Partition is the state of a partition, whose local log had the committed offsets [Start, End).
type Partition struct {
	ID      metadata.PartitionID `json:"id"`
	Start   int64                `json:"start"`
	End     int64                `json:"end"`
	Epoch   int32                `json:"epoch"`            // the leader epoch in which the run was last compared with the log
	Run     Run                  `json:"run,omitzero"`     // zero if the log is empty
	Renewal Run                  `json:"renewal,omitzero"` // replaces Run when it has caught up
}

// State is the state of the backup after a step.
type State struct {
	Cut          Cut         `json:"-"`
	Metadata     Number      `json:"metadata"` // the step that has stored it
	MetadataHash []byte      `json:"metadata_hash"`
	Secure       bool        `json:"secure,omitempty"` // the cluster has a certificate authority of its own
	Partitions   []Partition `json:"partitions"`
}

// Pack is an object with the batches of its extents, one after the other.
type Pack struct {
	Name    string   `json:"name"`
	Extents []Extent `json:"extents"`
}

// Extent is the part of a run with the offsets [From, To).
type Extent struct {
	Partition metadata.PartitionID `json:"partition"`
	Run       Number               `json:"run"`
	From      int64                `json:"from"`
	To        int64                `json:"to"`
	Size      int                  `json:"size"`
}

func (p Pack) size() (n int) {
	for _, e := range p.Extents {
		n += e.Size
	}
	return n
}

// storedMetadata is the content of a metadata object.
type storedMetadata struct {
	Batches [][]byte `json:"batches"`
	Secrets []byte   `json:"secrets,omitempty"`
}

// documentFormat is the first byte of the objects other than packs. JSON follows, compressed with gzip.
const documentFormat = 1

var compressors = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	return w
}}

func writeDocument(h bucket.Home, name string, value any) error {
	out, w := bytes.NewBuffer([]byte{documentFormat}), compressors.Get().(*gzip.Writer)
	w.Reset(out)
	err := errors.Join(json.NewEncoder(w).Encode(value), w.Close())
	if compressors.Put(w); err != nil {
		return err
	}
	return h.Write(name, out.Bytes())
}

func readDocument(h bucket.Home, name string, into any) error {
	data, err := h.Read(name)
	if err != nil {
		return err
	}
	if len(data) == 0 || data[0] != documentFormat {
		return h.Explain(name, metadata.ErrNewer)
	}
	r, err := gzip.NewReader(bytes.NewReader(data[1:]))
	if err == nil {
		err = json.NewDecoder(r).Decode(into)
	}
	return h.Explain(name, err)
}

// ReadState reads the state after a step.
func ReadState(h bucket.Home, c Cut) (State, error) {
	s := State{Cut: c}
	err := readDocument(h, c.Name(), &s)
	return s, err
}

// readMetadata returns the metadata and the secrets that belong to a state.
func readMetadata(h bucket.Home, s State) (*metadata.Image, []byte, error) {
	var stored storedMetadata
	err, follower := readDocument(h, metadataName(s.Metadata), &stored), metadata.NewFollower()
	for _, batch := range stored.Batches {
		err = cmp.Or(err, h.Explain(metadataName(s.Metadata), follower.Apply(0, batch)))
	}
	follower.Publish()
	return follower.Image(), stored.Secrets, err
}

// Step is what a step adds to the backup.
type Step struct {
	Number     Number
	Complete   bool
	Partitions []Partition
	Packs      []Pack
	Image      *metadata.Image
	Secrets    []byte // stored only in an encrypted backup
	Horizon    Number // objects of earlier steps are due for renewal
	Requests   int64  // that Write has sent

	stored storedMetadata
	next   State
}

// Prepare reports whether the step changes anything after a state. Only then may the caller call Write.
func (s *Step) Prepare(key *bucket.Key, previous State) bool {
	stored := &s.stored
	hash, delta := sha256.New(), s.Image.Delta()
	if key != nil {
		stored.Secrets = s.Secrets
		hash.Write(s.Secrets)
	}
	a := s.Image.Archive()
	delta.Replay(0, metadata.Archive{Claim: a.Claim, Restores: a.Restores, RetentionMs: a.RetentionMs, IntervalMs: a.IntervalMs}.Record()) // the rest and the offset change with each step
	delta.Replay(0, metadata.BucketEpoch{Term: s.Image.BucketEpoch().Term}.Record())
	_ = delta.Image().Snapshot(0, func(batch []byte) error {
		stored.Batches = append(stored.Batches, batch)
		hash.Write(batch)
		return nil
	})
	s.next = State{Cut{s.Number, 0, s.Complete}, previous.Metadata, hash.Sum(nil), s.Secrets != nil, s.Partitions}
	if !bytes.Equal(s.next.MetadataHash, previous.MetadataHash) || previous.Metadata < s.Horizon {
		s.next.Metadata = s.Number
		return true
	}
	return !slices.Equal(s.Partitions, previous.Partitions) || s.Complete && !previous.Cut.Complete
}

// Write stores a step that follows a state, and returns the next state.
func (s *Step) Write(h bucket.Home, previous State) (State, error) {
	next := s.next
	if next.Metadata == s.Number {
		if err := s.write(h, metadataName(s.Number), s.stored); err != nil {
			return previous, err
		}
	}
	next.Cut.Oldest = next.Metadata
	for _, p := range s.Partitions {
		next.Cut.Oldest = min(next.Cut.Oldest, cmp.Or(p.Run.ID, s.Number), cmp.Or(p.Renewal.ID, s.Number))
	}
	if err := s.write(h, fmt.Sprintf(stepFormat, s.Number, previous.Cut.Number, len(s.Packs)), s.Packs); err != nil {
		return previous, err
	}
	return next, s.write(h, next.Cut.Name(), next)
}

func (s *Step) write(h bucket.Home, name string, value any) error {
	s.Requests++
	return writeDocument(h, name, value)
}
