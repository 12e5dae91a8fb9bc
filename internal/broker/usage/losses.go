package usage

import (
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
// let a flood fill the table and keep later clients out. Each entry therefore counts against several shares: of its client,
// of its topic, and of its user at its address. Missing topics and false retries have their own tables of shares, so that
// made-up names take no room from the topics that exist.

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
)

// The sizes of the shares.
const (
	lossesOfClass         = 256
	lossesOfOrigin        = 64
	lossesOfTopic         = 32
	lossesOfClient        = 10
	lossesOfOriginInTopic = 8
)

// Mishap is one refusal, or one false retry.
type Mishap struct {
	Topic   string
	Missing bool // the topic does not exist
	Reason  wire.LossReason
	Detail  string
	Bytes   int32 // see wire.Loss
}

type lossKey struct {
	user, host, client, topic string
	reason                    wire.LossReason
	missing                   bool
}

// lossShare is a set of entries that agree in some fields of their keys.
type lossShare struct {
	lossKey
	size int
}

func (k lossKey) shares() [5]lossShare {
	class := lossKey{missing: k.missing}
	if k.reason == wire.LossFalseRetry {
		class.reason = k.reason
	}
	origin, topic := class, class
	origin.user, origin.host = k.user, k.host
	topic.topic = k.topic
	client, originInTopic := origin, origin
	client.client = k.client
	originInTopic.topic = k.topic
	return [...]lossShare{{client, lossesOfClient}, {origin, lossesOfOrigin}, {originInTopic, lossesOfOriginInTopic},
		{topic, lossesOfTopic}, {class, lossesOfClass}}
}

type lossEntry struct {
	wire.Loss
	key                   lossKey
	first, last, occasion time.Time
	occasions             int
	logged                bool
}

func (e *lossEntry) isLasting() bool {
	return e.Reason == wire.LossFalseRetry || e.occasions >= lastingOccasions && e.last.Sub(e.first) >= lastingTime
}

func (e *lossEntry) hasExpired(now time.Time) bool {
	if e.Reason == wire.LossFalseRetry {
		return now.Sub(e.last) >= falseRetryLifetime
	}
	return now.Sub(e.last) >= refusalLifetime
}

func (e *lossEntry) count(m Mishap, now time.Time) {
	e.Count++
	e.Bytes = max(e.Bytes, m.Bytes)
	e.last, e.LastMs = now, now.UnixMilli()
	if now.Sub(e.occasion) >= occasionGap {
		e.occasion = now
		e.occasions++
		e.Detail = strings.Clone(m.Detail[:min(len(m.Detail), maxLossDetail)])
	}
}

// Losses is a node's table of losses. The zero value is ready, and safe for concurrent use.
type Losses struct {
	// Untracked counts the mishaps for which there was no room.
	Untracked atomic.Int64

	mu                     sync.Mutex
	entries                []*lossEntry // the oldest first
	byKey                  map[lossKey]*lossEntry
	taken                  map[lossShare]int
	swept, logged, crowded time.Time
}

// Add counts a client's mishap. It returns a loss that the caller should log, or nil. That happens once for each lasting
// loss, and at most once per lossLogInterval.
func (l *Losses) Add(client *Meter, m Mishap, now time.Time) *wire.Loss {
	key := lossKey{user: client.Key.User, host: client.Key.Address, client: wire.FoldClientID(client.client),
		topic: m.Topic[:min(len(m.Topic), maxLossTopic)], reason: m.Reason, missing: m.Missing}
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.swept) >= time.Second {
		l.sweep(now)
	}
	e := l.byKey[key]
	if e == nil && !l.hasRoom(key) {
		l.crowded = now
		l.Untracked.Add(1)
		return nil
	}
	if e == nil {
		e = l.insert(key, client.client, now)
	}
	e.count(m, now)
	if e.logged || !e.isLasting() || now.Sub(l.logged) < lossLogInterval {
		return nil
	}
	e.logged, l.logged = true, now
	return new(e.Loss)
}

func (l *Losses) hasRoom(key lossKey) bool {
	for _, share := range key.shares() {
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
	e := &lossEntry{key: key, first: now,
		Loss: wire.Loss{Topic: key.topic, User: key.user, ClientID: clientID, Host: key.host, Reason: key.reason, FirstMs: now.UnixMilli()}}
	l.entries = append(l.entries, e)
	l.byKey[key] = e
	for _, share := range key.shares() {
		l.taken[share]++
	}
	return e
}

func (l *Losses) sweep(now time.Time) {
	l.swept = now
	l.entries = slices.DeleteFunc(l.entries, func(e *lossEntry) bool {
		if !e.hasExpired(now) {
			return false
		}
		delete(l.byKey, e.key)
		for _, share := range e.key.shares() {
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
		if e.isLasting() {
			e.Crowded = now.Sub(l.crowded) < refusalLifetime
			all = append(all, e.Loss)
		}
	}
	return all
}
