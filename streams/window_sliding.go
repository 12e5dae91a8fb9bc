package streams

import "slices"

// slide adds a record to sliding windows.
//
// There is one possible window for each millisecond, which is too many to store. A window is stored only if its
// content differs from that of its neighbors. A record at time t therefore
//
//   - updates every window that includes t,
//   - creates its left window, which ends at t. Its initial aggregate is that of the last window that ends before t,
//     unless all of that earlier window's records precede the left window,
//   - creates its right window, which starts at t+1, if that window contains later records,
//   - creates the right window of the previous record, if that window includes t and was empty until now.
//
// A late record gets no left window, and is missing from the other closed ones. If it counts in an open window, that has to
// name it as the previous record. Without its right window, later windows would inherit it although they start after it.
func (a *windowAggregate[K, V, A]) slide(r *rec[K, V], closeTime int64) {
	size := a.w.size()
	switch {
	case r.time+1+size <= closeTime:
		a.task.drop()
	case r.time < size:
		a.slideEarly(r, closeTime)
	default:
		a.slideLater(r, closeTime)
	}
}

// neighbors describes the windows around a record.
type neighbors[A any] struct {
	starts   map[int64]bool // the starts of the stored windows around the record
	left     timestamped[A] // the last window that ends before the record
	right    timestamped[A] // the latest-starting window that includes the record
	previous int64          // timestamp of the previous record
	hasPrev  bool
}

func (n *neighbors[A]) prev(time int64) { n.previous, n.hasPrev = max(n.previous, time), true }

func (a *windowAggregate[K, V, A]) slideLater(r *rec[K, V], closeTime int64) {
	size := a.w.size()
	n := neighbors[A]{starts: map[int64]bool{}}
	leftThere, rightThere := false, false
	rows := a.state.fetch(r.key.v, max(0, r.time-2*size), r.time+1)
	slices.Reverse(rows) // latest start first
search:
	for _, w := range rows {
		n.starts[w.start] = true
		switch end := w.start + size; {
		case w.start == r.time+1:
			rightThere = true
		case end > r.time:
			if !n.right.ok {
				n.right = w.row
			}
			if w.row.time < r.time {
				n.prev(w.row.time)
			}
			a.update(r, w.start, end, w.row, closeTime)
		case end == r.time:
			leftThere = true
			a.update(r, w.start, end, w.row, closeTime)
			if w.row.time >= r.time {
				return // an earlier record with the same timestamp has already created this record's windows
			}
			n.prev(w.row.time)
		default:
			n.left = w.row
			n.prev(w.row.time)
			break search
		}
	}
	a.slideNew(r, closeTime, &n, leftThere, rightThere)
}

// slideNew creates the windows that a record adds.
func (a *windowAggregate[K, V, A]) slideNew(r *rec[K, V], closeTime int64, n *neighbors[A], leftThere, rightThere bool) {
	size := a.w.size()
	if start := n.previous + 1; n.hasPrev && !n.starts[start] && start+size >= r.time {
		a.update(r, start, start+size, timestamped[A]{}, closeTime)
	}
	if !leftThere {
		var before timestamped[A]
		if n.left.ok && r.time-size <= n.left.time {
			before = timestamped[A]{n.left.opt, r.time}
		}
		a.update(r, r.time-size, r.time, before, closeTime)
	}
	if !rightThere {
		a.slideRight(r, n)
	}
}

// slideRight creates the right window of a record, if that window contains any records.
func (a *windowAggregate[K, V, A]) slideRight(r *rec[K, V], n *neighbors[A]) {
	if n.right.ok && n.right.time > r.time {
		a.put(r, r.time+1, r.time+1+a.w.size(), n.right, opt[A]{})
	}
}

// slideEarly handles a record whose left window would start before timestamp 0. All such records use the window that
// starts at 0 as their left window.
func (a *windowAggregate[K, V, A]) slideEarly(r *rec[K, V], closeTime int64) {
	size := a.w.size()
	n := neighbors[A]{starts: map[int64]bool{}}
	var first timestamped[A]
	rightThere := false
	for _, w := range a.state.fetch(r.key.v, 0, r.time+1) {
		n.starts[w.start] = true
		switch {
		case w.start == 0:
			first = w.row
			if w.row.time < r.time {
				n.prev(w.row.time)
			}
		case w.start <= r.time:
			n.right = w.row
			a.update(r, w.start, w.start+size, w.row, closeTime)
		default:
			rightThere = true
		}
	}
	if !n.right.ok && first.ok && first.time > r.time {
		n.right = first // no window starts between 0 and this record, so all records in the first window are later
	}
	if !rightThere {
		a.slideRight(r, &n)
	}
	if start := n.previous + 1; n.hasPrev && !n.starts[start] {
		a.update(r, start, start+size, timestamped[A]{}, closeTime)
	}
	a.update(r, 0, size, first, closeTime)
}
