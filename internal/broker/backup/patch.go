package backup

// This file keeps the cost of a step in proportion to what has changed.
//
// The state and the metadata grow with the cluster, but most steps change little of them. A large document is therefore
// stored as a patch against a base: the ranges of the base that it repeats, and the bytes between them. To find the ranges,
// both are split wherever a hash of the last few bytes has a certain value, so an insertion moves no later boundary.
//
// A patch never refers to another patch, so a reader needs two objects at most. Patches grow as the base ages. Once they
// have cost as much as a new base would, the writer stores one.

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

const (
	// patchFormat is the first byte of a patch, and of a base, which is a patch against nothing.
	patchFormat = 2
	// minPatched is the size from which a document is worth a base.
	minPatched = 16 << 10
	// A piece has about 2^pieceBits bytes more than minPiece.
	minPiece, maxPiece, pieceBits = 32, 4096, 7
	maxDocument                   = 1 << 30
)

// The kinds of document that have bases.
const (
	stateKind    = "state"
	metadataKind = "metadata"
)

func baseName(step Number, kind string) string { return metadataName(step) + "-" + kind + "-base" }

var gears = func() (table [256]uint64) {
	random := rand.NewPCG(1, 1)
	for i := range table {
		table[i] = random.Uint64()
	}
	return table
}()

type pieceID [16]byte

func pieces(data []byte) iter.Seq2[pieceID, []byte] {
	return func(yield func(pieceID, []byte) bool) {
		from, hash := 0, uint64(0)
		for i, b := range data {
			hash = hash<<2 + gears[b] // it depends on the last 32 bytes
			size := i + 1 - from
			if boundary := size >= minPiece && hash>>(64-pieceBits) == 0; !boundary && size < maxPiece && i+1 < len(data) {
				continue
			}
			sum := sha256.Sum256(data[from : i+1])
			if !yield(pieceID(sum[:]), data[from:i+1]) {
				return
			}
			from = i + 1
		}
	}
}

// base is what a writer remembers of the base of one kind of document.
type base struct {
	step Number // 0 if there is none
	// The maps never change. They are nil if another process has written the base. A piece may occur at several positions.
	positions map[pieceID]int
	ids       map[int]pieceID
	spent     int // the bytes of its patches
}

// part is some new bytes, and then a range of the base.
type part struct {
	fresh          []byte
	position, size int
}

func (b base) diff(data []byte) []part {
	parts, at := []part{{}}, 0
	for id, piece := range pieces(data) {
		last := &parts[len(parts)-1]
		position, known := b.positions[id]
		if continues := b.ids[last.position+last.size] == id; last.size > 0 && !continues {
			parts = append(parts, part{})
			last = &parts[len(parts)-1]
		}
		switch at += len(piece); {
		case !known:
			last.fresh = data[at-len(piece)-len(last.fresh) : at]
		case last.size == 0:
			last.position, last.size = position, len(piece)
		default:
			last.size += len(piece)
		}
	}
	return parts
}

func encodePatch(base Number, parts []part) []byte {
	patch := binary.AppendUvarint(nil, uint64(base))
	for _, p := range parts {
		for _, n := range []int{len(p.fresh), p.position, p.size} {
			patch = binary.AppendUvarint(patch, uint64(n))
		}
		patch = append(patch, p.fresh...)
	}
	return patch
}

// patch returns the patch for a document, and the base after it. It first stores a new base if that is due.
func (s *Step) patch(h bucket.Home, kind string, b base, d document) ([]byte, base, error) {
	if b.positions != nil && b.step >= s.Horizon {
		patch := encodePatch(b.step, d.diff(b))
		if b.spent += len(patch); b.spent < d.size() {
			return patch, b, nil
		}
	}
	err := s.write(h, baseName(s.Number, kind), patchFormat, encodePatch(0, []part{{fresh: d.bytes()}}))
	return encodePatch(s.Number, []part{{size: d.size()}}), d.asBase(s.Number), err
}

// readObject returns the format and the uncompressed content of a document's object.
func readObject(h bucket.Home, name string) (format byte, content []byte, err error) {
	data, err := h.Read(name)
	if err != nil {
		return 0, nil, err
	}
	if len(data) == 0 || data[0] != documentFormat && data[0] != patchFormat {
		return 0, nil, h.Explain(name, metadata.ErrNewer)
	}
	r, err := gzip.NewReader(bytes.NewReader(data[1:]))
	if err == nil {
		content, err = io.ReadAll(io.LimitReader(r, maxDocument))
	}
	return data[0], content, h.Explain(name, err)
}

// readPatched returns a document, and the step of its base, which is 0 if it is stored whole.
func readPatched(h bucket.Home, name, kind string) (document []byte, step Number, err error) {
	format, patch, err := readObject(h, name)
	if err != nil || format == documentFormat {
		return patch, 0, err
	}
	number, _ := binary.Uvarint(patch)
	step = Number(number)
	_, whole, err := readObject(h, baseName(step, kind))
	if err != nil {
		return nil, 0, err
	}
	if whole, err = applyPatch(nil, whole); err == nil {
		document, err = applyPatch(whole, patch)
	}
	return document, step, h.Explain(name, err)
}

var errMalformed = fmt.Errorf("%w: its lengths do not fit", bucket.ErrDamaged)

func applyPatch(base, patch []byte) (document []byte, err error) {
	r := bytes.NewBuffer(patch)
	next := func(limit int) int {
		n, bad := binary.ReadUvarint(r)
		if bad != nil || n > uint64(limit) {
			n, err = 0, errMalformed
		}
		return int(n)
	}
	if _, err = binary.ReadUvarint(r); err != nil {
		return nil, errMalformed
	}
	for r.Len() > 0 && err == nil {
		fresh, position := next(r.Len()), next(len(base))
		size := next(min(len(base)-position, max(maxDocument-len(document), 0)))
		document = append(document, r.Next(fresh)...)
		document = append(document, base[position:position+size]...)
	}
	return document, err
}

// unflatten undoes section.addField.
func unflatten(data []byte) (m storedMetadata, err error) {
	for first := true; len(data) > 0; first = false {
		if len(data) < 4 || int(binary.BigEndian.Uint32(data)) > len(data)-4 {
			return m, errMalformed
		}
		field := data[4:][:binary.BigEndian.Uint32(data)]
		if data = data[4+len(field):]; !first {
			m.Batches = append(m.Batches, field)
		} else if len(field) > 0 {
			m.Secrets = field
		}
	}
	return m, nil
}
