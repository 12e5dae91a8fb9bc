package controller

// A leader that works should hear of an election beforehand, so that its followers can fetch what it has acknowledged with
// acks=1 (see the file of this name in package replica). Many kinds of decisions replace such a leader. Each could get a
// first phase in the metadata, but that would need a new record, a second commit, and a way to clean up after a failure.
//
// Instead, the controller makes the decision tentatively, and looks at its records. If they replace leaders that work, it
// discards the records, asks those leaders to hand over, and decides again on the metadata of that later time. Nothing is
// stored, and other decisions go on meanwhile. Elections after a failure do not take this way, so they never wait.
// Neither does a controlled shutdown, because the broker has handed over before it asks for one.
//
// After wire.HandoverLifetime, a leader that finds no decision goes on. A controller that is later than that asks again.

import (
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxHandoverRounds is how often a decision asks the same leaders, so that even a very slow controller elects in the end.
const maxHandoverRounds = 3

// Handovers lists, for each leader, the leader epochs that are about to end.
type Handovers map[kafka.NodeID][]wire.Leadership

// decider runs a decision, as Controller.decide and the Decide method of a shard do.
type decider func(decide func(*machine) []metadata.Record, answered func(error))

// plannedDecision is a decision that may replace leaders that work.
type plannedDecision struct {
	run      decider
	decide   func(*machine) []metadata.Record
	answered func(error)

	survey survey // for unclean elections

	asked  map[wire.Leadership]bool
	began  time.Time // when the first of them was asked
	rounds int       // how often asked has started empty
	logs   []func()  // what the current attempt logs if it takes effect
	// rest continues an attempt whose records do not fit into one batch; otherwise it is nil. The answer waits for it.
	rest func(*machine) []metadata.Record
}

// decidePlanned runs a decision, but lets the leaders that it replaces hand over first. decide may run several times, and
// only its last records take effect.
func decidePlanned(run decider, decide func(*machine) []metadata.Record, answered func(error)) {
	d := &plannedDecision{run: run, decide: decide, answered: answered, asked: map[wire.Leadership]bool{}}
	d.survey.ends = map[surveyedReplica]LogEnd{}
	d.attempt()
}

// decidePlanned is the function decidePlanned for a request.
func (c *Controller) decidePlanned(decide func(*machine) []metadata.Record, answered func(error)) {
	decidePlanned(c.decide, decide, answered)
}

func (d *plannedDecision) attempt() {
	discarded := false
	d.run(func(m *machine) []metadata.Record {
		m.tentative, d.logs, d.rest = d, nil, nil
		records := d.decide(m)
		m.tentative = nil
		if discarded = d.survey.ask(m.options, d.attempt) || d.askLeaders(m, records); discarded {
			return nil
		}
		for _, log := range d.logs {
			log()
		}
		return records
	}, func(err error) {
		switch {
		case discarded:
		case err == nil && d.rest != nil:
			decidePlanned(d.run, d.rest, d.answered)
		default:
			d.answered(err)
		}
	})
}

// askLeaders starts the handovers that the records still need, and reports whether there are any. The next attempt follows them.
func (d *plannedDecision) askLeaders(m *machine, records []metadata.Record) bool {
	now := m.options.Runtime.Now()
	if d.rounds == 0 || now.Sub(d.began) >= wire.HandoverLifetime {
		clear(d.asked)
		d.began = now
		d.rounds++
	}
	firstLeadersWait := now.Sub(d.began) >= wire.MaxHandoverWait
	if m.options.HandOver == nil || firstLeadersWait {
		return false
	}
	needed := Handovers{}
	for _, record := range records {
		if leader, ending, ok := m.replacedLeader(record); ok && !d.asked[ending] {
			d.asked[ending] = true
			needed[leader] = append(needed[leader], ending)
		}
	}
	if len(needed) == 0 {
		return false
	}
	if d.rounds > maxHandoverRounds {
		m.options.Log.Warn("handovers expired before the controller could decide: records with acks=1 may be lost", "leaders", len(needed))
		return false
	}
	m.options.HandOver(needed, d.attempt)
	return true
}

// replacedLeader returns the leader from which a record moves a partition to another replica, if it does so.
func (m *machine) replacedLeader(record metadata.Record) (leader kafka.NodeID, ending wire.Leadership, ok bool) {
	change, ok := record.(*metadata.PartitionChange)
	if !ok || change.Leader == nil || *change.Leader == kafka.NoNode {
		return kafka.NoNode, ending, false
	}
	p := m.image().TopicByID(change.Topic).Partition(change.Partition)
	if p == nil || p.Leader == *change.Leader || !m.active(p.Leader) {
		return kafka.NoNode, ending, false
	}
	return p.Leader, wire.Leadership{Topic: change.Topic, Partition: p.Number, Epoch: p.LeaderEpoch}, true
}

// logDecision logs what the running decision does, unless its records are discarded.
func (m *machine) logDecision(message string, attributes ...any) {
	m.onEffect(func() { m.options.Log.Info(message, attributes...) })
}

// onEffect calls log unless the records of the running decision are discarded.
func (m *machine) onEffect(log func()) {
	if m.tentative == nil {
		log()
		return
	}
	m.tentative.logs = append(m.tentative.logs, log)
}

// repeatPlanned is like repeat, for a decision that needs decidePlanned.
func repeatPlanned(s shard, d time.Duration, decide func(*machine) []metadata.Record) {
	repeat(s, d, func(*machine) []metadata.Record {
		decidePlanned(s.Decide, decide, func(error) {})
		return nil
	})
}
