package batchmodel

import (
	"fmt"
	"slices"
)

// Join is a stream-stream join. A left record meets the right ones from Before earlier to After later.
type Join struct {
	Before, After, Grace  int64
	KeepsLeft, KeepsRight bool // the records of that side have a result even without a partner
}

func (o Join) meets(a, b Record) bool {
	if a.Right {
		a, b = b, a
	}
	return a.Key == b.Key && !a.Right && b.Right && a.Time-o.Before <= b.Time && b.Time <= a.Time+o.After
}

func (o Join) keeps(r Record) bool { return r.Right && o.KeepsRight || !r.Right && o.KeepsLeft }

// closesAt returns the time from which each partner of a record would be late.
func (o Join) closesAt(r Record) int64 {
	if r.Right {
		return r.Time + o.Before + o.Grace + 1
	}
	return r.Time + o.After + o.Grace + 1
}

// Check implements Operator.
func (o Join) Check(run Run) error {
	emitted, byID := map[[2]string]bool{}, run.byID()
	matched, aloneAt := map[string]bool{}, map[string]int64{}
	for _, result := range run.Results {
		records, err := run.inputsOf(result, byID)
		switch {
		case err != nil:
			return err
		case emitted[[2]string(result.IDs)]:
			return fmt.Errorf("%+v was emitted twice", result)
		case len(records) == 2 && o.meets(records[0], records[1]):
			matched[records[0].ID], matched[records[1].ID] = true, true
		case len(records) == 1 && o.keeps(records[0]):
			aloneAt[records[0].ID] = result.EmittedAt
		default:
			return fmt.Errorf("%+v is no result for %+v", result, records)
		}
		if result.Time != slices.MaxFunc(records, byTime).Time {
			return fmt.Errorf("%+v has not the later timestamp of %+v", result, records)
		}
		emitted[[2]string(result.IDs)] = true
	}
	mustCount := func(r Record) bool { return r.isOnTime(o.Grace) || run.ReportsLate && !r.Dropped }
	for i, r := range run.Records {
		hasMissedPartner := false
		for j, partner := range run.Records {
			if !o.meets(r, partner) {
				continue
			}
			// An inner join keeps even a late record for the partners that are on time.
			wasKept := run.IsInOrder && j < i && !o.KeepsLeft && !o.KeepsRight && !partner.Dropped
			isJoined := emitted[[2]string{r.ID, partner.ID}] || emitted[[2]string{partner.ID, r.ID}]
			if mustCount(r) && (mustCount(partner) || wasKept) && !isJoined {
				return fmt.Errorf("%+v and %+v were not joined", r, partner)
			}
			hasMissedPartner = hasMissedPartner || !r.isOnTime(o.Grace)
		}
		at, isAlone := aloneAt[r.ID]
		switch {
		case isAlone && matched[r.ID]:
			return fmt.Errorf("%+v was emitted both with and without a partner", r)
		case isAlone && at < o.closesAt(r) && !hasMissedPartner:
			return fmt.Errorf("%+v was emitted without a partner at %d, before its grace period had ended", r, at)
		case o.keeps(r) && !r.Dropped && !isAlone && !matched[r.ID] && o.closesAt(r) <= run.Until:
			return fmt.Errorf("%+v has no result", r)
		}
	}
	return run.checkDrops(o.Grace)
}

// Lookup is the left join of a stream with a versioned table, whose updates are the right records. Those of a key must have
// different timestamps.
type Lookup struct{ Grace, History int64 }

// Check implements Operator. A record must find the row of its time among the updates that came before its grace period ended.
func (o Lookup) Check(run Run) error {
	rowOf, byID := map[string]string{}, run.byID()
	for _, result := range run.Results {
		if _, isTaken := rowOf[result.IDs[0]]; isTaken {
			return fmt.Errorf("%+v is the second result of its record", result)
		}
		if r := byID[result.IDs[0]]; r.Key != result.Key || r.Time != result.Time {
			return fmt.Errorf("%+v is no result for %+v", result, r)
		}
		rowOf[result.IDs[0]] = result.IDs[1]
	}
	for _, r := range run.Records {
		if r.Right || r.Dropped {
			continue
		}
		row, hasResult := rowOf[r.ID]
		if !hasResult && r.Time+o.Grace <= run.Until {
			return fmt.Errorf("%+v has no result", r)
		}
		if allowed := o.rowsFor(r, run); hasResult && !slices.Contains(allowed, row) {
			return fmt.Errorf("%+v was joined with %q, want one of %q", r, row, allowed)
		}
	}
	return run.checkDrops(o.History)
}

// rowsFor returns the rows that a record may find. "" stands for none.
func (o Lookup) rowsFor(r Record, run Run) []string {
	rows := []string{""}
	for _, update := range run.withKey(r.Key) {
		if !update.Right || update.Time > r.Time {
			continue
		}
		if update.isOnTime(o.History) && update.Now < r.Time+o.Grace {
			rows = nil
		}
		if update.Deletes {
			update.ID = ""
		}
		rows = append(rows, update.ID)
	}
	if !r.isOnTime(o.History) && !run.ReportsLate {
		rows = append(rows, "")
	}
	return rows
}
