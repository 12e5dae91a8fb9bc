package store

// Horizon is a time that a store does not get beyond, whatever the timestamps of its rows. Earlier rows may still come,
// so nothing must expire for them. A nil Horizon is no limit.
type Horizon int64

// Limit returns how far a timestamp moves the time of a store.
func (h *Horizon) Limit(timestamp int64) int64 {
	if h == nil {
		return timestamp
	}
	return min(timestamp, int64(*h))
}

// Raise moves the horizon, but never back.
func (h *Horizon) Raise(to int64) {
	if h != nil {
		*h = max(*h, Horizon(to))
	}
}
