package storage

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// journaledLogs simulates a directory with several logs that share a journal. It knows what each log must contain after
// a restart.
type journaledLogs struct {
	t        testing.TB
	bug      *journalBug    // nil for none
	overlap  *overlapFaults // nil if rounds do not overlap
	rt       *manualRuntime
	fs       *vfs.Memory
	d        *Directory
	options  Options
	logs     []*Log // an element is nil until its log has been opened
	expected []expectedLog
	appends  int
	cuts     []*journaledLogs // the state after each simulated power cut
	at       string           // the point at which the previous process ended, for failure messages
}

// expectedLog is what a log must contain.
type expectedLog struct {
	written []logRecord
	start   int64 // records below it were deleted, and a power cut may bring some of them back
	durable int64 // everything below it was durable in an earlier process
	cleaned int64 // records below it may have been compacted, and are never truncated
	epoch   int32 // leader epoch of the next record; it never decreases
	deleted bool  // the log is being deleted and recreated, so any of its records may survive
}

func partitionNumber(i int) kafka.TopicPartition {
	return kafka.TopicPartition{Topic: "many", Partition: int32(i)}
}

// newJournaledLogs returns logs on an empty disk. The caller must call start to open them.
func newJournaledLogs(t testing.TB, count int) *journaledLogs {
	j := &journaledLogs{t: t, fs: vfs.NewMemory(), options: smallSegments(), expected: make([]expectedLog, count)}
	j.options.RetentionMs = -1
	return j
}

// start simulates a process starting on the disk: it opens and checks all logs.
func (j *journaledLogs) start() {
	j.t.Helper()
	j.rt = newManualRuntime(1)
	j.logs = make([]*Log, len(j.expected))
	j.d = openJournaled(j.t, j.rt, &journalBugFS{FS: j.overlap.disk(j.fs), bug: j.bug})
	if j.bug != nil && j.bug.freeEarly {
		j.d.journal.Directory = skipsOneLog{journaledDirectory{j.d}}
	}
	j.d.flusher.latency.assumeHigh = j.overlap != nil
	if j.overlap != nil && j.overlap.compress {
		j.d.flusher.compression.forced = func() bool { return true }
	}
	for i := range j.logs {
		j.open(i)
		j.check(i)
	}
}

func (j *journaledLogs) open(i int) {
	j.t.Helper()
	o := j.options
	o.Compact = i%3 == 2
	l, report, err := j.d.OpenLog(partitionNumber(i), ordersA, o)
	if err != nil || report.Damaged {
		j.t.Fatalf("%s: partition %d: %v, %+v", j.at, i, err, report)
	}
	j.logs[i] = l
}

// check compares a log that has just been opened with what was written.
func (j *journaledLogs) check(i int) {
	j.t.Helper()
	l, x := j.logs[i], &j.expected[i]
	got, err := tryReadAll(l, 50_000)
	if err != nil {
		j.t.Fatalf("%s: partition %d: %v", j.at, i, err)
	}
	if x.deleted {
		*x = expectedLog{written: got, cleaned: x.cleaned, epoch: x.epoch}
		return
	}
	deleted := func(r logRecord) bool { return r.offset < max(x.start, l.LogStart()) }
	got = slices.DeleteFunc(got, deleted)
	x.written = slices.DeleteFunc(slices.Clone(x.written), func(r logRecord) bool { return r.offset >= l.End() })
	want := slices.DeleteFunc(slices.Clone(x.written), deleted)
	if l.Options().Compact {
		got, want = lastOfEachKey(got), lastOfEachKey(want)
	}
	if l.End() < x.durable || !slices.Equal(got, want) {
		j.t.Fatalf("%s: partition %d was durable up to %d and ends at %d, with %d records instead of %d", j.at, i, x.durable, l.End(), len(got), len(want))
	}
}

func lastOfEachKey(records []logRecord) (last []logRecord) {
	for _, r := range records {
		last = append(slices.DeleteFunc(last, func(earlier logRecord) bool { return earlier.key == r.key }), r)
	}
	return last
}

// append appends a record with a value of at least size bytes to log i.
func (j *journaledLogs) append(i int, size int) {
	l, x := j.logs[i], &j.expected[i]
	j.appends++
	r := logRecord{l.End(), 1, fmt.Sprint("key ", l.End()%3), fmt.Sprintf("%*d", size, j.appends), x.epoch}
	x.written = append(slices.Clip(x.written), r)
	mustAppend(j.t, l, x.epoch, batch(1, kv{r.key, r.value}))
}

// truncate truncates a log, and appends a record in the next leader epoch.
func (j *journaledLogs) truncate(i int, to int64) error {
	l, x := j.logs[i], &j.expected[i]
	x.start, x.durable = min(x.start, to), min(x.durable, to)
	end, err := l.Truncate(to)
	x.written = slices.DeleteFunc(slices.Clone(x.written), func(r logRecord) bool { return r.offset >= end })
	x.epoch++
	if err == nil {
		j.append(i, 10)
	}
	return err
}

// recreate deletes a log and creates it again.
func (j *journaledLogs) recreate(i int) error {
	j.expected[i].deleted = true
	err := j.d.DeleteLog(j.logs[i])
	if err == nil {
		j.open(i)
		j.expected[i] = expectedLog{epoch: j.expected[i].epoch}
	}
	return err
}

// step changes a random log, or runs some of the background tasks.
func (j *journaledLogs) step(random *rand.Rand, sizes []int) (err error) {
	i := random.IntN(len(j.logs))
	l, x := j.logs[i], &j.expected[i]
	start := l.LogStart()
	j.rt.now = j.rt.now.Add(journal.GrowInterval / 4) // otherwise the journal would keep adding larger files
	switch n := random.IntN(62); {
	case n < 20 && j.overlap != nil:
		j.overlapRounds(random, i, sizes)
	case n < 36:
		j.append(i, sizes[random.IntN(len(sizes))])
	case n < 50:
		j.rt.runSome(1 + random.IntN(5))
	case n < 52:
		if low := max(start, x.cleaned); low < l.End() {
			err = j.truncate(i, low+random.Int64N(l.End()-low))
		}
	case n < 53:
		err = j.recreate(i)
	case n < 55:
		err = j.d.Checkpoint()
	case n < 57:
		x.start = start + random.Int64N(max(l.Durable()-start, 0)+1)
		err = l.DeleteRecordsBefore(x.start)
	case n < 58:
		err = j.d.RemoveDeleted(1 << 60)
	case n < 59 && l.Options().Compact:
		x.cleaned = l.Durable()
		_, err = l.Rewriter().Clean(1, x.cleaned)
	case i == 0:
		j.rt.now = j.rt.now.Add(journal.SpareLifetime)
		err = j.d.journal.Shrink()
	case i == 1:
		bookmark := Bookmark{Log: l}
		bookmark.Write()
	default:
		_, err = j.d.syncLogs([]*Log{l}, 1)
	}
	return err
}

// crash returns the logs as the next process finds them after a power cut.
func (j *journaledLogs) crash(random *rand.Rand, at string) *journaledLogs {
	next := *j
	next.fs, next.cuts, next.at = j.fs.Crash(random), nil, at
	next.expected = slices.Clone(j.expected)
	for i, l := range j.logs {
		if l != nil {
			next.expected[i].durable = max(next.expected[i].durable, l.Durable())
		}
	}
	return &next
}

// cutPower simulates power cuts. Each disk change has a 1 in n chance of being preceded by a power cut, and the chance
// is higher for changes to the journal. The process keeps running; checkCuts later checks the state that each power cut
// would have left.
func (j *journaledLogs) cutPower(random *rand.Rand, n int) {
	j.fs.BeforeChange(func(c vfs.Change) {
		if random.IntN(n) == 0 || journal.IsFile(c.Name) && random.IntN(n) < 20 {
			j.cuts = append(j.cuts, j.crash(random, c.Op+" "+c.Name))
		}
	})
}

// checkCuts starts a process on the disk left by each simulated power cut, and checks its logs.
func (j *journaledLogs) checkCuts() {
	j.t.Helper()
	j.fs.BeforeChange(nil)
	for _, cut := range j.cuts {
		cut.start()
	}
}

// runWithCrashes runs several processes in sequence. Each uses the disk that its predecessor left after a
// power cut, a kill or a clean shutdown. runWithCrashes returns a description of the first failure, or "".
func runWithCrashes(t testing.TB, seed uint64, bug *journalBug, overlap *overlapFaults) (failure string) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case testFailure:
			failure = string(cause)
		default:
			panic(cause)
		}
	}()
	random := rand.New(rand.NewPCG(seed, 3))
	j := newJournaledLogs(failureRecorder{t}, 5)
	j.bug, j.overlap = bug, overlap
	if seed%2 == 0 {
		j.options.SegmentBytes = 64 << 10 << (seed % 8)
	}
	sizes := []int{10, 100, 3000, 9000}[:1+random.IntN(4)]
	processes := 8
	if overlap != nil {
		sizes, processes = overlap.sizes, 3
		j.options.SegmentBytes = 1 << 20
	}
	for range processes {
		j.cutPower(random, 100)
		j.start()
		j.d.journal.FirstSize = int64(3+random.IntN(3)) * journal.BlockSize
		for range random.IntN(150) {
			if err := j.step(random, sizes); err != nil || j.d.Failed() != nil {
				j.t.Fatal(err, j.d.Failed())
			}
		}
		overlap.count(j.d)
		j.checkCuts()
		j = j.stop(random)
	}
	return ""
}

// stop ends the process, and returns the logs as the next process finds them.
func (j *journaledLogs) stop(random *rand.Rand) *journaledLogs {
	n := random.IntN(8)
	if n == 0 {
		if err := j.d.Close(); err != nil {
			j.t.Fatal(err)
		}
	}
	next := j.crash(random, "end of the process")
	if n == 1 || n == 2 {
		next.fs = j.fs.Clone() // killing the process loses only the tails, because the page cache survives
	}
	if n == 3 || n == 4 {
		j.fs.FailWriteback(func(string) bool { return random.IntN(3) > 0 }, vfs.ErrNoSpace)
		j.kill()
		next.fs = j.fs
	}
	return next
}

func TestJournaledLogsSurviveRepeatedCrashes(t *testing.T) {
	t.Parallel()
	for seed := range uint64(15) {
		if failure := runWithCrashes(t, seed, nil, nil); failure != "" {
			t.Fatalf("seed %d: %s", seed, failure)
		}
	}
}

// failureRecorder panics with a testFailure when a check fails, so that runWithCrashes can return the failure.
type failureRecorder struct{ testing.TB }

type testFailure string

func (failureRecorder) Fatal(args ...any) { panic(testFailure(fmt.Sprint(args...))) }
func (failureRecorder) Fatalf(format string, args ...any) {
	panic(testFailure(fmt.Sprintf(format, args...)))
}

// TestPlantedJournalBugsAreFound checks that runWithCrashes fails if the journal has one of these bugs.
func TestPlantedJournalBugsAreFound(t *testing.T) {
	for name, bug := range map[string]*journalBug{ // any order
		"files are reused before the logs are synced":        {skipSync: true},
		"a file is freed one log too early":                  {freeEarly: true},
		"records that were truncated are replayed":           {keepTruncated: true},
		"a new log inherits the records of a deleted one":    {keepDeleted: true},
		"records are durable before the journal is synced":   {skipJournalSync: true},
		"a block from the last use of a file is read as new": {staleIsNew: true},
	} {
		seed, failure := uint64(0), ""
		for ; seed < 200 && failure == ""; seed++ {
			failure = runWithCrashes(t, seed, bug, nil)
		}
		if failure == "" {
			t.Errorf("no seed found the bug: %s", name)
		}
		t.Logf("%s: seed %d: %s", name, seed, failure)
	}
}

// journalBug is a bug that journalBugFS plants.
type journalBug struct{ skipSync, skipJournalSync, staleIsNew, keepTruncated, keepDeleted, freeEarly bool }

// skipsOneLog plants the freeEarly bug.
type skipsOneLog struct{ journaledDirectory }

func (d skipsOneLog) SyncLogs(logs []journal.Log, groupSize int) ([]journal.Log, error) {
	if isPass := groupSize > journal.MinStep; isPass && len(logs) > 0 {
		logs = logs[1:]
	}
	return d.journaledDirectory.SyncLogs(logs, groupSize)
}

// journalBugFS is a file system that skips syncs or alters writes, as if the journal had the bug.
type journalBugFS struct {
	vfs.FS
	bug     *journalBug // nil for none
	deleted bool        // a log was deleted, and the journal has not recorded that yet
}

func (fs *journalBugFS) Create(name string) (vfs.File, error) { return fs.wrap(fs.FS.Create(name)) }
func (fs *journalBugFS) Open(name string) (vfs.File, error)   { return fs.wrap(fs.FS.Open(name)) }

func (fs *journalBugFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil || fs.bug == nil {
		return f, err
	}
	return journalBugFile{f, fs}, nil
}

func (fs *journalBugFS) Rename(from, to string) error {
	fs.deleted = fs.deleted || strings.HasSuffix(to, deletedSuffix)
	return fs.FS.Rename(from, to)
}

func (fs *journalBugFS) SyncFiles(files []vfs.File) error {
	for _, f := range files {
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return nil
}

type journalBugFile struct {
	vfs.File
	fs *journalBugFS
}

func (f journalBugFile) Sync() error {
	if f.fs.bug.skipSync && strings.HasSuffix(f.Name(), logSuffix) || f.fs.bug.skipJournalSync && hasFrames(f.File) {
		return nil
	}
	return f.File.Sync()
}

// The planted bugs know this much of the stored format.
const (
	frameMagic      = "gjf1"
	frameHeaderSize = 52
	firstPosition   = frameHeaderSize + 28 // where a frame has the position of its first entry
	firstEnd        = frameHeaderSize + 40
)

var frameCRC = crc32.MakeTable(crc32.Castagnoli)

// frameNumber returns the number of the frame at a position, or 0.
func frameNumber(f vfs.File, position int64) uint64 {
	header := make([]byte, frameHeaderSize)
	if _, err := f.ReadAt(header, position); err != nil || string(header[:4]) != frameMagic {
		return 0
	}
	return binary.BigEndian.Uint64(header[8:])
}

// hasFrames reports whether a file is a journal file that has been used.
func hasFrames(f vfs.File) bool { return frameNumber(f, 0) > 0 }

// ReadAt plants the staleIsNew bug. A frame that is older than the first one in its file appears as the newest frame.
func (f journalBugFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset)
	if !f.fs.bug.staleIsNew || !journal.IsFile(f.Name()) || offset%journal.BlockSize != 0 {
		return n, err
	}
	if number := frameNumber(f.File, offset); number > 0 && number < frameNumber(f.File, 0) {
		binary.BigEndian.PutUint64(p[8:], number+1<<32)
		binary.BigEndian.PutUint64(p[32:], number+1<<32)
		resealHeader(p)
	}
	return n, err
}

// WriteAt plants the keepTruncated and keepDeleted bugs. It disables the journal entries that tell a later replay to
// forget the records of a partition.
func (f journalBugFile) WriteAt(p []byte, offset int64) (int, error) {
	isFrame := journal.IsFile(f.Name()) && string(p[:4]) == frameMagic
	if forgets := isFrame && int64(binary.BigEndian.Uint64(p[firstPosition:])) == -1; forgets {
		deleted := f.fs.deleted
		f.fs.deleted = false
		if deleted && f.fs.bug.keepDeleted || !deleted && f.fs.bug.keepTruncated {
			p = slices.Clone(p)
			binary.BigEndian.PutUint64(p[firstEnd:], 0)
			resealHeader(p)
		}
	}
	return f.File.WriteAt(p, offset)
}
