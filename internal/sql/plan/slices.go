package plan

// Hopping and cumulating windows overlap. A slice is the time between two neighbouring bounds, so all its rows are in the same windows.
// A slice is known by its end, which is that of its earliest window.

import "github.com/gregorhq/gregor/internal/sql/syntax"

// SliceEnd returns the slice of a time.
func (w *Window) SliceEnd(ms int64) int64 {
	if w.Function == syntax.Cumulate {
		return min(w.steps.SliceEnd(ms), w.periods.SliceEnd(ms))
	}
	latest, moment := w.latestStart(ms)
	return moment(latest + w.Slide.Milliseconds())
}

// SliceStart returns the latest end of a window that is not after a time.
func (w *Window) SliceStart(ms int64) int64 {
	if w.Function == syntax.Cumulate {
		return max(w.steps.SliceStart(ms), w.periods.SliceStart(ms))
	}
	latest, moment := w.latestStart(ms)
	return moment(latest)
}

// Next returns the earliest window of a slice that ends after a time.
func (w *Window) Next(slice, after int64) (next Bounds, exists bool) {
	switch size, slide := w.Size.Milliseconds(), w.Slide.Milliseconds(); {
	case w.Function == syntax.Cumulate:
		next = Bounds{w.periods.SliceStart(slice - 1), w.SliceEnd(max(slice-1, after))}
		return next, after < w.periods.SliceEnd(slice-1)
	case !w.FollowsClocks():
		end := slice + max(after+slide-slice, 0)/slide*slide
		return Bounds{end - size, end}, end < slice+size
	}
	var usual [8]Bounds
	for _, next := range w.Append(usual[:0], slice-1) {
		if next.End > after {
			return next, true
		}
	}
	return Bounds{}, false
}

// Ending returns the window with an end.
func (w *Window) Ending(end int64) Bounds {
	bounds, _ := w.Next(end, end-1)
	return bounds
}

// appendCumulating appends the windows of a time, which all begin with its period.
func (w *Window) appendCumulating(all []Bounds, ms int64) []Bounds {
	start, last := w.periods.SliceStart(ms), w.periods.SliceEnd(ms)
	for end := ms; end < last; {
		end = w.SliceEnd(end)
		all = append(all, Bounds{start, end})
	}
	return all
}
