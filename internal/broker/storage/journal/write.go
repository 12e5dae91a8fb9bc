package journal

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A round builds its frame in a Draft. The frame is then written in three steps, so that several writes can be in flight:
//
//  1. launch gives it a number and a place, with the journal's mutex held.
//  2. Its round writes it, without the mutex.
//  3. land records the result, in the order of the numbers.
//
// A sync counts only for frames that have landed, so the synced frames are always an unbroken chain. Whoever needs an
// earlier frame to land writes it, unless its round has begun to. So nothing waits for a loop, only for the disk.
//
// If a write fails, the frames launched after it are useless, because recovery cannot get past the gap. They fail with it.
// The next frame takes the place of the failed one, but a new number, and links to the last good one.

// Job asks the journal to make a byte range of a log's segment durable.
type Job struct {
	Log        Log
	Generation uint64 // of the log, when the range was chosen
	Partition  kafka.TopicPartition
	TopicID    kafka.TopicID
	File       vfs.File // of the segment
	Base       int64    // base offset of the segment
	Position   int64
	Length     int
	End        int64 // the log end offset after these bytes
}

// OutgoingFrame is a frame that has its place in the journal.
type OutgoingFrame struct {
	journalHeader
	file     *journalFile
	position int64
	bytes    []byte
	saved    int64 // by compression

	clock    loop.Runtime
	once     sync.Once
	took     time.Duration
	writeErr error
	err      error // set when it lands: the error of its own write, or of an earlier one
}

// Size returns the number of bytes that the frame occupies.
func (o *OutgoingFrame) Size() int { return len(o.bytes) }

// Took returns the time of the frame's own write, whichever round has done it. The caller has awaited the frame.
func (o *OutgoingFrame) Took() time.Duration { return o.took }

// write writes the frame, or waits for the write that is in progress.
func (o *OutgoingFrame) write() error {
	o.once.Do(func() {
		began := o.clock.Now()
		if err := vfs.WriteDirect(o.file.file, o.bytes, o.position); err != nil {
			o.writeErr = fmt.Errorf("write to the journal: %w", err)
		}
		o.took = o.clock.Now().Sub(began)
	})
	return o.writeErr
}

// Submit copies the records of the jobs, one for each log, into frames, and writes all but the last, which it returns. The
// caller must await that frame before it uses the draft again. The frame is nil if the journal cannot take the records.
// That includes the case that Breaks has changed since the caller made the jobs, because they may continue lost frames.
func (j *Journal) Submit(jobs []Job, breaks uint64, draft *Draft) (last *OutgoingFrame, err error) {
	draft.Saved = 0
	for len(jobs) > 0 {
		if last != nil {
			if err := j.Await(last); err != nil {
				return nil, err
			}
		}
		count, bytes := 0, 0
		for count < len(jobs) && (count == 0 || bytes+jobs[count].Length <= frameRecords) {
			bytes += jobs[count].Length
			count++
		}
		size := bytes + journalHeaderSize + count*(journalEntrySize+maxTopicName)
		last, err = j.submitFrame(jobs[:count], size, breaks, draft)
		clear(draft.jobs)
		if last == nil {
			return nil, err
		}
		draft.Saved += draft.saved
		jobs = jobs[count:]
	}
	return last, nil
}

// submitFrame builds and launches one frame, which has at most size bytes without compression. If a log is truncated or
// compacted meanwhile, it builds the frame again without that log.
func (j *Journal) submitFrame(jobs []Job, size int, breaks uint64, draft *Draft) (frame *OutgoingFrame, err error) {
	for {
		if err := draft.build(jobs, size); err != nil && !draft.outdated() {
			return nil, err
		}
		if draft.saved > 0 && !j.Directory.AllowCompressed() {
			draft.CompressFrom = 0
			continue
		}
		outdated := false
		_, err = j.append(size, func() error {
			if outdated = draft.outdated(); !outdated && j.breaks.Load() == breaks {
				frame = j.launchDraft(draft)
			}
			return nil
		})
		if !outdated {
			return frame, err
		}
	}
}

// Await returns once the frame and all frames before it are written. They still need a sync.
func (j *Journal) Await(o *OutgoingFrame) error {
	_ = o.write() // land handles the error
	j.mu.Lock()
	defer j.mu.Unlock()
	j.land(o.number)
	return o.err
}

// launchDraft launches the frame of a draft that is not outdated. The caller holds mu.
func (j *Journal) launchDraft(d *Draft) *OutgoingFrame {
	for i := range d.jobs {
		job := &d.jobs[i]
		job.Log.Submitted(job, j.breaks.Load())
		j.enlist(job.Log)
	}
	o := j.launch(d.frame, d.records)
	o.saved = int64(d.saved)
	j.current.entries += len(d.entries)
	j.current.saved += o.saved
	return o
}

// writeEntries writes a frame without records, after all frames in flight. The caller holds mu.
func (j *Journal) writeEntries(entries ...journalEntry) error {
	j.land(j.last)
	reserveBuffer(&j.buffer, BlockSize)
	buffer := appendEntries(j.buffer[:0], entries)
	o := j.launch(buffer, len(buffer))
	j.land(o.number)
	return o.err
}

// launch completes the frame in buffer, whose record data starts at buffer[records], and gives it the next place in
// the current file. The caller holds mu, and has made sure that there is space.
func (j *Journal) launch(buffer []byte, records int) *OutgoingFrame {
	f := j.current
	h := journalHeader{number: j.last + 1, previous: j.previous, synced: j.synced}
	h.first = j.oldest(h.number)
	o := &OutgoingFrame{journalHeader: h, file: f, position: f.used, bytes: sealFrame(buffer, records, h), clock: j.Runtime}
	if f.first == 0 {
		f.first = h.number
	}
	j.last, j.previous = h.number, h.number
	f.used += int64(len(o.bytes))
	j.used.Add(int64(len(o.bytes)))
	j.inFlight = append(j.inFlight, o)
	return o
}

// land waits for the frames in flight up to the given number, and records their results. The caller holds mu.
func (j *Journal) land(upTo uint64) {
	for len(j.inFlight) > 0 && j.inFlight[0].number <= upTo {
		o := j.inFlight[0]
		if err := o.write(); err != nil {
			j.abandon(err)
			return
		}
		j.written, j.first, o.file.last = o.number, o.first, o.number
		if o.saved > 0 {
			j.compressed.Add(1)
			j.saved.Add(o.saved)
		}
		j.inFlight = slices.Delete(j.inFlight, 0, 1)
	}
}

// abandon fails all frames in flight, and takes back their places.
func (j *Journal) abandon(err error) {
	for _, o := range j.inFlight {
		_ = o.write() // it must not arrive after the frame that takes its place
		o.err = err
		o.file.saved -= o.saved
		o.file.used -= int64(len(o.bytes))
		j.used.Add(-int64(len(o.bytes)))
	}
	j.previous = j.inFlight[0].previous
	j.inFlight = nil
	j.breaks.Add(1)
}
