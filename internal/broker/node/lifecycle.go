package node

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// lifecycle registers the node as a broker, sends heartbeats to the active controller, and performs the controlled
// shutdown (KIP-500, KIP-631).
type lifecycle struct {
	node     *Node
	loop     loop.Loop
	interval time.Duration // broker.heartbeat.interval.ms
	rack     string        // broker.rack
	// incarnation identifies this process. It is the same in every registration attempt, because the controller may
	// have accepted an attempt whose response was lost.
	incarnation [16]byte
	ready       func() // called once, when the node can serve clients
	// confirmed is when a heartbeat was last answered, or nil if that answer said that the node is fenced.
	confirmed atomic.Pointer[time.Time]

	// The fields below are used on the loop only.

	epoch        int64 // the broker epoch, or notRegistered
	started      bool
	serving      bool
	stopped      bool
	refusedSince time.Time // when the controller began rejecting this node; zero if it has not
	shuttingDown func()    // called when the controlled shutdown is over; nil if none is in progress
	cancel       func()    // cancels the next heartbeat or registration

	stored        storage.Registration // what the log directory has
	attemptStored bool
	oldPeerSince  time.Time     // when the wait for an old peer began; zero if there is none
	logCheckWait  time.Duration // how long registration has waited in awaitsLogCheck
}

const (
	notRegistered = -1
	// startupDelay is the time between heartbeats while the node starts, and between registration attempts while the
	// quorum has no active controller. It is short, so that nodes start quickly.
	startupDelay = 5 * time.Millisecond
	// maxHeartbeatInterval is the longest time between two heartbeats in a cluster. It is shorter than the time that
	// the controller waits before fencing a broker that has lost its connection. It also keeps controlled shutdowns
	// short: the controller completes a shutdown only when the heartbeats of all other brokers show that they have the
	// latest metadata.
	maxHeartbeatInterval = 100 * time.Millisecond
	// confirmationLifetime is how long an answered heartbeat counts for InService. It outlasts most elections.
	confirmationLifetime = 3 * time.Second
	// refusalTimeout is how long a starting node keeps retrying a rejected registration before it stops. The rejection
	// may be temporary: an earlier process with the same id may still be shutting down.
	refusalTimeout = 20 * time.Second
	// retryRegistration is the time between registration attempts after an error.
	retryRegistration = time.Second
	// During a controlled shutdown, heartbeats are sent every shutdownInterval, for at most shutdownTimeout.
	shutdownInterval = 20 * time.Millisecond
	shutdownTimeout  = 5 * time.Second
)

func newLifecycle(n *Node) *lifecycle {
	l := &lifecycle{node: n, loop: n.o.Runtime.Loop("lifecycle"), interval: ms(n.layers.of(metadata.Empty(), "").Int("broker.heartbeat.interval.ms")), epoch: notRegistered}
	for i := range l.incarnation {
		l.incarnation[i] = byte(n.o.Runtime.Rand().Uint32())
	}
	l.rack = n.layers.of(metadata.Empty(), "").String("broker.rack")
	l.loadRegistration()
	return l
}

// start starts registering the broker.
func (l *lifecycle) start() {
	l.loop.Do(func() {
		if l.started || l.stopped {
			return
		}
		l.started = true
		l.register()
	})
}

func (l *lifecycle) register() {
	if l.awaitsLogCheck() {
		l.after(startupDelay, l.register)
		return
	}
	if err := l.storeAttempt(); err != nil {
		l.registered(notRegistered, err)
		return
	}
	request := l.registration()
	l.node.activeController.Call(request, func(response kmsg.Response, err error) {
		l.loop.Do(func() {
			if err != nil {
				l.registered(notRegistered, err)
				return
			}
			l.registered(controller.RegistrationReply(response.(*kmsg.BrokerRegistrationResponse)))
		})
	})
}

func (l *lifecycle) registration() *kmsg.BrokerRegistrationRequest {
	meta := l.node.Directory().Meta()
	broker := metadata.Broker{ID: l.node.id, BootSequence: uint64(meta.BootSeq), Incarnation: l.incarnation, Endpoints: l.node.o.Endpoints,
		Rack: l.rack, Directories: []metadata.DirectoryID{metadata.DirectoryID(meta.DirectoryID)},
		Features: l.node.features(), RaftID: l.node.quorum.ID()}
	return controller.RegistrationRequest(controller.Registration{Broker: broker, Cluster: l.node.ClusterID(),
		PreviousEpoch: l.stored.Epoch, ShutDown: l.stored.ShutDown})
}

func (l *lifecycle) registered(epoch int64, err error) {
	if l.stopped {
		return
	}
	if err == nil {
		l.epoch, l.refusedSince = epoch, time.Time{}
		l.node.peers.saveAddress()
		// The broker epoch is the metadata offset of the registration. This node may not have applied that offset yet,
		// so the first heartbeat waits until it has.
		l.node.publisher.afterOffset(epoch, l.checkPeers)
		return
	}
	l.oldPeerSince = time.Time{} // a new controller starts all sessions again
	if errors.Is(err, kafka.InvalidRegistration) {
		l.storeIncomplete()
	}
	now := l.node.o.Runtime.Now()
	refused := errors.Is(err, kafka.DuplicateBrokerRegistration) || errors.Is(err, kafka.InvalidRegistration) || errors.Is(err, kafka.InconsistentClusterID) || errors.Is(err, kafka.UnsupportedVersion)
	switch {
	case errors.Is(err, kafka.NotController):
		l.after(startupDelay, l.register)
		return
	case errors.Is(err, kafka.InvalidRegistration) && l.node.quorum.SoleVoter() && !l.serving:
		l.node.fail(l.node.lostLogs(err))
		return
	case !refused:
		l.refusedSince = time.Time{}
	case l.refusedSince.IsZero():
		l.refusedSince = now
	case now.Sub(l.refusedSince) > refusalTimeout && !l.serving:
		l.node.fail(fmt.Errorf("the cluster rejected this node: %w", err))
		return
	}
	l.node.logger.Warn("cannot register with the controller, retrying", "error", err)
	l.after(retryRegistration, l.register)
}

func (l *lifecycle) after(d time.Duration, f func()) {
	l.cancel = l.loop.After(d, func() {
		if !l.stopped {
			f()
		}
	})
}

// checkPeers runs when the node has applied its own registration, and so knows those of the others. It runs on any goroutine.
func (l *lifecycle) checkPeers() {
	if old := oldPeer(l.node.Image()); old != kafka.NoNode && !l.node.serving.Load() {
		l.loop.Do(func() { l.awaitOldPeer(old) })
		return
	}
	l.node.Agreement.Check(func() { l.loop.Do(l.firstHeartbeat) })
}

func (l *lifecycle) firstHeartbeat() {
	if !l.stopped {
		l.storeEpoch()
		l.heartbeat()
	}
}

func (l *lifecycle) heartbeat() {
	if l.stopped {
		return
	}
	request := kmsg.NewPtrBrokerHeartbeatRequest()
	request.BrokerID, request.BrokerEpoch = int32(l.node.id), l.epoch
	request.CurrentMetadataOffset = l.node.publisher.Image().Offset()
	request.WantShutdown = l.shuttingDown != nil
	wire.SetTag(&request.UnknownTags, controller.LogDirsTag, l.node.logDirs)
	l.node.disks.addReport(request)
	for _, d := range l.node.directories.All() {
		if !d.Full() || d.Failed() != nil {
			continue
		}
		// Kafka uses OfflineLogDirs for failed directories (KIP-858). Gregor uses the field for full directories
		// instead, and lists a directory there until it has space again.
		request.Version, request.OfflineLogDirs = 1, append(request.OfflineLogDirs, d.Meta().DirectoryID)
	}
	l.node.activeController.Call(request, func(response kmsg.Response, err error) {
		l.loop.Do(func() { l.heartbeatAnswered(response, err) })
	})
}

func (l *lifecycle) heartbeatAnswered(response kmsg.Response, err error) {
	if l.stopped {
		return
	}
	reply, _ := response.(*kmsg.BrokerHeartbeatResponse)
	if err == nil && reply.ErrorCode != 0 {
		err = kafka.ErrorCode(reply.ErrorCode)
	}
	if err == nil {
		l.node.disks.fenced.Store(reply.IsFenced)
		l.confirm(!reply.IsFenced)
	}
	switch {
	case l.shuttingDown != nil && (err != nil || reply.ShouldShutdown):
		l.shutDown()
		return
	case err == kafka.StaleBrokerEpoch || err == kafka.BrokerIDNotRegistered:
		l.register() // the registration was replaced or removed
		return
	case err != nil:
		l.node.logger.Warn("heartbeat to the controller failed", "error", err)
	case !reply.IsFenced && !l.serving:
		l.serving = true
		l.node.publisher.afterApplied(l.serve)
	}
	l.after(l.heartbeatDelay(), l.heartbeat)
}

func (l *lifecycle) confirm(inService bool) {
	if inService {
		l.confirmed.Store(new(l.node.o.Runtime.Now()))
	} else {
		l.confirmed.Store(nil)
	}
}

// InService reports whether the controller has recently confirmed that this node is not fenced. Unlike the metadata, it
// also tells a node that it is cut off. Only a node that is Clustered sends heartbeats often enough.
func (n *Node) InService() bool {
	confirmed := n.lifecycle.confirmed.Load()
	return confirmed != nil && n.o.Runtime.Now().Sub(*confirmed) < confirmationLifetime
}

// heartbeatDelay returns the time until the next heartbeat.
func (l *lifecycle) heartbeatDelay() time.Duration {
	switch {
	case l.shuttingDown != nil:
		return shutdownInterval
	case !l.serving:
		return startupDelay
	case l.node.Clustered():
		return min(l.interval, maxHeartbeatInterval)
	}
	return l.interval
}

func (l *lifecycle) serve() {
	l.node.serving.Store(true)
	l.node.ignored.list() // logs them
	if l.ready != nil && l.node.serves() {
		l.ready()
	}
}

// controlledShutdown makes the controller choose other leaders for the partitions that this node leads. It calls done
// afterwards, or after an error or a timeout. If this node is not serving yet or has withdrawn, or no other broker is
// active, it calls done immediately.
func (l *lifecycle) controlledShutdown(done func()) {
	l.loop.Do(func() {
		others := 0
		l.node.Image().Brokers(func(b *metadata.Broker) bool {
			if b.ID != l.node.id && b.Active() {
				others++
			}
			return true
		})
		if l.stopped || !l.serving || others == 0 || l.shuttingDown != nil || l.node.withdrawn() {
			done()
			return
		}
		// The controller cannot ask for this, because a stopping node accepts no connections.
		l.node.askHandovers(l.loop, l.node.ownLeaderships(), func() { l.requestShutdown(done) })
	})
}

func (l *lifecycle) requestShutdown(done func()) {
	if l.stopped || l.shuttingDown != nil {
		done()
		return
	}
	if err := l.storeShutdown(); err != nil {
		l.node.logger.Warn("stopping without a controlled shutdown", "error", err)
		done()
		return
	}
	l.shuttingDown = done
	if l.cancel != nil {
		l.cancel()
	}
	l.heartbeat()
	l.loop.After(shutdownTimeout, l.shutDown)
}

func (l *lifecycle) shutDown() {
	if done := l.shuttingDown; done != nil && !l.stopped {
		l.stopped = true
		done()
	}
}

func (l *lifecycle) stop() {
	l.loop.Do(func() {
		l.stopped = true
		if l.cancel != nil {
			l.cancel()
		}
	})
}

// allocateProducerIDs asks the controller for a block of producer ids.
func (l *lifecycle) allocateProducerIDs(reply func(first int64, count int32, err error)) {
	l.loop.Do(func() {
		request := kmsg.NewPtrAllocateProducerIDsRequest()
		request.BrokerID, request.BrokerEpoch = int32(l.node.id), l.epoch
		l.node.activeController.Call(request, func(response kmsg.Response, err error) {
			resp, _ := response.(*kmsg.AllocateProducerIDsResponse)
			if err == nil && resp.ErrorCode != 0 {
				err = kafka.ErrorCode(resp.ErrorCode)
			}
			if err != nil {
				reply(0, 0, err)
				return
			}
			reply(resp.ProducerIDStart, resp.ProducerIDLen, nil)
		})
	})
}

// isOwn reports whether a registration is that of this process. The boot sequence number does not tell, because a copy of
// the directory, or an earlier disk, may have had the same.
func (l *lifecycle) isOwn(b *metadata.Broker) bool { return b.Incarnation == l.incarnation }
