package host

import (
	"cmp"
	"sync"
	"time"
)

// defaultSilence leaves time to check on the other system and to connect again, all within a minute.
const defaultSilence = 30 * time.Second

// Silence returns how long another system may be silent, when an answer is due, before a connector checks on it or gives
// up the connection.
func (h Host) Silence() time.Duration { return cmp.Or(h.SilenceLimit, defaultSilence) }

// Wait says that the task waits until done is called. If that lasts longer than Silence, it is a problem in the task's status.
// what continues "waits for", and names the other system, as in "PostgreSQL at db:5432 to answer a query". It must hold no
// secret. Waiting for news from an idle system is no such wait. Wait can be called concurrently. Outside a task, it does nothing.
func (h Host) Wait(what string) (done func()) {
	if h.OnWait == nil {
		return func() {}
	}
	return h.OnWait(what)
}

// Begin says that the task begins work that starts over after an error, such as "the snapshot of MySQL at db:3306". If it keeps
// beginning the same work without a call of finished, that is a problem in its status, however many records it writes meanwhile.
// The count outlasts the task's own restarts. Begin can be called concurrently. Outside a task, it does nothing.
func (h Host) Begin(work string) (finished func()) {
	if h.OnBegin == nil {
		return func() {}
	}
	return h.OnBegin(work)
}

// Contact is a wait that lasts from a failed attempt to reach a system until its next answer. It suits a library that retries by
// itself. It is safe for concurrent use.
type Contact struct {
	Host Host

	mu   sync.Mutex
	done func() // nil unless the last attempt has failed
}

// Lost begins the wait, unless it has begun. what is as for Host.Wait.
func (c *Contact) Lost(what string) { c.Prolong(c.Host.Wait(what)) }

// Prolong is like Lost, but takes over the wait for the attempt that has failed.
func (c *Contact) Prolong(done func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done == nil {
		c.done = done
	} else {
		done()
	}
}

// Answered ends the wait.
func (c *Contact) Answered() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done != nil {
		c.done()
		c.done = nil
	}
}

// ReachInterval is the least time between two reports of Reach.
const ReachInterval = time.Second

// Reach says that a source has written all changes that its database had committed at a time of the cluster, in milliseconds. It reports
// whether a lookup depends on that; with 0, it does nothing else. It can be called concurrently. Outside a task, it returns false.
func (h Host) Reach(ms int64) (isAwaited bool) { return h.OnReach != nil && h.OnReach(ms) }
