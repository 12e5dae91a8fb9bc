package api

// A command must see what the previous one did, through any node. So a node catches up with the active controller (see
// controller.Client.CatchUp) before it handles:
//   - a request that reads configs, ACLs, quotas, users and the like, from any client (row.fresh);
//   - the login or the first request on a connection of a gregor command. That covers Metadata, the tagged commands, and the
//     permissions to produce and fetch, without slowing down any other client.
//
// On a node that is far behind, those reads and a command's requests for topics insist on waiting. All else is answered after
// a short wait, and so is whatever watches the cluster's health: that is how an operator finds the cause.
// A describe does not wait for changes that it does not show; see catch_up_shortcut.go.
//
// The server holds the request back, as it does for a quota. So the request keeps its place in the connection's order, and
// its permissions are checked afterwards.

import (
	"bytes"
	"encoding/binary"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// commandSoftware is the name that gregor's commands send in ApiVersions.
const commandSoftware = "gregor"

// ownClients is the prefix of the client ids of the nodes' services, and of commands such as "gregor status".
const ownClients = "gregor-"

// minCatchUpPoll is the first pause of a connection that waits. Later ones are a tenth of the time that it has waited.
const minCatchUpPoll = 200 * time.Microsecond

// catchUp is one wait of a connection for current metadata.
type catchUp struct {
	began    time.Time
	ended    atomic.Bool
	upToDate bool // valid once ended is set
	shortcut shortcut
}

func (a *API) beginCatchUp(insist bool) *catchUp {
	c := &catchUp{began: a.Runtime.Now()}
	a.ActiveController.CatchUp(insist, func(upToDate bool) {
		if c.shortcut.taken.Load() {
			return
		}
		c.upToDate = upToDate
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
		s.catchUp = s.api.beginCatchUp(s.api.insists(frame))
	}
	if !s.catchUp.ended.Load() {
		if s.api.takesShortcut(s.catchUp, frame) {
			s.catchUp = nil // lastCatchUp stays, because the next request may need more
			return 0
		}
		return max(minCatchUpPoll, s.api.Runtime.Now().Sub(s.catchUp.began)/10)
	}
	s.catchUp, s.lastCatchUp = nil, s.catchUp
	return 0
}

func (s *session) needsCatchUp(frame []byte) bool {
	if len(frame) < 2 {
		return false // session.Request rejects the frame
	}
	key := int(binary.BigEndian.Uint16(frame))
	needs := key < len(s.api.fresh) && s.api.fresh[key]
	if !needs && s.telemetry.software == commandSoftware && key != int(kmsg.ApiVersions) {
		needs = s.lastCatchUp == nil || key == int(kmsg.Metadata) && !s.lastCatchUp.upToDate
	}
	return needs && (s.api.Serving == nil || s.api.Serving()) // a node that starts catches up anyway
}

// insists reports whether a request had better time out than be answered by a node that knows itself to be behind.
func (a *API) insists(frame []byte) bool {
	h, err := wire.ParseHeader(frame)
	row := a.rows[h.Key]
	if err != nil || row == nil || bytes.HasPrefix(h.ClientID, []byte(ownClients)) {
		return false
	}
	return row.fresh || row.key == kmsg.Metadata && !asksOnlyForBrokers(h)
}

// asksOnlyForBrokers recognises the Metadata request with which a command finds the other nodes.
func asksOnlyForBrokers(h wire.Header) bool {
	const firstFlexible, emptyCompactArray = 9, 1
	return h.Version >= firstFlexible && len(h.Body) > 0 && h.Body[0] == emptyCompactArray // the topics come first
}

// isCatchingUp reports whether a command's login has to wait, because its user or password may be new.
func (l *Login) isCatchingUp() bool {
	if l.software != commandSoftware {
		return false
	}
	if l.catchUp == nil {
		l.catchUp = l.api.beginCatchUp(false)
	}
	return !l.catchUp.ended.Load()
}
