package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// taggedRow describes something that a client asks for in a tagged field of a Kafka request.
type taggedRow struct {
	name    string
	carrier kmsg.Key
	place   tagPlace
	tag     uint32
	// The client needs these operations on the cluster, and on the topic that it names; 0 for none.
	cluster, topic auth.Operation

	// command is set if the field replaces its carrier. Otherwise the field is an option, which the carrier's handler reads.
	command commandServer
	// setting is set for an option that affects a change. It decodes the value, which the audit log has under auditField.
	setting    func([]byte) (any, error)
	auditField string

	doc string // for the reference
}

// tagPlace is the part of a request that has a tagged field.
type tagPlace string

const (
	inRequest   tagPlace = "request"
	inTopic     tagPlace = "topic"
	inPartition tagPlace = "partition"
)

// taggedTable lists all tagged fields that clients may send. docs/reference/tagged-commands.md is generated from it.
var taggedTable = []taggedRow{
	{
		name: "repair", carrier: kmsg.AlterReplicaLogDirs, place: inRequest, tag: wire.RepairTag, cluster: auth.Alter,
		command: command[wire.Repair, wire.Repaired]{handle: (*API).repair, refusal: refusedRepair, entry: repairEntry},
		doc: "Gives up the corrupt records of a replica, or the stray logs with the topic id `discard_strays`. Send it to the " +
			"node that has them. `lost` has the first and the last offset of each range. `dry_run` only finds these ranges, " +
			"and is rejected for strays.",
	},
	{
		name: "backup", carrier: kmsg.AlterReplicaLogDirs, place: inRequest, tag: wire.BackupTag, cluster: auth.Alter,
		command: command[wire.BackupCommand, wire.Outcome]{handle: (*API).controlBackup, refusal: refusedOutcome,
			entry: backupEntry},
		doc: "Controls the [backup](../operate/backup.md). Send it to any node, and repeat it with the same random `ticket` " +
			"while the answer has `again`. It has then succeeded unless the answer has `error`. Only `adopt` and `forget` " +
			"have a `dry_run`.",
	},
	{
		name: "import", carrier: kmsg.AlterReplicaLogDirs, place: inRequest, tag: wire.ImportTag,
		cluster: auth.Alter, topic: auth.Write,
		command: command[wire.Import, wire.Outcome]{handle: (*API).importBatches, refusal: refusedOutcome, entry: importEntry,
			topic: func(in wire.Import) string { return in.Topic }, recurs: true},
		doc: "Appends the record batches under tag 10003, at their own offsets, to a topic with `restore.in.progress=true`. " +
			"`from` is the offset at which the previous import ended. Send it to the partition's leader, and repeat it while " +
			"the answer has `again`.",
	},
	{
		name: "link", carrier: kmsg.AlterReplicaLogDirs, place: inRequest, tag: wire.LinkTag, cluster: auth.Alter,
		command: command[wire.LinkCommand, wire.Outcome]{handle: (*API).controlLink, refusal: refusedOutcome, entry: linkEntry},
		doc: "Controls a [link](../start/migrate.md). Send and repeat it like `backup`. A promotion that has not begun is " +
			"dropped two seconds after the last repetition. Only `promote` has a `dry_run`.",
	},
	{
		name: "placement", carrier: kmsg.AlterReplicaLogDirs, place: inRequest, tag: wire.PlacementTag, cluster: auth.Alter,
		command: command[wire.PlacementCommand, wire.Outcome]{handle: (*API).controlPlacement, refusal: refusedOutcome,
			entry: placementEntry},
		doc: "Drains `nodes`, puts them into maintenance, undoes either, or releases `topics` (all if there are none) to " +
			"[the planner](../operate/balance.md). Send it to any node, and repeat it while the answer has `again`. It does not " +
			"wait for moves, and has no dry run.",
	},
	{
		name: "layout", carrier: kmsg.AlterReplicaLogDirs, place: inRequest, tag: wire.LayoutTag, cluster: auth.Describe,
		command: command[wire.LayoutQuery, placement.Layout]{handle: (*API).describeLayout, refusal: refusedLayout},
		doc:     "Returns what the planner knows about all nodes and partitions. Send and repeat it like `placement`.",
	},
	{
		name: "trash", carrier: kmsg.AlterReplicaLogDirs, place: inRequest, tag: wire.TrashTag, cluster: auth.Alter,
		command: command[wire.TrashCommand, wire.TrashOutcome]{handle: (*API).controlTrash, refusal: refusedTrashCommand, entry: trashEntry},
		doc: "Restores an entry of [the trash](../operate/trash.md), or empties it. Send and repeat it like `backup`. A restore " +
			"continues without you. `replace` also needs Delete on the topic that has the name.",
	},
	{
		name: "list trash", carrier: kmsg.DescribeLogDirs, place: inRequest, tag: wire.ListTrashTag,
		command: command[wire.TrashQuery, wire.TrashList]{handle: (*API).listTrash, refusal: refusedTrashList},
		doc: "Lists the entries of the trash, and says whether it would keep the records of `topics`. Send it to any node, and " +
			"repeat it while the answer has `again`. It leaves out the topics that you may not describe.",
	},
	{
		name: "delete for good", carrier: kmsg.DeleteTopics, place: inRequest, tag: wire.PermanentTag, topic: auth.Delete,
		auditField: permanentField,
		doc:        "The value is `true`. The trash does not keep the topics.",
	},
	{
		name: "trim for good", carrier: kmsg.DeleteRecords, place: inRequest, tag: wire.PermanentTag, topic: auth.Delete,
		auditField: permanentField,
		doc:        "The value is `true`. The trash does not keep the records.",
	},
	{
		name: "erase", carrier: kmsg.DeleteRecords, place: inRequest, tag: wire.EraseTag, topic: auth.Delete,
		command: command[wire.Erase, wire.Erased]{handle: (*API).erase, refusal: refusedErasure, entry: erasureEntry,
			topic: func(e wire.Erase) string { return e.Topic }},
		doc: "[Erases](../operate/erase.md) a key from all partitions of a topic. Send it to any node, and repeat it with the " +
			"same random `ticket` until the answer is `done` or `refused`. Once it is `recorded`, it continues without you.",
	},
	{
		name: "erase before", carrier: kmsg.DeleteRecords, place: inRequest, tag: wire.EraseBeforeTag, topic: auth.Delete,
		command: command[wire.EraseBefore, wire.Erased]{handle: (*API).eraseBefore, refusal: refusedErasure, entry: erasureBeforeEntry,
			topic: func(e wire.EraseBefore) string { return e.Topic }},
		doc: "Repeats an erasure in a copy of its topic. `tombstones` has the offset of the key's tombstone by partition. The " +
			"key's earlier records go at once, and the tombstones at `until_ms`. Send and repeat it like `erase`.",
	},
	{
		name: "list erasures", carrier: kmsg.DescribeProducers, place: inRequest, tag: wire.ErasuresTag,
		command: command[wire.ErasureQuery, wire.ErasureList]{handle: (*API).listErasures, refusal: refusedList},
		doc: "Lists up to 1,000 erasures whose tombstones are left, in the form of `erase before`. `after` has each topic, with " +
			"the last `ticket` that you have, or 0. Send it to any node. It needs Read on each topic.",
	},
	{
		name: "read key", carrier: kmsg.DescribeProducers, place: inRequest, tag: wire.KeyTag, topic: auth.Read,
		command: command[wire.KeyQuery, wire.KeyPage]{handle: (*API).readKey, refusal: refusedPage,
			topic: func(q wire.KeyQuery) string { return q.Topic }},
		doc: "Reads a key's committed records in a topic with `key.index.enable=true`. Send it to the leader of the partition " +
			"that the Java producer chooses for the key. The response has one uncompressed batch under tag 10001. `code` is " +
			"a Kafka error code, and `version` the offset of the key's last record. Unless `next` is -1, continue `from` there. " +
			"From `whole_from` on, the partition has lost no record.",
	},
	{
		name: "usage", carrier: kmsg.DescribeLogDirs, place: inRequest, tag: wire.UsageTag, cluster: auth.Describe,
		command: command[wire.UsageQuery, wire.UsageReport]{handle: (*API).measureUsage, refusal: refusedUsage},
		doc: "Measures [the traffic of the node's clients](../operate/top.md), and answers after `for_ms`. Send it to each " +
			"node. `rest` is the traffic that is in no row, and `slack` the most that one key has in it, in the measure " +
			"`sort`. Topics that you may not describe are named `(hidden)`. A denial sets the carrier's error code.",
	},
	{
		name: "topic use", carrier: kmsg.DescribeLogDirs, place: inRequest, tag: wire.TopicUseTag,
		command: command[wire.TopicUseQuery, wire.TopicUseReport]{handle: (*API).describeTopicUse, refusal: refusedTopicUse},
		doc: "Says who has used `topics` (all if there are none) on the node, and when. Send it to each node. An age of -1 means " +
			"that no use is known. A topic is unused for the shortest `quiet_ms` of the nodes that have not `joined` since. It " +
			"leaves out the topics and groups that you may not describe. `clients` needs Describe on the cluster.",
	},
	{
		name: "diagnostics", carrier: kmsg.DescribeLogDirs, place: inRequest, tag: wire.DiagnosticsTag, cluster: auth.Alter,
		command: command[wire.DiagnosticsQuery, wire.Diagnostics]{handle: (*API).collectDiagnostics, refusal: refusedDiagnostics},
		doc: "Returns one of the node's files for [a bug report](../operate/troubleshooting.md#report-a-bug). `cpu` takes " +
			"1 to 60 `seconds`. Profiles need a login or a loopback address. A denial sets the carrier's error code.",
	},
	{
		name: "whoami", carrier: kmsg.DescribeLogDirs, place: inRequest, tag: wire.WhoAmITag,
		command: command[wire.WhoAmI, wire.Caller]{handle: (*API).describeCaller, refusal: refusedCaller},
		doc: "Returns your principal, [your groups](../secure/acls.md#groups), and the roles of both. `groups_state` is " +
			"`listed`, `unknown`, or `none` if groups do not count for your login. Send it to any node. " +
			"With `losses`, it adds that node's [warnings about your own clients](problems.md#records-that-do-not-arrive). " +
			"With `http`, it adds that node's HTTP port, which is how [commands find it](command-rules.md#http-addresses).",
	},
	{
		name: "restored from", carrier: kmsg.CreateTopics, place: inTopic, tag: wire.RestoredFromTag, topic: auth.Create,
		setting: decodeRestoreSource, auditField: restoredFrom,
		doc: "Tells the audit log what the topic is restored from. The value is a JSON object with the `topic` in the backup, " +
			"and its `time` in RFC 3339.",
	},
	{
		name: "adopt topic", carrier: kmsg.CreateTopics, place: inTopic, tag: wire.AdoptTag,
		cluster: auth.Alter, topic: auth.Create, // it shows the records under any name
		setting: decodeSetting[string], auditField: "TopicID",
		doc: "Creates the topic from stray logs. The value is their topic id, as a JSON string.",
	},
	{
		name: "adopt epoch", carrier: kmsg.CreateTopics, place: inTopic, tag: wire.AdoptEpochTag, topic: auth.Create,
		setting: decodeSetting[int32], auditField: "LeaderEpoch",
		doc: "Goes with `adopt topic`. The value is the first leader epoch, as a JSON number, at least 1000 above those of " +
			"the logs. The first replica of each partition must have its newest log.",
	},
	{
		name: "adopt partitions", carrier: kmsg.CreatePartitions, place: inTopic, tag: wire.AdoptEpochTag, topic: auth.Alter,
		setting: decodeSetting[int32], auditField: "LeaderEpoch",
		doc: "Creates the partitions from stray logs of the same topic. The value is like that of `adopt epoch`. It also needs " +
			"Alter on the cluster if the topic has a key index, or if the number of partitions breaks the topic policy.",
	},
	{
		name: "reason", carrier: kmsg.AlterPartitionAssignments, place: inRequest, tag: wire.ReasonTag, cluster: auth.Alter,
		doc: "The value is a JSON string, the [reason](../operate/balance.md#automatic-rebalancing) for which the planner has " +
			"chosen the replicas. Without a known one, they count as a user's choice.",
	},
	{
		name: "health", carrier: kmsg.DescribeLogDirs, place: inRequest, tag: wire.HealthTag, cluster: auth.Describe,
		doc: "The value is `true`. The answer is a [Health](#health-object): what is wrong with the node's data.",
	},
	{
		name: "connectors", carrier: kmsg.DescribeLogDirs, place: inRequest, tag: wire.ConnectorsTag, cluster: auth.Describe,
		doc: "The value is `true`. The answer has the states of the connectors as JSON. It is absent if the node does not " +
			"know them.",
	},
	{
		name: "count", carrier: kmsg.ListOffsets, place: inPartition, tag: wire.CountTag, topic: auth.Describe,
		doc: "Counts records. The value has two unsigned varints for each range: its first offset, and the one after its " +
			"last. The partition in the response also has two for each range: the count, and 0 unless that is only an upper " +
			"bound. A node counts up to 5,000 ranges for a request.",
	},
	{
		name: "stored batches", carrier: kmsg.Fetch, place: inRequest, tag: wire.StoredTag,
		cluster: auth.Describe, topic: auth.Read,
		doc: "The value is `true`. The response has the batches as they are stored, including delayed ones. Only topics that " +
			"hide records from consumers need the permission on the cluster.",
	},
	{
		name: "inspect", carrier: kmsg.Fetch, place: inRequest, tag: wire.InspectTag, topic: auth.Read,
		doc: "The value is `true`. The fetch does not count as a use of its topics.",
	},
	{
		name: "stored batches probe", carrier: kmsg.ListGroups, place: inRequest, tag: wire.StoredTag,
		doc: "The value is `true`. A node that supports `stored batches` answers `true`.",
	},
}
