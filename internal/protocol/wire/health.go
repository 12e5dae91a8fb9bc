package wire

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka's protocol cannot say why a replica is offline, and has no request that repairs one. Gregor adds both as tagged
// fields, which other brokers and older nodes ignore. Their values are JSON.
const (
	// HealthTag in a DescribeLogDirs request asks for a Health, which the response has under the same tag.
	HealthTag = 10_000
	// RepairTag in an AlterReplicaLogDirs request holds a Repair. The response has a Repaired under the same tag.
	RepairTag = 10_000
	// AdoptTag in a topic of a CreateTopics request holds the id for the topic, as in StrayLog.
	AdoptTag = 10_000
	// AdoptEpochTag in a topic of a CreateTopics or CreatePartitions request holds the first leader epoch of the new
	// partitions, which is at least AdoptEpochStep above those of the strays that they adopt.
	AdoptEpochTag = 10_001
	// LeaderEpochTag in a partition of an AssignReplicasToDirs request holds the lowest leader epoch that the broker can
	// use.
	LeaderEpochTag = 10_000
)

// AdoptEpochStep lets a node tell a partition that adopts strays from an ordinary new partition with the same number.
const AdoptEpochStep = 1000

// SetTag stores a value in a tagged field.
func SetTag(tags *kmsg.Tags, key uint32, value any) {
	data, _ := json.Marshal(value) // the types in this file are always valid
	tags.Set(key, data)
}

// Tag decodes a tagged field, and reports whether it is there and valid.
func Tag(tags *kmsg.Tags, key uint32, into any) (ok bool) {
	tags.Each(func(k uint32, data []byte) {
		if k == key {
			ok = json.Unmarshal(data, into) == nil
		}
	})
	return ok
}

// Health is what is wrong with the data on one node.
type Health struct {
	Faults []ReplicaFault `json:"faults,omitempty"`
	Strays []StrayLog     `json:"strays,omitempty"`
	// MetadataLost is set if the node has seen newer metadata than the cluster had when the node started.
	MetadataLost bool `json:"metadata_lost,omitempty"`
	// Ignored lists the settings that have no effect on the node although a user would expect one.
	Ignored []IgnoredSetting `json:"ignored,omitempty"`
	// Bucket is nil if the node has none. Backup is nil unless the cluster has had a backup, or was restored from one.
	Bucket *BucketHealth `json:"bucket,omitempty"`
	Backup *BackupStatus `json:"backup,omitempty"`
	// Links is set only by the active controller's node.
	Links []LinkStatus `json:"links,omitempty"`
	Keys  *KeyHealth   `json:"keys,omitempty"`
	// Intents lists the nodes that are drained or in maintenance, with only those fields. Unlike Balance, every node reports it.
	Intents []NodeBalance `json:"intents,omitempty"`
	// StalledRestores is set only by the active controller's node.
	StalledRestores []StalledRestore `json:"stalled_restores,omitempty"`
	// OldClients lists the clients that the node has recently refused for their age.
	OldClients []OldClient `json:"old_clients,omitempty"`
	// Losses lists the clients whose records do not arrive, for the topics that the caller may describe.
	Losses []Loss `json:"losses,omitempty"`
	// Duplicates counts the batches that the node has dropped as retries since it started.
	Duplicates int64 `json:"duplicates,omitempty"`
	// Balance is set only by the active controller's node.
	Balance *BalanceStatus `json:"balance,omitempty"`
	// Certificates is nil if the node is too old to report them.
	Certificates *CertificateHealth `json:"certificates,omitempty"`
	// Agreement is nil if the node is too old to report it.
	Agreement *Agreement `json:"agreement,omitempty"`
	// Hung lists the node's hung disks. The active controller's node adds those of the others. While a call on the node is
	// overdue, it leaves out what it cannot tell without its disks, such as Faults.
	Hung []HungDisk `json:"hung,omitempty"`
	// Saturated lists the node's disks that limit its producers.
	Saturated []SaturatedDisk `json:"saturated,omitempty"`
	// Sent is nil if the node is too old to report it.
	Sent *RackTraffic `json:"sent,omitempty"`
	// Problems are those of the process around the node, such as a service that it cannot reach.
	Problems []HostProblem `json:"problems,omitempty"`
	// Limits lists what can run out as the cluster grows.
	Limits []Limit `json:"limits,omitempty"`
}

// HostProblem is a problem that a node describes itself, because no other node's view is needed to judge it.
type HostProblem struct {
	Kind     string `json:"kind"`           // such as issuer_keys
	Name     string `json:"name,omitempty"` // tells apart a node's problems of one kind
	Critical bool   `json:"critical,omitempty"`
	// State and Detail follow "Node 1" in a sentence without a full stop.
	State  string `json:"state"`
	Detail string `json:"detail,omitempty"`
	// Cause and Remedy are full sentences.
	Cause  string `json:"cause"`
	Remedy string `json:"remedy"`
}

// SaturatedDisk is a log directory whose disk has been at its limit for the last WindowMs.
type SaturatedDisk struct {
	Directory string `json:"directory"`
	WindowMs  int64  `json:"window_ms"`
	// BytesPerSecond counts the records that became durable, and not their copies in the journal.
	BytesPerSecond int64 `json:"bytes_per_second"`
	// JournaledPercent is the share of those records that is written twice.
	JournaledPercent int `json:"journaled_percent,omitempty"`
	// SavedPercent is the share of the second copy that the journal's compression has saved.
	SavedPercent int `json:"saved_percent,omitempty"`
	// SyncMicros is how long a sync took on average. UsualMicros is how long a small one takes otherwise, or 0 if unknown.
	SyncMicros  int64 `json:"sync_micros"`
	UsualMicros int64 `json:"usual_micros,omitempty"`
}

// HungDisk is a log directory in which a call has exceeded log.dir.hang.timeout.ms.
type HungDisk struct {
	Node      int32  `json:"node"`
	Directory string `json:"directory"`
	// WaitedMs is how long the call has been running. It is 0 once the disk answers again, and has to show that this lasts.
	WaitedMs int64 `json:"waited_ms,omitempty"`
	// Fenced is set if the controller has taken the node out of service.
	Fenced bool `json:"fenced,omitempty"`
}

// CertificateHealth says when a node's certificates expire, in Unix milliseconds. A time is 0 if there is no such certificate.
type CertificateHealth struct {
	// ExpiresMs is the earliest end among the listeners' certificates, without the cluster's own authority.
	ExpiresMs int64 `json:"expires_ms,omitempty"`
	// AuthorityExpiresMs is the end of the cluster's own authority that has issued the node's certificate.
	AuthorityExpiresMs int64 `json:"authority_expires_ms,omitempty"`
	// Rotating is set while the node trusts an old and a new authority, and Leaked if strangers have the old one's key.
	Rotating bool `json:"rotating,omitempty"`
	Leaked   bool `json:"leaked,omitempty"`
}

// OldClient is a client that has sent a request version or a message format that is too old.
type OldClient struct {
	ID   string `json:"id"` // chosen by the client, so it may contain control characters
	Host string `json:"host"`
	Sent string `json:"sent"` // such as "Fetch version 3" or "message format v1"
}

// IgnoredSetting is a config that a node ignores, or the hosts of ACLs that never match. It holds no config value.
type IgnoredSetting struct {
	Scope SettingScope `json:"scope"`
	Key   string       `json:"key"`
	// Count is the number of topics, groups or ACLs with the setting. Names are the first of these topics or groups, or
	// the first hosts.
	Count       int      `json:"count"`
	Names       []string `json:"names,omitempty"`
	Consequence string   `json:"consequence"` // a sentence without a capital and a full stop
}

// SettingScope says where a setting was made.
type SettingScope string

const (
	AtStart      SettingScope = "start"
	OfBroker     SettingScope = "broker"
	OfAllBrokers SettingScope = "broker-defaults"
	OfTopics     SettingScope = "topic"
	OfGroups     SettingScope = "group"
	OfACLs       SettingScope = "acl"
)

// FaultKind says how a replica is affected.
type FaultKind string

const (
	Damaged  FaultKind = "damaged"  // it is offline, because records are missing or wrong
	Flawed   FaultKind = "flawed"   // it works, but some offsets cannot be read
	Cut      FaultKind = "cut"      // it works, but recovery has removed records that may have been acknowledged
	Unopened FaultKind = "unopened" // it is offline, because its log cannot be opened at present
)

// ReplicaFault is a replica that is offline or has lost records.
type ReplicaFault struct {
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
	Kind      FaultKind `json:"kind"`
	Reason    string    `json:"reason"`
	// OnlyCopy is set if no other replica is known to have all committed records.
	OnlyCopy bool `json:"only_copy"`
	// CaseCollision is set if the replica is Unopened because its disk ignores case, and another topic has its directory.
	CaseCollision bool `json:"case_collision,omitempty"`
}

// Offline reports whether the replica serves no requests.
func (f ReplicaFault) Offline() bool { return f.Kind == Damaged || f.Kind == Unopened }

// StrayLog is a log that a node has set aside, because the metadata does not know it.
type StrayLog struct {
	Topic       string `json:"topic"`
	TopicID     string `json:"topic_id"`
	Partition   int32  `json:"partition"`
	Start       int64  `json:"start"`
	End         int64  `json:"end"`
	LeaderEpoch int32  `json:"leader_epoch"`
	LastEpoch   int32  `json:"last_epoch"` // that of the last record
	Size        int64  `json:"size"`
	// Replaced is set for the old log of a damaged replica, which the node deletes once the new one is in sync.
	Replaced bool `json:"replaced,omitempty"`
}

// Repair asks a node to give up data: the damaged records of a replica, or the strays of a topic.
type Repair struct {
	Topic     string `json:"topic,omitempty"`
	Partition int32  `json:"partition,omitempty"`
	DryRun    bool   `json:"dry_run,omitempty"`
	// DiscardStrays is a topic id, as in StrayLog. If it is set, the other fields are not used.
	DiscardStrays string `json:"discard_strays,omitempty"`
}

// Repaired is the result of a Repair.
type Repaired struct {
	Error string `json:"error,omitempty"`
	// Lost lists the first and the last offset of each range of lost records.
	Lost [][2]int64 `json:"lost,omitempty"`
	// Note describes a loss whose offsets are not known.
	Note string `json:"note,omitempty"`
}
