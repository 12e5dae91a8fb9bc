package api

// A client repeats a long command, such as a promotion, until it is done. An entry at that moment is not enough, because the
// work goes on if the client leaves. An entry for each repetition would flood the log. So the first answer that is not final
// gets an entry too, which has the command under "Requested".

import (
	"crypto/sha256"
	"maps"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// effect is what a handler has done for a command.
type effect int8

const (
	unchanged effect = iota
	changed
	// unfinished means that the command may have changed something, or may do so without another request.
	unfinished
)

// effectOf returns the effect of a command that makes a change if it succeeds.
func effectOf(o wire.Outcome) effect {
	switch {
	case o.Again:
		return unfinished
	case o.Error != "":
		return unchanged
	}
	return changed
}

func (r *request) auditCommand(field taggedField, did effect, entry map[string]any, recurs string) {
	s := r.session
	id := commandID{field.taggedRow, s.principal, s.peer.RemoteHost, sha256.Sum256(field.value)}
	if did == unfinished {
		if s.api.unfinished.note(id, s.api.Runtime.Now()) {
			return
		}
		entry = map[string]any{"Requested": entry}
	} else {
		s.api.unfinished.forget(id)
	}
	if did != unchanged {
		r.recordChange(entry, recurs)
	}
}

const (
	// A command counts as new if its client has not repeated it for repeatTime.
	repeatTime = time.Minute
	// Beyond maxUnfinished commands, each repetition gets an entry.
	maxUnfinished = 1000
)

// commandID is the same for the repetitions of a command.
type commandID struct {
	row       *taggedRow
	principal auth.Principal
	host      string
	digest    [sha256.Size]byte
}

// unfinishedCommands holds the commands that have had their first entry.
type unfinishedCommands struct {
	mu     sync.Mutex
	seenAt map[commandID]time.Time
}

// note adds a command, and reports whether it is a repetition.
func (u *unfinishedCommands) note(id commandID, now time.Time) (repeated bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.seenAt == nil {
		u.seenAt = map[commandID]time.Time{}
	}
	maps.DeleteFunc(u.seenAt, func(_ commandID, at time.Time) bool { return now.Sub(at) > repeatTime })
	_, repeated = u.seenAt[id]
	if repeated || len(u.seenAt) < maxUnfinished {
		u.seenAt[id] = now
	}
	return repeated
}

func (u *unfinishedCommands) forget(id commandID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.seenAt, id)
}
