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
	// MetadataBase is the step that has stored the base, if the metadata is a patch.
	MetadataBase Number `json:"metadata_base,omitempty"`

	stateBase, metadataBase base
	unsummarized            []summarized
	outline                 outline // of the metadata; zero if another process has written the state
	recent                  recent
	lists                   map[metadata.TierStamp]*section
}

// outline identifies a version of the metadata, and is cheap to compute however many tiered objects there are.
type outline struct {
	rest  [sha256.Size]byte // the hash of everything else
	tiers metadata.TierStamp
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

// documentFormat is the first byte of the objects other than packs and patches. JSON follows, compressed with gzip.
const documentFormat = 1

var compressors = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	return w
}}

func writeObject(h bucket.Home, name string, format byte, content []byte) (size int, err error) {
	out, w := bytes.NewBuffer([]byte{format}), compressors.Get().(*gzip.Writer)
	w.Reset(out)
	_, err = w.Write(content)
	err = errors.Join(err, w.Close())
	if compressors.Put(w); err != nil {
		return 0, err
	}
	return out.Len(), h.Write(name, out.Bytes())
}

func writeDocument(h bucket.Home, name string, value any) error {
	return new(Step).writeJSON(h, name, value)
}

func readDocument(h bucket.Home, name string, into any) error {
	_, content, err := readObject(h, name)
	if err != nil {
		return err
	}
	return h.Explain(name, json.Unmarshal(content, into))
}

// ReadState reads the state after a step.
func ReadState(h bucket.Home, c Cut) (State, error) {
	s := State{Cut: c}
	document, step, err := readPatched(h, c.Name(), stateKind)
	if err == nil {
		err = h.Explain(c.Name(), json.Unmarshal(document, &s))
	}
	s.stateBase.step = step
	return s, err
}

func readStoredMetadata(h bucket.Home, s State) (stored storedMetadata, err error) {
	name := metadataName(s.Metadata)
	document, step, err := readPatched(h, name, metadataKind)
	switch {
	case err != nil:
		return stored, err
	case step == 0:
		err = json.Unmarshal(document, &stored)
	default:
		stored, err = unflatten(document)
	}
	return stored, h.Explain(name, err)
}

// readMetadata returns the metadata and the secrets that belong to a state.
func readMetadata(h bucket.Home, s State) (*metadata.Image, []byte, error) {
	stored, err := readStoredMetadata(h, s)
	follower := metadata.NewFollower()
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
	// Requests and Bytes count what Write has sent.
	Requests, Bytes int64

	document document // of the metadata
	next     State
}

// steadyImage returns the step's image without what changes with each step.
func (s *Step) steadyImage() *metadata.Image {
	a, delta := s.Image.Archive(), s.Image.Delta()
	delta.Replay(0, metadata.Archive{Claim: a.Claim, Restores: a.Restores, RetentionMs: a.RetentionMs, IntervalMs: a.IntervalMs}.Record())
	delta.Replay(0, metadata.BucketEpoch{Term: s.Image.BucketEpoch().Term}.Record())
	return delta.Image()
}

// Prepare reports whether the step changes anything after a state. Only then may the caller call Write. Prepare notes in the
// state what makes the next comparison cheap.
func (s *Step) Prepare(key *bucket.Key, previous *State) bool {
	s.next = *previous
	s.next.Cut, s.next.Partitions = Cut{s.Number, 0, s.Complete}, s.Partitions
	s.next.Secure = s.Secrets != nil
	isOutdated := func(base Number) bool { return base != 0 && base < s.Horizon }
	renews := previous.Metadata < s.Horizon || isOutdated(previous.MetadataBase) || isOutdated(previous.stateBase.step)

	var secrets []byte
	if key != nil {
		secrets = s.Secrets
	}
	image := s.steadyImage()
	rest, tiers := image.WithoutTiers()
	first := firstSection(rest, secrets)
	s.next.outline = outline{first.hash, tiers}
	if renews || s.next.outline != previous.outline {
		s.encodeMetadata(first, image, previous.lists)
	}
	if renews || !bytes.Equal(s.next.MetadataHash, previous.MetadataHash) {
		s.next.Metadata = s.Number
		return true
	}
	previous.outline, previous.lists = s.next.outline, s.next.lists
	return !slices.Equal(s.Partitions, previous.Partitions) || s.Complete && !previous.Cut.Complete
}

// Write stores a step that follows a state, and returns the next state. After an error, it can be repeated.
func (s *Step) Write(h bucket.Home, previous State) (_ State, err error) {
	next := s.next
	if next.Metadata == s.Number {
		if next.metadataBase, err = s.writeMetadata(h, next.metadataBase); err != nil {
			return previous, err
		}
		next.MetadataBase = next.metadataBase.step
	}
	format := byte(documentFormat)
	content, _ := json.Marshal(next) // it has no field that could fail
	if len(content) < minPatched {
		next.stateBase = base{}
	} else {
		format = patchFormat
		if content, next.stateBase, err = s.patch(h, stateKind, next.stateBase, document{{data: content}}); err != nil {
			return previous, err
		}
	}
	next.Cut.Oldest = min(next.Metadata, cmp.Or(next.MetadataBase, s.Number), cmp.Or(next.stateBase.step, s.Number))
	for _, p := range s.Partitions {
		next.Cut.Oldest = min(next.Cut.Oldest, cmp.Or(p.Run.ID, s.Number), cmp.Or(p.Renewal.ID, s.Number))
	}
	if next.unsummarized, err = s.summarize(h, next.unsummarized); err != nil {
		return previous, err
	}
	if err := s.writeJSON(h, s.name(previous), s.Packs); err != nil {
		return previous, err
	}
	next.recent = previous.recent.with(s, previous)
	return next, s.write(h, next.Cut.Name(), format, content)
}

func (s *Step) name(previous State) string {
	return fmt.Sprintf(stepFormat, s.Number, previous.Cut.Number, len(s.Packs))
}

func (s *Step) writeMetadata(h bucket.Home, b base) (base, error) {
	name := metadataName(s.Number)
	if s.document.size() < minPatched {
		stored, err := unflatten(s.document.bytes())
		if err != nil {
			return b, err
		}
		return base{}, s.writeJSON(h, name, stored)
	}
	patch, b, err := s.patch(h, metadataKind, b, s.document)
	if err != nil {
		return b, err
	}
	return b, s.write(h, name, patchFormat, patch)
}

func (s *Step) writeJSON(h bucket.Home, name string, value any) error {
	content, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return s.write(h, name, documentFormat, content)
}

func (s *Step) write(h bucket.Home, name string, format byte, content []byte) error {
	size, err := writeObject(h, name, format, content)
	if s.Requests++; err == nil {
		s.Bytes += int64(size)
	}
	return err
}
