package controller

// After an unclean election, all other replicas truncate their logs to match the new leader's. So it picks the most complete log
// among the running replicas. The metadata does not say which that is, and the controller has to ask them. It does so as for a
// handover: a planned decision notes the log ends that it lacks, is discarded, and runs again with the answers. Decisions that
// cannot wait, such as fencing a broker, leave the partition without a leader, and start such a decision.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// LogEndQuestions lists, for each node, the partitions whose log ends the controller needs.
type LogEndQuestions map[kafka.NodeID][]metadata.PartitionID

// LogEndAnswers has the log ends in the order of the questions. A node that has not answered is missing.
type LogEndAnswers map[kafka.NodeID][]LogEnd

// NoLog is the LogEnd of a replica that is offline or does not answer. It ranks below an empty log.
var NoLog = LogEnd{Epoch: -1, Offset: -1}

// survey has what one decision knows of log ends.
type survey struct {
	ends    map[surveyedReplica]LogEnd
	lacking []surveyedReplica // in the current attempt
}

// surveyedReplica includes the leader epoch, since a log can change under another leader.
type surveyedReplica struct {
	node        kafka.NodeID
	partition   metadata.PartitionID
	leaderEpoch int32
}

// mostComplete returns the first of the candidates whose log has got furthest. It returns false if it has to ask first.
func (s *survey) mostComplete(t *metadata.Topic, p *metadata.Partition, candidates []kafka.NodeID) (best kafka.NodeID, known bool) {
	best, known = candidates[0], true
	furthest := NoLog
	for _, id := range candidates {
		replica := surveyedReplica{id, metadata.PartitionID{Topic: t.ID, Partition: p.Number}, p.LeaderEpoch}
		end, asked := s.ends[replica]
		if !asked {
			s.lacking, known = append(s.lacking, replica), false
		} else if end.compare(furthest) > 0 {
			best, furthest = id, end
		}
	}
	return best, known
}

// ask asks for the log ends that the last attempt has lacked, and reports whether there are any. It then calls again.
func (s *survey) ask(options *Options, again func()) bool {
	lacking, questions := s.lacking, LogEndQuestions{}
	if len(lacking) == 0 {
		return false
	}
	s.lacking = nil
	for _, replica := range lacking {
		questions[replica.node] = append(questions[replica.node], replica.partition)
	}
	options.AskLogEnds(questions, func(answers LogEndAnswers) {
		for _, replica := range lacking {
			s.ends[replica] = NoLog
			if rest := answers[replica.node]; len(rest) > 0 {
				s.ends[replica], answers[replica.node] = rest[0], rest[1:]
			}
		}
		again()
	})
	return true
}

// uncleanCandidates returns the running replicas. Those in LastKnownELR come first, because the others may be empty.
func uncleanCandidates(p *metadata.Partition, live func(kafka.NodeID) bool) []kafka.NodeID {
	all := slices.Concat(intersect(p.LastKnownELR, p.Replicas), without(p.Replicas, p.LastKnownELR...))
	return slices.DeleteFunc(all, func(id kafka.NodeID) bool { return !live(id) })
}

// electUnclean elects the running replica with the most complete log, even if it lacks committed records. It returns false if no
// replica is running, or if the log ends are not known yet.
func (m *machine) electUnclean(t *metadata.Topic, p *metadata.Partition, live func(kafka.NodeID) bool) (outcome, bool) {
	candidates := uncleanCandidates(p, live)
	if len(candidates) == 0 {
		return outcome{}, false
	}
	leader, known := candidates[0], true
	if len(candidates) > 1 && m.options.AskLogEnds != nil {
		if m.tentative == nil {
			m.electLeaderlessSoon()
			return outcome{}, false
		}
		leader, known = m.tentative.survey.mostComplete(t, p, candidates)
	}
	if !known {
		return outcome{}, false
	}
	m.onEffect(func() {
		m.options.Log.Warn("unclean leader election: committed records may be lost",
			"topic", t.Name, "partition", p.Number, "leader", leader, "isr", p.ISR, "elr", p.ELR)
	})
	return outcome{isr: []kafka.NodeID{leader}, leader: leader, recovery: metadata.Recovering}, true
}

// electUncleanIfAllowed holds an unclean election if o has no leader and the topic has unclean.leader.election.enable=true.
func (m *machine) electUncleanIfAllowed(t *metadata.Topic, p *metadata.Partition, o outcome, live func(kafka.NodeID) bool) outcome {
	if o.leader != kafka.NoNode || !m.uncleanAllowed(t.Name) {
		return o
	}
	if unclean, ok := m.electUnclean(t, p, live); ok {
		return unclean
	}
	return o
}

func (m *machine) uncleanAllowed(topic string) bool {
	const key = "unclean.leader.election.enable"
	value, set := m.image().Config(metadata.TopicResource, topic, key)
	if !set {
		value = m.options.Configs.Default(m.image(), metadata.TopicResource, topic, key)
	}
	return value == "true"
}

// electLeaderless elects a leader for each partition that has none, if its topic allows unclean elections.
func (m *machine) electLeaderless() (records []metadata.Record) {
	m.image().Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			if p.Leader != kafka.NoNode || len(records) == maxElections {
				continue
			}
			if o := m.electUncleanIfAllowed(t, p, unchanged(p), m.active); o.leader != kafka.NoNode {
				records = append(records, changeTo(t.ID, p, o))
			}
		}
		return len(records) < maxElections
	})
	if len(records) == maxElections {
		m.electLeaderlessSoon()
	}
	return records
}

// electLeaderlessSoon runs electLeaderless as a planned decision, after the running one.
func (m *machine) electLeaderlessSoon() {
	if m.electsSoon {
		return
	}
	m.electsSoon = true
	m.shard.After(0, func(m *machine) []metadata.Record {
		m.electsSoon = false
		decidePlanned(m.shard.Decide, (*machine).electLeaderless, func(error) {})
		return nil
	})
}
