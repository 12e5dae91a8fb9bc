package backup

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// Most of an old cluster's metadata is its lists of tiered objects, and a step changes few of these. So each list is a section of the
// stored document, and the writer remembers what it has computed for a section until its list changes. Readers see only the whole.

// section is a part of a document.
type section struct {
	data []byte
	hash [sha256.Size]byte

	base  Number // for which parts was computed; 0 if for none
	parts []part
}

// addField appends a field of the flat form of storedMetadata. Unlike Base64, that form patches well.
func (s *section) addField(field []byte) error {
	s.data = binary.BigEndian.AppendUint32(s.data, uint32(len(field)))
	s.data = append(s.data, field...)
	return nil
}

// firstSection returns the secrets, and the metadata without its lists.
func firstSection(rest *metadata.Image, secrets []byte) *section {
	s := new(section)
	_ = s.addField(secrets) // it never fails
	_ = rest.Snapshot(0, s.addField)
	s.hash = sha256.Sum256(s.data)
	return s
}

// encodeMetadata sets the step's document and its hash. It takes the unchanged lists from those of an earlier step.
func (s *Step) encodeMetadata(first *section, image *metadata.Image, earlier map[metadata.TierStamp]*section) {
	s.document, s.next.lists = document{first}, map[metadata.TierStamp]*section{}
	hash := sha256.New()
	hash.Write(first.hash[:])
	for p, stamp := range image.TierStamps {
		list := earlier[stamp]
		if list == nil {
			list = new(section)
			_ = image.TierSnapshot(p, list.addField)
			list.hash = sha256.Sum256(list.data)
		}
		s.document, s.next.lists[stamp] = append(s.document, list), list
		hash.Write(list.hash[:])
	}
	s.next.MetadataHash = hash.Sum(nil)
}

// document is the content of an object, in sections.
type document []*section

func (d document) size() (n int) {
	for _, s := range d {
		n += len(s.data)
	}
	return n
}

func (d document) bytes() []byte {
	data := make([]byte, 0, d.size())
	for _, s := range d {
		data = append(data, s.data...)
	}
	return data
}

// diff returns the parts of the document's patch against a base.
func (d document) diff(b base) []part {
	parts := []part{{}}
	for _, s := range d {
		if s.base != b.step {
			s.base, s.parts = b.step, b.diff(s.data)
		}
		for _, p := range s.parts {
			last := &parts[len(parts)-1]
			if len(p.fresh) == 0 && p.position == last.position+last.size {
				last.size += p.size
			} else {
				parts = append(parts, p)
			}
		}
	}
	return parts
}

// asBase returns the base that the document becomes in a step.
func (d document) asBase(step Number) base {
	b, at := base{step: step, positions: map[pieceID]int{}, ids: map[int]pieceID{}}, 0
	for _, s := range d {
		s.base, s.parts = step, []part{{position: at, size: len(s.data)}}
		for id, piece := range pieces(s.data) {
			b.positions[id], b.ids[at] = at, id
			at += len(piece)
		}
	}
	return b
}
