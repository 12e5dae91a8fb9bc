// Package batchmodel is the specification of the results of package streams. It computes them from the whole input at
// once, and shares no code with the operators.
//
// The model decides lateness itself. A record is on time if no earlier input was more than the grace period ahead of it.
// The results must be those of a batch job over all records that are on time, and over any of the late ones: whether those
// still count depends on the speed of the tasks. So the model checks results instead of predicting them. For that, each
// record has an id, and each result lists the ids that it was made from.
package batchmodel

import (
	"fmt"
	"math"
	"slices"
)

// Forever is a time after all others. Times are in milliseconds.
const Forever = math.MaxInt64 / 2

// A Record is an input of an operator.
type Record struct {
	ID, Key string
	Time    int64
	Now     int64 // the highest timestamp of the input up to this record
	Right   bool  // it is on the right side of a join
	Deletes bool  // it deletes the row of a table
	Dropped bool  // the operator has reported it as late
}

func (r Record) isOnTime(grace int64) bool { return r.Now-r.Time <= grace }

// A Result is an output of an operator.
type Result struct {
	Key        string
	Start, End int64 // of a window
	Time       int64
	IDs        []string // none for the deletion of a window; for a join, the left and the right one, of which one can be ""
	EmittedAt  int64    // the highest timestamp of the input by then, or Forever if that is not known
}

// A Run is what an operator has got and emitted.
type Run struct {
	Records []Record
	Results []Result // in order
	Until   int64    // the operator's time has come at least this far
	// ReportsLate is set if the operator reports each late record that it does not count.
	ReportsLate bool
	// IsInOrder is set if the records have reached the operator in the order of the input.
	IsInOrder bool
}

// An Operator knows the right results.
type Operator interface {
	// Check returns the first contradiction between a run and the model, or nil.
	Check(Run) error
}

// inputsOf returns the records that a result was made from.
func (run Run) inputsOf(result Result, byID map[string]Record) (records []Record, err error) {
	for _, id := range result.IDs {
		r, exists := byID[id]
		switch {
		case id == "":
			continue
		case !exists || r.Key != result.Key:
			return nil, fmt.Errorf("%+v has %s, which is no input with its key", result, id)
		case r.Dropped:
			return nil, fmt.Errorf("%+v has %+v, which was reported as dropped", result, r)
		case slices.Contains(records, r):
			return nil, fmt.Errorf("%+v counts %s twice", result, id)
		}
		records = append(records, r)
	}
	return records, nil
}

func (run Run) byID() map[string]Record {
	records := map[string]Record{}
	for _, r := range run.Records {
		records[r.ID] = r
	}
	return records
}

// checkDrops fails if a record was dropped although it was on time.
func (run Run) checkDrops(grace int64) error {
	for _, r := range run.Records {
		if r.Dropped && r.isOnTime(grace) {
			return fmt.Errorf("%+v was dropped within its grace period", r)
		}
	}
	return nil
}

// withKey returns the records of a key, ordered by time.
func (run Run) withKey(key string) []Record {
	records := slices.DeleteFunc(slices.Clone(run.Records), func(r Record) bool { return r.Key != key })
	slices.SortStableFunc(records, byTime)
	return records
}

func byTime(a, b Record) int { return int(a.Time - b.Time) }
