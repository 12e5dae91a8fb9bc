// Package metadata contains the cluster's metadata: topics, partitions, brokers, configs and features.
//
// The controller writes every change as a record to the metadata log. Each node replays the log and so arrives at the
// same Image. A Delta builds the next image from the current one, and reports what has changed.
//
// An image never changes, so any goroutine may read it without a lock. The cost of a change depends on the size of the
// change, not on the size of the cluster. Decoding invalid bytes returns an error and never panics.
//
// This package makes no decisions. The controller checks records before it writes them. If a record makes no sense, for
// example because it changes a partition that does not exist, replaying it has no effect.
package metadata

import (
	"encoding/binary"
	"slices"
	"strconv"
	"sync"

	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Image is the cluster's metadata as of one batch of the metadata log.
//
// An image consists of copy-on-write B-trees, so consecutive images share all tree nodes that have not changed.
type Image struct {
	offset      int64
	clusterID   string
	producerIDs int64 // the first producer id that has not been allocated
	loginSecret Secret

	topics   tree[*Topic]
	ids      tree[*Topic]   // by the 16 bytes of the id
	brokers  tree[*Broker]  // by brokerKey
	configs  tree[*Configs] // by Resource.key
	features tree[int16]
	users    tree[[]*UserCredential] // by user name; the credentials are sorted by mechanism
	acls     tree[*auth.ACL]         // by aclKey
	tokens   tree[*DelegationToken]  // by id

	aclVersion int64      // see ACLVersion
	aclChange  *aclChange // the newest change to the ACLs

	quotaVersion  int64 // see QuotaVersion
	quotaEntities int

	invitations tree[*InvitationRecord] // used or revoked invitations, by raft id

	deleted deletedTopics
	tiers   tiers

	// These hold the decoded documents among the configs.
	archive     Archive
	bucketEpoch BucketEpoch
	links       links
	erasures    erasures
	keyChecks   tree[KeyCheck] // by the 16 bytes of the topic id
	rotation    Rotation
	removals    tree[Removal] // by node id
	intents     tree[Intent]  // by node id
	trash       trash

	partitions int // in all topics

	copyMu sync.Mutex // held while Delta copies the trees, because copying a tree also modifies the original
}

// Empty returns the image before the first record.
func Empty() *Image { return &Image{offset: -1} }

// Offset returns the offset of the last batch in the image, or -1 for the empty image.
func (i *Image) Offset() int64 { return i.offset }

// ClusterID returns the cluster id, as clients see it.
func (i *Image) ClusterID() string { return i.clusterID }

// NextProducerID returns the first producer id that has not been allocated.
func (i *Image) NextProducerID() int64 { return i.producerIDs }

// Topic returns a topic by name, or nil.
func (i *Image) Topic(name string) *Topic {
	t, _ := lookUp(&i.topics, name)
	return t
}

// TopicByID returns a topic by id, or nil.
func (i *Image) TopicByID(id kafka.TopicID) *Topic {
	t, _ := lookUp(&i.ids, string(id[:]))
	return t
}

// Partition returns a partition of a topic, or nil.
func (i *Image) Partition(topic string, partition int32) *Partition {
	return i.Topic(topic).Partition(partition)
}

// Topics calls visit for each topic in name order, until visit returns false.
func (i *Image) Topics(visit func(*Topic) bool) {
	scan(&i.topics, func(_ string, t *Topic) bool { return visit(t) })
}

// TopicsFrom is like Topics but starts at the first topic whose name is not less than name.
func (i *Image) TopicsFrom(name string, visit func(*Topic) bool) {
	ascend(&i.topics, name, func(_ string, t *Topic) bool { return visit(t) })
}

// TopicCount returns the number of topics in the cluster.
func (i *Image) TopicCount() int { return length(&i.topics) }

// PartitionCount returns the number of partitions in the cluster.
func (i *Image) PartitionCount() int { return i.partitions }

// Broker returns a registered broker, fenced or not, or nil.
func (i *Image) Broker(id kafka.NodeID) *Broker {
	key := brokerKey(id)
	b, _ := lookUp(&i.brokers, string(key[:]))
	return b
}

// brokerKey returns bytes that sort as the ids do.
func brokerKey(id kafka.NodeID) (key [4]byte) {
	binary.BigEndian.PutUint32(key[:], uint32(id)^1<<31)
	return key
}

// BrokerCount returns the number of registered brokers.
func (i *Image) BrokerCount() int { return length(&i.brokers) }

// Brokers calls visit for each registered broker, fenced or not, in id order, until visit returns false.
func (i *Image) Brokers(visit func(*Broker) bool) {
	scan(&i.brokers, func(_ string, b *Broker) bool { return visit(b) })
}

// Configs returns the configs that are set for a resource. The result is never nil.
func (i *Image) Configs(kind ResourceType, name string) *Configs {
	if c, ok := lookUp(&i.configs, (Resource{kind, name}).key()); ok {
		return c
	}
	return &noConfigs
}

// Config returns the value of one key, if it is set for a resource.
func (i *Image) Config(kind ResourceType, name, key string) (value string, ok bool) {
	return i.Configs(kind, name).Get(key)
}

// ConfiguredResources calls visit for each resource of the given type that has configs, in name order, until
// visit returns false.
func (i *Image) ConfiguredResources(kind ResourceType, visit func(name string, c *Configs) bool) {
	ascend(&i.configs, (Resource{kind, ""}).key(), func(key string, c *Configs) bool {
		r := resourceOfKey(key)
		return r.Type == kind && visit(r.Name, c)
	})
}

// Feature returns the finalized level of a feature, or 0.
func (i *Image) Feature(name string) int16 {
	level, _ := lookUp(&i.features, name)
	return level
}

// Features calls visit for each finalized feature in name order, until visit returns false.
func (i *Image) Features(visit func(name string, level int16) bool) { scan(&i.features, visit) }

// UserCredentials is the feature that a broker advertises if it can read UserCredential and LoginSecret records. The
// feature has only level 0, and it need not be finalized: the controller writes these records as soon as all brokers
// support the feature.
const UserCredentials = "user.credentials"

// Credentials returns the credentials of a user, sorted by mechanism. It returns nil if the user does not exist.
func (i *Image) Credentials(user string) []*UserCredential {
	c, _ := lookUp(&i.users, user)
	return c
}

// Users calls visit for each user with credentials, in name order, until visit returns false.
func (i *Image) Users(visit func(name string, credentials []*UserCredential) bool) {
	scan(&i.users, visit)
}

// UserCount returns the number of users.
func (i *Image) UserCount() int { return length(&i.users) }

// CredentialsAt returns the credentials of the user at the given index, in name order. The index must be less than
// UserCount.
func (i *Image) CredentialsAt(index int) []*UserCredential {
	return valueAt(&i.users, index)
}

// LoginSecret returns the secret from which nodes derive salts for users that do not exist. It is empty if there has
// never been a user.
func (i *Image) LoginSecret() Secret { return i.loginSecret }

// ACLFeature is the feature that a broker advertises if it can read ACL records. Like UserCredentials, it has only
// level 0.
const ACLFeature = "acls"

// ACLs calls visit for each ACL, until visit returns false. ACLs with the same resource pattern are adjacent.
func (i *Image) ACLs(visit func(*auth.ACL) bool) {
	scan(&i.acls, func(_ string, a *auth.ACL) bool { return visit(a) })
}

// HasACL reports whether an ACL exists.
func (i *Image) HasACL(a *auth.ACL) bool {
	_, ok := lookUp(&i.acls, aclKey(a))
	return ok
}

// ACLCount returns the number of ACLs.
func (i *Image) ACLCount() int { return length(&i.acls) }

// ACLVersion returns a number that changes whenever ACLs or role memberships change. Two images of a cluster with the
// same number have the same ACLs and role memberships.
func (i *Image) ACLVersion() int64 { return i.aclVersion }

// InvitationFeature is the feature that a broker advertises if it can read invitation records. Like UserCredentials, it
// has only level 0.
const InvitationFeature = "invitations"

// Invitation returns the record for an invitation, or nil if the invitation has been neither used nor revoked.
func (i *Image) Invitation(raftID uint64) *InvitationRecord {
	r, _ := lookUp(&i.invitations, strconv.FormatUint(raftID, 10))
	return r
}

// Invitations calls visit for each invitation that was used or revoked, until visit returns false.
func (i *Image) Invitations(visit func(*InvitationRecord) bool) {
	scan(&i.invitations, func(_ string, r *InvitationRecord) bool { return visit(r) })
}

// aclChange is a change to the ACLs or to the members of a role.
type aclChange struct {
	auth.Change
	version int64      // the ACLVersion after this change
	before  *aclChange // the previous change; nil if it was discarded
	known   int        // the number of changes in this list
}

// maxACLChanges is the number of changes that an image retains. When the limit is exceeded, the image discards all but
// the newest change. A single controller batch always stays below the limit.
const maxACLChanges = 1 << 14

// RoleFeature is the feature that a broker advertises if it supports roles. Like UserCredentials, it has only level 0.
const RoleFeature = "roles"

// Memberships calls visit for each member of each role. The members are the keys of the role's configs.
func (i *Image) Memberships(visit func(auth.Membership)) {
	i.ConfiguredResources(RoleResource, func(role string, c *Configs) bool {
		for key := range c.All {
			if member, err := auth.ParsePrincipal(key); err == nil {
				visit(auth.Membership{Role: role, Member: member})
			}
		}
		return true
	})
}

func (i *Image) changedACL(offset int64, c auth.Change) {
	last := i.aclChange
	next := &aclChange{Change: c, version: max(offset, 1), before: last, known: 1}
	if last != nil {
		next.known = last.known + 1
	}
	if next.known > maxACLChanges {
		next.before, next.known = nil, 1
	}
	i.aclVersion, i.aclChange = next.version, next
}

// ACLChanges returns the changes made since the given ACLVersion. ok is false if the image no longer retains all of
// them.
func (i *Image) ACLChanges(version int64) (changes []auth.Change, ok bool) {
	c := i.aclChange
	for ; c != nil && c.version > version; c = c.before {
		changes = append(changes, c.Change)
	}
	slices.Reverse(changes)
	return changes, c != nil && c.version == version
}

// QuotaFeature is the feature that a broker advertises if it enforces client quotas. Like UserCredentials, it has only
// level 0.
const QuotaFeature = "client.quotas"

// TimedFeature is the feature that a broker advertises if it supports timed delivery. Like UserCredentials, it has only
// level 0.
const TimedFeature = "timed.delivery"

// ELRFeature is Kafka's feature for eligible leader replicas (KIP-966). Clients see and change it, but the metadata
// holds its opposite, NoELRFeature: clusters have always had eligible leader replicas without a finalized level.
const (
	ELRFeature   = "eligible.leader.replicas.version"
	NoELRFeature = "eligible.leader.replicas.disabled"
)

// ELRLevel returns the level of ELRFeature.
func (i *Image) ELRLevel() int16 { return 1 - i.Feature(NoELRFeature) }

// QuotaVersion returns a number that changes whenever client quotas change. It is 0 only if there are no quotas.
func (i *Image) QuotaVersion() int64 { return i.quotaVersion }

// QuotaEntityCount returns the number of entities that have client quotas.
func (i *Image) QuotaEntityCount() int { return i.quotaEntities }

// DelegationTokens is the feature that a broker advertises if it can read delegation token records. Like
// UserCredentials, it has only level 0.
const DelegationTokens = "delegation.tokens"

// Token returns a delegation token by id, or nil.
func (i *Image) Token(id string) *DelegationToken {
	t, _ := lookUp(&i.tokens, id)
	return t
}

// Tokens calls visit for each delegation token in id order, until visit returns false.
func (i *Image) Tokens(visit func(*DelegationToken) bool) {
	scan(&i.tokens, func(_ string, t *DelegationToken) bool { return visit(t) })
}

// TokenCount returns the number of delegation tokens.
func (i *Image) TokenCount() int { return length(&i.tokens) }

func aclKey(a *auth.ACL) string {
	var e encoder
	e.acl(a)
	return string(e.bytes)
}

// Topic is a topic in an image. Like everything that an image refers to, it must not be modified.
type Topic struct {
	Name       string
	ID         kafka.TopicID
	Partitions []*Partition // the index is the partition number
}

// Partition returns a partition by number, or nil. It also returns nil if t is nil.
func (t *Topic) Partition(number int32) *Partition {
	if t == nil || number < 0 || int(number) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[number]
}

// RecoveryState is Recovering after an unclean leader election, until the new leader has confirmed its ISR (KIP-704).
type RecoveryState int8

const (
	Recovered  RecoveryState = 0
	Recovering RecoveryState = 1
)

// DirectoryID identifies a log directory (KIP-858).
type DirectoryID [16]byte

var (
	DirectoryUnassigned = DirectoryID{}
	DirectoryLost       = DirectoryID{15: 1}
	DirectoryMigrating  = DirectoryID{15: 2}
)

// Partition is the state of a partition.
//
// ISR, ELR, Adding and Removing are subsets of Replicas. ISR and ELR are disjoint. Leader is in ISR, or NoNode.
// Epochs never decrease, and every change increments PartitionEpoch.
type Partition struct {
	Number         int32
	Replicas       []kafka.NodeID // the first is the preferred leader
	Directories    []DirectoryID  // parallel to Replicas
	ISR            []kafka.NodeID
	ELR            []kafka.NodeID // eligible leader replicas (KIP-966)
	LastKnownELR   []kafka.NodeID
	Adding         []kafka.NodeID // replicas that the current reassignment adds (KIP-455)
	Removing       []kafka.NodeID // replicas that the current reassignment removes
	Leader         kafka.NodeID
	LeaderEpoch    int32
	PartitionEpoch int32
	Recovery       RecoveryState
	Origin         Origin
}

// Origin says how a partition has come by its replicas. Older versions skip it, and so make it zero.
type Origin struct {
	Owner  placement.Owner
	Reason placement.Reason // of the current reassignment
}

// Reassigning reports whether a reassignment is in progress.
func (p *Partition) Reassigning() bool { return len(p.Adding)+len(p.Removing) > 0 }

// Endpoint is the address of a broker for one listener.
type Endpoint struct {
	Listener string
	Protocol int16 // Kafka's SecurityProtocol: 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL
	Host     string
	Port     uint16
}

// FeatureRange is the range of levels that a broker supports for a feature.
type FeatureRange struct {
	Name     string
	Min, Max int16
}

// Broker is a registered broker.
type Broker struct {
	ID kafka.NodeID
	// Epoch is the offset of the registration in the metadata log, so it identifies one broker process.
	Epoch int64
	// BootSequence counts how many times the broker has started with its data directory. The controller rejects a
	// registration with a lower value, because that means a newer process has already registered.
	BootSequence uint64
	Incarnation  [16]byte // random for each process
	Endpoints    []Endpoint
	Rack         string // empty for none
	Directories  []DirectoryID
	Features     []FeatureRange
	// Fenced brokers do not lead partitions and are not in any ISR. A newly registered broker is fenced until it has
	// applied the metadata up to its own registration record. The controller also fences brokers that stop or seem to
	// have failed.
	Fenced bool
	// ShuttingDown brokers have started a controlled shutdown. Like fenced brokers, they do not lead partitions and are
	// not in any ISR.
	ShuttingDown bool
	// RaftID is the broker's id in the metadata quorum, which is chosen at random for each metadata directory. It is
	// 0 if the broker has not sent one.
	RaftID uint64
	// ExcludedFromQuorum brokers cannot be voters, because an operator has removed them from the metadata quorum.
	ExcludedFromQuorum bool
	// AwaitingReplicas brokers have joined a cluster that already had partitions. The controller has not yet moved
	// their share of the replicas to them.
	AwaitingReplicas bool
	// Cordoned brokers get no new replicas, because all their log directories are cordoned (KIP-1066).
	Cordoned bool
}

// Active reports whether the broker can lead partitions: it is registered, not fenced, and not shutting down.
func (b *Broker) Active() bool { return b != nil && !b.Fenced && !b.ShuttingDown }

// UsesTLS reports whether the broker has a TLS listener.
func (b *Broker) UsesTLS() bool {
	return slices.ContainsFunc(b.Endpoints, func(e Endpoint) bool { return e.Protocol == 1 || e.Protocol == 3 })
}

// Endpoint returns the broker's address for a listener.
func (b *Broker) Endpoint(listener string) (Endpoint, bool) {
	for _, e := range b.Endpoints {
		if e.Listener == listener {
			return e, true
		}
	}
	return Endpoint{}, false
}
