package api

import (
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// caller returns the client's principal and its current groups. A client's groups change when it re-authenticates, which
// it may do while other goroutines still work on its earlier requests.
func (s *session) caller() auth.Identity {
	if s.login != nil && !s.proxied {
		proved := s.login.proved.Load()
		return auth.Identity{Principal: s.principal, Groups: proved.groups, GroupsEnd: proved.end}
	}
	return auth.Identity{Principal: s.principal, Groups: auth.Groups(s.peer.Groups), GroupsEnd: s.peer.GroupsEnd}
}

// become makes a new session, which has no connection of its own, act for a client.
func (s *session) become(client auth.Identity) {
	s.principal = client.Principal
	s.peer.Groups, s.peer.GroupsEnd = string(client.Groups), client.GroupsEnd
}

// describeCaller tells a client who it is. That needs no permission.
func (a *API) describeCaller(r commandRequest, q wire.WhoAmI, done func(wire.Caller, effect)) {
	client := r.session.caller()
	answer := wire.Caller{
		Principal:   client.Principal.String(),
		GroupsState: client.Groups.State(),
		Groups:      append([]string{}, client.Groups.Names()...),
		Roles:       append([]string{}, a.Image().RolesOf(client.Principal, client.Groups)...),
	}
	if client.Groups != "" && !client.GroupsEnd.IsZero() {
		answer.GroupsEndMs = client.GroupsEnd.UnixMilli()
	}
	if q.Losses {
		answer.Losses = r.visibleLosses(false)
	}
	if q.HTTP {
		answer.HTTP = a.HTTPPort.Load()
	}
	done(answer, unchanged)
}

func refusedCaller(err error) wire.Caller { return wire.Caller{Error: err.Error()} }
