package storage

const (
	// soonMs is the longest life that counts as expiring on arrival.
	soonMs = 10 * 60_000
	// maxDeliveryMs is the default of delivery.timeout.ms. A shorter retention is meant to delete a delayed record at once.
	maxDeliveryMs = 2 * 60_000
)

// ExpiresOnArrival reports whether a record that arrives at some time has next to nothing left of retention.ms.
func (o *Options) ExpiresOnArrival(timestamp, arrivalMs int64) bool {
	age := arrivalMs - timestamp
	if age <= maxDeliveryMs || timestamp < 0 || !o.Delete || o.RetentionMs < 0 || o.RetentionFromArrival {
		return false
	}
	if age <= soonMs {
		return age > o.RetentionMs
	}
	return age > o.RetentionMs-min(o.RetentionMs/10, soonMs)
}

// LiveTimestamp returns the time of the last segment that is not about to expire. Retention deletes in order, so that segment
// protects all later records. The caller must hold the partition's mutex.
func (r *Retainer) LiveTimestamp(nowMs int64) (ms int64, found bool) {
	list := r.log.list()
	for i, end := len(list)-1, r.log.End(); i >= 0 && end > r.log.LogStart(); i-- {
		s := list[i]
		end = s.base
		if s.size.Load() == 0 {
			continue
		}
		largest, err := r.timestamps.largestOf(s)
		if err != nil || largest < 0 {
			largest, _ = r.timestamps.writtenAt(s)
		}
		if !r.log.Options().ExpiresOnArrival(largest, nowMs) {
			return largest, true
		}
	}
	return 0, false
}

// FirstExpiredOnArrival returns the start of the first segment before an offset that was about to expire when it was written.
// It ignores those written before sinceMs. The caller must hold the partition's mutex.
func (r *Retainer) FirstExpiredOnArrival(before, sinceMs int64) (from int64, found bool) {
	release := r.log.holdSegments()
	defer release()
	list, start := r.log.list(), r.log.LogStart()
	for _, s := range list[max(findSegment(list, start), 0):] {
		from = max(s.base, start)
		if from >= before {
			break
		}
		written, known := r.timestamps.writtenAt(s)
		if !known { // a file system in memory has no times
			written, known = s.began.ms, s.began.known
		}
		if !known || written < sinceMs {
			continue
		}
		if largest, err := r.timestamps.largestOf(s); err == nil && r.log.Options().ExpiresOnArrival(largest, written) {
			return from, true
		}
	}
	return 0, false
}

// DeletableBefore returns the offset up to which DeleteExpired would delete. The caller must hold the partition's mutex.
func (r *Retainer) DeletableBefore(nowMs, highWatermark int64) (int64, error) {
	release := r.log.holdSegments()
	defer release()
	return r.expiredInAll(r.log.Options().Earlier, nowMs, highWatermark)
}
