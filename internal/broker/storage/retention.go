package storage

import "slices"

// Retainer decides which segments of a log have expired.
type Retainer struct {
	log        retainedLog
	timestamps *Timestamps
}

// retainedLog is what a Retainer needs of its log.
type retainedLog interface {
	segmentSource
	Size() int64
	holdSegments() (release func())
	dropBefore(offset int64) (segments int, err error)
}

// DeleteExpired drops the oldest segments if they lie below the log start offset or, with cleanup.policy "delete",
// exceed retention.bytes or retention.ms. It keeps all segments that extend past the high watermark. If the active
// segment has expired too, an empty segment replaces it. A segment whose age is in doubt stays until ReadExpiring has
// read it. nowMs decides only about ages, and may come from another clock. The caller must hold the partition's mutex.
func (r *Retainer) DeleteExpired(nowMs, highWatermark int64) (segments int, err error) {
	if err := r.log.usable(); err != nil {
		return 0, err
	}
	release := r.log.holdSegments()
	defer release()
	before, err := r.expiredInAll(r.log.Options().Earlier, nowMs, highWatermark)
	if err != nil || before == 0 {
		return 0, err
	}
	return r.log.dropBefore(before)
}

// ExpiredBefore returns the offset up to which DeleteExpired would delete without Options.Earlier. The caller must hold the
// partition's mutex.
func (r *Retainer) ExpiredBefore(nowMs, highWatermark int64) (int64, error) {
	release := r.log.holdSegments()
	defer release()
	return r.expiredInAll(nil, nowMs, highWatermark)
}

// expiredInAll is like expiredIn for the retentions of all nodes, and one more unless it is nil.
func (r *Retainer) expiredInAll(more *Retention, nowMs, highWatermark int64) (before int64, err error) {
	o := r.log.Options()
	if before, err = r.expiredIn(o.Retention(), nowMs, highWatermark); err != nil {
		return 0, err
	}
	others := o.OtherRetentions
	if more != nil {
		others = append(slices.Clip(others), *more)
	}
	for _, other := range others {
		allowed, err := r.expiredIn(other, nowMs, highWatermark)
		if err != nil {
			return 0, err
		}
		before = min(before, allowed)
	}
	return before, nil
}

// expiredIn returns the offset after the segments that one retention would drop, or 0 if there are none.
func (r *Retainer) expiredIn(limits Retention, nowMs, highWatermark int64) (before int64, err error) {
	list := r.log.list()
	excess := int64(-1)
	if limits.Bytes >= 0 {
		excess = r.log.Size() - limits.Bytes
	}
	for i, s := range list {
		next := r.log.End()
		if i+1 < len(list) {
			next = list[i+1].base
		}
		size := s.size.Load()
		if next > highWatermark || i == len(list)-1 && size == 0 {
			break
		}
		expired := next <= r.log.LogStart() || excess >= size
		if !expired {
			if expired, err = r.timestamps.outlives(s, limits, nowMs, quickly); err != nil {
				return 0, err
			}
		}
		if !expired {
			break
		}
		excess -= size
		before = next
	}
	return before, nil
}

// ReadExpiring reads the first segment that retention.ms would delete if its headers could be trusted, so that
// DeleteExpired and Timestamps.Outlives can judge it. It reports whether there was one, and it has expired. The caller
// must not hold the partition's mutex.
func (r *Retainer) ReadExpiring(nowMs int64) (expired bool, err error) {
	o := r.log.Options()
	for _, limits := range append([]Retention{o.Retention()}, o.OtherRetentions...) {
		if r.log.usable() != nil || limits.Ms < 0 {
			continue
		}
		if expired, err = r.readFirstInDoubt(limits, nowMs); expired || err != nil {
			break
		}
	}
	return expired, err
}

func (r *Retainer) readFirstInDoubt(limits Retention, nowMs int64) (expired bool, err error) {
	for _, s := range r.log.list() {
		if s.size.Load() == 0 {
			continue
		}
		old, err := r.timestamps.outlives(s, limits, nowMs, quickly)
		if old {
			continue
		}
		if err == nil {
			old, err = r.timestamps.outlives(s, limits, nowMs, thoroughly)
		}
		if s.isRetired() {
			return false, nil
		}
		return old, err
	}
	return false, nil
}
