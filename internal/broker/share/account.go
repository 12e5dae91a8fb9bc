package share

import "sync/atomic"

// A limit for each connection does not keep one client from locking out the others, because the client can open more
// connections. The client id is no better, because the client chooses it. So a client is a principal, or an address if
// it has not authenticated.
//
// A whole fleet of workers may share one principal or one address, so a small fixed limit would refuse ordinary
// consumers on an idle node. Instead, a client may take most of what the other clients leave, but never all of it.

// The part that one client may take of what the other clients leave, in percent.
const (
	clientMemory   = 75
	clientSessions = 90
)

// account is what one client uses on this node. All groups share it.
type account struct {
	m      *Manager
	client string
	users  int // the sessions and share partitions that are charged to it; guarded by m.mu

	sessions, partitions atomic.Int64
	bytes                atomic.Int64
}

// openAccount returns a client's account. The caller must close it.
func (m *Manager) openAccount(client string) *account {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.accounts[client]
	if a == nil {
		a = &account{m: m, client: client}
		m.accounts[client] = a
	}
	a.users++
	return a
}

func (a *account) close() {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	if a.users--; a.users == 0 {
		delete(a.m.accounts, a.client)
	}
}

// charge adds bytes to the account and to the node's pool. A negative number releases them.
func (a *account) charge(bytes int64) {
	a.bytes.Add(bytes)
	a.m.Memory.Add(bytes)
}

// hasMemory reports whether the client may use more memory. share is the percentage of the pool that all clients
// together may fill.
func (a *account) hasMemory(share int64) bool {
	pool := a.m.Memory
	if pool == nil {
		return true
	}
	own := a.bytes.Load()
	left := pool.Limit()/100*share - (pool.Used() - own)
	// A share partition can always grow to a small window without asking.
	return own+a.partitions.Load()*smallWindow*offsetBytes < left/100*clientMemory
}

// mayOpenSession reports whether the client may have one more session.
func (a *account) mayOpenSession() bool {
	own := a.sessions.Load()
	left := int64(a.m.MaxSessions) - (a.m.sessions.Load() - own)
	return own*100 < left*clientSessions && a.hasMemory(maxForSessions)
}

// chargeTo moves a session without subscriptions to a client's account. If a is nil, it only closes the old account.
func (s *session) chargeTo(a *account) {
	if old := s.account; old != nil {
		old.sessions.Add(-1)
		old.charge(-s.size())
		old.close()
	}
	if s.account = a; a != nil {
		a.sessions.Add(1)
		a.charge(s.size())
	}
}

// chargeTo moves a share partition to a client's account. If a is nil, it only closes the old account.
func (p *partition) chargeTo(a *account) {
	if old := p.account; old != nil {
		old.partitions.Add(-1)
		old.charge(-p.bytes)
		old.close()
	}
	if p.account = a; a != nil {
		a.partitions.Add(1)
		a.charge(p.bytes)
	}
}
