// Package peer sends requests to other nodes.
//
// A Network delivers Kafka protocol requests and Gregor's own requests (package wire) to the node at a given address.
// It guarantees that
//   - each call gets one response or one error;
//   - the other node receives the requests of one class in call order, as long as the connection stays open;
//   - a call to an unreachable node fails quickly;
//   - no connection stays open to another node than the one that a Verifier expects.
//
// It never retries a request, because only the caller knows whether that is safe.
//
// Real nodes use the Sockets implementation of Network; the simulation has its own implementation. Package node passes
// the Network to the packages that talk to other nodes. Those packages look up addresses in the metadata, which this
// package never reads.
package peer

import (
	"errors"
	"net/netip"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Address is the address at which other nodes reach a node.
type Address struct {
	Host string
	Port uint16
}

// String returns HOST:PORT, with brackets around an IPv6 address.
func (a Address) String() string {
	if ip, err := netip.ParseAddr(a.Host); err == nil && ip.Is6() {
		return "[" + a.Host + "]:" + strconv.Itoa(int(a.Port))
	}
	return a.Host + ":" + strconv.Itoa(int(a.Port))
}

// Class is a category of requests that share a connection. Responses arrive in request order, so a slow request delays
// all later ones on the same connection. Each class has its own connection to each address, which is opened by the
// first call.
type Class uint8

const (
	// Quorum is for raft messages and replication progress reports. The other node answers them immediately.
	Quorum Class = iota
	// Control is for a node's own requests to the active controller, such as registrations and heartbeats, and for the
	// queries that a starting node sends to other nodes.
	Control
	// Forwarded is for requests from clients that a node forwards to the active controller. They may take a long time.
	Forwarded
	// Records is for follower fetch requests, which may wait at the leader for new records.
	Records
	// Metadata is for fetching committed metadata and snapshots. These requests may wait at the other node for new
	// batches.
	Metadata
	// Transactions is for requests from partition leaders to transaction coordinators.
	Transactions
	// Markers is for the markers that transaction coordinators send to partition leaders. The leaders respond once the
	// markers are replicated.
	Markers
	// Schemas is for forwarded schema registry requests.
	Schemas
	// Connectors is for forwarded connector requests.
	Connectors
	// Console is for the statistics that the console shows.
	Console
	// ShareStates is for requests to share coordinators, and for looking up the lag of share groups.
	ShareStates
	// DeadLetters is for producing dead letters. Partition leaders respond once the dead letters are replicated.
	DeadLetters
	// Cuts is for the backup's requests that are answered at once, and Copies for those that wait for the bucket.
	Cuts
	Copies
	// Tails is for new replicas of tiered partitions, which ask their leaders where to start.
	Tails
	// Links is for the requests that steer links and erasures, and LinkCommands for the operators' commands, which wait for those.
	Links
	LinkCommands
	// Handovers is for announcing elections to partition leaders, which respond once their followers have caught up.
	Handovers
	// moreRecords is the first of the further classes that RecordClass returns. It must be the last constant.
	moreRecords
)

// RecordClasses is the number of connections on which a follower can fetch from one leader.
const RecordClasses = 64

// RecordClass returns the class of one of these connections. Number 0 is Records.
func RecordClass(number int) Class {
	if number == 0 {
		return Records
	}
	return moreRecords + Class(number-1)
}

func (c Class) hasRecords() bool {
	return c == Records || moreRecords <= c && c <= RecordClass(RecordClasses-1)
}

// ErrUnreachable is returned, wrapped, when a node cannot be reached or does not respond. The node may or may not have
// handled the request.
var ErrUnreachable = errors.New("node is unreachable")

// ErrNoConnection is returned, wrapped together with ErrUnreachable, when a connection cannot be established.
var ErrNoConnection = errors.New("no connection")

// ErrOtherCluster is returned, wrapped together with ErrNoConnection, when the certificate of the node at an address
// shows that it does not belong to this cluster.
var ErrOtherCluster = errors.New("the node belongs to another cluster")

// Network sends requests to other nodes.
type Network interface {
	// Call sends a request, encoded in the request's own version. It invokes the answered callback exactly once, with
	// the response or an error. The callback may run on any goroutine, but Call itself never runs it, so callers may
	// hold locks.
	Call(to Address, class Class, request kmsg.Request, answered func(kmsg.Response, error))
}

// Recycler is a Network that can reuse the memory of responses in the classes of RecordClass.
type Recycler interface {
	// Recycle tells the network that the caller no longer uses the response, nor any bytes from it.
	Recycle(from Address, class Class, response kmsg.Response)
}
