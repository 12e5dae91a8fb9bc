package keys

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"math/bits"
	"sort"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// The layout of a file; see docs/internals/formats/log.md.
const (
	nameFormat  = "%020d-%020d-%d-%d-%d.keys"
	entrySize   = 40
	pageEntries = 25
	pageSize    = pageEntries*entrySize + crc32.Size
	slotEntries = 8
	slotSize    = 8
)

// ErrDamaged means that a file of the index was unreadable. The index has dropped it.
var ErrDamaged = errors.New("a file of the key index is corrupt")

// file holds the entries of the offsets [from, to), sorted.
type file struct {
	from, to     int64
	epoch        int32 // the leader epoch of the last offset
	count, slots int
	handle       vfs.File // nil while it is closed; guarded by Index.mu
}

func (f *file) name() string { return fmt.Sprintf(nameFormat, f.from, f.to, f.epoch, f.count, f.slots) }

func parseName(name string) (*file, bool) {
	f := new(file)
	_, err := fmt.Sscanf(name, nameFormat, &f.from, &f.to, &f.epoch, &f.count, &f.slots)
	return f, err == nil && f.name() == name && f.slots > 0 && f.count >= 0
}

func (f *file) close() {
	if f.handle != nil {
		f.handle.Release()
		f.handle = nil
	}
}

func (f *file) slot(key kafka.KeyHash) int {
	n, _ := bits.Mul64(binary.BigEndian.Uint64(key[:]), uint64(f.slots))
	return int(n)
}

// checksum also covers the page's place.
func (f *file) checksum(topic kafka.TopicID, number int, page []byte) uint32 {
	return crc32.Update(binary.BigEndian.Uint32(topic[:])^uint32(f.to)^uint32(number), record.Castagnoli, page[:pageSize-crc32.Size])
}

func compare(a, b Entry) int {
	if c := bytes.Compare(a.Key[:], b.Key[:]); c != 0 {
		return c
	}
	return cmp.Compare(a.value, b.value)
}

// write fills a file with sorted entries, and counts them.
func (f *file) write(to vfs.File, topic kafka.TopicID, entries iter.Seq[Entry]) error {
	directory := bufio.NewWriter(io.NewOffsetWriter(to, 0))
	pages := bufio.NewWriterSize(io.NewOffsetWriter(to, int64(f.slots)*slotSize), min(f.slots*pageSize, 256<<10))
	page, slot := make([]byte, 0, pageSize), 0
	fill := func(last int) { // Flush reports the errors
		for ; slot <= last; slot++ {
			directory.Write(binary.BigEndian.AppendUint64(directory.AvailableBuffer(), uint64(f.count)))
		}
	}
	seal := func() {
		pages.Write(binary.BigEndian.AppendUint32(page[:pageSize-crc32.Size], f.checksum(topic, (f.count-1)/pageEntries, page[:pageSize])))
		page = page[:0]
	}
	for e := range entries {
		fill(f.slot(e.Key))
		page = binary.BigEndian.AppendUint64(append(page, e.Key[:]...), e.value)
		page = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(page, e.Place.Bits), uint64(e.Place.Timestamp))
		if f.count++; f.count%pageEntries == 0 {
			seal()
		}
	}
	if fill(f.slots - 1); len(page) > 0 {
		seal()
	}
	return cmp.Or(directory.Flush(), pages.Flush(), to.Sync())
}

// reader reads a file through a window of pages.
type reader struct {
	*file
	open        vfs.File
	topic       kafka.TopicID
	window      []byte
	first, held int // pages
	damaged     bool
}

// at returns an entry. Once the reader is damaged, its results mean nothing.
func (r *reader) at(i int) Entry {
	if n := i / pageEntries; (n < r.first || n >= r.first+r.held) && !r.damaged {
		r.first, r.held = n, min(len(r.window)/pageSize, (r.count-1)/pageEntries-n+1)
		read, _ := r.open.ReadAt(r.window[:r.held*pageSize], int64(r.slots)*slotSize+int64(n)*pageSize)
		r.damaged = read < r.held*pageSize
		for j := range r.held {
			page := r.window[j*pageSize:]
			r.damaged = r.damaged || binary.BigEndian.Uint32(page[pageSize-crc32.Size:]) != r.checksum(r.topic, n+j, page)
		}
	}
	if r.damaged {
		return Entry{}
	}
	e := r.window[(i/pageEntries-r.first)*pageSize+i%pageEntries*entrySize:]
	return Entry{kafka.KeyHash(e), binary.BigEndian.Uint64(e[16:]),
		record.Place{Bits: binary.BigEndian.Uint64(e[24:]), Timestamp: int64(binary.BigEndian.Uint64(e[32:]))}}
}

// search returns the position of the first entry that is not below a key's offset. The directory only tells where to begin,
// so it needs no checksum.
func (r *reader) search(key kafka.KeyHash, offset int64) int {
	want, slot := Entry{Key: key, value: uint64(offset) << flagBits}, r.slot(key)
	if offset >= r.to {
		slot = min(slot+1, r.slots-1)
	}
	_, _ = r.open.ReadAt(r.window[:slotSize], int64(slot)*slotSize)
	low := int(min(binary.BigEndian.Uint64(r.window), uint64(r.count)))
	high := low
	r.held = 0
	for step := 1; low > 0 && compare(r.at(low-1), want) >= 0; step *= 2 {
		high, low = low-1, max(low-step, 0)
	}
	for step := 1; high < r.count && compare(r.at(high), want) < 0; step *= 2 {
		low, high = high+1, min(high+step, r.count)
	}
	return low + sort.Search(high-low, func(i int) bool { return compare(r.at(low+i), want) >= 0 })
}
