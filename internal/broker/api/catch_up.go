package api

// A command must see what the previous one did, through any node. So a node catches up with the active controller (see
// controller.Client.CatchUp) before it handles:
//   - a request that reads configs, ACLs, quotas, users and the like, from any client (row.fresh);
//   - the login or the first request on a connection of a gregor command. That covers Metadata, the tagged commands, and the
//     permissions to produce and fetch, without slowing down any other client.
//
// The server holds the request back, as it does for a quota. So the request keeps its place in the connection's order, and
// its permissions are checked afterwards.

import (
	"encoding/binary"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// commandSoftware is the name that gregor's commands send in ApiVersions.
const commandSoftware = "gregor"

// minCatchUpPoll is the first pause of a connection that waits. Later ones are a tenth of the time that it has waited.
const minCatchUpPoll = 200 * time.Microsecond

// catchUp is one wait of a connection for current metadata.
type catchUp struct {
	began time.Time
	ended atomic.Bool
}

func (a *API) beginCatchUp() *catchUp {
	c := &catchUp{began: a.Runtime.Now()}
	a.ActiveController.CatchUp(func(upToDate bool) {
		c.ended.Store(true)
		if wasStale := a.answersStale.Swap(!upToDate); !upToDate && !wasStale {
			a.Logger.Warn("answering commands from metadata that may be out of date",
				"hint", `the quorum has no leader, or this node is cut off or has a slow disk; see "gregor status"`)
		}
	})
	return c
}

// catchUpDelay returns how long to hold a request back before asking again, or 0 if the node can handle it.
func (s *session) catchUpDelay(frame []byte) time.Duration {
	if s.catchUp == nil {
		if !s.needsCatchUp(frame) {
			return 0
		}
		s.catchUp = s.api.beginCatchUp()
	}
	if !s.catchUp.ended.Load() {
		return max(minCatchUpPoll, s.api.Runtime.Now().Sub(s.catchUp.began)/10)
	}
	s.catchUp, s.hasCaughtUp = nil, true
	return 0
}

func (s *session) needsCatchUp(frame []byte) bool {
	if len(frame) < 2 {
		return false // session.Request rejects the frame
	}
	key := int(binary.BigEndian.Uint16(frame))
	readsFresh := key < len(s.api.fresh) && s.api.fresh[key]
	opensCommand := !s.hasCaughtUp && s.telemetry.software == commandSoftware && key != int(wire.KeyAPIVersions)
	if !readsFresh && !opensCommand {
		return false
	}
	return s.api.Serving == nil || s.api.Serving() // a node that starts catches up anyway
}

// isCatchingUp reports whether a command's login has to wait, because its user or password may be new.
func (l *Login) isCatchingUp() bool {
	if l.software != commandSoftware {
		return false
	}
	if l.catchUp == nil {
		l.catchUp = l.api.beginCatchUp()
	}
	return !l.catchUp.ended.Load()
}
