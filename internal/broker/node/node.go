// Package node assembles one member of a cluster: the metadata quorum, the controller, the replicas, the group,
// transaction and share coordinators, and the APIs in front of them.
//
// No matter how a node's process ends, no acknowledged change to the metadata is lost, and neither is a record that was
// acknowledged with acks=all (unless the topic has ack.durability=memory). A node behaves the same in a simulation as
// on a real machine. The daemon and simulation packages create nodes.
//
// Other packages implement the components; package node only wires them together.
package node

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/agreement"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/erasure"
	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/broker/keycheck"
	"github.com/gregorhq/gregor/internal/broker/link"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/broker/share"
	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/telemetry"
	"github.com/gregorhq/gregor/internal/broker/trash"
	"github.com/gregorhq/gregor/internal/broker/txn"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/liveness"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// Options configures a node.
type Options struct {
	Runtime loop.Runtime
	FS      vfs.FS
	Dir     string // the data directory
	// MoreDirs are the other entries of log.dirs. Each contains a log directory, as Dir does, but no metadata.
	MoreDirs []string
	Config   config.Static
	Logger   *slog.Logger
	// LogLevel is passed to api.Options.
	LogLevel *slog.LevelVar
	// Endpoints are the addresses of this node, one for each listener. Other nodes use the listener named by
	// inter.broker.listener.name, or else the first one.
	Endpoints []metadata.Endpoint
	// Peers is the network to other nodes; nil if the cluster will never have other nodes.
	Peers peer.Network
	// OwnAddress reports whether an address refers to this process, under any of its host names. If it is nil, only the
	// addresses in Endpoints count as this node's own.
	OwnAddress func(peer.Address) bool
	// Seeds are configured addresses of other nodes, in addition to those in the data directory.
	Seeds []peer.Address
	// Admission initializes the data directory of a node that has just joined a cluster (see Join). If it is nil and
	// the data directory is new, Open creates a new cluster.
	Admission *Admission
	// ChosenAddress is set if the operator has chosen the port at which other nodes reach this one. Only such a node
	// can be in the place of another cluster's member (see newCluster).
	ChosenAddress bool
	// ClusterName is the same on all nodes of a cluster, and differs between clusters that can reach each other. It may
	// be empty.
	ClusterName string
	// ClusterID is the id of the new cluster that Open creates; "" for a random one.
	ClusterID string
	// TokenSecret is passed to api.Options.
	TokenSecret func() auth.TokenSecret
	// Admit is passed to api.Options.
	Admit func(auth.NodeIdentity, *wire.JoinClusterRequest) ([]byte, error)
	// Audit and Registry are passed to api.Options.
	Audit    func(api.AuditEvent)
	Registry func(*wire.RegistryRequest, func(*wire.RegistryResponse))
	// CheckRecords returns the function that checks the records for a topic with these configs, or nil if the topic accepts
	// all records. The result named refused has the same meaning as in record.Limits. CheckRecords itself may be nil.
	CheckRecords func(topic string, configs config.Layers) (_ record.Check, refused func())
	// Advertised returns the address at which clients reach this node. peer describes the connection on which the
	// client asked for the address.
	Advertised func(peer server.Peer) (host string, port int32)
	// SnapshotBytes is how large the metadata log may grow before it is replaced by a snapshot; 0 for the default.
	SnapshotBytes int64
	// SlowWrites and ForceCompression are for simulated disks; see storage.DirectoryConfig.
	SlowWrites       bool
	ForceCompression func() bool
	// Memory limits the memory that the node uses for its clients; nil for no limit.
	Memory *memory.Budget
	// Cores and Memory determine how much work the node does in parallel by default.
	Cores int
	// Bucket is for tiered storage and the backup; nil for none.
	Bucket *archive.Bucket
	// DialSource connects links with their sources; nil if the node runs none.
	DialSource link.Dial
	// Failed is called once, after a fatal error. The process must then exit.
	Failed func(error)
	// CredentialsChanged is called after a change that may have withdrawn passwords, tokens or certificates. It must not
	// block. It may be nil.
	CredentialsChanged func()
	// Register adds calls to those that the node answers for other nodes. It may be nil.
	Register func(route.Calls)
	// Telemetry stores the metrics that clients push; it may be nil.
	Telemetry *telemetry.Store
	// Observe counts requests; it may be nil.
	Observe api.Observer
}

// Node is one member of a cluster.
type Node struct {
	API          *api.API
	Replicas     *replica.Manager
	Groups       *group.Service
	Transactions *txn.Service
	Shares       *share.Manager
	ShareStates  *sharestate.Service
	Controller   *controller.Controller
	Archive      *archive.Service
	Links        *link.Service
	Erasures     *erasure.Service
	Agreement    *agreement.Service
	Trash        *trash.Service
	keyChecks    *keycheck.Service

	o      Options
	id     kafka.NodeID
	logger *slog.Logger
	layers layers
	clock  clock.Majority
	// authorizer is nil if authorization is disabled.
	authorizer func() *auth.Authorizer
	serving    atomic.Bool
	failOnce   sync.Once

	follower         *metadata.Follower
	peers            *peerDirectory
	contacts         *contacts
	quorum           *raft.Node
	directories      *storage.Directories
	liveness         *liveness.Detector
	activeController *controller.Client
	publisher        *publisher
	lifecycle        *lifecycle
	newCluster       *newCluster
	background       *backgroundTasks
	disks            *diskWatch
	loss             metadataLoss
	topicUse         topicUse
	ignored          ignoredSettings
	logDirs          controller.LogDirs
	// reserve is the space for the writes that lead out of a full disk, in the first log directory.
	reserve *vfs.Reserve
}

// Open opens or creates a data directory. The node is idle until Start is called.
func Open(o Options) (*Node, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Memory == nil {
		o.Memory = new(memory.Budget)
	}
	if err := o.resolveID(); err != nil {
		return nil, err
	}
	static := config.Layers{Static: o.Config.Layer()}
	n := &Node{o: o, id: kafka.NodeID(static.Int("node.id")), logger: o.Logger}
	n.layers = layers{node: n.id, static: o.Config, bucket: o.Bucket != nil}
	n.disks = watchDisks(n, static)
	n.loss.node, n.reserve = n, storage.NewReserve(n.o.FS, o.logDirs()[0])
	n.ignored.node, n.logDirs = n, o.describeLogDirs()
	n.follower = metadata.NewFollower()
	var err error
	if n.authorizer, err = newAuthorizer(static, n.follower.Image); err != nil {
		return nil, err
	}
	if err := vfs.MkdirAllSync(o.FS, o.Dir); err != nil {
		return nil, fmt.Errorf("create data directory %s: %w", o.Dir, err)
	}
	n.peers = newPeerDirectory(n, strings.ToUpper(static.String("inter.broker.listener.name")))
	if n.newCluster, err = watchNewCluster(n); err != nil {
		return nil, err
	}
	if o.Admission != nil {
		n.peers.save(o.Admission.Peers)
	}
	if err := n.openQuorum(static); err != nil {
		return nil, err
	}
	if err := n.openDirectory(static); err != nil {
		n.quorum.Close(func(error) {})
		return nil, err
	}
	n.contacts = newContacts(n)
	n.connect(static)
	return n, nil
}

// checkMetadata returns an error if the data directory belongs to an existing cluster but has lost its metadata. The
// node must not create a new cluster there.
func (o *Options) checkMetadata() error {
	formatted, err := Formatted(o.FS, o.Dir)
	if err != nil || formatted || o.Admission != nil {
		return err
	}
	meta, logs, err := storage.ReadMeta(o.FS, path.Join(o.Dir, "logs"))
	if err != nil {
		return nil // Open reports this error later, when it reads the same files
	}
	for _, dir := range o.logDirs()[1:] {
		if other, ok, _ := storage.ReadMeta(o.FS, dir); ok && !logs {
			return fmt.Errorf("%s belongs to node %d of cluster %s, but the first entry of log.dirs, %s, is empty: "+
				"mount its disk, or use --join and --node-id %[2]d", dir, other.NodeID, other.ClusterID, o.Dir)
		}
	}
	if _, err := vfs.ReadFile(o.FS, path.Join(o.Dir, peersFile), maxPeersFile); err != nil && !logs {
		return nil
	}
	cluster := "a cluster"
	if meta.ClusterID != "" {
		cluster = "cluster " + meta.ClusterID
	}
	return fmt.Errorf("the data directory %s belongs to %s but has lost its metadata: restore %s, or use --join with the address of another node",
		o.Dir, cluster, path.Join(o.Dir, "metadata"))
}

// resolveID sets node.id in the configuration. A node that has just joined a cluster uses the id in o.Admission. Any
// other node uses the id in its data directory, unless the operator has set node.id.
func (o *Options) resolveID() error {
	if err := o.checkMetadata(); err != nil {
		return err
	}
	if _, set := configuredID(o.Config); set && o.Admission == nil {
		return nil
	}
	found, ok, err := raft.Identify(o.FS, path.Join(o.Dir, "metadata"))
	if err != nil {
		return nil // Open reports this error later, when it reads the same files
	}
	if ok && found.Node < 0 {
		return fmt.Errorf("the data directory %s was created with the node id %d, so it cannot have records: empty it", o.Dir, found.Node)
	}
	if o.Admission != nil {
		if ok {
			return fmt.Errorf("the data directory %s already belongs to node %d: start it without joining again", o.Dir, found.Node)
		}
		found.Node, ok = o.Admission.Node, true
	}
	if ok && found.Node != 0 {
		o.Config = maps.Clone(o.Config)
		if o.Config == nil {
			o.Config = config.Static{}
		}
		o.Config["node.id"] = strconv.Itoa(int(found.Node))
	}
	return nil
}

func (n *Node) openQuorum(static config.Layers) (err error) {
	options := raft.Options{
		Runtime: n.o.Runtime, FS: n.reserve.FS(n.o.FS), Dir: path.Join(n.o.Dir, "metadata"), Node: n.id, Machine: n.follower,
		Bootstrap: n.bootstrap, OnLeader: n.onLeader, Failed: n.quorumFailed, Log: n.logger, SnapshotBytes: n.o.SnapshotBytes,
		Peers: n.o.Peers, MaxVoters: int(static.Int("controller.quorum.voters.max")), Unreachable: func(id kafka.NodeID) { n.liveness.Suspect(id) },
		Generation: func() int64 { return n.follower.Image().Generation() }, Claimed: n.newCluster.claimed,
	}
	options.DiskHangs = n.stuck
	options.AwaitSpace = n.reserve != nil // the disk is a real one
	if n.o.Peers != nil {
		options.PeerDirectory = n.peers
	}
	options.Address, _ = n.peers.endpoint(n.o.Endpoints)
	options.ClusterID = n.o.ClusterID
	if a := n.o.Admission; a != nil {
		options.ClusterID, options.RaftID = a.Cluster, a.RaftID
	}
	n.quorum, err = raft.Open(options)
	return err
}

// logDirs returns the paths of the log directories.
func (o *Options) logDirs() (paths []string) {
	for _, dir := range append([]string{o.Dir}, o.MoreDirs...) {
		paths = append(paths, path.Join(dir, "logs"))
	}
	return paths
}

func (n *Node) openDirectory(static config.Layers) (err error) {
	n.directories, err = storage.OpenDirectories(n.o.Runtime, n.o.FS, n.o.logDirs(), storage.DirectoryConfig{
		ClusterID: n.quorum.ClusterID(), NodeID: n.id, Logger: n.logger, OnFailed: n.directoryFailed, Reserve: n.reserve,
		Decompression: n.o.Memory.Decompression, Indexes: n.o.Memory.Indexes, Producers: n.o.Memory.Producers,
		Tails: n.o.Memory.Connections, Stamp: n.stamp, SlowWrites: n.o.SlowWrites, ForceCompression: n.o.ForceCompression,
		OnManyProducers: n.forgetIdleProducers, Cores: n.o.Cores,
	})
	return err
}

// connect creates the components that use the quorum and the directory, in dependency order.
func (n *Node) connect(static config.Layers) {
	rt := n.o.Runtime
	n.publisher = newPublisher(n)
	n.liveness = liveness.New(rt, n.publisher.Image)
	nodes := coordinatorCluster{groupTopics{n.publisher}, n, rt.Loop("placement requests")}
	n.Agreement = n.newAgreement(static, nodes)
	n.Controller = controller.New(controller.Options{Runtime: rt, Node: n.id, Configs: configs{n.layers}, Log: n.logger,
		SessionTimeout: ms(static.Int("broker.session.timeout.ms")), LeaderRebalanceInterval: leaderRebalanceInterval(static),
		Tokens: controller.TokenOptions{MaxLifetime: ms(static.Int("delegation.token.max.lifetime.ms")), Lifetime: ms(static.Int("delegation.token.expiry.time.ms")),
			CheckInterval: ms(static.Int("delegation.token.expiry.check.interval.ms")), Clock: &n.clock},
		HandOver: func(ending controller.Handovers, done func()) { n.askHandovers(nodes.loop, ending, done) },
		AskLogEnds: func(questions controller.LogEndQuestions, done func(controller.LogEndAnswers)) {
			n.askLogEnds(nodes.loop, questions, done)
		},
		Balance: n.balanceOptions(nodes), Features: api.SupportedFeatures(), MaxPartitions: n.o.Memory.MaxPartitions})
	n.liveness.Subscribe(n.Controller.Suspect)
	n.activeController = controller.NewClient(controller.ClientOptions{Runtime: rt, Node: n.id, Controller: n.Controller,
		Leader: n.quorum.Leader, ConfirmLeader: n.quorum.ConfirmLeader, AfterOffset: n.publisher.afterOffset, Network: n.o.Peers,
		AfterApplied: n.publisher.afterApplied, Clustered: n.Clustered, Stuck: func() bool { return n.Replicas.Hang().Stuck },
		Withdrawn: n.withdrawn, RoundTrip: n.Agreement.RoundTrip})
	n.Archive = n.newArchive()
	n.Replicas = replica.New(replica.Options{Remote: n.Archive.Remote, Runtime: rt, Node: n.id, Directories: n.directories, Logger: n.logger,
		Clock:       &n.clock,
		Pool:        n.o.Memory.Connections,
		Responses:   n.o.Memory.Responses,
		IsOwn:       func(b *metadata.Broker) bool { return n.lifecycle.isOwn(b) },
		Openers:     int(static.Int("num.recovery.threads.per.data.dir")),
		KeyMemory:   static.Int("key.index.memory.bytes"),
		TimedMemory: static.Int("timed.delivery.memory.bytes"),
		Scrubbing:   replica.Scrubbing{BytesPerSecond: static.Int("log.scrub.bytes.per.second"), Interval: ms(static.Int("log.scrub.interval.ms"))},
		Network:     n.o.Peers, Address: n.peers.address, Liveness: n.liveness,
		AlterPartition:    typedCall[*kmsg.AlterPartitionRequest, *kmsg.AlterPartitionResponse](n.activeController),
		AssignDirectories: typedCall[*kmsg.AssignReplicasToDirsRequest, *kmsg.AssignReplicasToDirsResponse](n.activeController),
		ConfirmMetadata:   n.activeController.Barrier,
		AwaitDecisions:    n.activeController.AwaitDecisions,
		ConfirmTransaction: func(id string, producer kafka.Producer, tp kafka.TopicPartition, add bool, done func(kafka.ErrorCode)) {
			n.API.Verifier.Verify(id, producer, tp, add, done)
		},
		MaxLag: ms(static.Int("replica.lag.time.max.ms")), MaxHold: ms(static.Int("replica.slow.evict.ms")),
		Fetching: replica.Fetching{Wait: ms(static.Int("replica.fetch.wait.max.ms")), MaxBytes: int32(static.Int("replica.fetch.response.max.bytes")),
			MaxPartitionBytes: int32(static.Int("replica.fetch.max.bytes")), Cores: n.o.Cores, Memory: n.o.Memory},
		Quota: replica.QuotaWindow{Count: int(static.Int("replication.quota.window.num")),
			Size: time.Duration(static.Int("replication.quota.window.size.seconds")) * time.Second}})
	n.Archive.Attach(n.Replicas)
	n.Replicas.SetFetchSessionSlots(int(static.Int("max.incremental.fetch.session.cache.slots")))
	groups := group.ConfigFrom(static, groupTopics{n.publisher})
	groups.Memory, groups.Share.States = n.o.Memory.Groups, n.connectShares(static)
	groups.RetainFrom, groups.Clock = n.resumedAt, &n.clock
	groups.LongestRetention = func() int64 { return n.Agreement.Longest("offsets.retention.minutes") }
	groups.IsSinkGroup = func(group string) bool { return n.Image().IsSinkGroup(group) }
	if static.Values(config.BrokerKey("offsets.retention.minutes"), false)[0].Source == config.FromDefault {
		groups.TopicRetention = n.longestRetention
	}
	groups.HasDeadLetters = func(topic string) bool {
		return n.layers.of(n.Image(), topic).TopicBool("errors.deadletterqueue.group.enable")
	}
	deleted := &deletedTopics{node: n}
	groups.Namesakes, groups.Share.Kept = deleted.namesakes, deleted.kept
	n.Groups = group.NewService(rt, groups, groupTopics{n.publisher}, n.logger)
	n.lifecycle = newLifecycle(n)
	producers := txn.NewProducerIDs(n.loss.allocateProducerIDs)
	verifier := n.connectTransactions(static, producers, deleted)
	n.publisher.coordinators = map[string]coordinator{kafka.GroupMetadataTopic: n.Groups,
		kafka.TransactionStateTopic: n.Transactions,
		kafka.ShareGroupStateTopic:  n.ShareStates}
	n.Links = n.newLinks()
	n.Trash = n.newTrash()
	n.Erasures = erasure.New(erasure.Options{Runtime: rt, Trash: n.Trash, Replicas: n.Replicas, Archive: n.Archive, Controller: n.Controller,
		Cluster: coordinatorCluster{groupTopics{n.publisher}, n, rt.Loop("erasure requests")}, Image: n.Image,
		TombstoneMs: n.tombstoneMs, AfterOffset: n.publisher.afterOffset})
	n.keyChecks = keycheck.New(keycheck.Options{Runtime: rt, Replicas: n.Replicas, Controller: n.Controller,
		Cluster: n.Erasures.Cluster, Image: n.Image, AfterOffset: n.publisher.afterOffset})
	n.API = api.New(api.Options{
		Runtime: rt, Node: n.id, Image: n.imageForClients, Replicas: n.Replicas, Groups: n.Groups, Controller: n.Controller,
		ActiveController: n.activeController, Liveness: n.liveness, Raft: n.quorum, Archive: n.Archive, Links: n.Links, Erasures: n.Erasures,
		Producers: producers, Transactions: n.Transactions, Verifier: verifier, Shares: n.Shares,
		Calls:       n.serviceCalls(),
		Trash:       n.Trash,
		Introduce:   n.contacts.Introduce,
		Nodes:       nodes,
		Letters:     n.Shares.Letters,
		ShareStates: n.ShareStates,
		Layers:      n.describedConfigs, Advertised: n.o.Advertised, AfterApplied: n.publisher.afterApplied,
		Committed:       n.follower.Image,
		CommittedOffset: n.publisher.committedOffset,
		Quorum:          n.describeQuorum, Features: api.SupportedFeatures(), Serving: n.serves, Memory: n.o.Memory.Connections, Observe: n.o.Observe,
		Authorizer: n.authorizer, Admit: n.o.Admit, Audit: n.o.Audit, Registry: n.o.Registry, TokenSecret: n.o.TokenSecret,
		Telemetry: n.o.Telemetry,
		Logger:    n.logger, LogLevel: n.o.LogLevel, MetadataLost: n.loss.found.Load, Ignored: n.ignored.list,
		Agreement: n.Agreement.Health,
		Quotas: quota.NewLedger(time.Duration(static.Int("quota.window.size.seconds"))*time.Second,
			time.Duration(min(static.Int("controller.quota.window.num")*static.Int("controller.quota.window.size.seconds"), math.MaxInt32))*time.Second),
	})
	n.API.ApplyLogConfigs(n.Image())
	n.topicUse.open(n)
	n.background = newBackgroundTasks(n, static)
}

// typedCall returns Client.Call for one type of request.
func typedCall[Q kmsg.Request, R kmsg.Response](c *controller.Client) func(Q, func(R, error)) {
	return func(request Q, answered func(R, error)) {
		c.Call(request, func(response kmsg.Response, err error) {
			r, _ := response.(R)
			answered(r, err)
		})
	}
}

// Start starts the node. It calls ready once, when the node begins serving clients.
func (n *Node) Start(ready func()) {
	n.lifecycle.ready = func() {
		n.Archive.Start()
		n.Links.Start()
		ready()
	}
	n.follower.Subscribe(n.publisher.publish)
	n.peers.checkCopy(func() {
		n.run()
		if n.Clustered() {
			n.lifecycle.start() // in a single-node cluster, onLeader starts the lifecycle instead
		}
	})
}

// StartingStep describes what the node is waiting for while it starts.
func (n *Node) StartingStep() string {
	n.peers.mu.Lock()
	previous := n.peers.previous
	n.peers.mu.Unlock()
	if previous != "" {
		return "the process running this node at " + previous + " to exit"
	}
	if leader, _ := n.quorum.Leader(); leader == kafka.NoNode {
		return n.contacts.awaitedLeader()
	}
	if n.follower.Image().Offset() > n.Image().Offset() {
		return "log recovery"
	}
	return "registration with the controller"
}

func (n *Node) run() {
	n.quorum.Start()
	n.background.start()
	n.disks.start()
	n.peers.checkSeeds()
}

// Clustered reports whether the cluster has other nodes. If so, they must be able to reach this node before it is
// ready, because the nodes may need each other to start. Checking the quorum is not enough: with
// controller.quorum.voters.max=1, a node can be the quorum's only member even if there are other brokers.
func (n *Node) Clustered() bool { return !n.quorum.Alone() || n.peers.knowsOthers() }

// Leave transfers the leadership of this node's partitions and of the metadata quorum to other nodes. It calls done
// afterwards, or after a timeout. The node continues to serve until it is stopped.
func (n *Node) Leave(done func()) {
	n.lifecycle.controlledShutdown(func() { n.quorum.TransferLeadership(done) })
}

// Stop shuts the node down gracefully: it transfers leadership, completes pending requests, then syncs and closes all
// logs. It calls done with the errors that occurred, or nil.
func (n *Node) Stop(done func(error)) { n.Leave(func() { n.peers.stop(func() { n.stop(done) }) }) }

func (n *Node) stop(done func(error)) {
	n.background.stop()
	n.disks.stop()
	n.Archive.Stop()
	n.Links.Stop()
	n.Erasures.Stop()
	n.keyChecks.Stop()
	n.Trash.Stop()
	n.lifecycle.stop()
	n.directories.StopRecovery()
	n.publisher.stop(func() {
		n.publisher.resignAll("")
		n.Replicas.Close()
		n.Controller.Resign()
		n.loss.save()
		n.topicUse.stop()
		err := n.directories.Close()
		n.quorum.Close(func(closing error) { done(errors.Join(err, closing)) })
	})
}

// ClusterID returns the id of the node's cluster.
func (n *Node) ClusterID() string { return n.quorum.ClusterID() }

// ID returns the node's id.
func (n *Node) ID() kafka.NodeID { return n.id }

// Image returns the metadata that this node has applied.
func (n *Node) Image() *metadata.Image { return n.publisher.Image() }

// Directory returns the node's first log directory.
func (n *Node) Directory() *storage.Directory { return n.directories.First() }

// Directories returns all log directories.
func (n *Node) Directories() *storage.Directories { return n.directories }

func (n *Node) onLeader(epoch int32, leads bool) {
	if leads {
		n.Controller.Lead(epoch, n.quorum)
		n.lifecycle.start()
	} else {
		n.Controller.Resign()
	}
}

// directoryFailed is called when a log directory has failed. The node keeps running, unless the failed directory is the
// first one, whose disk also holds the metadata.
func (n *Node) directoryFailed(error) {
	n.Replicas.DirectoryFailed()
	if err := n.Directory().Failed(); err != nil {
		n.fail(fmt.Errorf("the data directory %s has failed: %w", n.Directory().Path(), err))
	}
}

func (n *Node) fail(err error) {
	n.failOnce.Do(func() {
		if n.o.Failed != nil {
			n.o.Failed(err)
		}
	})
}

// Quorum returns the state of the metadata quorum as this node sees it.
func (n *Node) Quorum() raft.Status { return n.quorum.Status() }

func (n *Node) describeQuorum() api.QuorumState {
	s := n.quorum.Status()
	image := n.publisher.Image()
	replicaOf := func(node kafka.NodeID, end int64, heard time.Time) api.QuorumReplica {
		r := api.QuorumReplica{Node: node, LogEnd: end, Heard: heard}
		if b := image.Broker(node); b != nil && len(b.Directories) > 0 {
			r.Directory = b.Directories[0]
		}
		return r
	}
	state := api.QuorumState{Leader: s.LeaderNode, Epoch: s.Epoch, HighWatermark: s.Committed,
		Joining: s.Joining, Displaced: s.Displaced, Outdated: outdatedNodes(image), LeftOut: image.LeftOut(), Lagging: s.Lagging}
	for _, m := range s.Members {
		if r := replicaOf(m.Node, m.End, m.Heard); m.Voter {
			state.Voters = append(state.Voters, r)
		} else {
			state.Observers = append(state.Observers, r)
		}
	}
	for _, o := range s.Observers {
		state.Observers = append(state.Observers, replicaOf(o.Node, o.End, o.At))
	}
	for _, list := range [][]api.QuorumReplica{state.Voters, state.Observers} {
		slices.SortFunc(list, func(a, b api.QuorumReplica) int { return cmp.Compare(a.Node, b.Node) })
	}
	return state
}
