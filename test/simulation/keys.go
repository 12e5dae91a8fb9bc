package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const eventsTopic = "events"

// eventStore creates a topic with a key index, runs its writers, and checks it in the end.
type eventStore struct {
	*client
	partitions int
	compacted  bool
	created    bool
	accounts   []*account
	eraser     *keyEraser
}

// addKeys adds the event store to a run. It must be called before the nodes start.
func (s *simulation) addKeys() {
	s.maxJump = min(s.maxJump, 2*time.Second) // tombstones must expire before the run ends
	for _, h := range s.hosts {
		h.config["key.index.memory.bytes"] = fmt.Sprint(2000 << s.rand.IntN(6))
	}
	e := &eventStore{client: newClient(s, "event-store"), partitions: 1 + s.rand.IntN(2), compacted: s.rand.IntN(4) == 0}
	e.eraser = &keyEraser{client: newClient(s, "eraser")}
	s.events, s.workloads = e, append(s.workloads, e, e.eraser)
	for i := range 3 + s.rand.IntN(3) {
		s.workloads = append(s.workloads, &keyWriter{client: newClient(s, fmt.Sprint("key-writer", i)), transactional: i%2 == 1})
	}
}

func (e *eventStore) idle() bool { return e.created }

func (e *eventStore) start() {
	s := e.sim
	configs := map[string]string{"cleanup.policy": "compact"}
	if !e.compacted {
		if configs = s.topicConfigs(eventsTopic); configs == nil {
			configs = map[string]string{}
		}
	}
	configs[config.KeyIndex], configs["delete.retention.ms"] = "true", fmt.Sprint(s.rand.IntN(4000))
	e.createTopic(eventsTopic, e.partitions, configs, func(kafka.TopicID) {
		e.created = true
		if m := s.bug(); m != nil && m.Index != nil {
			s.tamper(m.Index())
		}
	})
}

// pick returns one of the newest accounts, on which writers race, or sometimes an old or a new one.
func (e *eventStore) pick() *account {
	r, n := e.sim.rand, len(e.accounts)
	switch {
	case n < 2 || r.IntN(25) == 0:
		key := fmt.Sprintf("<account %d>", n)
		e.accounts = append(e.accounts, &account{sim: e.sim, key: key, compacted: e.compacted, confirmed: -1,
			partition: kafka.TopicPartition{Topic: eventsTopic, Partition: kafka.PartitionOf([]byte(key), e.partitions)}})
		return e.accounts[n]
	case r.IntN(4) == 0:
		return e.accounts[r.IntN(n)]
	}
	return e.accounts[n-1-r.IntN(2)]
}

// load reads a key, page by page, and continues with its version.
func (c *client) load(a *account, onlyLast bool, done func(version int64)) {
	l, confirmed := &load{onlyLast: onlyLast, afterErasure: a.erased, records: map[int64]string{}}, a.confirmed
	var ask func(from int64)
	ask = func(from int64) {
		request, to := kmsg.NewPtrDescribeProducersRequest(), c.sim.leader(a.partition)
		asked := to.process
		wire.SetTag(&request.UnknownTags, wire.KeyTag, wire.KeyQuery{Topic: eventsTopic, Key: []byte(a.key), From: from, Last: onlyLast})
		c.call(to, request, 0, func(r kmsg.Response) {
			page := c.readPage(r, l)
			switch {
			case page.Code != 0:
				c.sim.logf("%s: load %s from host %d: %s", c.name, a.key, to.number, page.Message)
				c.expectError(page.Code, "load %s: %s", a.key, page.Message)
				c.retry(func() { ask(from) })
			case page.Next >= 0:
				ask(page.Next)
			case page.Version < from-1: // a former leader has answered, or the key is gone
				c.load(a, onlyLast, done)
			default:
				c.sim.expect(page.Version >= confirmed || a.erasing || !c.sim.isLeader(asked, a.partition) || c.sim.options.Mutant != nil,
					"%s: the leader gave version %d of %s after %d", c.name, page.Version, a.key, confirmed)
				l.version, a.loads = page.Version, append(a.loads, l)
				c.sim.count("keys loaded", 1)
				done(page.Version)
			}
		})
	}
	ask(0)
}

func (c *client) readPage(r kmsg.Response, l *load) (page wire.KeyPage) {
	response, ok := r.(*kmsg.DescribeProducersResponse)
	if !ok {
		return wire.KeyPage{Code: kafka.NetworkException.Code()}
	}
	c.sim.expect(wire.Tag(&response.UnknownTags, wire.KeyTag, &page), "%s: an answer without a page", c.name)
	response.UnknownTags.Each(func(tag uint32, batch []byte) {
		if tag == wire.KeyRecordsTag && len(batch) > 0 {
			err := record.Batch(batch).Records(record.Stored, func(r record.Record) error {
				l.records[r.Offset] = string(r.Value)
				return nil
			})
			c.sim.expect(err == nil, "%s: read a page: %v", c.name, err)
		}
	})
	return page
}

// finish loads all keys again, and compares all answers and the leaders' logs with the model.
func (e *eventStore) finish() {
	s, left := e.sim, len(e.accounts)
	for _, a := range e.accounts {
		a.checkConditions()
		e.load(a, false, func(int64) { left-- })
	}
	s.waitUntil(func() bool { return left == 0 && s.serving() && s.outOfSync() == "" }, "the last crash", e.String)
	e.eraser.finish()
	for _, a := range e.accounts {
		a.checkAnswers()
	}
	for _, tp := range partitionsOf(eventsTopic, e.partitions) {
		var p *replica.Partition
		s.waitUntil(func() bool {
			p = s.leader(tp).process.node.Replicas.TopicNamed(tp.Topic).Partition(tp.Partition)
			return p != nil && p.CheckLeader(-1) == kafka.None && p.HighWatermark() == p.Log().End()
		}, "the last crash", tp.String)
		e.checkLog("the leader", tp, s.readValues(p, func(string) {}), 1<<62, len(e.eraser.done))
	}
}

// checkLog checks a copy of a partition that has had the first erasures.
func (e *eventStore) checkLog(where string, tp kafka.TopicPartition, records map[int64]string, end int64, erasures int) {
	for _, a := range e.accounts {
		if a.partition == tp {
			a.checkLog(where, records, end, slices.Contains(e.eraser.done[:erasures], a))
		}
	}
}
