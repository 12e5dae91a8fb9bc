package sqlwatch

import (
	"context"
	"slices"
	"sync"
)

// orphans belongs to the process, because a task that starts again has a new Watch.
var orphans orphanList

// maxOrphans bounds what is kept for servers that never come back.
const maxOrphans = 1000

// orphanList holds the sessions that may have outlived their connections.
type orphanList struct {
	mu       sync.Mutex
	sessions []*session
}

func (l *orphanList) add(s *session) {
	if s == nil || s.condition == "" {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sessions = append(l.sessions, s); len(l.sessions) > maxOrphans {
		l.sessions = slices.Delete(l.sessions, 0, 1)
	}
}

// end ends the orphans that have a session's account and server. If the server refuses that, they stay
// until its own timeouts end them.
func (l *orphanList) end(ctx context.Context, like *session, through inspector) error {
	l.mu.Lock()
	sessions := slices.Clone(l.sessions)
	l.mu.Unlock()
	for _, s := range sessions {
		isOwnServer := s.server == like.server
		mayBeHere := isOwnServer || s.isPooled && !s.isSought.Load()
		if s.account != like.account || !mayBeHere {
			continue
		}
		if err := through.end(ctx, s.condition); err != nil && !isRefusal(err) {
			return err
		}
		if !isOwnServer {
			s.isSought.Store(true)
			continue
		}
		l.mu.Lock()
		l.sessions = slices.DeleteFunc(l.sessions, func(other *session) bool { return other == s })
		l.mu.Unlock()
	}
	return nil
}
