package raft

import (
	"encoding/binary"
	"errors"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// TestOpenSyncsUnfinishedWrites kills a process between a write and the sync of the file or directory. The next
// process reads what was written, and then the power fails. Everything that this second process read must survive.
func TestOpenSyncsUnfinishedWrites(t *testing.T) {
	for seed := range uint64(40) {
		memory := vfs.NewMemory()
		if err := vfs.MkdirAllSync(memory, "/metadata"); err != nil {
			t.Fatal(err)
		}
		fs := vfs.NewFaulty(memory)
		first, err := createWAL(fs, "/metadata", 7, hardState{term: 1}, snapshotID{})
		if err != nil {
			t.Fatal(err)
		}
		killed := errors.New("killed")
		if seed%2 == 0 {
			fs.Add(vfs.Rule{Op: "sync", Err: killed})
			err = first.append([]entry{{index: 1, term: 1, data: []byte("last")}}, hardState{term: 1})
		} else {
			fs.Add(vfs.Rule{Op: "syncdir", Err: killed})
			err = first.createFile(2)
		}
		if !errors.Is(err, killed) {
			t.Fatal(err)
		}
		second, found, err := openWAL(memory, "/metadata", 7, discardLogs())
		if err != nil {
			t.Fatal(err)
		}
		if seed%2 == 1 {
			if err := second.append([]entry{{index: 1, term: 1, data: []byte("last")}}, hardState{term: 1}); err != nil {
				t.Fatal(err)
			}
			found.entries = append(found.entries, entry{index: 1})
		}
		_, after, err := openWAL(memory.Crash(rand.New(rand.NewPCG(seed, 1))), "/metadata", 7, discardLogs())
		if err != nil || len(after.entries) != len(found.entries) {
			t.Fatalf("seed %d: %d entries before the power cut, %d after it: %v", seed, len(found.entries), len(after.entries), err)
		}
	}
}

func FuzzReadFrames(f *testing.F) {
	fs := vfs.NewMemory()
	_ = fs.MkdirAll("d")
	w, err := createWAL(fs, "d", 5, hardState{1, 0, 1}, snapshotID{1, 1})
	if err != nil {
		f.Fatal(err)
	}
	_ = w.append([]entry{{0, 2, 1, []byte("x")}, {0, 3, 1, nil}}, hardState{2, 5, 3})
	file, _ := fs.Open(w.name(1))
	data, _ := readAll(file)
	f.Add(data[walHeaderSize:])
	f.Fuzz(func(t *testing.T, frames []byte) {
		for at := 0; at+frameHeader <= len(frames); { // give most inputs valid checksums
			length := int(binary.BigEndian.Uint32(frames[at+4:]))
			if length < 0 || length > len(frames)-at-frameHeader {
				break
			}
			frame := frames[at : at+frameHeader+length]
			binary.BigEndian.PutUint32(frame[16:], frameCRC(frame))
			at += len(frame)
		}
		log := &wal{fs: fs, dir: "d", id: 5, files: []walFile{{}}}
		file := append(data[:walHeaderSize:walHeaderSize], frames...)
		good, err := log.readFrames(file, 1, &walContents{})
		if err == nil && !isZero(file[good:]) { // zeros are space for later frames
			t.Errorf("read %d of %d bytes without an error", good, len(file))
		}
	})
}

// removalWatcher calls a function after each removal of a file.
type removalWatcher struct {
	vfs.FS
	removed func()
}

func (w removalWatcher) Remove(name string) error {
	defer w.removed()
	return w.FS.Remove(name)
}

func TestPowerCutWhileOldFilesAreRemovedLeavesNoGap(t *testing.T) {
	fs, random := vfs.NewMemory(), rand.New(rand.NewPCG(1, 2))
	if err := vfs.MkdirAllSync(fs, "/m"); err != nil {
		t.Fatal(err)
	}
	w, err := createWAL(removalWatcher{fs, func() {
		for range 20 {
			if _, _, err := openWAL(fs.Crash(random), "/m", 1, slog.New(slog.DiscardHandler)); err != nil {
				t.Fatal(err)
			}
		}
	}}, "/m", 1, hardState{}, snapshotID{})
	for sequence := uint64(2); err == nil && sequence < 5; sequence++ {
		err = w.createFile(sequence)
	}
	if err == nil {
		err = w.snapshotted(snapshotID{}, 0)
	}
	if err != nil || len(w.files) != 1 {
		t.Errorf("%d files are left, error %v", len(w.files), err)
	}
}
