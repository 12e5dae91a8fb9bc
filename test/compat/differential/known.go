package main

import (
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// known lists the deliberate differences between Gregor and Kafka. pattern matches the signature of a difference, a
// one-line summary that looks like this:
//
//	API field: Kafka's value -> Gregor's value
//
// reason explains the difference. docs/reference/protocol.md lists the reasons without the signatures, so each reason must also
// say what differs.
var known = []struct {
	pattern *regexp.Regexp
	reason  string
	when    func(kmsg.Request) bool // nil for all requests
}{
	{regexp.MustCompile(`^ApiVersions (SupportedFeatures|FinalizedFeatures) \[kraft\.version\]: present -> missing$`), "Gregor lacks the feature kraft.version, because its metadata quorum does not use KRaft.", nil},
	{regexp.MustCompile(`^ApiVersions ApiKeys\.MinVersion \[(2|8|19|20|32|35)\]: [12] -> [01]$`),
		"Gregor serves some versions that Kafka 4.0 has removed, because old clients need them.", nil},
	{regexp.MustCompile(`^ApiVersions ApiKeys \[(38|39|40|41)\]: present -> missing$`),
		"Gregor lists the delegation token APIs only if the node has a secret for them. Kafka always lists them.", nil},
	{regexp.MustCompile(`^ApiVersions SupportedFeatures \[(acls|user\.credentials|delegation\.tokens|invitations|roles|client\.quotas|timed\.delivery|keys|links|user\.groups)\]: missing -> present$`),
		"Only Gregor has the features acls, user.credentials, delegation.tokens, invitations, roles, client.quotas, timed.delivery, keys, links and user.groups. Each indicates that a node can read certain metadata records.", nil},
	{regexp.MustCompile(`^ApiVersions SupportedFeatures \[streams\.client\.tags\]: missing -> present$`),
		"Only Gregor has the feature streams.client.tags, which lets members of streams groups choose their settings.", nil},
	{regexp.MustCompile(`^ApiVersions SupportedFeatures \[topic\.policies\]: missing -> present$`),
		"Only Gregor has the feature topic.policies, which indicates that a node applies them.", nil},
	{regexp.MustCompile(`^ApiVersions FinalizedFeatures \[eligible\.leader\.replicas\.version\]: missing -> present$`),
		"The test runs Kafka without eligible leader replicas. Gregor has them unless you turn them off.", nil},
	{regexp.MustCompile(`^ApiVersions FinalizedFeaturesEpoch`),
		"The epoch of the finalized features is an offset in the metadata log. It differs because Gregor's log contains different records.", nil},
	{regexp.MustCompile(`^AlterUserSCRAMCredentials Results.ErrorCode: 92 -> `), "If a request changes a user's credentials for both SCRAM mechanisms, Kafka returns DUPLICATE_RESOURCE. Gregor changes both.", nil},
	{regexp.MustCompile(`^(CreateTopics|DescribeConfigs) \S+ \[ack\.durability\]: missing -> present$`), "Only Gregor has the config ack.durability.", nil},
	{regexp.MustCompile(`^(CreateTopics|DescribeConfigs) \S+ \[trash\.retention\.ms\]: missing -> present$`),
		"Only Gregor has the config trash.retention.ms, which the test sets.", nil},
	{regexp.MustCompile(`^DescribeConfigs Resources.Configs.Value \[log\.retention\.ms\]: null -> "604800000"$`), "If log.retention.ms is not set, Gregor returns the effective retention time. Kafka returns null.", nil},
	{regexp.MustCompile(`^DescribeConfigs Resources.Configs.ConfigSynonyms.(Source|Value) \[node\.id\]`), "In Gregor, node.id has a default.", nil},
	{regexp.MustCompile(`^DescribeConfigs Resources.(ErrorCode: 42 -> \d+|ErrorMessage: text -> null|Configs \[.*\]: missing -> present)$`),
		"For a resource of an unknown type, Gregor returns an error for that resource. In Kafka, the whole request fails.",
		func(r kmsg.Request) bool {
			return slices.ContainsFunc(r.(*kmsg.DescribeConfigsRequest).Resources, func(r kmsg.DescribeConfigsRequestResource) bool {
				return !slices.Contains([]kmsg.ConfigResourceType{2, 4, 8, 16, 32}, r.ResourceType)
			})
		}},
	{regexp.MustCompile(` connection: (closed|no response) -> open$`), "Gregor answers some invalid requests with an error where Kafka closes the connection.", nil},
	{regexp.MustCompile(`ErrorMessage: null( and text)? -> (null and )?text$`), "Gregor explains some errors for which Kafka returns no message.", nil},
	{regexp.MustCompile(`^(Incremental)?AlterConfigs Resources.ErrorCode: 42 -> 102$`), "In Kafka, a request to change the configs of a broker must go to that broker. In Gregor, it can go to any node.", nil},
	{regexp.MustCompile(`^(Incremental)?AlterConfigs Resources.(ErrorCode: 42 -> 0|ErrorMessage: text -> null)$`), "Gregor ignores the thread count settings. Kafka limits how much a request may change them.",
		func(r kmsg.Request) bool {
			text := show(r)
			return strings.Contains(text, "BROKER") && strings.Contains(text, `.threads"`)
		}},
	{regexp.MustCompile(`^(Add|Remove)RaftVoter ErrorCode: (35|42) -> (126|127)$`),
		"The test runs Kafka with a static quorum, so its errors differ from Gregor's.", nil},
	{regexp.MustCompile(`^(DescribeGroups Groups.(ErrorCode: 0 -> 69|State: "Empty" -> "Dead"|AuthorizedOperations: 3400 -> -2147483648)|` +
		`DeleteGroups Groups.ErrorCode: 0 -> 69|ListGroups Groups: present (Empty)? -> missing|OffsetCommit Topics.Partitions.ErrorCode: 25 -> (22|69)|` +
		`JoinGroup ErrorCode: 23 -> 25|OffsetDelete (ErrorCode: 0 -> 69|Topics: present -> missing))$`),
		"Gregor drops a group that has neither members nor offsets. In Kafka, a rejected JoinGroup request leaves an empty group behind.", nil},
	{regexp.MustCompile(`^(DescribeGroups Groups.(ErrorCode: 69 -> 0|ErrorMessage: text -> null|State: "Dead" -> "Empty"|AuthorizedOperations: -2147483648 -> 3400)|` +
		`ListGroups Groups: missing -> present (Empty)?)$`),
		"Kafka shows a new group without members only after the group coordinator has written another record.", nil},
	{regexp.MustCompile(`^Fetch SessionID: session -> 0$`), "Kafka opens a fetch session even for a request without partitions. Gregor does not.",
		func(r kmsg.Request) bool {
			return !slices.ContainsFunc(r.(*kmsg.FetchRequest).Topics, func(t kmsg.FetchRequestTopic) bool { return len(t.Partitions) > 0 })
		}},
	{regexp.MustCompile(`^Fetch Topics.Partitions.ErrorCode: 3 -> 100$`),
		"If a client fetches a topic that was deleted, Gregor always returns UNKNOWN_TOPIC_ID. Kafka sometimes returns UNKNOWN_TOPIC_OR_PARTITION.", nil},
	{regexp.MustCompile(`^Fetch (ErrorCode: 35 -> 0|Topics: missing -> present|Topics.Partitions.ErrorCode: 35 -> \d+)$`),
		"If a client continues a fetch session with an older version of Fetch, Kafka can return UNSUPPORTED_VERSION. Gregor returns the records.",
		func(r kmsg.Request) bool { return r.GetVersion() < 12 }},
	{regexp.MustCompile(`^ListOffsets Topics.Partitions.(LeaderEpoch|Offset|Timestamp): .* -> -1$`),
		"When asked for a partition's highest timestamp, Kafka can return the offset of a record that DeleteRecords has deleted. Gregor does not.",
		func(r kmsg.Request) bool {
			const highestTimestamp = -3
			return slices.ContainsFunc(r.(*kmsg.ListOffsetsRequest).Topics, func(t kmsg.ListOffsetsRequestTopic) bool {
				return slices.ContainsFunc(t.Partitions, func(p kmsg.ListOffsetsRequestTopicPartition) bool { return p.Timestamp == highestTimestamp })
			})
		}},
	{regexp.MustCompile(`^JoinGroup Protocol: null -> ""$`), "If the protocol name is empty, Kafka returns null. Gregor returns the empty name.", nil},
	{regexp.MustCompile(`^AlterPartitionAssignments AllowReplicationFactorChange: true -> false$`), "Gregor returns the value of AllowReplicationFactorChange from the request, as Kafka's schema specifies.", nil},
	{regexp.MustCompile(`^AlterPartitionAssignments Topics.Partitions.ErrorCode: .* -> .*\b42\b`),
		"If a request reassigns a partition more than once, Gregor refuses the repetitions. Kafka accepts them.", reassignsTwice},
	{regexp.MustCompile(`^Produce Topics.Partitions.(ErrorCode: 2 -> |ErrorMessage: text -> null|(BaseOffset|LogStartOffset): -1 -> )`), "If the format of a batch is unknown, Gregor returns an error for its partition. In Kafka, the whole request fails.", hasUnreadableBatch},
	{regexp.MustCompile(`^Produce Topics.Partitions.LogStartOffset: \d+ -> -1$`), "After some errors, Kafka returns the log start offset. Gregor does not, because clients use it only after success.", nil},
	{regexp.MustCompile(`^Produce Topics.Partitions.LogAppendTime: base.* -> -1$`), "For a duplicate batch, Kafka returns the producer's timestamp as the log append time. Gregor returns -1.", nil},
	{regexp.MustCompile(`^CreatePartitions Topics.(ErrorCode: 44 -> |ErrorMessage: text -> null)`), "If one topic would end up with too many partitions, Gregor returns an error for that topic. In Kafka, the whole request fails.",
		func(r kmsg.Request) bool {
			return slices.ContainsFunc(r.(*kmsg.CreatePartitionsRequest).Topics, func(t kmsg.CreatePartitionsRequestTopic) bool { return t.Count > 10_000 })
		}},
	{regexp.MustCompile(`^CreateTopics Topics: (missing -> present|present -> missing)$`), "For a validate-only request, Kafka returns random topic ids. Gregor returns none.",
		func(r kmsg.Request) bool { return r.(*kmsg.CreateTopicsRequest).ValidateOnly }},
	{regexp.MustCompile(`^OffsetForLeaderEpoch Topics.Partitions.(EndOffset|LeaderEpoch): `),
		"For a negative leader epoch, Kafka can return an offset. Gregor returns none.",
		func(r kmsg.Request) bool { return strings.Contains(show(r), "LeaderEpoch:-") }},
	{regexp.MustCompile(`^WriteTxnMarkers Markers: missing -> present$`), "Kafka's response omits markers without partitions. Gregor's does not.",
		func(r kmsg.Request) bool {
			return slices.ContainsFunc(r.(*kmsg.WriteTxnMarkersRequest).Markers, func(m kmsg.WriteTxnMarkersRequestMarker) bool {
				return !slices.ContainsFunc(m.Topics, func(t kmsg.WriteTxnMarkersRequestMarkerTopic) bool { return len(t.Partitions) > 0 })
			})
		}},
	{regexp.MustCompile(`^ShareGroup(Heartbeat|Describe) (Groups\.)?(Members\.)?(Member|Group|Assignment)Epoch: [1-9]\d* -> [1-9]\d*$`),
		"The epochs of a share group can be higher in Gregor, which raises the group epoch when offsets are altered.", nil},
	{regexp.MustCompile(`^AlterShareGroupOffsets Topics.Partitions.(ErrorCode: 0 -> (0 and )?42|ErrorMessage: null -> )`),
		"Gregor refuses a start offset that is below -1 or that no log can reach. Kafka stores it.", nil},
	{regexp.MustCompile(`^Share(Fetch|Acknowledge) ErrorCode: \d+ -> 42$`), "Gregor refuses an empty group id. Kafka does not check it.",
		func(r kmsg.Request) bool { return strings.Contains(show(r), `GroupID:""`) }},
	{regexp.MustCompile(`^DescribeShareGroupOffsets Groups.(ErrorCode: 0 -> 24|Topics: present -> missing)$`),
		"Gregor refuses an empty group id. Kafka accepts it if the request names topics.",
		func(r kmsg.Request) bool {
			return slices.ContainsFunc(r.(*kmsg.DescribeShareGroupOffsetsRequest).Groups,
				func(g kmsg.DescribeShareGroupOffsetsRequestGroup) bool { return g.GroupID == "" })
		}},
	{regexp.MustCompile(`^ShareFetch (ErrorCode: \d+ -> 42|AcquisitionLockTimeoutMillis: \d+ -> 0|Topics: present -> )`),
		"Gregor always refuses an unknown acquire mode. Kafka accepts it in some requests.",
		func(r kmsg.Request) bool { return uint8(r.(*kmsg.ShareFetchRequest).ShareAcquireMode) > 1 }},
	{regexp.MustCompile(`^(ShareGroupDescribe|DeleteShareGroupOffsets) (Groups: present Empty -> present $|` +
		`(Groups\.)?ErrorCode: 0 -> 69|Topics: present -> missing|Groups\.((Assignment|Group)Epoch: 1 -> 0|` +
		`Assignor: "simple" -> ""|GroupState: "Empty" -> ""|AuthorizedOperations: 3400 -> -))`),
		"If AlterShareGroupOffsets names no valid partition, Kafka may create an empty group. Gregor does not.", nil},
	{regexp.MustCompile(`^(Incremental)?AlterConfigs Resources.ErrorCode: 0 -> 40$`),
		"Gregor refuses a dead letter topic whose name is invalid. Kafka stores the name.",
		func(r kmsg.Request) bool { return strings.Contains(show(r), "errors.deadletterqueue.topic.name") }},
	{regexp.MustCompile(`^ShareFetch Topics.Partitions.CurrentLeader.Leader(ID|Epoch): 0 -> -1$`),
		"If a response names no new leader, Gregor returns -1 as the leader's id and epoch. Kafka returns 0.", nil},
	{regexp.MustCompile(`^StreamsGroupHeartbeat ErrorCode: \d+ -> 42$`),
		"Gregor checks for duplicate task offsets before it looks up the group and member. Kafka checks afterward.",
		func(r kmsg.Request) bool {
			req := r.(*kmsg.StreamsGroupHeartbeatRequest)
			return max(len(req.TaskOffsets), len(req.TaskEndOffsets)) > 1
		}},
	{regexp.MustCompile(`^DescribeLogDirs Dirs.Topics.Partitions.Size`), "Compressed batches have different sizes in Gregor and Kafka, because the compression libraries differ.", nil},
}

func reassignsTwice(r kmsg.Request) bool {
	seen := map[kafka.TopicPartition]bool{}
	for _, t := range r.(*kmsg.AlterPartitionAssignmentsRequest).Topics {
		for _, p := range t.Partitions {
			named := kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			if seen[named] {
				return true
			}
			seen[named] = true
		}
	}
	return false
}

// hasUnreadableBatch reports whether a Produce request contains a batch in an unknown format.
func hasUnreadableBatch(r kmsg.Request) bool {
	for _, t := range r.(*kmsg.ProduceRequest).Topics {
		for _, p := range t.Partitions {
			if len(p.Records) >= record.HeaderSize && record.Batch(p.Records).Magic() > record.Magic {
				return true
			}
		}
	}
	return false
}

func isKnown(signature string, request kmsg.Request) bool {
	for _, k := range known {
		if k.pattern.MatchString(signature) && (k.when == nil || k.when(request)) {
			return true
		}
	}
	return false
}
