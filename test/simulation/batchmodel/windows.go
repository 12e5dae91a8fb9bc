package batchmodel

import (
	"fmt"
	"slices"
)

// window is a key with the first and the last millisecond that belong to it.
type window struct {
	key         string
	first, last int64
}

// windowing is what all kinds of windows have in common.
type windowing struct {
	grace       int64
	isFinal     bool  // only one result for each window is emitted
	excludesEnd bool  // the End of a result is the first millisecond after it
	gap         int64 // how much later than its last millisecond a record can still change it
}

func (w windowing) closesAt(of window) int64 { return of.last + w.gap + w.grace + 1 }

func (w windowing) isDue(of window, run Run) bool { return !w.isFinal || w.closesAt(of) <= run.Until }

// contents returns the records in the last result of each window, ordered by time.
func (w windowing) contents(run Run) (map[window][]Record, error) {
	contents, byID := map[window][]Record{}, run.byID()
	for _, result := range run.Results {
		of := window{result.Key, result.Start, result.End}
		if w.excludesEnd {
			of.last--
		}
		records, err := run.inputsOf(result, byID)
		slices.SortStableFunc(records, byTime)
		switch {
		case err != nil:
			return nil, err
		case w.isFinal && contents[of] != nil:
			return nil, fmt.Errorf("%+v is the second final result of its window", result)
		case w.isFinal && result.EmittedAt < w.closesAt(of):
			return nil, fmt.Errorf("%+v was emitted while its window was open", result)
		case len(records) == 0:
			delete(contents, of)
			continue
		case records[0].Time < of.first || records[len(records)-1].Time > of.last:
			return nil, fmt.Errorf("%+v has records from outside its window: %+v", result, records)
		}
		contents[of] = records
	}
	return contents, run.checkDrops(w.grace)
}

func idsIn(contents map[window][]Record) map[string]bool {
	ids := map[string]bool{}
	for _, records := range contents {
		for _, r := range records {
			ids[r.ID] = true
		}
	}
	return ids
}

// checkReported fails if a record is missing from all results without a report. The last window that it can be in is given.
func (w windowing) checkReported(run Run, contents map[window][]Record, lastWindow func(Record) window) error {
	counted := idsIn(contents)
	for _, r := range run.Records {
		isNeeded := r.isOnTime(w.grace) || run.ReportsLate && !r.Dropped
		if isNeeded && !counted[r.ID] && w.isDue(lastWindow(r), run) {
			return fmt.Errorf("%+v is in no result", r)
		}
	}
	return nil
}

// TimeWindows are tumbling or hopping windows.
type TimeWindows struct {
	Size, Advance, Grace int64
	IsFinal              bool
}

// Check implements Operator. A late record must still count in those of its windows that are open.
func (o TimeWindows) Check(run Run) error {
	w := windowing{grace: o.Grace, isFinal: o.IsFinal, excludesEnd: true}
	contents, err := w.contents(run)
	if err != nil {
		return err
	}
	for of := range contents {
		if of.first%o.Advance != 0 || of.last != of.first+o.Size-1 {
			return fmt.Errorf("%+v is no window", of)
		}
	}
	lastWindow := func(r Record) window {
		first := r.Time - r.Time%o.Advance
		return window{r.Key, first, first + o.Size - 1}
	}
	for _, r := range run.Records {
		for of := lastWindow(r); of.first >= 0 && of.last >= r.Time; of.first, of.last = of.first-o.Advance, of.last-o.Advance {
			if r.Now < w.closesAt(of) && w.isDue(of, run) && !slices.Contains(contents[of], r) {
				return fmt.Errorf("%+v is missing from %+v, which has %+v", r, of, contents[of])
			}
		}
	}
	return w.checkReported(run, contents, lastWindow)
}

// SlidingWindows has a window that ends at each record, and one that starts just after it, unless that is empty.
type SlidingWindows struct {
	Size, Grace int64
	IsFinal     bool
}

// Check implements Operator.
func (o SlidingWindows) Check(run Run) error {
	w := windowing{grace: o.Grace, isFinal: o.IsFinal}
	contents, err := w.contents(run)
	if err != nil {
		return err
	}
	from := func(key string, first int64) window { return window{key, first, first + o.Size} }
	counted := idsIn(contents)
	isNeeded := map[window]bool{} // false if only a late record makes it a window
	for _, r := range run.Records {
		left, right := from(r.Key, max(r.Time-o.Size, 0)), from(r.Key, r.Time+1)
		isNeeded[left] = isNeeded[left] || r.isOnTime(o.Grace)
		isNeeded[right] = isNeeded[right] || r.isOnTime(o.Grace) || counted[r.ID] && r.Time >= o.Size
	}
	for of := range contents {
		if _, exists := isNeeded[of]; !exists {
			return fmt.Errorf("%+v is no window", of)
		}
	}
	for of, needed := range isNeeded {
		if !w.isDue(of, run) || !needed && contents[of] == nil {
			continue
		}
		for _, r := range run.Records {
			belongs := r.Key == of.key && of.first <= r.Time && r.Time <= of.last
			if belongs && r.isOnTime(o.Grace) && !slices.Contains(contents[of], r) {
				return fmt.Errorf("%+v is missing from %+v, which has %+v", r, of, contents[of])
			}
		}
	}
	return w.checkReported(run, contents, func(r Record) window { return from(r.Key, r.Time) })
}

// Sessions groups the records of a key that follow each other within a gap.
type Sessions struct {
	Gap, Grace int64
	IsFinal    bool
}

// Check implements Operator. A late record that comes after its neighbor's session has closed may begin a new one.
func (o Sessions) Check(run Run) error {
	w := windowing{grace: o.Grace, isFinal: o.IsFinal, gap: o.Gap}
	contents, err := w.contents(run)
	if err != nil {
		return err
	}
	sessionOf := map[string]window{}
	for of, records := range contents {
		if records[0].Time != of.first || o.endOf(records, records[0]) != of.last {
			return fmt.Errorf("%+v is not the session of %+v", of, records)
		}
		for _, r := range records {
			if other, isTaken := sessionOf[r.ID]; isTaken {
				return fmt.Errorf("%+v counts in %+v and in %+v", r, of, other)
			}
			sessionOf[r.ID] = of
		}
	}
	for _, r := range run.Records {
		for _, neighbor := range o.sureNeighbors(r, run) {
			if sessionOf[r.ID] != sessionOf[neighbor.ID] {
				return fmt.Errorf("%+v is in %+v, but %+v is in %+v", r, sessionOf[r.ID], neighbor, sessionOf[neighbor.ID])
			}
		}
	}
	return w.checkReported(run, contents, func(r Record) window { return window{r.Key, r.Time, o.endOf(run.withKey(r.Key), r)} })
}

// sureNeighbors returns the records that must share the session of one. A late record joins the earlier ones that are open,
// unless it is also near one that may have closed.
func (o Sessions) sureNeighbors(r Record, run Run) (sure []Record) {
	for _, other := range run.Records {
		if isNear := other.Key == r.Key && max(other.Time-r.Time, r.Time-other.Time) <= o.Gap; !isNear {
			continue
		}
		if mayHaveClosed := other.Time+o.Gap+o.Grace < r.Now; mayHaveClosed && other != r {
			return nil
		}
		if other.isOnTime(o.Grace) && (r.isOnTime(o.Grace) || run.IsInOrder && other.Now < r.Now) {
			sure = append(sure, other)
		}
	}
	return sure
}

// endOf returns the end of a record's session among the sorted records of its key.
func (o Sessions) endOf(sorted []Record, of Record) int64 {
	end := of.Time
	for _, r := range sorted {
		if r.Time > end && r.Time-end <= o.Gap {
			end = r.Time
		}
	}
	return end
}
