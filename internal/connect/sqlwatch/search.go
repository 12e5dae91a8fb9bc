package sqlwatch

// One address can lead to several servers: in turn behind a load balancer, or one after the other in a failover. A server
// knows only its own sessions, so each session notes its server at the login, and a check logs in several times to reach that
// one. No single check can tell a failover from bad luck with a balancer. Only time can: see elsewhereLimits.

import (
	"context"
	"time"
)

const (
	// visitsPerCheck is how often a check logs in to reach a session's server.
	visitsPerCheck = 8
	// elsewhereLimits is for how many times the limit the checks may reach only other servers.
	elsewhereLimits = 3
)

// finding is what a check has learned of a session.
type finding string

// A server answers with one of the first three.
const (
	working     finding = "working"
	idle        finding = "idle"
	gone        finding = "gone"
	elsewhere   finding = "elsewhere" // only other servers have answered
	unreachable finding = "unreachable"
	unknown     finding = "unknown"
)

// findingSQL returns an aggregate over a session's rows in the server's list. A parallel query can have several.
func findingSQL(works string) string {
	return "CASE max(CASE WHEN " + works + " THEN 1 ELSE 0 END) WHEN 1 THEN 'working' WHEN 0 THEN 'idle' ELSE 'gone' END"
}

// silence is what the checks have found since a socket last made progress.
type silence struct {
	progress  uint64        // the socket's count
	hasOthers bool          // the address has led to another server
	elsewhere time.Duration // for how long it has led only there
}

// search is the logins of one check. They stay open until it ends, or a balancer that prefers the server with the fewest
// connections would choose the same one each time.
type search struct {
	session *session
	silence *silence
	visits  []inspector
}

// run looks for the session. If that is idle, the last visit is to its server.
func (s *search) run(ctx context.Context) finding {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	seen := map[finding]bool{}
	for i := 0; i < visitsPerCheck && ctx.Err() == nil && !seen[unknown]; i++ {
		found := s.visit(ctx)
		if found == working || found == idle || found == gone && !s.session.isPooled {
			return found
		}
		seen[found] = true
	}
	switch {
	case seen[unknown] && len(seen) == 1:
		return unknown
	case s.silence.hasOthers:
		return elsewhere
	case seen[gone]:
		return gone
	case seen[unknown]:
		return unknown
	}
	return unreachable
}

// visit logs in once.
func (s *search) visit(login context.Context) finding {
	second, err := s.session.visit(login)
	if isRefusal(err) {
		return unknown
	} else if err != nil {
		return unreachable
	}
	s.visits = append(s.visits, second)
	if s.session.condition == "" {
		return unknown
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	server, found, err := second.look(ctx, s.session.condition)
	if err != nil {
		return unknown
	}
	isOther := server != s.session.server
	s.silence.hasOthers = s.silence.hasOthers || isOther
	if isOther && found == gone {
		return elsewhere
	}
	return found
}

// endOrphans ends the orphans on the server of the last visit.
func (s *search) endOrphans() {
	ctx, cancel := context.WithTimeout(context.Background(), patience) // outlasts the socket
	defer cancel()
	_ = orphans.end(ctx, s.session, s.visits[len(s.visits)-1]) // the next connection tries again
}

func (s *search) close() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, second := range s.visits {
		second.close(ctx)
	}
}
