package api

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file remembers the clients that the node refuses for their age.
//
// The protocol has no error for a request version that is too old: the node closes the connection, and many clients
// retry in silence. The node therefore reports them in its health. A refusal alone does not prove that a client is
// broken, because it may try another version next. A success alone does not prove that it works, because an old client
// gets its metadata and then fails to fetch. So a refusal stands until the same client uses the same API in a version
// that the node serves. Only a connection's first request to each API counts. That keeps the lock off the produce and
// fetch paths, and a busy program does not hide a broken one that has the same address and default client id.

const (
	maxOldClients     = 100
	oldClientLifetime = 15 * time.Minute
	// oldFormatLogInterval is the least time between two log lines about old message formats.
	oldFormatLogInterval = 10 * time.Second
)

// clientAPI identifies one client's use of one API.
type clientAPI struct {
	id, host string
	key      int16
}

type oldRequest struct {
	clientAPI
	sent string // see wire.OldClient
	at   time.Time
}

// oldClients holds the last refusal for each client and API.
type oldClients struct {
	mu      sync.Mutex
	refused []oldRequest // the most recent one last
	logged  time.Time
}

// add records a refusal. When the list is full, it evicts the least recent one.
func (o *oldClients) add(use clientAPI, sent string, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.removeLocked(use)
	if len(o.refused) == maxOldClients {
		o.refused = slices.Delete(o.refused, 0, 1)
	}
	o.refused = append(o.refused, oldRequest{use, sent, now})
}

func (o *oldClients) remove(use clientAPI) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.removeLocked(use)
}

func (o *oldClients) removeLocked(use clientAPI) {
	o.refused = slices.DeleteFunc(o.refused, func(r oldRequest) bool { return r.clientAPI == use })
}

// list returns the refusals that have not expired.
func (o *oldClients) list(now time.Time) (all []wire.OldClient) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, r := range o.refused {
		if now.Sub(r.at) < oldClientLifetime {
			all = append(all, wire.OldClient{ID: r.id, Host: r.host, Sent: r.sent})
		}
	}
	return all
}

// mayLog returns true at most once per oldFormatLogInterval.
func (o *oldClients) mayLog(now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if now.Sub(o.logged) < oldFormatLogInterval {
		return false
	}
	o.logged = now
	return true
}

func (s *session) clientAPI(clientID []byte, key int16) clientAPI {
	return clientAPI{id: clientText(string(clientID)), host: s.peer.RemoteHost, key: key}
}

// refuseVersion returns the error for a request version that the node does not serve. The server logs it with the
// client's address, and closes the connection.
func (s *session) refuseVersion(row *row, h wire.Header) error {
	use := s.clientAPI(h.ClientID, h.Key)
	tooOld := h.Version >= 0 && h.Version < row.oldest()
	if tooOld && row.callers == clients {
		s.api.oldClients.add(use, fmt.Sprintf("%s version %d", wire.Name(h.Key), h.Version), s.api.Runtime.Now())
	}
	return fmt.Errorf("client %q: version %d of %s is not supported; use versions %d to %d",
		use.id, h.Version, wire.Name(h.Key), row.oldest(), row.max)
}

// acceptVersion withdraws the client's refusal for an API, if this is the connection's first request to that API.
func (s *session) acceptVersion(h wire.Header) {
	if int(h.Key) >= len(s.usedAPIs) || s.usedAPIs[h.Key] {
		return
	}
	s.usedAPIs[h.Key] = true
	s.api.oldClients.remove(s.clientAPI(h.ClientID, h.Key))
}

// noteOldFormat reports a client that has produced records in message format v0 or v1. The caller refuses them.
func (s *session) noteOldFormat(clientID, records []byte) {
	use := s.clientAPI(clientID, wire.KeyProduce)
	format := record.Batch(records).Magic()
	now := s.api.Runtime.Now()
	s.api.oldClients.add(use, fmt.Sprintf("message format v%d", format), now)
	if s.api.oldClients.mayLog(now) {
		s.api.Logger.Warn("refused records in an old message format; upgrade the client",
			"client", use.id, "remote", use.host, "format", format)
	}
}

// isOldFormat reports whether records starts with a whole message of format v0 or v1. Such a message has its length
// and its magic byte in the same places as a batch.
func isOldFormat(records record.Batch) bool {
	const smallestMessage = 26
	if len(records) < smallestMessage || records.Magic() < 0 || records.Magic() >= record.Magic {
		return false
	}
	return records.Size() >= smallestMessage && records.Size() <= int64(len(records))
}
