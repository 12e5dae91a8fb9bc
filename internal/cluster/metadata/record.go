package metadata

import (
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Record is one change to the metadata. A record describes a result, not an operation, so replaying it involves no
// decisions. This file defines all record types but TierRecord and TrashObjects.
type Record interface {
	recordType() recordType
	encode(*encoder)
	decode(*decoder)
}

// recordType identifies a record type on disk. Numbers are never reused.
type recordType uint64

const (
	typeClusterID        recordType = 1
	typeNoOp             recordType = 2
	typeRegisterBroker   recordType = 3
	typeUnregisterBroker recordType = 4
	typeBrokerChange     recordType = 5
	typeTopic            recordType = 6
	typeRemoveTopic      recordType = 7
	typePartition        recordType = 8
	typePartitionChange  recordType = 9
	typeConfig           recordType = 10
	typeProducerIDs      recordType = 11
	typeFeatureLevel     recordType = 12
	typeUserCredential   recordType = 13
	typeLoginSecret      recordType = 14
	typeACL              recordType = 15
	typeDelegationToken  recordType = 16
	typeInvitation       recordType = 20
	typeTier             recordType = 21
	typeTrashObjects     recordType = 22
)

// ClusterID sets the cluster id. It is written once, when the cluster is created.
type ClusterID struct{ ID string }

// NoOp changes nothing except the offset of the image.
type NoOp struct{}

// RegisterBroker registers a broker, or replaces its registration when it has restarted.
type RegisterBroker struct {
	// In the log, Broker.Epoch is -1, and the actual epoch is the offset of the record's batch. In a snapshot,
	// Broker.Epoch holds the actual epoch.
	Broker Broker
}

// UnregisterBroker removes a broker.
type UnregisterBroker struct {
	ID    kafka.NodeID
	Epoch int64 // the epoch of the registration to remove; a newer registration is kept
}

// FlagChange sets or clears a flag, or leaves it as it is.
type FlagChange int8

const (
	Unchanged FlagChange = 0
	Set       FlagChange = 1
	Cleared   FlagChange = -1
)

// BrokerChange changes a registered broker's flags and directories.
type BrokerChange struct {
	ID                 kafka.NodeID
	Epoch              int64 // the epoch of the registration to change; a newer registration is not changed
	Fenced             FlagChange
	ShuttingDown       FlagChange
	Directories        []DirectoryID // nil for no change
	ExcludedFromQuorum FlagChange
	AwaitingReplicas   FlagChange
	Cordoned           FlagChange
}

// TopicRecord creates a topic without partitions.
type TopicRecord struct {
	Name string
	ID   kafka.TopicID
}

// RemoveTopic deletes a topic with its partitions and configs.
type RemoveTopic struct{ ID kafka.TopicID }

// PartitionRecord creates the next partition of a topic, or replaces an existing partition.
type PartitionRecord struct {
	Topic     kafka.TopicID
	Partition Partition
}

// PartitionChange changes some fields of a partition. It increments the partition epoch. If Leader is set, even to
// the current leader, it also increments the leader epoch.
type PartitionChange struct {
	Topic     kafka.TopicID
	Partition int32
	// A nil list leaves the field unchanged. An empty list clears the field.
	Replicas     []kafka.NodeID
	Directories  []DirectoryID
	ISR          []kafka.NodeID
	ELR          []kafka.NodeID
	LastKnownELR []kafka.NodeID
	Adding       []kafka.NodeID
	Removing     []kafka.NodeID
	Leader       *kafka.NodeID  // nil keeps the leader and the leader epoch
	Recovery     *RecoveryState // nil for no change
	Origin       Origin         // applies if Replicas is set
}

// ConfigRecord sets or removes one of a resource's configs.
type ConfigRecord struct {
	Resource Resource
	Key      string
	Value    *string // nil removes the key
}

// ProducerIDs allocates a block of producer ids. Afterwards, all ids below Next are allocated.
type ProducerIDs struct {
	Broker kafka.NodeID // the broker that gets the block; NoNode in a snapshot
	Epoch  int64        // that broker's epoch
	Next   int64
}

// FeatureLevel finalizes a feature at a level. Level 0 removes it.
type FeatureLevel struct {
	Name  string
	Level int16
}

// UserCredential sets the credential that verifies a user's password for one SCRAM mechanism. If Iterations is 0, it
// removes the credential. Nodes that do not support the UserCredentials feature cannot read this record.
type UserCredential struct {
	User       string
	Mechanism  int8 // as in auth.Mechanism
	Iterations int32
	Salt       Secret
	StoredKey  Secret
	ServerKey  Secret
}

// LoginSecret sets the random secret from which nodes derive salts for users that do not exist. This keeps clients from
// discovering which users exist. The record is written when the first user is created.
type LoginSecret struct{ Secret Secret }

// ACLRecord adds an ACL, or removes it. Nodes that do not support ACLFeature cannot read this record.
type ACLRecord struct {
	ACL     auth.ACL
	Removed bool
}

// InvitationRecord records that an invitation to a secure cluster was used or revoked. Once the invitation has expired,
// a second record with Removed set deletes this information. Nodes that do not support InvitationFeature cannot read
// this record.
type InvitationRecord struct {
	RaftID uint64 // identifies the invitation
	// Machine identifies the machine that may join: it is the hash of the machine's certificate request. It is zero
	// if the invitation was revoked.
	Machine [32]byte
	Until   int64 // when the record can be discarded, in Unix milliseconds
	Removed bool
}

// DelegationToken creates a delegation token, or changes when it expires. If End is 0, it removes the token. Nodes that do
// not support the DelegationTokens feature cannot read this record.
type DelegationToken struct {
	ID        string         // 16 bytes; clients see the result of auth.FormatTokenID
	Owner     auth.Principal // the user that the token's bearer authenticates as
	Requester auth.Principal
	Renewers  []auth.Principal
	// Issued, End and MaxEnd are in Unix milliseconds. The token expires at End. Renewals can postpone the expiry, but
	// not beyond MaxEnd.
	Issued, End, MaxEnd int64
	// Groups are those of the login in which the owner has requested the token. Nodes that do not support GroupsFeature
	// cannot read a token that has them.
	Groups auth.Groups
}

// ManagedBy reports whether a principal may renew, remove and see the token without further permissions.
func (t *DelegationToken) ManagedBy(p auth.Principal) bool {
	return t.Owner == p || t.Requester == p || slices.Contains(t.Renewers, p)
}

// Secret contains bytes that must not be printed.
type Secret string

func (Secret) String() string   { return "(hidden)" }
func (Secret) GoString() string { return "(hidden)" }

func (*ClusterID) recordType() recordType        { return typeClusterID }
func (*NoOp) recordType() recordType             { return typeNoOp }
func (*RegisterBroker) recordType() recordType   { return typeRegisterBroker }
func (*UnregisterBroker) recordType() recordType { return typeUnregisterBroker }
func (*BrokerChange) recordType() recordType     { return typeBrokerChange }
func (*TopicRecord) recordType() recordType      { return typeTopic }
func (*RemoveTopic) recordType() recordType      { return typeRemoveTopic }
func (*PartitionRecord) recordType() recordType  { return typePartition }
func (*PartitionChange) recordType() recordType  { return typePartitionChange }
func (*ConfigRecord) recordType() recordType     { return typeConfig }
func (*ProducerIDs) recordType() recordType      { return typeProducerIDs }
func (*FeatureLevel) recordType() recordType     { return typeFeatureLevel }
func (*UserCredential) recordType() recordType   { return typeUserCredential }
func (*LoginSecret) recordType() recordType      { return typeLoginSecret }
func (*ACLRecord) recordType() recordType        { return typeACL }
func (*InvitationRecord) recordType() recordType { return typeInvitation }
func (*DelegationToken) recordType() recordType  { return typeDelegationToken }
