package usage

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file remembers the clients whose records do not reach their topics.
//
// Clients choose their ids and the names of missing topics, so the table needs a limit. If it evicted the oldest entry, a
// flood of names would remove each real one before it has lasted. So an entry leaves only when it expires. That alone would
// let a flood fill the table and keep later clients out. Each entry therefore counts against several shares: of its first
// client, of its topic, and of its user at its address. Missing topics, false retries, expiring records and failed
// authentications have their own tables of shares, so that made-up names take no room from the topics and users that exist.
//
// The client id is no part of an entry's key, because a job may have a new one in each run. An entry follows a few ids, only to
// name the right clients.

const (
	// Refusals are lasting after lastingTime, if they came on lastingOccasions that were occasionGap apart.
	lastingTime      = 30 * time.Second
	lastingOccasions = 3
	occasionGap      = 5 * time.Second

	refusalLifetime = 2 * time.Minute
	// falseRetryLifetime is longer, because the client has seen no error.
	falseRetryLifetime = 15 * time.Minute

	lossLogInterval = 5 * time.Second
	maxLossTopic    = 255
	maxLossDetail   = 500
	maxLossClients  = 8
)

// The sizes of the shares.
const (
	lossesOfClass  = 256
	lossesOfOrigin = 64
	lossesOfTopic  = 32
	lossesOfClient = 10
)

// Mishap is one refusal, false retry, expiring batch or failed authentication.
type Mishap struct {
	Topic   string
	Missing bool // the topic does not exist, or the user who fails to authenticate
	Reason  wire.LossReason
	Detail  string
	Bytes   int32   // see wire.Loss
	Echoed  bool    // see wire.Loss
	Expiry  *Expiry // nil unless the batch expires on arrival
}

// Unauthenticated returns a client that has no meter yet. It is good only for Losses.Add.
func Unauthenticated(user, clientID, address string) *Meter {
	return &Meter{Key: wire.UsageKey{User: Name(user), Address: Name(address)}, client: Name(clientID)}
}

type lossKey struct {
	user, host, topic string
	reason            wire.LossReason
	missing, echoed   bool
}

// lossShare is a set of entries that agree in some fields of their keys.
type lossShare struct {
	lossKey
	client string
	size   int
}

func (k lossKey) shares(client string) [4]lossShare {
	class := lossKey{missing: k.missing}
	if k.reason == wire.LossFalseRetry || k.reason == wire.LossAuthentication || k.reason.IsExpiry() {
		class.reason = k.reason
	}
	origin, topic := class, class
	origin.user, origin.host = k.user, k.host
	topic.topic = k.topic
	return [...]lossShare{{origin, client, lossesOfClient}, {origin, "", lossesOfOrigin}, {topic, "", lossesOfTopic},
		{class, "", lossesOfClass}}
}

// lossSeries counts the mishaps of one client, or those of all clients of an entry.
type lossSeries struct {
	wire.Loss
	client                string // the folded id of the first client
	first, last, occasion time.Time
	occasions             int
	expiry                expiryState
}

func newLossSeries(key lossKey, clientID string, now time.Time) lossSeries {
	return lossSeries{client: wire.FoldClientID(clientID), first: now,
		Loss: wire.Loss{Topic: key.topic, User: key.user, ClientID: clientID, Host: key.host, Reason: key.reason,
			Echoed: key.echoed, FirstMs: now.UnixMilli()}}
}

func (e *lossSeries) isLasting() bool {
	recurs := e.occasions >= lastingOccasions && e.last.Sub(e.first) >= lastingTime
	return recurs || e.Reason == wire.LossFalseRetry || e.expiry.isProven
}

func (e *lossSeries) hasExpired(now time.Time) bool {
	if e.expiry.latest != nil {
		return e.expiry.hasEnded(now.Sub(e.last))
	}
	if e.Reason == wire.LossFalseRetry {
		return now.Sub(e.last) >= falseRetryLifetime
	}
	return now.Sub(e.last) >= refusalLifetime
}

func (e *lossSeries) count(m Mishap, now time.Time) {
	e.Count++
	e.expiry.count(m.Expiry)
	if m.Expiry != nil {
		e.NotKept = m.Expiry.NotKept
	}
	e.Bytes = max(e.Bytes, m.Bytes)
	e.last, e.LastMs = now, now.UnixMilli()
	if now.Sub(e.occasion) >= occasionGap {
		e.occasion = now
		e.occasions++
		e.Detail = strings.Clone(m.Detail[:min(len(m.Detail), maxLossDetail)])
	}
}

type lossEntry struct {
	lossSeries // has the id of the latest client
	key        lossKey
	clients    []*lossSeries // the oldest first
	logged     bool
}

// countClient counts a mishap under its client's id. It reports whether it had to forget a client: the least steady one.
func (e *lossEntry) countClient(id, folded string, m Mishap, now time.Time) (hasForgotten bool) {
	i := slices.IndexFunc(e.clients, func(c *lossSeries) bool { return c.client == folded })
	if i < 0 {
		i = len(e.clients)
		e.clients = append(e.clients, new(newLossSeries(e.key, id, now)))
	}
	e.clients[i].count(m, now)
	e.ClientID = id
	if len(e.clients) <= maxLossClients {
		return false
	}
	rarest := slices.MinFunc(e.clients, func(a, b *lossSeries) int { return cmp.Compare(a.occasions, b.occasions) })
	e.clients = slices.DeleteFunc(e.clients, func(c *lossSeries) bool { return c == rarest })
	return true
}

// lasting returns the lasting losses of single clients. Without any, it returns that of all clients together, if it is lasting.
func (e *lossEntry) lasting() (all []wire.Loss) {
	for _, c := range e.clients {
		if c.isLasting() {
			all = append(all, c.Loss)
		}
	}
	if len(all) == 0 && e.isLasting() {
		return []wire.Loss{e.Loss}
	}
	return all
}

// Losses is a node's table of losses. The zero value is ready, and safe for concurrent use.
type Losses struct {
	// Untracked counts the mishaps for which there was no room.
	Untracked atomic.Int64

	mu                     sync.Mutex
	entries                []*lossEntry // the oldest first
	byKey                  map[lossKey]*lossEntry
	taken                  map[lossShare]int
	swept, logged          time.Time
	crowded, crowdedLogins time.Time
}

// Add counts a client's mishap. It returns a loss that the caller should log, or nil. That happens once for each lasting
// entry. Refusals recur, so they can wait for their turn: one is returned per lossLogInterval.
func (l *Losses) Add(client *Meter, m Mishap, now time.Time) *wire.Loss {
	key := lossKey{user: client.Key.User, host: client.Key.Address,
		topic: m.Topic[:min(len(m.Topic), maxLossTopic)], reason: m.Reason, missing: m.Missing, echoed: m.Echoed}
	folded := wire.FoldClientID(client.client)
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.swept) >= time.Second {
		l.sweep(now)
	}
	e := l.byKey[key]
	if e == nil && !l.hasRoom(key, folded) {
		l.noteCrowding(m.Reason, now)
		return nil
	}
	if e == nil {
		e = l.insert(key, client.client, now)
	}
	e.count(m, now)
	if hasForgotten := e.countClient(client.client, folded, m, now); hasForgotten {
		l.noteCrowding(m.Reason, now)
	}
	mustWait := m.Reason != wire.LossFalseRetry && now.Sub(l.logged) < lossLogInterval
	if e.logged || !e.isLasting() || mustWait {
		return nil
	}
	e.logged, l.logged = true, now
	return &e.lasting()[0]
}

// lastCrowding keeps the times apart, so that strangers cannot change the warnings about records.
func (l *Losses) lastCrowding(reason wire.LossReason) *time.Time {
	if reason == wire.LossAuthentication {
		return &l.crowdedLogins
	}
	return &l.crowded
}

func (l *Losses) noteCrowding(reason wire.LossReason, now time.Time) {
	*l.lastCrowding(reason) = now
	l.Untracked.Add(1)
}

func (l *Losses) hasRoom(key lossKey, client string) bool {
	for _, share := range key.shares(client) {
		if l.taken[share] >= share.size {
			return false
		}
	}
	return true
}

func (l *Losses) insert(key lossKey, clientID string, now time.Time) *lossEntry {
	if l.byKey == nil {
		l.byKey, l.taken = map[lossKey]*lossEntry{}, map[lossShare]int{}
	}
	key.topic = strings.Clone(key.topic)
	e := &lossEntry{key: key, lossSeries: newLossSeries(key, clientID, now)}
	l.entries = append(l.entries, e)
	l.byKey[key] = e
	for _, share := range key.shares(e.client) {
		l.taken[share]++
	}
	return e
}

func (l *Losses) sweep(now time.Time) {
	l.swept = now
	l.entries = slices.DeleteFunc(l.entries, func(e *lossEntry) bool {
		e.reviewExpiry(now)
		if !e.hasExpired(now) {
			e.clients = slices.DeleteFunc(e.clients, func(c *lossSeries) bool { return c.hasExpired(now) })
			return false
		}
		delete(l.byKey, e.key)
		for _, share := range e.key.shares(e.client) {
			l.taken[share]--
			if l.taken[share] == 0 {
				delete(l.taken, share)
			}
		}
		return true
	})
}

// Lasting returns the losses that deserve a warning, the oldest first.
func (l *Losses) Lasting(now time.Time) (all []wire.Loss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sweep(now)
	for _, e := range l.entries {
		for _, loss := range e.lasting() {
			loss.Crowded = now.Sub(*l.lastCrowding(loss.Reason)) < refusalLifetime
			all = append(all, loss)
		}
	}
	return all
}
