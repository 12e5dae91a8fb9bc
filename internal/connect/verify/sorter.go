package verify

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"
)

// A sorter keeps runBytes in memory, and reads at most mergeWidth runs at a time, each through a buffer of readBytes.
const runBytes, mergeWidth, readBytes = 2 << 20, 128, 8 << 10

// sorter sorts any number of entries by their keys, in constant memory. Entries with equal keys stay in the order in which
// they were added. It writes sorted runs to a temporary file, which has no name, so a crash leaves nothing behind.
type sorter struct {
	limit   int // of the buffer; 0 means runBytes
	buffer  []byte
	entries []span
	file    *os.File
	size    int64 // of the file
	runs    []run
}

// span is an entry in a sorter's buffer.
type span struct{ key, value, end int32 }

// run is a sorted part of a sorter's file.
type run struct{ offset, size int64 }

func (s *sorter) add(k key, value []byte) error {
	begin := len(s.buffer)
	s.buffer = append(append(s.buffer, k...), value...)
	s.entries = append(s.entries, span{int32(begin), int32(begin + len(k)), int32(len(s.buffer))})
	if len(s.buffer) < cmp.Or(s.limit, runBytes) {
		return nil
	}
	return s.spill()
}

// spill moves the buffer to a new run.
func (s *sorter) spill() error {
	spilled, err := s.writeRun(s.buffered())
	s.runs, s.buffer, s.entries = append(s.runs, spilled), s.buffer[:0], s.entries[:0]
	return err
}

// entrySource returns entries in order, and io.EOF after the last. Their bytes are valid until the next call.
type entrySource func() (key, value []byte, err error)

func (s *sorter) buffered() entrySource {
	slices.SortFunc(s.entries, func(a, b span) int {
		return cmp.Or(bytes.Compare(s.buffer[a.key:a.value], s.buffer[b.key:b.value]), cmp.Compare(a.key, b.key))
	})
	left := s.entries
	return func() ([]byte, []byte, error) {
		if len(left) == 0 {
			return nil, nil, io.EOF
		}
		e := left[0]
		left = left[1:]
		return s.buffer[e.key:e.value], s.buffer[e.value:e.end], nil
	}
}

func (s *sorter) writeRun(next entrySource) (written run, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("sort keys in %s: %w; free space there, or set TMPDIR for the node", os.TempDir(), err)
		}
	}()
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "gregor-verify-"); err != nil {
			return run{}, err
		}
		if err := os.Remove(s.file.Name()); err != nil {
			return run{}, err
		}
	}
	written.offset = s.size
	out := bufio.NewWriterSize(s.file, 64<<10)
	for {
		k, value, err := next()
		if err == io.EOF {
			s.size += written.size
			return written, out.Flush()
		} else if err != nil {
			return run{}, err
		}
		entry := binary.AppendUvarint(binary.AppendUvarint(out.AvailableBuffer(), uint64(len(k))), uint64(len(value)))
		n, err := out.Write(append(append(entry, k...), value...))
		if err != nil {
			return run{}, err
		}
		written.size += int64(n)
	}
}

func (s *sorter) readRun(r run) entrySource {
	in := bufio.NewReaderSize(io.NewSectionReader(s.file, r.offset, r.size), readBytes)
	var entry []byte
	return func() ([]byte, []byte, error) {
		keySize, err := binary.ReadUvarint(in)
		if err != nil {
			return nil, nil, err
		}
		valueSize, err := binary.ReadUvarint(in)
		if err == nil {
			entry = slices.Grow(entry[:0], int(keySize+valueSize))[:keySize+valueSize]
			_, err = io.ReadFull(in, entry)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("read sorted keys: %w", err)
		}
		return entry[:keySize], entry[keySize:], nil
	}
}

func (s *sorter) mergeRuns(runs []run) entrySource {
	sources := make([]entrySource, len(runs))
	for i, r := range runs {
		sources[i] = s.readRun(r)
	}
	return merge(sources...)
}

// sorted returns all entries. It can be called again, but no entries may be added while its result is in use.
func (s *sorter) sorted() entrySource {
	for len(s.runs) > mergeWidth {
		var longer []run
		for group := range slices.Chunk(s.runs, mergeWidth) {
			merged, err := s.writeRun(s.mergeRuns(group))
			if err != nil {
				return func() ([]byte, []byte, error) { return nil, nil, err }
			}
			longer = append(longer, merged)
		}
		s.runs = longer
	}
	return merge(s.mergeRuns(s.runs), s.buffered())
}

func (s *sorter) close() {
	if s.file != nil {
		s.file.Close()
	}
}

// head is the next entry of one of the sources of a merge.
type head struct {
	key, value []byte
	source     int
}

type heads []head

func (h heads) Len() int      { return len(h) }
func (h heads) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *heads) Push(x any)   { *h = append(*h, x.(head)) }

func (h heads) Less(i, j int) bool {
	return cmp.Or(bytes.Compare(h[i].key, h[j].key), cmp.Compare(h[i].source, h[j].source)) < 0
}

func (h *heads) Pop() any {
	*h = (*h)[:len(*h)-1]
	return nil
}

// merge returns the entries of sorted sources in order. For equal keys, those of an earlier source come first.
func merge(sources ...entrySource) entrySource {
	var open heads
	started := false
	start := func() error {
		for i, next := range sources {
			k, value, err := next()
			if err == nil {
				heap.Push(&open, head{k, value, i})
			} else if err != io.EOF {
				return err
			}
		}
		return nil
	}
	advance := func() (err error) {
		first := &open[0]
		if first.key, first.value, err = sources[first.source](); err == io.EOF {
			heap.Pop(&open)
			return nil
		}
		heap.Fix(&open, 0)
		return err
	}
	return func() (k, value []byte, err error) {
		if !started {
			started, err = true, start()
		} else if len(open) > 0 {
			err = advance()
		}
		if err != nil || len(open) == 0 {
			return nil, nil, cmp.Or(err, io.EOF)
		}
		return open[0].key, open[0].value, nil
	}
}

// byKey calls visit for each entry, and then done for each key, after its last entry.
func byKey(next entrySource, visit func(value []byte), done func(k key) error) error {
	var current []byte
	for seen := false; ; seen = true {
		k, value, err := next()
		if err != nil && err != io.EOF {
			return err
		}
		if seen && (err == io.EOF || !bytes.Equal(k, current)) {
			if err := done(key(current)); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return nil
		}
		current = append(current[:0], k...)
		visit(value)
	}
}
