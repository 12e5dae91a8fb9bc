package storage

import "github.com/gregorhq/gregor/internal/base/loop"

// What follows a round.
//
// Once a log is durable, its partition builds the responses to its producers, and reads for its waiting consumers. The simple
// approach is to do that at the end of the round. But it takes more CPU time than the round itself, the disk is idle meanwhile,
// and only one core can work on it. So a busy flusher only stores the new durable ends, and leaves the rest to the directory's
// workers, of which there is one for each core. A quiet one does the work itself, which saves waking a thread.
//
// Nothing depends on the order of that work. A callback reads the log's durable end when it runs, and each connection
// sends its responses in the order of the requests.

// quietAppends is the most appends in flight at which a flusher is not busy.
const quietAppends = 3

// Workers returns the pool for work that follows from the directory's appends. Its jobs must be short.
func (d *Directory) Workers() *loop.Pool { return d.flusher.workers }

// Busy reports whether so many appends were in flight during the last round that their completions belong on the workers.
func (d *Directory) Busy() bool { return d.flusher.busy.Load() }

// announceDurable makes sure that the function of OnDurable is called again. A log has at most one job in the workers' queue.
func (l *Log) announceDurable() {
	switch {
	case !l.dir.Busy():
		l.callOnDurable()
	case !l.announcing.Swap(true):
		l.dir.Workers().Do((*announcement)(l))
	}
}

func (l *Log) callOnDurable() {
	if f := l.onDurable.Load(); f != nil {
		(*f)(l.Durable())
	}
}

// announcement is a log as a job for the workers.
type announcement Log

func (a *announcement) Run() {
	l := (*Log)(a)
	l.announcing.Store(false) // before the durable end is read
	l.callOnDurable()
}
