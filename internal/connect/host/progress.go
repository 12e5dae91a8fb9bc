package host

import (
	"cmp"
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
