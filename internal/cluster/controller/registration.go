package controller

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Registration is the request that a newly started broker process sends to join the cluster. The controller ignores
// Broker.Epoch, Broker.Fenced and Broker.ShuttingDown.
type Registration struct {
	Broker  metadata.Broker
	Cluster string // the cluster id that the broker has stored
	// PreviousEpoch is the epoch of the last registration that the broker's directory has seen. It is 0 if that is
	// unknown, and may be Incomplete. ShutDown is set if that process began a controlled shutdown.
	PreviousEpoch int64
	ShutDown      bool
}

// RegisterBroker registers a new broker process and replies with its epoch. The broker is fenced until a heartbeat
// shows that it has applied its own registration.
//
// A process may retry the request with the same boot sequence number and incarnation. A process that uses an old
// copy of the data directory is rejected. Any error passed to reply wraps a kafka.ErrorCode.
func (c *Controller) RegisterBroker(r Registration, reply func(epoch int64, err error)) {
	var apiErr *kafka.Error
	var state *machine
	c.decide(func(m *machine) []metadata.Record {
		state = m
		var records []metadata.Record
		records, apiErr = m.register(r)
		return records
	}, func(err error) {
		if err == nil && apiErr != nil {
			err = apiErr
		}
		if err != nil {
			reply(-1, err)
			return
		}
		b := state.image().Broker(r.Broker.ID)
		if b == nil || b.Incarnation != r.Broker.Incarnation {
			reply(-1, kafka.Errorf(kafka.StaleBrokerEpoch, "a newer process has registered as broker %d", r.Broker.ID))
			return
		}
		reply(b.Epoch, nil)
	})
}

func (m *machine) register(r Registration) ([]metadata.Record, *kafka.Error) {
	b := r.Broker
	image := m.image()
	if r.Cluster != image.ClusterID() {
		return nil, kafka.Errorf(kafka.InconsistentClusterID,
			"broker %d belongs to cluster %q, but this is cluster %q; use an empty data directory to join this one",
			b.ID, r.Cluster, image.ClusterID())
	}
	if apiErr := m.checkFeatures(&b); apiErr != nil {
		return nil, apiErr
	}
	var records []metadata.Record
	if old := image.Broker(b.ID); old != nil {
		switch {
		case b.BootSequence == old.BootSequence && b.Incarnation == old.Incarnation:
			m.session(old)
			return nil, nil // a retry
		case m.alive(old) && !sameDirectories(&b, old) && (b.RaftID != old.RaftID || b.RaftID == 0):
			// A process with the same raft id has the same metadata directory: it is the same node, without its logs.
			return nil, kafka.Errorf(kafka.DuplicateBrokerRegistration,
				"another process is running as broker %d; use a different node.id, "+
					"or retry %v after that process has stopped",
				b.ID, m.options.SessionTimeout)
		case sameDirectories(&b, old):
			if apiErr := m.checkCopy(&r, old); apiErr != nil {
				return nil, apiErr
			}
		}
		records = m.removeFromISRs(b.ID)
		b.ExcludedFromQuorum, b.AwaitingReplicas, b.Cordoned = old.ExcludedFromQuorum, old.AwaitingReplicas, old.Cordoned
		if !sameDirectories(&b, old) {
			// An empty disk has replaced the old one.
			if apiErr := m.checkDataLoss(b.ID); apiErr != nil {
				return nil, apiErr
			}
			records = m.removeReplicas(b.ID)
			delete(m.lastServed, b.ID)
		} else if m.lastServed[b.ID] == nil {
			m.lastServed[b.ID] = old
		}
	} else {
		b.AwaitingReplicas = m.joinsExistingPartitions(b.ID)
		records = m.forgetIntent(b.ID)
		if isNew := r.PreviousEpoch <= 0; isNew {
			records = append(records, m.forgetConfigs(b.ID)...)
		}
		if r.PreviousEpoch == Incomplete {
			records = append(records, m.yieldToSurvivors(b.ID)...)
		}
		delete(m.lastServed, b.ID)
	}
	b.Epoch, b.Fenced, b.ShuttingDown = -1, true, false
	delete(m.sessions, b.ID)
	delete(m.reservations, b.ID)
	records = append(records, m.followMinISRFeature(&b)...)
	return append(records, &metadata.RegisterBroker{Broker: b}), nil
}

// forgetConfigs returns the records that remove the dynamic configs of a broker. They were meant for an earlier node with
// its id, and a short retention among them would delete records.
func (m *machine) forgetConfigs(id kafka.NodeID) (records []metadata.Record) {
	broker := metadata.Resource{Type: metadata.BrokerResource, Name: strconv.Itoa(int(id))}
	for key := range m.image().Configs(broker.Type, broker.Name).All {
		records = append(records, &metadata.ConfigRecord{Resource: broker, Key: key})
	}
	return metadata.WithConfirmations(records)
}

func sameDirectories(a, b *metadata.Broker) bool { return slices.Equal(a.Directories, b.Directories) }

// checkFeatures returns an error if the broker is too old, or does not support a feature level that the cluster uses.
func (m *machine) checkFeatures(b *metadata.Broker) (apiErr *kafka.Error) {
	if b.IsTooOld() {
		return kafka.Errorf(kafka.UnsupportedVersion, "node %d %s", b.ID, wire.TooOld)
	}
	if m.image().ObjectCount() > 0 && !supports(b.Features, metadata.BucketFeature, 0) {
		return kafka.Errorf(kafka.UnsupportedVersion, "the cluster keeps records in a bucket: start node %d with its --bucket URL; "+
			"if that is lost for good, give all nodes a new bucket, and run \"gregor backup forget\"", b.ID)
	}
	m.image().Features(func(name string, level int16) bool {
		for _, f := range b.Features {
			if f.Name == name && f.Min <= level && level <= f.Max {
				return true
			}
		}
		apiErr = kafka.Errorf(kafka.UnsupportedVersion,
			"broker %d does not support level %d of feature %q, which the cluster uses; upgrade the broker",
			b.ID, level, name)
		return false
	})
	return apiErr
}

// UnregisterBroker removes a broker from the cluster. The operator has to stop the broker first, because a running
// broker registers again. A secure cluster refuses the certificates of a stopped one from then on (see auth.Holder).
func (c *Controller) UnregisterBroker(req *kmsg.UnregisterBrokerRequest, reply func(*kmsg.UnregisterBrokerResponse)) {
	id := kafka.NodeID(req.BrokerID)
	var apiErr *kafka.Error
	c.decidePlanned(func(m *machine) []metadata.Record {
		b := m.image().Broker(id)
		if b == nil {
			apiErr = kafka.Errorf(kafka.BrokerIDNotRegistered, "broker %d is not registered", id)
			return nil
		}
		records := slices.Concat(m.removeReplicas(id), m.cancelReassignmentsTo(id), m.forgetIntent(id))
		if b.UsesTLS() && !m.alive(b) {
			records = append(records, metadata.Removal{Count: m.image().Removals(id) + 1}.Record(id))
		}
		return append(records, &metadata.UnregisterBroker{ID: id, Epoch: b.Epoch})
	}, func(err error) {
		if err != nil {
			apiErr = toAPIError(err)
		}
		resp := kmsg.NewPtrUnregisterBrokerResponse()
		resp.Version = req.Version
		apiErr.SetOn(&resp.ErrorCode, &resp.ErrorMessage)
		reply(resp)
	})
}
