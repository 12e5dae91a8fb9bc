package storage

import "time"

// syncCosts decides which appends go to the journal, based on how long earlier syncs took. A journaled append is
// written twice, but lets the flusher defer syncing the log's own file.
type syncCosts struct {
	perFile float64 // ns to sync a file with little data
	perByte float64 // ns to write a byte to disk
}

const (
	// The flusher syncs appends in groups. perFile is sampled from groups that average at most fewBytes per file, and
	// perByte from groups that total at least manyBytes.
	fewBytes  = 16 << 10
	manyBytes = 256 << 10
	// The extra write to the journal may take at most 1/costShare of the time of a sync. This fraction is kept small
	// because the extra write also consumes memory bandwidth and disk cache, which the timings do not reflect.
	costShare = 8
	// journalLimit returns a size within these bounds.
	minJournalLimit = 4 << 10
	maxJournalLimit = 32 << 10
)

// journalLimit returns a size in bytes. The flusher writes a log's new records to the journal only if their total size
// does not exceed this limit.
func (c *syncCosts) journalLimit() int {
	if c.perByte == 0 || c.perFile == 0 {
		return maxJournalLimit
	}
	return int(min(max(c.perFile/c.perByte/costShare, minJournalLimit), maxJournalLimit))
}

// journaled records how long it took to write a group of appends to the journal and to sync the journal.
func (c *syncCosts) journaled(jobs []flushJob, took time.Duration) {
	if bytes := totalLength(jobs); bytes >= manyBytes {
		average(&c.perByte, float64(took)/float64(bytes))
	}
}

// synced records how long it took to sync the log files that a group of appends was written to.
func (c *syncCosts) synced(jobs []flushJob, took time.Duration) {
	if bytes := totalLength(jobs); bytes/len(jobs) <= fewBytes {
		average(&c.perFile, float64(took)/float64(len(jobs)))
	}
}

func totalLength(jobs []flushJob) (bytes int) {
	for i := range jobs {
		bytes += jobs[i].length
	}
	return bytes
}

// average updates a moving average.
func average(mean *float64, value float64) {
	if *mean == 0 {
		*mean = value
	}
	*mean += (value - *mean) / 16
}
