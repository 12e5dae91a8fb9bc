package usage

import (
	"container/list"
	"sync"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Meter counts the traffic of one connection. It is safe for concurrent use. A nil meter counts nothing.
type Meter struct {
	// Key identifies the client. It does not change.
	Key    wire.UsageKey
	ledger *Ledger
	place  *list.Element
	// client is the id under which topics are used, and family its folded form. Ledger.mu guards family.
	client, family string

	mu      sync.Mutex
	total   wire.Usage
	topics  []topicUsage   // only while a measurement needs them
	index   map[string]int // of topics
	tallies map[Use]*tally
	closed  bool
}

type topicUsage struct {
	name  string
	usage wire.Usage
}

// Open returns a new meter, which the caller must close.
func (l *Ledger) Open(user, clientID, address string) *Meter {
	m := &Meter{Key: wire.UsageKey{User: Name(user), ClientID: Name(wire.SharedClientID(clientID)), Address: Name(address)}, ledger: l}
	m.client = Name(clientID)
	l.mu.Lock()
	defer l.mu.Unlock()
	m.place = l.meters.PushBack(m)
	return m
}

// Add counts requests or responses. Until Close, it neither allocates nor takes a lock that other connections use.
func (m *Meter) Add(u wire.Usage) {
	if m == nil {
		return
	}
	m.mu.Lock()
	m.total.Add(u)
	m.unlock()
}

// WantsTopics reports whether a measurement needs the calls of AddTopic.
func (m *Meter) WantsTopics() bool { return m != nil && m.ledger.ofTopics.Load() > 0 }

// AddTopic counts a topic's part of a request. It may allocate for the first use of a topic in a measurement, so the name
// must not be one that a client has made up.
func (m *Meter) AddTopic(name string, u wire.Usage) {
	if !m.WantsTopics() {
		return
	}
	m.mu.Lock()
	i, known := m.index[name]
	if !known {
		if m.index == nil {
			m.index = map[string]int{}
		}
		i = len(m.topics)
		m.index[name] = i
		m.topics = append(m.topics, topicUsage{name: name})
	}
	m.topics[i].usage.Add(u)
	m.unlock()
}

// unlock releases mu. The ledger no longer visits a closed meter, so such a meter hands a late response over itself.
func (m *Meter) unlock() {
	late := m.closed
	m.mu.Unlock()
	if late {
		m.Close()
	}
}

// Close hands the counts to the ledger. Responses that are added afterwards still count.
func (m *Meter) Close() {
	if m == nil {
		return
	}
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()

	m.ledger.mu.Lock()
	defer m.ledger.mu.Unlock()
	m.ledger.meters.Remove(m.place)
	m.empty()
}

// empty moves the counts to the ledger, whose lock the caller holds.
func (m *Meter) empty() {
	m.mu.Lock()
	total, topics := m.total, m.topics
	m.total, m.topics, m.index = wire.Usage{}, nil, nil
	m.emptyTallies()
	m.mu.Unlock()

	key := m.Key
	m.ledger.add(key, total)
	for _, t := range topics {
		key.Topic = t.name
		m.ledger.add(key, t.usage)
	}
}

// ClientID returns the id as the client has sent it, unless it is too long.
func (m *Meter) ClientID() string { return m.client }
