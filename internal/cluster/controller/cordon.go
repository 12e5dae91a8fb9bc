package controller

import (
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A broker whose log directories are all cordoned gets no new replicas (KIP-1066).
//
// In Kafka, a broker reports which of its directories are cordoned, so a change takes effect only with a later
// heartbeat. A Gregor broker reports its directories and the value of cordoned.log.dirs that it has started with. The
// controller combines them with the dynamic configs, so a change applies to the very next request, and the controller
// can refuse the name of a directory that does not exist. It stores the result in Broker.Cordoned, for a later
// controller that has not heard from the broker yet.

// LogDirs is what a broker reports about its log directories.
type LogDirs struct {
	Names    config.LogDirs `json:"names"`
	Cordoned string         `json:"cordoned,omitempty"` // the static value of cordoned.log.dirs
}

// cordoned reports whether all of a broker's log directories are cordoned.
func (m *machine) cordoned(b *metadata.Broker) bool {
	s := m.session(b)
	if !s.reported && b.Cordoned {
		return true
	}
	value, set := m.image().Config(metadata.BrokerResource, strconv.Itoa(int(b.ID)), config.CordonedLogDirs)
	if !set {
		value, set = m.image().Config(metadata.BrokerResource, "", config.CordonedLogDirs)
	}
	if !set {
		value = s.logDirs.Cordoned
	}
	entries := config.SplitList(value)
	return slices.Contains(entries, config.AllLogDirs) ||
		len(entries) > 0 && len(s.logDirs.Names) > 0 && !slices.Contains(s.logDirs.Names.Cordoned(entries), false)
}

// storeCordon returns the record that brings Broker.Cordoned up to date, if it is not.
func (m *machine) storeCordon(b *metadata.Broker) []metadata.Record {
	change := &metadata.BrokerChange{ID: b.ID, Epoch: b.Epoch, Cordoned: metadata.Set}
	if cordoned := m.cordoned(b); cordoned == b.Cordoned {
		return nil
	} else if !cordoned {
		change.Cordoned = metadata.Cleared
	}
	return []metadata.Record{change}
}

// checkNotCordoned returns an error if one of the replicas is on a cordoned or drained broker, and is not among the
// existing ones.
func (m *machine) checkNotCordoned(replicas, existing []kafka.NodeID) *kafka.Error {
	for _, id := range without(replicas, existing...) {
		if m.image().Intent(id).Drained {
			return kafka.Errorf(kafka.InvalidReplicaAssignment,
				"The manual partition assignment includes broker %d, but it is drained. Undo that with: gregor cluster undrain %[1]d", id)
		}
		if b := m.image().Broker(id); b != nil && m.cordoned(b) {
			return kafka.Errorf(kafka.InvalidReplicaAssignment,
				"The manual partition assignment includes broker %d, but all its log directories are cordoned.", id)
		}
	}
	return nil
}

// checkCordon validates a new value of cordoned.log.dirs for one broker, or for all if the resource has no name. It
// accepts any directory for a broker that has not reported its own; that broker then reports a wrong one as a problem.
func (m *machine) checkCordon(r metadata.Resource, value string) *kafka.Error {
	entries := config.SplitList(value)
	if len(entries) > 1 && slices.Contains(entries, config.AllLogDirs) {
		return kafka.Errorf(kafka.InvalidRequest, "When %s is set to *, it must not contain other values", config.CordonedLogDirs)
	}
	var known config.LogDirs
	complete := true
	m.image().Brokers(func(b *metadata.Broker) bool {
		if r.Name == "" || r.Name == strconv.Itoa(int(b.ID)) {
			names := m.session(b).logDirs.Names
			known, complete = append(known, names...), len(names) > 0
		}
		return complete
	})
	for _, entry := range entries {
		if complete && !known.Has(entry) {
			return kafka.Errorf(kafka.InvalidRequest, "Invalid entry in %s: %s. All cordoned log dirs must be entries of log.dirs.",
				config.CordonedLogDirs, entry)
		}
	}
	return nil
}
