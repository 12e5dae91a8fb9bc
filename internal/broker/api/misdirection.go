package api

// A client that resolves a node's name while DNS is stale can reach another node that now has the address. That node
// answers NOT_LEADER_OR_FOLLOWER or NOT_COORDINATOR. The client fetches the metadata, finds that it already has a
// connection to the right name, and tries again on it, for ever. Only newer clients say which node they expect (KIP-1242).
//
// So the node closes a connection that gets nothing but those two errors, and the client resolves the name again. A client
// on the right node gets them only until it has new metadata, and if it is disconnected anyway, it just reconnects.

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// A connection is misdirected after this many refusals, over this much time.
	misdirectedRefusals = 5
	misdirectedTime     = 10 * time.Second
	// maxRefusalGap is longer than clients wait before they try again. A later refusal begins a new series.
	maxRefusalGap = 30 * time.Second
)

// misdirection follows a connection's series of refusals. It is safe for concurrent use.
type misdirection struct {
	clock     interface{ Now() time.Time }
	suspected atomic.Bool // a series has begun; without one, a response takes no lock
	proven    atomic.Bool

	mu          sync.Mutex
	refusals    int
	first, last time.Time
	refusedAPIs [kmsg.MaxKey + 1]bool // only their success ends the series, because any node answers Metadata
}

// answered notes the first error code of a response.
func (m *misdirection) answered(key int16, code kafka.ErrorCode) {
	switch {
	case code == kafka.NotLeaderOrFollower || code == kafka.NotCoordinator:
		m.refused(key)
	case code == kafka.None && m.suspected.Load():
		m.succeeded(key)
	}
}

func (m *misdirection) refused(key int16) {
	now := m.clock.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.suspected.Swap(true) || now.Sub(m.last) > maxRefusalGap {
		m.refusals, m.first = 0, now
		clear(m.refusedAPIs[:])
	}
	m.refusals++
	m.last = now
	m.refusedAPIs[key] = true
	if m.refusals >= misdirectedRefusals && now.Sub(m.first) >= misdirectedTime {
		m.proven.Store(true)
	}
}

func (m *misdirection) succeeded(key int16) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.refusedAPIs[key] {
		m.suspected.Store(false)
	}
}

// isMisdirected reports whether the connection must be closed, and then logs that once.
func (s *session) isMisdirected() bool {
	if !s.misdirection.proven.Load() {
		return false
	}
	if !s.misdirectionLogged {
		s.misdirectionLogged = true
		s.api.Logger.Info("closing a connection whose requests are all for another node, so that the client resolves its name again",
			"client_id", string(s.metering.clientID), "remote", s.peer.RemoteHost)
	}
	return true
}
