package bucket

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
)

// Key seals the parts of objects. A nil Key adds a checksum, and any other encrypts with AES-256-GCM. Either way, a part
// opens only under the name and at the position for which it was sealed.
type Key [32]byte

// The last byte of a sealed part.
const (
	checksummed = 1
	encrypted   = 2
)

// MaxOverhead is the most that sealing adds: a nonce, a tag and the last byte.
const MaxOverhead = nonceSize + 16 + 1

const nonceSize = 12

// Overhead returns how many bytes sealing adds.
func (k *Key) Overhead() int {
	if k == nil {
		return crc32.Size + 1
	}
	return MaxOverhead
}

// Fingerprint identifies the key without revealing it. It is empty for nil.
func (k *Key) Fingerprint() string {
	if k == nil {
		return ""
	}
	return hex.EncodeToString(k.derive("fingerprint")[:8])
}

// Match returns an error unless the key has the given fingerprint.
func (k *Key) Match(fingerprint string) error {
	switch {
	case k.Fingerprint() == fingerprint:
		return nil
	case k == nil:
		return errors.New("the cluster's objects are encrypted: give their key with --bucket-key")
	case fingerprint == "":
		return errors.New("the cluster's objects are not encrypted: remove --bucket-key")
	}
	return errors.New("the cluster's objects are encrypted with another key than that of --bucket-key")
}

func (k *Key) derive(purpose string) []byte {
	mac := hmac.New(sha256.New, k[:])
	mac.Write([]byte(purpose))
	return mac.Sum(nil)
}

func (k *Key) block(place string) cipher.Block {
	block, _ := aes.NewCipher(k.derive(place)) // the key has a valid length
	return block
}

func (k *Key) cipher(place string) cipher.AEAD {
	aead, _ := cipher.NewGCMWithRandomNonce(k.block(place))
	return aead
}

func checksum(place string, data []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli) // it is built once
	return crc32.Update(crc32.Checksum([]byte(place), table), table, data)
}

func placeOf(name string, position int64) string { return fmt.Sprintf("%s@%d", name, position) }

// Seal seals data, in place if it has room for the overhead.
func (k *Key) Seal(name string, position int64, data []byte) []byte {
	place := placeOf(name, position)
	if k == nil {
		return append(binary.BigEndian.AppendUint32(data, checksum(place, data)), checksummed)
	}
	return append(k.cipher(place).Seal(data[:0], nil, data, nil), encrypted)
}

// Open undoes Seal, in place.
func (k *Key) Open(name string, position int64, sealed []byte) ([]byte, error) {
	place, size := placeOf(name, position), len(sealed)-k.Overhead()
	switch last := len(sealed) - 1; {
	case size < 0:
	case k == nil && sealed[last] == checksummed:
		if binary.BigEndian.Uint32(sealed[size:]) == checksum(place, sealed[:size]) {
			return sealed[:size], nil
		}
	case k != nil && sealed[last] == encrypted:
		if data, err := k.cipher(place).Open(sealed[:0], nil, sealed[:last], nil); err == nil {
			return data, nil
		}
	}
	return nil, fmt.Errorf("%w: bytes %d to %d fail their check", ErrDamaged, position, position+int64(len(sealed)))
}
