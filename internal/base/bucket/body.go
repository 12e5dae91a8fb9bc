package bucket

// This file has the bodies of uploads. A store takes the checksum in a header, before the content, and a failed request is
// repeated. Objects are too large to be held in memory, so a body is read several times instead.

import (
	"crypto/cipher"
	"errors"
	"io"
)

// Rewind makes a body start again. It fails unless the body is an io.Seeker.
func Rewind(body io.Reader) error {
	s, ok := body.(io.Seeker)
	if !ok {
		return errors.New("the body cannot be read again")
	}
	_, err := s.Seek(0, io.SeekStart)
	return err
}

// Transfer copies an object of a known size from one store to another.
func Transfer(from Store, source string, to Store, target string, size int64) error {
	body := &objectBody{store: from, name: source}
	defer body.close()
	err := to.Put(target, size, body)
	if err != nil && body.failed != nil {
		return body.failed
	}
	return err
}

// objectBody downloads an object again after each Rewind.
type objectBody struct {
	store  Store
	name   string
	r      io.ReadCloser // nil before the first byte
	failed error
}

func (b *objectBody) Read(p []byte) (int, error) {
	if b.r == nil {
		r, err := b.store.Get(b.name, 0, Whole)
		if b.failed = err; err != nil {
			return 0, err
		}
		b.r = r
	}
	return b.r.Read(p)
}

// Seek goes to the start, whatever its arguments are.
func (b *objectBody) Seek(int64, int) (int64, error) {
	b.close()
	return 0, nil
}

func (b *objectBody) close() {
	if b.r != nil {
		b.r.Close()
		b.r = nil
	}
}

// ErrChanged means that a part of a body has other data than when it was first read.
var ErrChanged = errors.New("it has changed during the upload")

// Sealer seals the parts of one object, and gives the same bytes each time that it seals a part.
type Sealer struct {
	Key  *Key
	Name string

	parts map[int64]sealedPart // by position
}

type sealedPart struct {
	sum   uint32 // of the data, because a nonce must never encrypt two different texts
	nonce [nonceSize]byte
}

// Seal is like Key.Seal. It returns ErrChanged if it has sealed other data at the position.
func (s *Sealer) Seal(position int64, data []byte) ([]byte, error) {
	first, again := s.parts[position]
	part := sealedPart{sum: checksum("", data)}
	switch {
	case again && part.sum != first.sum:
		return nil, ErrChanged
	case again && s.Key != nil:
		return s.Key.sealWith(first.nonce, placeOf(s.Name, position), data), nil
	case s.parts == nil:
		s.parts = map[int64]sealedPart{}
	}
	sealed := s.Key.Seal(s.Name, position, data)
	copy(part.nonce[:], sealed)
	s.parts[position] = part
	return sealed, nil
}

func (k *Key) sealWith(nonce [nonceSize]byte, place string, data []byte) []byte {
	aead, _ := cipher.NewGCM(k.block(place)) // the block has a valid size
	data = append(data, nonce[:]...)         // makes room
	text := data[nonceSize:]
	copy(text, data)
	copy(data, nonce[:])
	return append(aead.Seal(data[:nonceSize], nonce[:], text, nil), encrypted)
}
