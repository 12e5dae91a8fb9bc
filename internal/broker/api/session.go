package api

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/share"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// session holds the state of one connection.
type session struct {
	api     *API
	peer    server.Peer
	records *replica.Connection
	shares  share.Connection
	// principal identifies the client, based on its login or certificate.
	principal auth.Principal
	address   netip.Addr // only set if there is an authorizer

	login *Login    // nil if the listener does not use SASL, or the client is a node
	end   time.Time // when the login expires; zero if it does not
	again *Login    // the reauthentication in progress, or nil
	// proxied is set after ActAs. The client is then the one in peer, not the one that has logged in.
	proxied bool

	counted   time.Time // see countWithoutLogin
	throttle  throttle
	telemetry telemetryState
	metering  metering
	batching  batching
	// When the next fetch may begin, and when a large one last got records, in Unix nanoseconds. See backpressure.go.
	nextFetch, lastRecords atomic.Int64

	catchUp     *catchUp // what the next request waits for, or nil
	lastCatchUp *catchUp // the last one that has ended, or nil

	misdirection       misdirection
	misdirectionLogged bool

	client Client
	listed bool // session.list has been called
	counts bool // the connection is included in the count for s.client

	usedAPIs [kmsg.MaxKey + 1]bool // by API key; see acceptVersion

	transactionalID string // from the last produce request that had one
	lastNewProducer *int64 // the id that noteProducer has counted last, or nil

	// topics caches the operations that the client may perform on each topic it uses, according to the ACLs as of
	// aclVersion. See mayUse.
	topics     map[kafka.TopicID]int32
	aclVersion int64
	access     accessVersion

	// Each request forwarded by another node gets its own session, which carries the request's token.
	forwarded bool
	token     [16]byte

	// These fields identify the node at the other end, based on its requests. If the connection closes, that node may
	// have failed.
	broker   kafka.NodeID      // a broker that registers or sends heartbeats; NoNode for none
	member   uint64            // a member of the metadata quorum; 0 for none
	follower *replica.Follower // a follower that fetches; nil for none
}

// Open begins a session for a new connection.
func (a *API) Open(peer server.Peer) server.Session {
	s := a.open(peer)
	if peer.Type == auth.InvitationType {
		return invitedSession{s}
	}
	return s
}

func (a *API) open(peer server.Peer) *session {
	s := &session{api: a, records: a.Replicas.NewConnection(), broker: kafka.NoNode}
	s.misdirection.clock = a.Runtime
	s.batching.clock = a.Runtime
	s.identify(peer)
	return s
}

// identify sets the client's principal and address.
func (s *session) identify(peer server.Peer) {
	s.peer, s.principal, s.throttle.resolved = peer, auth.Anonymous, false
	s.metering.resolved = false
	s.forgetAccess()
	if peer.User != "" {
		s.principal = auth.Principal{Type: cmp.Or(peer.Type, auth.Anonymous.Type), Name: peer.User}
	}
	if s.api.Authorizer != nil {
		s.address, _ = netip.ParseAddr(peer.RemoteHost)
	}
}

// Drained is called once the server has dispatched all requests received so far. It appends the batches collected from
// produce requests.
func (s *session) Drained() {
	if s.timed() {
		defer s.addTime(s.api.Runtime.Now())
	}
	s.records.Flush()
}

// DrainedAlone implements server.Waiter. A session whose time is measured for a quota must not wait for the disk.
func (s *session) DrainedAlone() {
	if s.timed() {
		s.Drained()
	} else {
		s.records.FlushAlone()
	}
}

// Closed cancels the connection's pending fetch requests and ends its share sessions. If a node was at the other end,
// Closed also reports that the node may have failed.
func (s *session) Closed() {
	s.records.Close()
	if s.counts {
		s.api.clients.add(s.client, -1)
	}
	s.shares.Close()
	s.metering.meter.Close()
	s.chargeTime()
	if s.broker != kafka.NoNode {
		s.api.Liveness.Suspect(s.broker)
	}
	if s.member != 0 {
		s.api.Raft.Disconnected(s.member)
	}
	if s.follower != nil {
		s.api.Liveness.SuspectEpoch(s.follower.ID, s.follower.Epoch)
	}
}

// fromClient reports whether a request comes from a client, and not from another node.
func (s *session) fromClient(row *row, h wire.Header) bool {
	return row.callers == clients && (row.nodesFrom == 0 || h.Version < row.nodesFrom || !s.mayActAsNode())
}

// Request dispatches one request.
func (s *session) Request(frame []byte, slot server.Slot) error {
	loginExpired := !s.end.IsZero() && !s.api.Runtime.Now().Before(s.end)
	if loginExpired || s.isMisdirected() {
		slot.Abort()
		return nil
	}
	h, err := wire.ParseHeader(frame)
	if err != nil {
		return err
	}
	row := s.api.rows[h.Key]
	if row == nil {
		return fmt.Errorf("%w: API %d (%s) is not supported", wire.ErrMalformed, h.Key, wire.Name(h.Key))
	}
	fromClient := s.fromClient(row, h)
	if err := s.admit(row, h, fromClient); err != nil {
		return err
	}
	receipt := s.receive(h, len(frame), fromClient)
	if err = s.handle(row, h, frame, slot, receipt, fromClient); err != nil {
		receipt.answered(0, kafka.InvalidRequest, 0)
	}
	return err
}

// handle applies the limits to a request that has been admitted, and passes it on.
func (s *session) handle(row *row, h wire.Header, frame []byte, slot server.Slot, receipt receipt, fromClient bool) error {
	if h.Version < row.oldest() || h.Version > row.max {
		if h.Key == wire.KeyAPIVersions {
			s.records.Flush()
			unsupportedAPIVersions(s.api, h, slot, receipt)
			return nil
		}
		return s.refuseVersion(row, h)
	}
	if s.api.turnsAway(row) {
		receipt.answered(0, kafka.NetworkException, 0)
		slot.Abort()
		return nil
	}
	s.acceptVersion(h)
	var throttle int32
	if s.timed() {
		throttle = s.chargeTime()
		defer s.addTime(s.api.Runtime.Now())
	}
	if h.Key == wire.KeyProduce {
		return s.produce(h, slot, receipt, max(throttle, s.charge(s.throttle.quotas[quota.Produce], float64(len(frame)))))
	}
	// This request must see the records produced by earlier requests on this connection.
	s.records.Flush()
	large, ok := s.limit(row, h, frame, slot, fromClient)
	if !ok {
		receipt.answered(0, kafka.NetworkException, 0)
		slot.Abort()
		return nil
	}
	if large {
		if err := s.CheckSize(frame, len(frame)); err != nil {
			return err
		}
	}
	if large && row.waitsForNothing() {
		s.api.decoding.Lock()
		defer s.api.decoding.Unlock()
	}
	body, err := s.api.decode(h, large && !row.waitsForNothing())
	if err != nil {
		return err
	}
	r := &request{session: s, slot: slot, receipt: receipt, header: h, body: body, bodySize: len(h.Body), throttle: throttle}
	s.dispatch(row, frame, r)
	return nil
}

// admit returns an error if the caller may not use an API now. Otherwise, it counts the request and its client.
func (s *session) admit(row *row, h wire.Header, fromClient bool) error {
	// While the node is starting, the server retries client requests for a few seconds, and then closes the connection.
	// ApiVersions is answered immediately: if a connection closes before its first response, some clients report that
	// the listener probably expects TLS.
	if fromClient && h.Key != wire.KeyAPIVersions && !s.forwarded && s.api.Serving != nil && !s.api.Serving() {
		return fmt.Errorf("%w: the node is still starting", server.ErrNotReady)
	}
	if row.callers == nodes && !s.mayActAsNode() {
		return fmt.Errorf("%w: %s is an inter-node API, but the caller is %v; if the caller is a node, "+
			"give it a certificate that identifies it as one, or add %v to super.users",
			wire.ErrMalformed, wire.Name(h.Key), s.principal, s.principal)
	}
	if s.api.Observe != nil {
		s.api.Observe.Request(h.Key)
	}
	if fromClient && h.Key != wire.KeyAPIVersions {
		s.countWithoutLogin(h.ClientID)
		if !s.listed {
			s.list(h.ClientID)
		}
	}
	return nil
}

// limit reserves the memory for decoding a request; ok is false if there is none. A large request must pass CheckSize,
// and only one is decoded at a time.
func (s *session) limit(row *row, h wire.Header, frame []byte, slot server.Slot, fromClient bool) (large, ok bool) {
	// Only the decoded request names a follower, but its first one must not queue behind clients either.
	isNodesFetch := h.Key == wire.KeyFetch && string(h.ClientID) == wire.NodeClientID && !s.proxied && s.mayActAsNode()
	if isNodesFetch {
		slot.Exempt()
	}
	if !fromClient && h.Key != wire.KeyActAs { // after ActAs, the connection serves a client, so limits apply
		slot.Exempt()
	} else if !slot.Reserve(decodedSize(frame)) {
		return false, false
	}
	single := singleRequest
	if h.Key == wire.KeyFetch { // consumers of many partitions regularly send large fetch requests
		single = largeRequest
	}
	return len(frame) > single && fromClient && s.follower == nil || len(frame) > largeRequest && row.bounded(), true
}

// decode decodes a request. For a large one whose handler may wait for a disk or for memory, only this step holds the lock.
func (a *API) decode(h wire.Header, locks bool) (kmsg.Request, error) {
	if locks {
		a.decoding.Lock()
		defer a.decoding.Unlock()
	}
	// Decode a copy, because the frame is valid only for a short time. The decoded request may live longer, and its
	// byte slices point into the buffer that it was decoded from.
	return wire.Decode(h.Key, h.Version, bytes.Clone(h.Body))
}

// dispatch passes a decoded request to its handler or to the active controller.
func (s *session) dispatch(row *row, frame []byte, r *request) {
	r.header.ClientID, r.header.Body = bytes.Clone(r.header.ClientID), nil
	if r.receipt.line != nil {
		r.receipt.line.addNames("", reflect.ValueOf(r.body))
	}
	if row.tokens && !s.mayUseTokens() {
		r.reply(refusal(r.body, kafka.DelegationTokenRequestNotAllowed))
		return
	}
	if response := s.api.disabledProtocol(r.body); response != nil {
		r.reply(response)
		return
	}
	if response := r.refuseTLSChanges(s.api); response != nil {
		r.reply(response)
		return
	}
	if row.controller && !altersLoggers(r.body) {
		r.frame, r.token = bytes.Clone(frame), s.token
		s.api.passToController(r, row)
		return
	}
	row.serve(s.api, r)
}
