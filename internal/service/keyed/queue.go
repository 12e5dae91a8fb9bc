package keyed

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// sharedBytes limits a batch with several appends. The leader reads a whole batch to find one record in it.
const sharedBytes = 64 << 10

// queue holds the appends to one partition. It sends one batch at a time, and the appends that arrive meanwhile share
// the next one. Its goroutine runs only while there is work.
type queue struct {
	client *Client
	place  kafka.TopicPartition

	mu      sync.Mutex
	waiting []*pending
	running bool
	trouble error // why the current batch's last attempt failed

	// Only the queue's goroutine uses the rest.
	producer  *kafka.Producer
	sequence  int32
	checked   *route // with which the leader last confirmed that it has an index
	checkedAt time.Time
}

// submit adds an append and waits for its result.
func (q *queue) submit(ctx context.Context, a *pending) error {
	q.mu.Lock()
	if q.waiting = append(q.waiting, a); !q.running {
		q.running = true
		go q.run()
	}
	q.mu.Unlock()
	select {
	case <-a.done:
	case <-ctx.Done():
		q.abandon(ctx, a)
	}
	return a.err
}

// abandon ends an append whose caller has given up. Its batch goes on while other callers wait for it.
func (q *queue) abandon(ctx context.Context, a *pending) {
	q.mu.Lock()
	defer q.mu.Unlock()
	b, err := a.batch, gaveUp(ctx, q.trouble)
	if b != nil && (b.inFlight || b.inDoubt) {
		err = unknown(err)
	}
	a.finish(err)
	if b != nil && !slices.ContainsFunc(b.appends, func(a *pending) bool { return !a.finished() }) {
		b.cancel()
	}
}

func (q *queue) run() {
	for appends := q.take(); len(appends) > 0; appends = q.take() {
		served := len(appends)
		q.deliver(appends)
		q.gather(served)
	}
}

// gather lets the callers that have just got their results join the next batch, for a small part of the time of a sync.
func (q *queue) gather(callers int) {
	for began, joined := time.Now(), 0; joined < callers && time.Since(began) < 50*time.Microsecond; {
		runtime.Gosched()
		q.mu.Lock()
		joined = max(len(q.waiting), 1)
		q.mu.Unlock()
	}
}

// take removes the appends for the next batch, at most one for each key. If there are none, the goroutine must end.
func (q *queue) take() (appends []*pending) {
	q.mu.Lock()
	defer q.mu.Unlock()
	size, keys := 0, make(map[string]bool, min(len(q.waiting), 512))
	q.waiting = slices.DeleteFunc(q.waiting, func(a *pending) bool {
		if a.finished() || size > 0 && size+a.size > sharedBytes || keys[a.key] {
			return a.finished()
		}
		appends, size, keys[a.key] = append(appends, a), size+a.size, true
		return true
	})
	q.running = len(appends) > 0
	return appends
}

// refuseOvertaken ends the waiting appends that have lost against the written ones. Each would otherwise make the leader
// refuse a whole batch. The lock is held.
func (q *queue) refuseOvertaken(written []*pending) {
	if len(q.waiting) == 0 {
		return
	}
	versions := make(map[string]int64, len(written))
	for _, a := range written {
		versions[a.key] = a.version()
	}
	for _, a := range q.waiting {
		if version, ok := versions[a.key]; ok && a.expected < version {
			a.finish(&Conflict{Version: version, Message: fmt.Sprintf("%sthe key %.60q is at version %d, not %s",
				kafka.ConflictPrefix, a.key, version, FormatVersion(a.expected))})
		}
	}
}
