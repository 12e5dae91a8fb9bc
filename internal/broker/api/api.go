// Package api implements the Kafka protocol: one file per API or family of APIs, plus a table that lists them all.
//
// A handler turns a decoded request into calls to other packages. The connection's next request is handled once the
// handler returns, so the handler returns as early as it safely can. It replies exactly once, possibly later and from
// another goroutine. ApiVersions is generated from the table, so only APIs that work are advertised.
//
// The package uses the API versions and error codes of Apache Kafka. A connection may collect the batches of several
// produce requests, but it always appends them to the logs before it handles a request of any other kind. A malformed
// request closes its connection.
//
// Package server reads the frames, and package node creates the API.
package api

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/deadletter"
	"github.com/gregorhq/gregor/internal/broker/erasure"
	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/broker/link"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/broker/share"
	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/broker/telemetry"
	"github.com/gregorhq/gregor/internal/broker/trash"
	"github.com/gregorhq/gregor/internal/broker/txn"
	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/liveness"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// Options contains the parts of the node that handlers call.
type Options struct {
	Runtime    loop.Runtime
	Node       kafka.NodeID
	Image      func() *metadata.Image
	Committed  func() *metadata.Image // ahead of Image while the replicas apply it
	Replicas   *replica.Manager
	Groups     *group.Service
	Controller *controller.Controller // of this node
	// Introduce answers the greeting of another node. It may be nil.
	Introduce func(dialled peer.Address) peer.Introduction
	// ActiveController sends requests to the active controller, on this node or another.
	ActiveController *controller.Client
	Liveness         *liveness.Detector
	Archive          *archive.Service
	Links            *link.Service
	Trash            *trash.Service
	Erasures         *erasure.Service
	Raft             *raft.Node
	Producers        *txn.ProducerIDs
	Transactions     *txn.Service
	// Calls answers the requests between the nodes' services.
	Calls route.Calls
	// Nodes sends such requests.
	Nodes route.Nodes
	// Shares delivers the records of this node's partitions to share groups. ShareStates is the share coordinator.
	Shares      *share.Manager
	ShareStates *sharestate.Service
	// Verifier checks that a partition has been added to a transaction before the transaction writes to it.
	Verifier *txn.Verifier
	// Letters writes the records that fail schema validation to their dead letter topics.
	Letters *deadletter.Writer
	// Layers returns the configs that apply to a topic, or to this broker if topic is "".
	Layers func(image *metadata.Image, topic string) config.Layers
	// Advertised returns this node's advertised address for the listener that peer is connected to.
	Advertised func(peer server.Peer) (host string, port int32)
	// AfterApplied runs f once this node has applied all metadata committed at the time of the call.
	AfterApplied func(f func())
	// CommittedOffset returns the offset up to which metadata is committed, as far as this node knows. The node may not
	// have applied all of it yet.
	CommittedOffset func() int64
	// Quorum describes the metadata quorum.
	Quorum func() QuorumState
	// Features are the feature levels that this version of Gregor supports.
	Features []metadata.FeatureRange
	// Authorizer returns the authorizer with the latest ACLs. It is nil if authorization is disabled.
	Authorizer func() *auth.Authorizer
	// Serving reports whether the node serves clients. A starting node serves other nodes before it serves clients. If
	// Serving is nil, the node always serves clients.
	Serving func() bool
	// Admit issues the secrets for a new node that presents an invitation. It is called only in secure clusters, and
	// may be nil otherwise.
	Admit func(auth.NodeIdentity, *wire.JoinClusterRequest) ([]byte, error)
	// Registry handles a schema registry request forwarded by another node. It is nil if this node has no registry.
	Registry func(*wire.RegistryRequest, func(*wire.RegistryResponse))
	// TokenSecret returns the current secret for delegation tokens. It is nil if the node does not support them.
	TokenSecret func() auth.TokenSecret
	// Audit adds an event to the audit log, without blocking. It is nil if auditing is disabled.
	Audit func(AuditEvent)
	// Memory is the pool from which requests and responses reserve memory; nil for no limit.
	Memory *memory.Pool
	// Quotas records how much of their quotas clients have used.
	Quotas *quota.Ledger
	// Telemetry stores the metrics that clients push. It is nil if the node does not export metrics.
	Telemetry *telemetry.Store
	// Logger is the node's logger; it may be nil.
	Logger *slog.Logger
	// LogLevel is the level of the node's logger. It is nil if clients cannot change it.
	LogLevel *slog.LevelVar
	// MetadataLost reports whether the node has seen newer metadata than the cluster has; it may be nil.
	MetadataLost func() bool
	// Ignored returns the settings that have no effect although a user would expect one; it may be nil.
	Ignored func() []wire.IgnoredSetting
	// Agreement returns how the node differs from the others. It may be nil.
	Agreement func() *wire.Agreement
	// Observe counts requests; it may be nil.
	Observe Observer
}

// Observer counts requests.
type Observer interface {
	Request(key int16)
}

// API handles requests from all connections.
type API struct {
	Options
	Throttled    [quota.Kinds]ThrottleStats
	Stats        Stats
	forming      atomic.Pointer[forming] // nil unless this node has just created a cluster
	policyLogged atomic.Int64            // the period of policyLogMs with the last line
	// Certificates is set by the process that holds the node's certificates.
	Certificates atomic.Pointer[func() wire.CertificateHealth]
	// Problems is set by the process that runs the node.
	Problems atomic.Pointer[func() []wire.HostProblem]
	// HostLimits is set by the process that accepts the connections.
	HostLimits atomic.Pointer[func() []wire.Limit]
	// Reserved is set before the first client connects.
	Reserved auth.ReservedNames
	// Connectors is set by the process that runs the node's connectors.
	Connectors atomic.Pointer[ConnectorStates]
	// HTTPPort is set by the process that serves that port.
	HTTPPort atomic.Pointer[wire.HTTPPort]
	// Diagnostics is set by the process that has the node's log and metrics.
	Diagnostics atomic.Pointer[DiagnosticsSource]
	// Usage counts the traffic of each client.
	Usage *usage.Ledger
	// Losses has the clients whose records do not arrive.
	Losses usage.Losses

	rows       map[int16]*row
	advertised []*row
	fresh      [kmsg.MaxKey + 1]bool // row.fresh by API key, which saves each request a lookup in rows
	timers     loop.Loop
	decoding   sync.Mutex // held while a large request is decoded; see row.waitsForNothing
	diverting  sync.Mutex // held while the dead letters of a produced batch are built
	large      loop.Loop  // builds large responses, one at a time
	local      loop.Loop  // handles requests that this node sends to itself
	creating   nameSet    // topics that are being created automatically
	refusals   refusals
	// withoutLogin lists the clients that have not logged in. It is separate from refusals, the list of denied
	// operations, so that a flood of entries in one list does not evict entries from the other.
	withoutLogin     refusals
	observed         atomic.Int64 // caches the result of a.observes, along with the metadata version
	subscriptions    subscriptions
	clients          clientCounts
	oldClients       oldClients
	limitedProducers limitedProducers
	allTopics        allTopics
	producerSources  producerSources
	unfinished       unfinishedCommands
	logging          logging
	// letterWarnings holds the topics and reasons that keepRefused has logged.
	letterWarnings nameSet
	// answersStale is set if the last attempt to catch up has failed.
	answersStale atomic.Bool
}

// New returns the API of a node.
func New(o Options) *API {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	a := &API{Options: o, rows: map[int16]*row{}, timers: o.Runtime.Loop("api"), large: o.Runtime.Loop("large responses"),
		local: o.Runtime.Loop("local requests"), refusals: refusals{max: maxRefusals}, withoutLogin: refusals{max: maxWithoutLogin}}
	a.Usage = usage.NewLedger()
	if o.LogLevel != nil {
		a.logging.atStart = o.LogLevel.Level()
	}
	for i := range table {
		row := &table[i]
		if row.tokens && o.TokenSecret == nil || row.telemetry && o.Telemetry == nil {
			continue
		}
		a.rows[row.key.Int16()] = row
		if row.callers == clients {
			a.advertised = append(a.advertised, row)
			a.fresh[row.key] = row.fresh
		}
	}
	return a
}

// request is a decoded request.
type request struct {
	session  *session
	slot     server.Slot
	receipt  receipt
	header   wire.Header
	body     kmsg.Request
	bodySize int      // as it was received
	frame    []byte   // the encoded request; only set for requests to the controller, which may be forwarded
	token    [16]byte // identifies a request to the controller, which may receive it more than once
	throttle int32    // the minimum throttle time for the response, in milliseconds
	// frameSize estimates the encoded response, if that is so large that growing its buffer would cost much.
	frameSize int
	// adopted and restored describe the topics that have adopted logs or come from a backup, for the audit log.
	adopted, restored []map[string]any
	// If intercept is not nil, reply passes the response to it instead of sending it.
	intercept func(kmsg.Response)
}

// reply sends the response encoded in the same version as the request.
func (r *request) reply(response kmsg.Response) {
	response.SetVersion(r.header.Version)
	if r.intercept != nil {
		r.intercept(response)
		return
	}
	if r.throttle > 0 {
		raiseThrottle(response, r.throttle)
	}
	code := errorOf(response)
	frame := wire.AppendResponse(slices.Grow(r.slot.Buffer(), r.frameSize), r.header.Correlation, response)
	if frame == nil {
		r.receipt.answered(0, kafka.InvalidRequest, 0)
		r.slot.Abort()
		return
	}
	r.session.api.Stats.count(r.header.Key, code, r.throttle)
	r.receipt.answered(len(frame), code, throttleOf(response))
	r.slot.Send(frame, nil)
}

// replyApplied sends a response once this node has applied the change that the response reports. The client's next
// request therefore sees the change. If another node forwarded the request, replyApplied responds immediately, and the
// forwarding node waits until it has applied the change itself.
func (r *request) replyApplied(response kmsg.Response) {
	if r.session.forwarded {
		r.reply(response)
		return
	}
	r.session.api.AfterApplied(func() { r.reply(response) })
}

// client identifies the sender to the group coordinator.
func (r *request) client() member.Client {
	return member.Client{ID: string(r.header.ClientID), Host: "/" + r.session.peer.RemoteHost}
}

// message returns a pointer to text, for a nullable field, or nil if text is empty.
func message(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}
