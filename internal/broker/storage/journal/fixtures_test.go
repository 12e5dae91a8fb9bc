package journal

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// smallFile has room for three small frames.
const smallFile = 4 * BlockSize

var topicID = kafka.TopicID{1}

// plainLog is a log of one file, whose offsets count bytes.
type plainLog struct {
	tp                         kafka.TopicPartition
	file                       vfs.File
	data                       []byte
	submitted, durable, synced int64
	generation                 uint64
	busy                       bool // it cannot be synced now
	text                       bool // its bytes shrink
}

func (l *plainLog) Generation() uint64           { return l.generation }
func (l *plainLog) Submitted(job *Job, _ uint64) { l.submitted = job.End }
func (l *plainLog) NeedsFrames() bool            { return l.synced < l.submitted }
func (l *plainLog) NeedsSync(end int64) bool     { return l.synced < end }
func (l *plainLog) name(int64) string            { return "/data/" + l.tp.String() + "/log" }

// plainDirectory is one process with a journal and plain logs.
type plainDirectory struct {
	t           *testing.T
	world       *sim.World
	memory      *vfs.Memory
	disk        *vfs.Faulty
	journal     *Journal
	logs        []*plainLog
	total, free int64
	failure     error
	syncs       []int // how many logs each call of SyncLogs has got

	compressFrom      int
	forbidsCompressed bool
}

func (d *plainDirectory) Checkpoint() error                     { return nil }
func (d *plainDirectory) SyncDraft(file vfs.File) error         { return file.Sync() }
func (d *plainDirectory) Usage() (total, free int64, err error) { return d.total, d.free, nil }
func (d *plainDirectory) AllowCompressed() bool                 { return !d.forbidsCompressed }
func (d *plainDirectory) Remove(name string) error              { return d.disk.Remove(name) }
func (d *plainDirectory) Stuck() bool                           { return false }
func (d *plainDirectory) Fail(err error)                        { d.failure = cmp.Or(d.failure, err) }
func (d *plainDirectory) Failed() error                         { return d.failure }

func (d *plainDirectory) DiskError(err error) error {
	if !vfs.IsNoSpace(err) {
		d.Fail(err)
	}
	return err
}

func (d *plainDirectory) SyncFile(file vfs.File) error {
	d.Fail(file.Sync())
	return d.failure
}

func (d *plainDirectory) SyncLogs(logs []Log, _ int) (left []Log, err error) {
	d.syncs = append(d.syncs, len(logs))
	for _, log := range logs {
		if l := log.(*plainLog); l.busy {
			left = append(left, l)
		} else if d.SyncFile(l.file) == nil {
			l.synced = int64(len(l.data))
		}
	}
	return left, d.failure
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newProcess returns a directory whose journal is not loaded yet.
func newProcess(t *testing.T, memory *vfs.Memory, logs int) *plainDirectory {
	d := &plainDirectory{t: t, world: sim.New(1), memory: memory, disk: vfs.NewFaulty(memory), total: 1 << 30, free: 1 << 30}
	d.journal = New(Config{Runtime: d.world, FS: d.disk, Path: "/data", Directory: d, FirstSize: smallFile})
	for i := range logs {
		d.logs = append(d.logs, &plainLog{tp: kafka.TopicPartition{Topic: "t", Partition: int32(i)}})
	}
	return d
}

func newDirectory(t *testing.T, logs int) *plainDirectory {
	d := newProcess(t, vfs.NewMemory(), logs)
	for _, l := range d.logs {
		check(t, vfs.MkdirAllSync(d.memory, "/data/"+l.tp.String()))
		check(t, vfs.WriteFile(d.memory, l.name(0), nil))
	}
	return d.start()
}

func (d *plainDirectory) start() *plainDirectory {
	d.t.Helper()
	check(d.t, d.journal.Load())
	for _, l := range d.logs {
		d.open(l)
	}
	return d
}

// open recovers a log. It keeps what was synced and what the journal restores, which must include all that was durable.
func (d *plainDirectory) open(l *plainLog) {
	d.t.Helper()
	end, err := d.journal.Replay(l.tp, topicID, l.synced, l.name)
	check(d.t, err)
	end = max(end, l.synced)
	found, err := vfs.ReadFile(d.memory, l.name(0), 1<<30)
	check(d.t, err)
	if end < l.durable || !bytes.HasPrefix(found, l.data[:end]) {
		d.t.Fatalf("%s was durable up to %d, and is restored up to %d, in a file of %d bytes", l.tp, l.durable, end, len(found))
	}
	l.data, l.durable = slices.Clone(l.data[:end]), end
	l.file, err = d.memory.Open(l.name(0))
	check(d.t, err)
	d.journal.LogOpened(l.tp, l, end)
}

// next returns the process that follows on a disk. It is not started.
func (d *plainDirectory) next(memory *vfs.Memory) *plainDirectory {
	next := newProcess(d.t, memory, len(d.logs))
	for i, l := range d.logs {
		next.logs[i] = &plainLog{tp: l.tp, data: l.data, durable: l.durable, synced: l.synced}
	}
	return next
}

// cutPower returns the next process after a power cut that takes all unsynced bytes of the logs. It is not started.
func (d *plainDirectory) cutPower() *plainDirectory {
	memory := d.memory.Crash(rand.New(rand.NewPCG(1, 1)))
	for _, l := range d.logs {
		check(d.t, vfs.WriteFile(memory, l.name(0), l.data[:l.synced]))
	}
	return d.next(memory)
}

// append adds random bytes to each log, and returns the jobs for them.
func (d *plainDirectory) append(size int, logs ...*plainLog) (jobs []Job) {
	for _, l := range logs {
		at := int64(len(l.data))
		var b byte
		for i := range size {
			if !l.text || i%32 == 0 {
				b = byte(d.world.Rand().Uint32())
			}
			l.data = append(l.data, b)
		}
		_, err := l.file.WriteAt(l.data[at:], at)
		check(d.t, err)
		jobs = append(jobs, Job{
			Log: l, Generation: l.generation, Partition: l.tp, TopicID: topicID, File: l.file, Position: at, Length: size, End: at + int64(size),
		})
	}
	return jobs
}

func (d *plainDirectory) submit(jobs []Job) *OutgoingFrame {
	d.t.Helper()
	frame, err := d.journal.Submit(jobs, d.journal.Breaks(), &Draft{CompressFrom: d.compressFrom})
	check(d.t, err)
	return frame
}

func (d *plainDirectory) complete(frame *OutgoingFrame) {
	d.t.Helper()
	if frame == nil {
		d.t.Fatal("the journal has no space")
	}
	check(d.t, d.journal.Await(frame))
	check(d.t, d.journal.SyncFrames())
}

// round appends to logs, and makes that durable through the journal.
func (d *plainDirectory) round(size int, logs ...*plainLog) {
	d.t.Helper()
	d.complete(d.submit(d.append(size, logs...)))
	for _, l := range logs {
		l.durable = int64(len(l.data))
	}
}

// rounds runs small rounds over all logs. No time passes, so no file is freed.
func (d *plainDirectory) rounds(count int) {
	d.t.Helper()
	for range count {
		d.round(10, d.logs...)
	}
}

func (d *plainDirectory) files() []string {
	names, err := d.memory.List("/data")
	check(d.t, err)
	return slices.DeleteFunc(names, func(name string) bool { return !IsFile(name) })
}

// wantEnds checks how many bytes each log has.
func (d *plainDirectory) wantEnds(ends ...int) {
	d.t.Helper()
	for i, l := range d.logs {
		if len(l.data) != ends[i] {
			d.t.Errorf("%s ends at %d, want %d", l.tp, len(l.data), ends[i])
		}
	}
}
