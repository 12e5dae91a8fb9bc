package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const (
	agingTopic = "aging"
	// usualRetention is log.retention.ms on all hosts but one.
	usualRetention = 6 * time.Second
	// clockSlack covers the small jumps of all clocks, and the error of comparing them over a slow network.
	clockSlack = 2500 * ms
	// wrongBy is more than the retention of any topic.
	wrongBy = 30 * 24 * time.Hour
)

var agingPartition = kafka.TopicPartition{Topic: agingTopic}

// expiry writes to a topic that follows the nodes' default retention, while one host has another default, and one host's
// clock is at times a month off. No replica may delete a record early, and in the end all must delete all.
type expiry struct {
	*client
	deviant  *host  // has another retention; nil if there is only one host
	wrong    *host  // the host whose clock goes wrong; nil unless the others are a majority
	written  []aged // the acknowledged records, by offset
	finished bool
}

// aged is a record, and a time that is not after its append.
type aged struct {
	offset int64
	sent   time.Time
}

// addExpiry must be called before the nodes start.
func (s *simulation) addExpiry() {
	e := &expiry{client: newClient(s, "aging-producer")}
	s.expiry, s.maxJump = e, 50*ms
	s.workloads = append(s.workloads, e)
	for _, h := range s.hosts {
		h.config["log.retention.ms"] = fmt.Sprint(usualRetention.Milliseconds())
	}
	if len(s.hosts) < 3 {
		return
	}
	e.wrong = s.hosts[s.rand.IntN(len(s.hosts))]
	s.maxBehind = clock.Tolerance                      // that host lags by the time that the others' answers take
	e.deviant = s.hosts[1+s.rand.IntN(len(s.hosts)-1)] // later hosts copy the first one's settings
	e.deviant.config["log.retention.ms"] = []string{"1", "500", "-1"}[s.rand.IntN(3)]
	s.fault("other settings", "host %d has log.retention.ms=%s", e.deviant.number, e.deviant.config["log.retention.ms"])
}

// ownRetention keeps the nodes' short default away from all other topics. It gives them the usual week, which a wrong clock
// exceeds as well.
func (e *expiry) ownRetention(topic string, configs map[string]string) map[string]string {
	if e == nil || topic == agingTopic {
		return configs
	}
	all := map[string]string{"retention.ms": fmt.Sprint((7 * 24 * time.Hour).Milliseconds())}
	maps.Copy(all, configs)
	return all
}

// wrongClock restarts a host with a clock that is a month ahead or behind, or right again.
func (i *injector) wrongClock() {
	h := i.sim.expiry.wrong
	h.clockSkew = time.Duration(i.sim.rand.IntN(3)-1) * wrongBy
	i.sim.fault("wrong clock", "host %d, now off by %v", h.number, h.clockSkew)
	h.restart()
}

func (e *expiry) idle() bool { return e.finished }

func (e *expiry) start() {
	e.createTopic(agingTopic, 1, map[string]string{"message.timestamp.type": "LogAppendTime"}, func(kafka.TopicID) {
		e.produce(func() bool { return e.sim.healing })
		e.watch()
	})
}

// produce writes one record after the other, until one is acknowledged while enough returns true.
func (e *expiry) produce(enough func() bool) {
	e.finished = false
	sent, builder := e.sim.world.Now(), record.NewBuilder(record.DefaultBatchOptions())
	builder.Add(sent.UnixMilli(), nil, make([]byte, 100))
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: agingTopic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: builder.Build()}}}}}
	again := func() { e.produce(enough) }
	e.call(e.sim.leader(agingPartition), request, 9, func(r kmsg.Response) {
		response, ok := r.(*kmsg.ProduceResponse)
		if !ok {
			e.retry(again)
			return
		}
		result := response.Topics[0].Partitions[0]
		if result.ErrorCode != 0 {
			e.expectError(result.ErrorCode, "Produce to %s", agingTopic)
			e.retry(again)
			return
		}
		e.written = append(e.written, aged{result.BaseOffset, sent})
		if e.finished = enough(); !e.finished {
			e.sim.after(e.sim.between(20*ms, 200*ms), again)
		}
	})
}

// logs visits the running replicas of the topic.
func (e *expiry) logs(visit func(*host, *storage.Log) bool) {
	for _, h := range e.sim.hosts {
		var p *replica.Partition
		if h.serves() {
			p = h.process.node.Replicas.TopicNamed(agingTopic).Partition(0)
		}
		if p != nil && p.Log() != nil && !p.Log().Offline() && !visit(h, p.Log()) {
			return
		}
	}
}

// watch keeps checking that the newest record that a replica has deleted had expired.
func (e *expiry) watch() {
	for h, log := range e.logs {
		deleted, _ := slices.BinarySearchFunc(e.written, log.LogStart(), func(a aged, offset int64) int { return cmp.Compare(a.offset, offset) })
		if deleted == 0 {
			continue
		}
		newest := e.written[deleted-1]
		age := e.sim.world.Now().Sub(newest.sent)
		e.sim.expect(age > usualRetention-clockSlack, "host %d has deleted offset %d of %s at the age of %v", h.number, newest.offset, agingTopic, age)
	}
	e.sim.after(200*ms, e.watch)
}

// keeper returns a host that still has a record, or nil.
func (e *expiry) keeper() *host {
	for h, log := range e.logs {
		if log.LogStart() < log.End() {
			return h
		}
	}
	return nil
}

// finish checks, after the last fault, that a longer retention on one node keeps the records, and that they go once that
// node is dead or if there is none. A wrong clock stays wrong meanwhile.
func (e *expiry) finish() {
	s := e.sim
	check, _ := strconv.Atoi(s.hosts[0].config["log.retention.check.interval.ms"])
	fewChecks := 3*time.Duration(check)*ms + clockSlack
	s.runFor(4 * time.Second) // all nodes hear from each other again
	e.produce(func() bool { return true })
	s.waitUntil(e.idle, "the last record of "+agingTopic, e.String)

	limit, victim := usualRetention+fewChecks, s.hosts[s.rand.IntN(len(s.hosts))]
	vetoes := e.deviant != nil && e.deviant.config["log.retention.ms"] == "-1"
	if vetoes {
		s.runFor(limit)
		for h, log := range e.logs {
			s.expect(log.LogStart() < log.End(), "host %d has deleted records that host %d would keep", h.number, e.deviant.number)
		}
		s.count("vetoes respected", 1)
		victim = e.deviant
	}
	if !e.canLose(victim) && vetoes || e.stampedAhead() {
		return
	}
	if e.canLose(victim) && (vetoes || s.rand.IntN(2) == 0) {
		s.fault("dead node", "host %d", victim.number)
		s.replacing = victim
		victim.process.exit()
		if vetoes || e.wrong != victim && e.wrong.clockSkew < -time.Hour { // then the dead node's say must end first
			limit += max(fewChecks, 12*time.Second)
		}
	}
	if s.runUntil(limit, func() bool { return e.keeper() == nil }) {
		s.count("expiries seen", 1)
	} else {
		s.expect(e.slowClockHasHalf(), "host %d keeps expired records of %s for over %v", e.keeper().number, agingTopic, limit)
	}
	if s.replacing == victim {
		s.replacing = nil
		victim.start()
		s.waitUntil(s.converged, "the return of the dead node", s.unfinished)
	}
}

// canLose reports whether the quorum outlives a host.
func (e *expiry) canLose(h *host) bool {
	voters, votes := 0, false
	for _, m := range h.process.node.Quorum().Members {
		if m.Voter {
			voters++
			votes = votes || m.Node == h.id()
		}
	}
	return e.wrong != nil && (voters >= 3 || !votes)
}

// slowClockHasHalf reports whether one of two running hosts has a slow clock, so that no majority allows a deletion.
func (e *expiry) slowClockHasHalf() bool {
	running := slices.DeleteFunc(slices.Clone(e.sim.hosts), func(h *host) bool { return !h.serves() })
	return len(running) == 2 && e.wrong.serves() && e.wrong.process.clockSkew < -time.Hour
}

// stampedAhead reports whether a record has a timestamp from the fast clock. That is right if its leader has just started,
// and has heard only that clock beside its own. The record then stays.
func (e *expiry) stampedAhead() bool {
	for _, log := range e.logs {
		segments, _ := log.Segments()
		if slices.ContainsFunc(segments, func(s storage.Segment) bool { return s.MaxTime > e.sim.world.Now().Add(time.Hour).UnixMilli() }) {
			e.sim.count("runs with timestamps from a fast clock", 1)
			return true
		}
	}
	return false
}
