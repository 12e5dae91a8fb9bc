package journal

import (
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// Draft is the memory in which a round builds its frames, without the journal's mutex. The zero value is ready for use.
type Draft struct {
	// CompressFrom is the length from which a job's records are compressed, if they shrink. 0 compresses none.
	CompressFrom int
	// Saved is how many bytes compression has saved in the last call of Submit.
	Saved int

	jobs    []Job // those in the frame
	entries []journalEntry
	frame   []byte // still without its header and its padding
	records int    // position of the records in the frame
	saved   int    // in this frame
	scratch []byte // for compress
}

// isOutdated reports whether a job's log was truncated or compacted since the round began.
func isOutdated(job Job) bool { return job.Log.Generation() != job.Generation }

// outdated reports whether build may have read bytes that were changing. A log's generation changes before its bytes do.
func (d *Draft) outdated() bool { return slices.ContainsFunc(d.jobs, isOutdated) }

// build makes a frame of at most size bytes from the jobs that are not outdated.
func (d *Draft) build(jobs []Job, size int) error {
	d.jobs = slices.DeleteFunc(append(d.jobs[:0], jobs...), isOutdated)
	d.entries, d.records, d.saved = d.entries[:0], journalHeaderSize, 0
	for i := range d.jobs {
		d.records += journalEntrySize + len(d.jobs[i].Partition.Topic)
	}
	reserveBuffer(&d.frame, roundUp(size))
	d.frame = d.frame[:d.records]
	for i := range d.jobs {
		if err := d.add(&d.jobs[i]); err != nil {
			return err
		}
	}
	appendEntries(d.frame[:0], d.entries) // into the space before the records
	return nil
}

// add appends a job's records to the frame, and notes their entry.
func (d *Draft) add(job *Job) error {
	at := len(d.frame)
	d.frame = extend(d.frame, job.Length)
	if _, err := job.File.ReadAt(d.frame[at:], job.Position); err != nil {
		return fmt.Errorf("read records for the journal: %w", err)
	}
	stored := job.Length
	if d.CompressFrom > 0 && job.Length >= d.CompressFrom {
		stored = compress(d.frame[at:], &d.scratch)
	}
	d.frame = d.frame[:at+stored]
	d.saved += job.Length - stored
	d.entries = append(d.entries, journalEntry{
		TopicPartition: job.Partition, id: job.TopicID, base: job.Base, position: job.Position, end: job.End,
		length: stored, compressed: stored < job.Length,
	})
	return nil
}

// reserveBuffer makes sure that a frame of the given size fits into the buffer, which then stays aligned.
func reserveBuffer(buffer *[]byte, size int) {
	if size > cap(*buffer) {
		*buffer = vfs.Aligned(make([]byte, max(size, min(2*cap(*buffer), frameRecords))+vfs.DirectBlock))
	}
}
