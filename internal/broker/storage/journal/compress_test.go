package journal

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// newCompressing returns a directory whose first log has text, and whose others have random bytes.
func newCompressing(t *testing.T, logs int) *plainDirectory {
	d := newDirectory(t, logs)
	d.compressFrom, d.logs[0].text = 1, true
	return d
}

func (d *plainDirectory) wantCompressed(want int64) {
	d.t.Helper()
	if frames, _ := d.journal.Compressed(); frames != want {
		d.t.Fatalf("%d frames are compressed, want %d", frames, want)
	}
}

func TestOnlyRecordsThatShrinkAreCompressed(t *testing.T) {
	d := newCompressing(t, 2)
	d.round(9000, d.logs[1])
	d.wantCompressed(0)
	d.round(9000, d.logs...)
	d.wantCompressed(1)
	d.round(maxCompressed+1, d.logs[0]) // recovery would take it for damage
	d.wantCompressed(1)
	d.cutPower().start().wantEnds(9000+maxCompressed+1, 18000)
}

func TestNothingIsCompressedWhileOlderVersionsCouldOpenTheDirectory(t *testing.T) {
	d := newCompressing(t, 1)
	d.forbidsCompressed = true
	d.round(9000, d.logs...)
	d.wantCompressed(0)
	d.cutPower().start().wantEnds(9000)
}

// A recovery and a pass take as long as the records are, whatever space they take in the journal.
func TestAFileHoldsNoMoreRecordsWithCompression(t *testing.T) {
	d := newCompressing(t, 1)
	d.journal.FirstSize = 1 << 20
	for len(d.journal.full) == 0 {
		d.round(50_000, d.logs...)
	}
	if records := len(d.logs[0].data) - 50_000; records > 1<<20 || d.journal.full[0].used > 1<<19 {
		t.Errorf("a file of 1 MiB has %d bytes of records in %d bytes", records, d.journal.full[0].used)
	}
}

func TestDamagedCompressedRecordsAreLeftOut(t *testing.T) {
	const records = journalHeaderSize + journalEntrySize + len("t")
	for name, c := range map[string]struct { // any order
		start  []byte // of the block
		sealed bool   // the checksums do not show the damage
	}{
		"wrong checksum": {[]byte{1}, false},
		"huge length":    {binary.AppendUvarint(nil, math.MaxInt32), true},
		"wrong length":   {binary.AppendUvarint(nil, 1001), true},
		"no length":      {bytes.Repeat([]byte{0xff}, 12), true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newCompressing(t, 1)
			d.round(1000, d.logs...)
			d.round(1000, d.logs...)
			d.wantCompressed(2)
			d = d.cutPower()
			file := "/data/" + d.files()[0]
			data, err := vfs.ReadFile(d.memory, file, MaxSize)
			check(t, err)
			frame := data[:records+int(binary.BigEndian.Uint32(data[44:]))]
			copy(frame[records:], c.start)
			if c.sealed {
				sealFrame(frame, records, journalHeader{number: 1, first: 1})
			}
			check(t, vfs.WriteFile(d.memory, file, data))
			check(t, vfs.WriteFile(d.memory, d.logs[0].name(0), d.logs[0].data[:1000]))
			d.start().wantEnds(2000)
		})
	}
}

func TestAHugeLengthAllocatesNothing(t *testing.T) {
	block := binary.AppendUvarint(nil, maxCompressed+1)
	if allocations := testing.AllocsPerRun(1, func() { appendDecompressed(nil, block) }); allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

// changingFile is a segment that changes just before it is read.
type changingFile struct {
	vfs.File
	change func()
}

func (f changingFile) ReadAt(p []byte, at int64) (int, error) {
	f.change()
	return f.File.ReadAt(p, at)
}

// The journal's mutex is free while a frame is built, so a whole truncation fits in there.
func TestALogThatIsTruncatedWhileItsFrameIsBuiltIsLeftOut(t *testing.T) {
	for _, sizeAfterwards := range []int64{0, 2000} {
		d := newCompressing(t, 2)
		d.round(1000, d.logs...)
		l, jobs := d.logs[0], d.append(1000, d.logs...)
		jobs[0].File = changingFile{l.file, func() {
			l.generation++
			last, _ := d.journal.LastFrame()
			check(t, d.journal.Forget(l.tp, last))
			check(t, l.file.Truncate(0))
			check(t, l.file.Truncate(sizeAfterwards))
			l.durable = 0
		}}
		d.complete(d.submit(jobs))
		d.cutPower().start().wantEnds(0, 2000)
	}
}
