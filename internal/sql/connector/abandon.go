package connector

// A task that is told to stop finishes its records and commits them. One record can take minutes, though. So after a moment, the task
// fails within that record instead. Its transaction is then aborted, and the next start takes the record again.

import (
	"context"
	"errors"
	"time"
)

// stopPatience is how long a task may go on computing after it has been told to stop.
const stopPatience = 2 * time.Second

var errAbandoned = errors.New("the query has been stopped")

func (q *query) abandonAfter(ctx context.Context) {
	context.AfterFunc(ctx, func() { time.AfterFunc(stopPatience, func() { q.isAbandoned.Store(true) }) })
}

// pause is the expr.Env.Pause of all steps.
func (q *query) pause() error {
	if q.isAbandoned.Load() {
		return errAbandoned
	}
	return nil
}
