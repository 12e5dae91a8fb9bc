package usage

// Who uses a topic is always counted. A meter keeps a tally for each topic that its connection uses, and Ledger.Tick moves the
// tallies to the rows of the clients, and to the topics' times. A node does not compute rates: a producer may turn from one
// node to the next, so only the samples of all nodes together show how steady it is.

import (
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// TickInterval is how often a node calls Ledger.Tick.
	TickInterval = 2 * time.Second
	// maxIdle is the number of collections for which a meter keeps an unused tally.
	maxIdle = 500
	// maxTallies limits the tallies of a meter that have a group, because clients make up the names of groups.
	maxTallies = 4096
)

// Access is what a client does with a topic.
type Access uint8

// The kinds of access.
const (
	Writes Access = iota
	Reads
	Commits
	Refused // tries to write, and the node refuses the records
)

var accessNames = [...]string{Writes: wire.Writes, Reads: wire.Reads, Commits: wire.Commits, Refused: wire.Refused}

// Use says what a client does with which topic.
type Use struct {
	Topic  kafka.TopicID
	Access Access
	Group  string // for commits, and for the reads of a share group
}

// sample is the traffic of a short time.
type sample struct {
	start   time.Time
	records float64
	bytes   int64
	moment  float64 // the sum over all bytes of their seconds since start
}

func (s *sample) add(at time.Time, records float64, bytes int64) {
	if bytes == 0 {
		return
	}
	if s.bytes == 0 {
		s.start = at
	}
	s.records += records
	s.bytes += bytes
	s.moment += float64(bytes) * float64(at.Sub(s.start)) / float64(time.Second)
}

// time returns the mean time of the bytes.
func (s *sample) time() time.Time {
	return s.start.Add(time.Duration(s.moment / float64(s.bytes) * float64(time.Second)))
}

// tally is a connection's use of a topic since the last collection.
type tally struct {
	sample
	last time.Time
	idle int  // collections since the last use
	row  *row // where the last collection has put it; may be nil
}

// Use counts a use of a topic that exists. It allocates only for a connection's first such use in a long time, and until
// Close it takes no lock that other connections use.
func (m *Meter) Use(now time.Time, u Use, records float64, bytes int) {
	if m == nil {
		return
	}
	m.mu.Lock()
	t := m.tallies[u]
	if t == nil {
		if m.tallies == nil {
			m.tallies = map[Use]*tally{}
		}
		if len(m.tallies) >= maxTallies {
			u.Group = ""
		}
		if t = m.tallies[u]; t == nil {
			t = new(tally)
			m.tallies[u] = t
		}
	}
	t.last, t.idle = now, 0
	t.add(now, records, int64(bytes))
	m.unlock()
}

// emptyTallies moves the tallies to the ledger. The caller holds the locks of both.
func (m *Meter) emptyTallies() {
	for u, t := range m.tallies { // any order
		if t.idle == 0 {
			if m.family == "" {
				m.family = wire.FoldClientID(m.client)
			}
			m.ledger.addUse(client{m.Key.User, m.client, m.family}, u, t)
			t.sample = sample{}
		}
		if t.idle++; t.idle > maxIdle {
			delete(m.tallies, u)
		}
	}
}

// addUse records a tally. The caller holds mu.
func (l *Ledger) addUse(c client, u Use, t *tally) {
	l.watch.note(u, t.last)
	if u.Access != Commits || u.Group != "" {
		l.rows.add(c, u, t)
	}
}

// NodeWrote records that the node itself has written to a topic. The write appears under clientID, unless that is empty.
func (l *Ledger) NodeWrote(now time.Time, topic kafka.TopicID, clientID string, records, bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	u, t := Use{Topic: topic, Access: Writes}, tally{last: now}
	if clientID == "" {
		l.watch.note(u, now)
		return
	}
	t.add(now, float64(records), int64(bytes))
	id := Name(clientID)
	l.addUse(client{id: id, family: id}, u, &t)
}

// Tick collects the uses of topics, and counts the time since the last tick as watched. A node calls it only while it
// serves clients, with its current metadata.
func (l *Ledger) Tick(now time.Time, image *metadata.Image) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rows.tidy(now, image)
	l.watch.advance(now, image)
	l.collectAll()
}

// TopicUse returns the use of the topics with the given ids, in their order and without their names.
func (l *Ledger) TopicUse(now time.Time, image *metadata.Image, ids []kafka.TopicID, withClients bool) wire.TopicUseReport {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watch.advance(now, image)
	l.collectAll()
	report := wire.TopicUseReport{Topics: make([]wire.TopicUse, len(ids))}
	places := make(map[kafka.TopicID]*wire.TopicUse, len(ids))
	for i, id := range ids {
		report.Topics[i], places[id] = l.watch.describe(now, id), &report.Topics[i]
	}
	if withClients {
		report.Forgotten = l.rows.describe(now, places)
	}
	return report
}

// Forgotten counts the times that a client's use of a topic was dropped for lack of room.
func (l *Ledger) Forgotten() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rows.forgotten
}

func ageMs(now, then time.Time) int64 {
	if then.IsZero() {
		return -1
	}
	return max(now.Sub(then).Milliseconds(), 0)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
