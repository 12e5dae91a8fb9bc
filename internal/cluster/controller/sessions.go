package controller

import (
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// suspectTimeout is how long the controller waits for a heartbeat from a suspected broker before fencing it.
	suspectTimeout = 200 * time.Millisecond
	// maxSuspectTimeout caps that timeout, which grows on a slow network.
	maxSuspectTimeout = time.Second
)

// session is what the active controller knows about a broker.
//
// Each heartbeat renews the broker's session. When the session expires (broker.session.timeout.ms, 9 s), the
// controller fences the broker: it removes the broker from all ISRs and elects new leaders.
//
// When a broker is killed, nine seconds is a long time for its producers to wait. In most cases, though, the broker's
// connections break immediately, and the nodes' failure detectors notice. This does not prove that the broker has
// failed, because the network may have failed instead. So the controller only suspects the broker, and fences it if no
// heartbeat arrives within 200 ms. Brokers send a heartbeat every 100 ms. On a slow network, the controller waits for
// twice the average time between heartbeats, up to 1 s. Fencing a healthy broker by mistake only costs a leader change,
// because the broker's next heartbeat unfences it.
//
// Sessions are not replicated. A new controller starts a session for each broker as soon as it has loaded the
// metadata. So if a broker fails together with the old controller, its partitions would get new leaders only after the
// controller election plus a full session timeout. To make up for the time that the election took, these first sessions
// are one eighth shorter.
type session struct {
	epoch          int64     // the broker's registration epoch
	registered     time.Time // zero if the broker registered before this controller became active
	lastHeartbeat  time.Time
	interval       time.Duration // average time between heartbeats
	appliedOffset  int64         // the metadata offset that the broker has applied
	shutdownOffset int64         // metadata offset at which the stopping broker no longer led any partition, or -1
	suspected      bool          // a connection to the broker broke, and the suspect timer is running
	disks          DiskReport    // as of the last heartbeat
	unanswered     int           // heartbeats whose responses wait for a commit
	answered       time.Time     // when the last response was sent
	diskFull       bool          // as of the last heartbeat
	reported       bool          // the broker has sent this controller a heartbeat
	logDirs        LogDirs       // as of the last heartbeat
}

// session returns a broker's session. If this controller has no session for the broker's current epoch, it starts one.
func (m *machine) session(b *metadata.Broker) *session {
	s := m.sessions[b.ID]
	if s == nil || s.epoch != b.Epoch {
		now := m.options.Runtime.Now()
		s = &session{epoch: b.Epoch, lastHeartbeat: now, registered: now, shutdownOffset: -1}
		m.sessions[b.ID] = s
	}
	return s
}

// alive reports whether a broker is not fenced and its session has not expired.
func (m *machine) alive(b *metadata.Broker) bool { return !b.Fenced && m.untilExpiry(m.session(b)) > 0 }

// untilExpiry returns how long a session still lasts. A broker sends no heartbeat while it waits for a response, so that time
// does not count. Otherwise, all sessions would expire together when the voters' disks stall.
func (m *machine) untilExpiry(s *session) time.Duration {
	if s.unanswered > 0 {
		return m.options.SessionTimeout
	}
	renewed := s.lastHeartbeat
	if s.answered.After(renewed) {
		renewed = s.answered
	}
	return renewed.Add(m.options.SessionTimeout).Sub(m.options.Runtime.Now())
}

// Heartbeat is a broker's heartbeat.
type Heartbeat struct {
	Broker       kafka.NodeID
	Epoch        int64 // the broker's registration epoch
	Applied      int64 // the metadata offset that the broker has applied
	WantFence    bool  // the broker cannot serve clients yet
	WantShutdown bool  // the broker has started a controlled shutdown
	Disks        DiskReport
	DiskFull     bool // the broker can read and delete, but not append
	LogDirs      LogDirs
}

// HeartbeatReply is the controller's response to a heartbeat.
type HeartbeatReply struct {
	CaughtUp       bool // the broker has applied its own registration
	Fenced         bool
	ShouldShutDown bool // the controlled shutdown is complete
}

// Heartbeat renews a broker's session and unfences the broker when it is ready. If the broker is shutting down or its
// disk is full, Heartbeat elects new leaders for its partitions. It fences a broker whose disk hangs. The error is a
// kafka.ErrorCode.
func (c *Controller) Heartbeat(h Heartbeat, reply func(HeartbeatReply, error)) {
	var apiErr *kafka.Error
	var state *machine
	var renewed *session
	c.decide(func(m *machine) []metadata.Record {
		state = m
		var records []metadata.Record
		if records, apiErr = m.heartbeat(h); apiErr == nil {
			renewed = m.sessions[h.Broker]
			renewed.unanswered++
			c.noteHungDisks(m, h.Disks)
		}
		return records
	}, func(err error) {
		if renewed != nil {
			renewed.unanswered--
			renewed.answered = c.options.Runtime.Now()
		}
		if err == nil && apiErr != nil {
			err = apiErr.Code
		}
		if err != nil {
			reply(HeartbeatReply{}, err)
			return
		}
		b := state.image().Broker(h.Broker)
		if b == nil || b.Epoch != h.Epoch {
			reply(HeartbeatReply{}, kafka.StaleBrokerEpoch)
			return
		}
		reply(HeartbeatReply{
			CaughtUp: h.Applied >= h.Epoch, Fenced: b.Fenced, ShouldShutDown: h.WantShutdown && state.canShutDown(b),
		}, nil)
	})
}

func (m *machine) heartbeat(h Heartbeat) ([]metadata.Record, *kafka.Error) {
	b := m.image().Broker(h.Broker)
	if b == nil {
		return nil, kafka.Errorf(kafka.BrokerIDNotRegistered, "broker %d is not registered", h.Broker)
	}
	if b.Epoch != h.Epoch {
		return nil, kafka.Errorf(kafka.StaleBrokerEpoch, "broker %d is registered with epoch %d, not %d",
			h.Broker, b.Epoch, h.Epoch)
	}
	if b.Fenced && b.IsTooOld() { // it has outlasted the upgrade, and learns why when it registers again
		return nil, kafka.Errorf(kafka.StaleBrokerEpoch, "broker %d is too old to be unfenced", h.Broker)
	}
	delete(m.lastServed, b.ID)
	s := m.session(b)
	now := m.options.Runtime.Now()
	s.interval += (now.Sub(s.lastHeartbeat) - s.interval) / 8
	s.lastHeartbeat, s.appliedOffset, s.diskFull = now, h.Applied, h.DiskFull
	s.reported, s.logDirs = true, h.LogDirs
	s.disks = h.Disks
	return append(m.storeCordon(b), m.changeState(b, h)...), nil
}

// changeState returns the records that fence, unfence or shut down a broker, or that relieve its full disk.
func (m *machine) changeState(b *metadata.Broker, h Heartbeat) []metadata.Record {
	switch {
	case h.WantShutdown && !b.Fenced && !b.ShuttingDown:
		change := &metadata.BrokerChange{ID: b.ID, Epoch: b.Epoch, ShuttingDown: metadata.Set}
		return append(m.removeFromISRs(b.ID), change)
	case h.WantShutdown:
		return nil
	case h.WantFence && !b.Fenced:
		return m.fence(b)
	case !b.Fenced && m.mustLeave(h.Disks):
		return m.fenceForDisk(b, h.Disks)
	case !h.WantFence && b.Fenced && h.Applied >= b.Epoch && !m.mustStayOut(h.Disks):
		unfenced := &metadata.BrokerChange{ID: b.ID, Epoch: b.Epoch, Fenced: metadata.Cleared}
		return append([]metadata.Record{unfenced}, m.electAfterUnfencing(b.ID)...)
	case h.DiskFull && b.Active():
		return m.moveLeadersOffFullDisk(b.ID)
	}
	return nil
}

func (m *machine) fence(b *metadata.Broker) []metadata.Record {
	return append(m.removeFromISRs(b.ID), &metadata.BrokerChange{ID: b.ID, Epoch: b.Epoch, Fenced: metadata.Set})
}

// canShutDown reports whether all other brokers know that b, which is shutting down, no longer leads any partition.
// Until then they may redirect clients to b.
func (m *machine) canShutDown(b *metadata.Broker) bool {
	if b.Fenced {
		return true
	}
	s := m.session(b)
	if s.shutdownOffset < 0 {
		s.shutdownOffset = m.image().Offset()
	}
	known := true
	m.image().Brokers(func(other *metadata.Broker) bool {
		if other.ID != b.ID && other.Active() && m.session(other).appliedOffset < s.shutdownOffset {
			known = false
		}
		return known
	})
	return known
}

// startSessionTimer starts the initial sessions, and fences brokers when their sessions expire.
func startSessionTimer(s shard, m *machine) {
	m.image().Brokers(func(b *metadata.Broker) bool {
		// No heartbeat could arrive during the election, so treat part of the session as already elapsed.
		session := m.session(b)
		session.registered = time.Time{}
		session.lastHeartbeat = session.lastHeartbeat.Add(-m.options.SessionTimeout / 8)
		return true
	})
	var watch func()
	watch = func() {
		s.After(m.untilNextExpiry(), func(m *machine) []metadata.Record {
			watch()
			return m.fenceExpired()
		})
	}
	watch()
}

// untilNextExpiry returns the time until the next session may expire.
func (m *machine) untilNextExpiry() time.Duration {
	least, most := 10*time.Millisecond, max(m.options.SessionTimeout/8, 10*time.Millisecond)
	m.image().Brokers(func(b *metadata.Broker) bool {
		if !b.Fenced {
			most = min(most, m.untilExpiry(m.session(b)))
		}
		return true
	})
	return max(least, most)
}

// fenceExpired fences one broker whose session has expired. If there are more, later calls fence them, so that each
// decision stays small.
//
// It does not fence the controller's own node while no other broker is alive. That node's session can expire if its
// process or its disk hangs for a while, but fencing it would not help, because no other broker could lead its
// partitions.
func (m *machine) fenceExpired() (records []metadata.Record) {
	m.image().Brokers(func(b *metadata.Broker) bool {
		if !b.Fenced && !m.alive(b) && (b.ID != m.options.Node || m.otherBrokerAlive()) {
			m.options.Log.Warn("broker fenced: no heartbeat within the session timeout",
				"broker", b.ID, "epoch", b.Epoch)
			records = m.fence(b)
			return false
		}
		return true
	})
	return records
}

// otherBrokerAlive reports whether a broker other than the controller's own node is alive.
func (m *machine) otherBrokerAlive() (found bool) {
	m.image().Brokers(func(b *metadata.Broker) bool {
		found = b.ID != m.options.Node && m.alive(b)
		return !found
	})
	return found
}

// Suspect tells the controller that a connection to a broker has broken or cannot be established. The broker is
// fenced if it does not send a heartbeat soon.
func (c *Controller) Suspect(id kafka.NodeID) {
	s := c.shard()
	if s == nil {
		return
	}
	s.Decide(func(m *machine) []metadata.Record {
		b := m.image().Broker(id)
		if b == nil || b.Fenced || m.session(b).suspected {
			return nil
		}
		m.session(b).suspected = true
		m.awaitHeartbeat(s, id, m.session(b), m.options.Runtime.Now())
		return nil
	}, func(error) {})
}

// awaitHeartbeat fences a broker that has been suspected since a time, unless it sends a heartbeat soon.
func (m *machine) awaitHeartbeat(s shard, id kafka.NodeID, suspect *session, since time.Time) {
	answered := suspect.answered
	s.After(min(max(suspectTimeout, 2*suspect.interval), maxSuspectTimeout), func(m *machine) []metadata.Record {
		b := m.image().Broker(id)
		silent := b != nil && !b.Fenced && m.session(b) == suspect && !suspect.lastHeartbeat.After(since)
		waitedForResponse := suspect.unanswered > 0 || suspect.answered.After(answered)
		if silent && waitedForResponse {
			m.awaitHeartbeat(s, id, suspect, since)
			return nil
		}
		suspect.suspected = false
		if !silent {
			return nil
		}
		if !b.ShuttingDown {
			m.options.Log.Warn("broker fenced: connection lost and no heartbeat", "broker", b.ID, "epoch", b.Epoch)
		}
		return m.fence(b)
	})
}
