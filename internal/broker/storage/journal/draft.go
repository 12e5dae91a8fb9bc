package journal

import (
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

// Draft is the memory in which a round builds its frames, without the journal's mutex. The zero value is ready for use.
type Draft struct {
	// CompressFrom is the length from which a job's records are compressed, if they shrink. 0 compresses none.
	CompressFrom int
	// Workers help to copy and compress the records of large frames. It may be nil.
	Workers *loop.Pool
	// Saved is how many bytes compression has saved in the last call of Submit.
	Saved int

	jobs    []Job // those in the frame
	entries []journalEntry
	frame   []byte  // still without its header and its padding
	records int     // position of the records in the frame
	saved   int     // in this frame
	places  []place // of each job
	scratch []byte  // divided among the places
}

// place is the part of a frame that is reserved for one job, so that jobs can be copied at the same time.
type place struct {
	records []byte // in the frame; in scratch once they are compressed
	scratch []byte // nil unless they should be compressed
	err     error
}

// bytesPerHelper is how much a worker must have to copy to be worth its wakeup.
const bytesPerHelper = 256 << 10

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
	d.reservePlaces()
	d.fillPlaces()
	d.frame = d.frame[:d.records]
	for i, place := range d.places {
		if place.err != nil {
			return fmt.Errorf("read records for the journal: %w", place.err)
		}
		d.add(&d.jobs[i], place.records)
	}
	appendEntries(d.frame[:0], d.entries) // into the space before the records
	return nil
}

// reservePlaces extends the frame by the uncompressed length of each job.
func (d *Draft) reservePlaces() {
	d.frame, d.scratch, d.places = d.frame[:d.records], d.scratch[:0], d.places[:0]
	for i := range d.jobs {
		length := d.jobs[i].Length
		p := place{records: carve(&d.frame, length)}
		if d.CompressFrom > 0 && length >= d.CompressFrom {
			p.scratch = carve(&d.scratch, scratchSize(length))
		}
		d.places = append(d.places, p)
	}
}

// carve extends a buffer by n bytes, and returns them.
func carve(buffer *[]byte, n int) []byte {
	at := len(*buffer)
	*buffer = extend(*buffer, n)
	return slices.Clip((*buffer)[at:])
}

func (d *Draft) fillPlaces() {
	if helpers := len(d.frame) / bytesPerHelper; helpers > 0 && d.Workers != nil {
		d.Workers.Each(len(d.places), helpers, d.fill)
		return
	}
	for i := range d.places {
		d.fill(i)
	}
}

// fill copies a job's records to its place, and may compress them.
func (d *Draft) fill(i int) {
	job, place := &d.jobs[i], &d.places[i]
	_, place.err = job.File.ReadAt(place.records, job.Position)
	if place.err == nil && place.scratch != nil {
		place.records = compress(place.records, place.scratch)
	}
}

// add extends the frame over a job's records, and notes their entry.
func (d *Draft) add(job *Job, records []byte) {
	at, stored := len(d.frame), len(records)
	d.frame = d.frame[:at+stored]
	if d.saved += job.Length - stored; d.saved > 0 {
		copy(d.frame[at:], records) // otherwise, they are there already
	}
	d.entries = append(d.entries, journalEntry{
		TopicPartition: job.Partition, id: job.TopicID, base: job.Base, position: job.Position, end: job.End,
		length: stored, compressed: stored < job.Length,
	})
}

// reserveBuffer makes sure that a frame of the given size fits into the buffer, which then stays aligned.
func reserveBuffer(buffer *[]byte, size int) {
	if size > cap(*buffer) {
		*buffer = vfs.Aligned(make([]byte, max(size, min(2*cap(*buffer), frameRecords))+vfs.DirectBlock))
	}
}
