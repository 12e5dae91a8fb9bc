package streamhook

import "time"

// Leader is the record that has moved a task's stream time furthest since the task started. Time is 0 if there is none.
type Leader struct {
	Time      int64
	Topic     string
	Partition int32
	Offset    int64
	Value     []byte // valid until the task processes another record
}

// LateError is the error of a late record in an application with Settings.Clock.
type LateError struct {
	Err    error
	Leader Leader
}

func (e *LateError) Error() string { return e.Err.Error() }
func (e *LateError) Unwrap() error { return e.Err }

// RequireRows ends the processing of the current record as late, if rows of a *streams.WindowState from a time on may have expired.
var RequireRows func(windowState any, from time.Time)
