// Package usage counts the traffic of a node's clients, and finds the heaviest ones in bounded memory.
//
// A shared map from clients to counters would need a lock for each request, and would grow with each new client id. So each
// connection counts in its own Meter. The Ledger empties a meter when its connection closes, and all meters when a
// measurement begins or ends. A measurement knows in advance how to group and rank the traffic, so one table of a fixed size
// is enough for it. It also knows who uses each topic, and when; see uses.go. Nothing runs in the background.
//
// Ledger.mu is taken before Meter.mu.
package usage

import (
	"container/list"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// MaxRows is the number of keys up to which a measurement is exact.
	MaxRows = 4096
	// MaxMeasurements limits the measurements that run at once.
	MaxMeasurements = 32
	// MaxName is the number of bytes at which Name truncates.
	MaxName = 256
)

// Name returns a name that a client has chosen as valid UTF-8 of a limited length. A truncated name ends in an ellipsis.
func Name(text string) string {
	if len(text) > MaxName {
		text = text[:MaxName] + "…"
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

// Ledger holds the meters of a node. It is safe for concurrent use.
type Ledger struct {
	ofTopics atomic.Int32 // how many measurements need the traffic of topics

	mu             sync.Mutex
	meters         list.List
	measurements   []*Measurement
	users, clients *series
	rows           rows
	watch          watch
}

// NewLedger returns a ledger without meters.
func NewLedger() *Ledger { return &Ledger{users: newSeries(), clients: newSeries()} }

// Measurement collects the traffic between Ledger.Begin and Ledger.End.
type Measurement struct {
	query wire.UsageQuery
	table *table
}

func (m *Measurement) add(key wire.UsageKey, u wire.Usage) {
	if m.query.OfTopics() != (key.Topic != "") || !m.query.Only.Selects(key) {
		return
	}
	var group wire.UsageKey
	for _, d := range m.query.By {
		*group.Field(d) = *key.Field(d)
	}
	m.table.add(group, u, m.query.Sort.Of(u))
}

// Begin starts a measurement. Unless it fails, the caller must call End once.
func (l *Ledger) Begin(q wire.UsageQuery) (*Measurement, error) {
	if err := q.Check(); err != nil {
		return nil, err
	}
	for _, d := range wire.Dimensions {
		*q.Only.Field(d) = Name(*q.Only.Field(d))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.measurements) == MaxMeasurements {
		return nil, fmt.Errorf("%d measurements are already running: try again later", MaxMeasurements)
	}
	l.collectAll()
	m := &Measurement{q, newTable(MaxRows)}
	l.measurements = append(l.measurements, m)
	if q.OfTopics() {
		l.ofTopics.Add(1)
	}
	return m, nil
}

// End ends a measurement, and returns its result without the duration.
func (l *Ledger) End(m *Measurement) wire.UsageReport {
	l.mu.Lock()
	if m.query.OfTopics() {
		l.ofTopics.Add(-1)
	}
	l.collectAll()
	l.measurements = slices.DeleteFunc(l.measurements, func(other *Measurement) bool { return other == m })
	l.mu.Unlock()
	return wire.UsageReport{Rows: m.table.rows(m.query.Sort.Of), Rest: m.table.rest, Slack: m.table.slack}
}

// Totals returns counters for up to limit users and limit client ids.
func (l *Ledger) Totals(limit int) (users, clientIDs Totals) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.collectAll()
	return l.users.update(limit), l.clients.update(limit)
}

// collectAll empties all meters. The caller holds mu.
func (l *Ledger) collectAll() {
	for e := l.meters.Front(); e != nil; e = e.Next() {
		e.Value.(*Meter).empty()
	}
}

// add records traffic that a meter has counted. The caller holds mu.
func (l *Ledger) add(key wire.UsageKey, u wire.Usage) {
	if u == (wire.Usage{}) {
		return
	}
	for _, m := range l.measurements {
		m.add(key, u)
	}
	if key.Topic == "" {
		l.users.recent.add(wire.UsageKey{User: key.User}, u, load(u))
		l.clients.recent.add(wire.UsageKey{ClientID: key.ClientID}, u, load(u))
	}
}
