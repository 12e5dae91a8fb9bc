package raft

import (
	"encoding/binary"
	"fmt"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// LogItem is one item of a log file, for tools that show the content of a metadata directory.
type LogItem struct {
	Position    int64  // where the item's frame starts in the file, in bytes
	Frame       uint64 // the number of the frame
	Kind        string // entry, members, state, snapshot, or replaced (by a snapshot from the leader)
	Index, Term uint64
	Vote        uint64 // for state items: the raft id of the candidate that this member voted for
	Commit      uint64 // for state items: the index of the last committed entry
	Data        []byte // for entry items: a batch, or empty; for members items: the encoded membership change
}

// InspectLog visits the items in a wal-* file, which a running node may be writing. If it finds an incomplete frame,
// it stops and returns an error with the position.
func InspectLog(fs vfs.FS, name string, visit func(LogItem) error) error {
	data, err := vfs.ReadFile(fs, name, 1<<30)
	if err != nil {
		return err
	}
	if !validWALHeader(data) {
		return fmt.Errorf("%s: %w: invalid file header", name, ErrDamaged)
	}
	for at := walHeaderSize; at < len(data) && !isZero(data[at:]); {
		items, number, ok := parseFrame(data[at:])
		if !ok {
			return fmt.Errorf("%s: frame at byte %d: %w", name, at, errTorn)
		}
		// openWAL also uses readItems, so the output shows what a starting node would read.
		for rest := items; len(rest) > 0; {
			size := itemSize(rest)
			w, found := &wal{files: []walFile{{}}}, walContents{}
			if err := w.readItems(rest[:size], &found); err != nil {
				return fmt.Errorf("%s: frame at byte %d: %w", name, at, err)
			}
			if err := visit(inspected(int64(at), number, rest[0], w, found)); err != nil {
				return err
			}
			rest = rest[size:]
		}
		at += frameHeader + len(items)
	}
	return nil
}

// itemSize returns the size of the first item, or len(items) if that item is invalid.
func itemSize(items []byte) int {
	size := len(items)
	switch items[0] {
	case itemEntry:
		if len(items) >= entryHeader {
			size = entryHeader + int(binary.BigEndian.Uint32(items[18:]))
		}
	case itemHardState:
		size = 25
	case itemSnapshot, itemReplaced:
		size = 17
	}
	return min(size, len(items))
}

func inspected(position int64, frame uint64, kind byte, w *wal, found walContents) LogItem {
	i := LogItem{Position: position, Frame: frame}
	switch kind {
	case itemEntry:
		e := found.entries[0]
		i.Kind, i.Index, i.Term, i.Data = "entry", e.index, e.term, e.data
		if e.kind != 0 {
			i.Kind = "members"
		}
	case itemHardState:
		i.Kind, i.Term, i.Vote, i.Commit = "state", found.hard.term, found.hard.vote, found.hard.commit
	case itemSnapshot, itemReplaced:
		i.Kind, i.Index, i.Term = "snapshot", w.base.index, w.base.term
		if kind == itemReplaced {
			i.Kind = "replaced"
		}
	}
	return i
}

// InspectSnapshot reads a snapshot-* file. index and term identify the last entry that it includes.
func InspectSnapshot(fs vfs.FS, name string) (index, term uint64, batches [][]byte, err error) {
	data, err := vfs.ReadFile(fs, name, 1<<30)
	if err != nil {
		return 0, 0, nil, err
	}
	s, err := parseSnapshot(data)
	if err != nil {
		return 0, 0, nil, fmt.Errorf("%s: %w", name, err)
	}
	return s.id.index, s.id.term, s.batches, nil
}
