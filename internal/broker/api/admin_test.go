package api_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func (p *peer) metadata(version int16, auto bool, names ...string) *kmsg.MetadataResponse {
	p.t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.AllowAutoTopicCreation = version, auto
	req.Topics = []kmsg.MetadataRequestTopic{}
	for i := range names {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = &names[i]
		req.Topics = append(req.Topics, topic)
	}
	return p.call(req).(*kmsg.MetadataResponse)
}

func TestEveryVersionOfMetadata(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	id := p.createTopic("t", 2)
	for version := int16(0); version <= 13; version++ {
		all := kmsg.NewPtrMetadataRequest()
		all.Version = version
		got := p.call(all).(*kmsg.MetadataResponse)
		if len(got.Topics) != 1 || len(got.Topics[0].Partitions) != 2 || len(got.Brokers) != 1 || got.Brokers[0].Host != "127.0.0.1" || got.Brokers[0].Port == 0 {
			t.Fatalf("version %d: %+v", version, got)
		}
		if version >= 10 && got.Topics[0].TopicID != id {
			t.Fatalf("version %d: id %v", version, got.Topics[0].TopicID)
		}
		if version >= 8 && got.Topics[0].AuthorizedOperations != -2147483648 {
			t.Fatalf("version %d returned authorized operations that were not requested", version)
		}
		none := p.metadata(version, false)
		if want := map[bool]int{true: 1, false: 0}[version == 0]; len(none.Topics) != want {
			t.Fatalf("version %d: an empty list returned %d topics", version, len(none.Topics))
		}
	}
	byID := kmsg.NewPtrMetadataRequest()
	byID.Version = 12
	topic := kmsg.NewMetadataRequestTopic()
	topic.TopicID = id
	byID.Topics = append(byID.Topics, topic)
	if got := p.call(byID).(*kmsg.MetadataResponse).Topics[0]; got.ErrorCode != 0 || got.Topic == nil || *got.Topic != "t" {
		t.Fatalf("%+v", got)
	}
	byID.Topics[0].TopicID[0] ^= 0xff
	want(t, "an unknown id", p.call(byID).(*kmsg.MetadataResponse).Topics[0].ErrorCode, kafka.UnknownTopicID)
	byID.Version = 11
	byID.Topics[0].Topic = kmsg.StringPtr("")
	want(t, "an id in version 11", p.call(byID).(*kmsg.MetadataResponse).Topics[0].ErrorCode, kafka.InvalidRequest)
}

func TestMetadataCreatesTopics(t *testing.T) {
	b := gregortest.Start(t, gregortest.With("num.partitions", "2"))
	p := connect(t, b)
	want(t, "without auto-creation", p.metadata(9, false, "a").Topics[0].ErrorCode, kafka.UnknownTopicOrPartition)
	for version, name := range map[int16]string{9: "a", 2: "b"} { // requests before version 4 always allow auto-creation
		for _, first := range p.metadata(version, version >= 4, name, name).Topics {
			want(t, "first response", first.ErrorCode, kafka.UnknownTopicOrPartition)
		}
		got := p.metadata(version, false, name).Topics[0]
		for got.ErrorCode == kafka.UnknownTopicOrPartition.Code() { // retry until the connection's deadline
			got = p.metadata(version, false, name).Topics[0]
		}
		if got.ErrorCode != 0 || len(got.Partitions) != 2 {
			t.Fatalf("%+v", got)
		}
	}
	want(t, "invalid name", p.metadata(9, true, "no/slash").Topics[0].ErrorCode, kafka.InvalidTopicException)
	off := connect(t, gregortest.Start(t, gregortest.With("auto.create.topics.enable", "false")))
	want(t, "auto-creation disabled", off.metadata(9, true, "a").Topics[0].ErrorCode, kafka.UnknownTopicOrPartition)
}

func TestCreateTopicsErrors(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("a.b", 1)
	create := func(change func(*kmsg.CreateTopicsRequest, *kmsg.CreateTopicsRequestTopic)) kmsg.CreateTopicsResponseTopic {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version, req.TimeoutMillis = 7, 5000
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "new", 1, 1
		change(req, &topic)
		req.Topics = append(req.Topics, topic)
		return p.call(req).(*kmsg.CreateTopicsResponse).Topics[0]
	}
	config := func(key, value string) func(*kmsg.CreateTopicsRequest, *kmsg.CreateTopicsRequestTopic) {
		return func(_ *kmsg.CreateTopicsRequest, t *kmsg.CreateTopicsRequestTopic) {
			c := kmsg.NewCreateTopicsRequestTopicConfig()
			c.Name, c.Value = key, &value
			t.Configs = append(t.Configs, c)
		}
	}
	type change = func(*kmsg.CreateTopicsRequest, *kmsg.CreateTopicsRequestTopic)
	for name, c := range map[string]struct {
		change change
		code   kafka.ErrorCode
	}{
		"exists":            {func(_ *kmsg.CreateTopicsRequest, t *kmsg.CreateTopicsRequestTopic) { t.Topic = "a.b" }, kafka.TopicAlreadyExists},
		"collides":          {func(_ *kmsg.CreateTopicsRequest, t *kmsg.CreateTopicsRequestTopic) { t.Topic = "a_b" }, kafka.InvalidTopicException},
		"bad name":          {func(_ *kmsg.CreateTopicsRequest, t *kmsg.CreateTopicsRequestTopic) { t.Topic = "a b" }, kafka.InvalidTopicException},
		"no partitions":     {func(_ *kmsg.CreateTopicsRequest, t *kmsg.CreateTopicsRequestTopic) { t.NumPartitions = 0 }, kafka.InvalidPartitions},
		"too many replicas": {func(_ *kmsg.CreateTopicsRequest, t *kmsg.CreateTopicsRequestTopic) { t.ReplicationFactor = 3 }, kafka.InvalidReplicationFactor},
		"unknown config":    {config("retention.msss", "1"), kafka.InvalidConfig},
		"bad value":         {config("retention.ms", "soon"), kafka.InvalidConfig},
		"duplicate": {func(req *kmsg.CreateTopicsRequest, t *kmsg.CreateTopicsRequestTopic) {
			req.Topics = append(req.Topics, *t)
		}, kafka.InvalidRequest},
		"validate only": {func(req *kmsg.CreateTopicsRequest, _ *kmsg.CreateTopicsRequestTopic) { req.ValidateOnly = true }, kafka.None},
	} {
		t.Run(name, func(t *testing.T) {
			got := create(c.change)
			want(t, name, got.ErrorCode, c.code)
			if c.code != kafka.None && got.ErrorMessage == nil {
				t.Error("the error has no message")
			}
		})
	}
	if got := p.metadata(9, false, "new").Topics[0]; got.ErrorCode != kafka.UnknownTopicOrPartition.Code() {
		t.Fatalf("a topic was created: %+v", got)
	}
	got := create(config("retention.ms", "1234"))
	found := map[string]kmsg.CreateTopicsResponseTopicConfig{}
	for _, c := range got.Configs {
		found[c.Name] = c
	}
	if got.NumPartitions != 1 || got.ReplicationFactor != 1 || len(found) < 25 || *found["retention.ms"].Value != "1234" || found["retention.ms"].Source != 1 || found["segment.bytes"].Source != 5 {
		t.Fatalf("%+v", got)
	}
}

func (p *peer) describe(kind int8, name string, keys ...string) map[string]kmsg.DescribeConfigsResponseResourceConfig {
	p.t.Helper()
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Version, req.IncludeSynonyms, req.IncludeDocumentation = 4, true, true
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceType(kind), name, keys
	req.Resources = append(req.Resources, r)
	resp := p.call(req).(*kmsg.DescribeConfigsResponse).Resources[0]
	want(p.t, "DescribeConfigs", resp.ErrorCode, kafka.None)
	all := map[string]kmsg.DescribeConfigsResponseResourceConfig{}
	for _, c := range resp.Configs {
		all[c.Name] = c
	}
	return all
}

func (p *peer) alter(kind int8, name, key string, op kmsg.IncrementalAlterConfigOp, value string) int16 {
	p.t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceType(kind), name
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	c.Name, c.Op, c.Value = key, op, &value
	r.Configs = append(r.Configs, c)
	req.Resources = append(req.Resources, r)
	return p.call(req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode
}

func TestDescribeConfigsNeedsGroupName(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	for name, code := range map[string]kafka.ErrorCode{"": kafka.InvalidRequest, "g": kafka.None} {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Version = 4
		req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name}}
		want(t, "group "+name, p.call(req).(*kmsg.DescribeConfigsResponse).Resources[0].ErrorCode, code)
	}
}

func TestDescribeConfigsSources(t *testing.T) {
	p := connect(t, gregortest.Start(t, gregortest.With("log.retention.hours", "2")))
	p.createTopic("t", 1, "cleanup.policy", "compact")
	all := p.describe(2, "t")
	for key, c := range map[string]struct {
		value  string
		source kmsg.ConfigSource
	}{
		"cleanup.policy": {"compact", 1}, "retention.ms": {"7200000", 4}, "segment.bytes": {"1073741824", 5}, "ack.durability": {"disk", 5},
	} {
		got := all[key]
		if got.Value == nil || *got.Value != c.value || got.Source != c.source || got.Documentation == nil || got.ConfigType == 0 {
			t.Errorf("%s: %+v", key, got)
		}
	}
	if s := all["retention.ms"].ConfigSynonyms; len(s) != 2 || s[0].Name != "log.retention.hours" || *s[0].Value != "2" || s[1].Source != 5 || *s[1].Value != "168" {
		t.Errorf("synonyms of retention.ms: %+v", s)
	}
	want(t, "set", p.alter(2, "t", "retention.ms", 0, " 5000 "), kafka.None)
	want(t, "set", p.alter(2, "t", "segment.ms", 0, "5000"), kafka.None)
	if s := p.describe(2, "t", "segment.ms")["segment.ms"].ConfigSynonyms; len(s) != 1 || s[0].Name != "segment.ms" {
		t.Errorf("synonyms of segment.ms: %+v", s)
	}
	want(t, "append", p.alter(2, "t", "cleanup.policy", 2, "delete"), kafka.None)
	all = p.describe(2, "t", "retention.ms", "cleanup.policy")
	if len(all) != 2 || *all["retention.ms"].Value != "5000" || *all["cleanup.policy"].Value != "compact,delete" {
		t.Errorf("%+v", all)
	}
	want(t, "subtract", p.alter(2, "t", "cleanup.policy", 3, "compact"), kafka.None)
	want(t, "delete", p.alter(2, "t", "retention.ms", 1, ""), kafka.None)
	want(t, "delete a setting that is not set", p.alter(2, "t", "retention.bytes", 1, ""), kafka.None)
	want(t, "append to a setting that is not a list", p.alter(2, "t", "retention.ms", 2, "1"), kafka.InvalidConfig)
	want(t, "an unknown key", p.alter(2, "t", "colour", 0, "red"), kafka.InvalidConfig)
	want(t, "a bad value", p.alter(2, "t", "retention.ms", 0, "red"), kafka.InvalidConfig)
	want(t, "an unknown topic", p.alter(2, "nowhere", "retention.ms", 0, "1"), kafka.UnknownTopicOrPartition)
	all = p.describe(2, "t", "retention.ms", "cleanup.policy")
	if *all["retention.ms"].Value != "7200000" || *all["cleanup.policy"].Value != "delete" {
		t.Errorf("%+v", all)
	}
	want(t, "a broker setting", p.alter(4, "", "log.retention.ms", 0, "60000"), kafka.None)
	want(t, "a read-only setting", p.alter(4, "", "node.id", 0, "7"), kafka.InvalidRequest)
	want(t, "a bad value for a broker", p.alter(4, "", "log.retention.ms", 0, "red"), kafka.InvalidRequest)
	if got := p.describe(2, "t", "retention.ms")["retention.ms"]; *got.Value != "60000" || got.Source != 3 {
		t.Errorf("%+v", got)
	}
	if got := p.describe(4, "0", "node.id", "log.retention.ms"); !got["node.id"].ReadOnly || got["log.retention.ms"].ReadOnly || got["log.retention.ms"].Source != 3 {
		t.Errorf("%+v", got)
	}
}

// As in Kafka, clients can set configs that a broker does not know. The cluster stores these configs, but they have no
// effect, even after a restart.
func TestUnknownBrokerConfigsAreStored(t *testing.T) {
	b := gregortest.Start(t)
	p := connect(t, b)
	for _, c := range []struct {
		broker, key string
		code        kafka.ErrorCode
	}{
		{"0", "my.plugin.size", kafka.None}, {"", "my.plugin.colour", kafka.None},
		{"0", "sasl.enabled.mechanisms", kafka.None}, {"", "sasl.enabled.mechanisms", kafka.InvalidRequest},
		{"0", "listener.name.external.ssl.keystore.location", kafka.None}, {"0", "ssl.keystore.location", kafka.InvalidRequest},
		{"0", "listener.name.external.ssl.truststore.certificates", kafka.None}, {"0", "listeners", kafka.None},
		// The metadata must not contain secrets.
		{"0", "listener.name.external.ssl.keystore.password", kafka.InvalidRequest}, {"0", "my.plugin.password", kafka.InvalidRequest},
		{"0", "listener.name.external.ssl.keystore.key", kafka.InvalidRequest}, {"0", "listener.name.external.plain.sasl.jaas.config", kafka.InvalidRequest},
	} {
		want(t, c.broker+" "+c.key, p.alter(4, c.broker, c.key, 0, "x"), c.code)
	}
	for range 2 {
		all := p.describe(4, "0")
		if c := all["my.plugin.size"]; c.Value != nil || !c.IsSensitive || !c.ReadOnly || c.ConfigType != 0 || c.Source != 2 {
			t.Errorf("an unknown key: %+v", c)
		}
		if c := all["my.plugin.colour"]; c.Source != 3 {
			t.Errorf("an unknown cluster-wide key: %+v", c)
		}
		if c := all["listener.name.external.ssl.keystore.location"]; c.Value == nil || *c.Value != "x" || c.IsSensitive {
			t.Errorf("a listener-specific key: %+v", c)
		}
		if len(p.describe(4, "", "my.plugin.colour")) != 1 {
			t.Error("the cluster-wide defaults do not include the unknown key")
		}
		b.Restart()
		p = connect(t, b)
	}
}

func TestDescribeConfigsListsThrottlesOnlyIfSet(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	const key = "leader.replication.throttled.rate"
	if all := p.describe(4, "0"); all[key].Name != "" || all["log.initial.task.delay.ms"].Name != "" {
		t.Errorf("%+v", all[key])
	}
	want(t, "a throttle", p.alter(4, "0", key, 0, "1000"), kafka.None)
	if c := p.describe(4, "0")[key]; c.Value == nil || *c.Value != "1000" {
		t.Errorf("%+v", c)
	}
}

// Kafka 4.4 added remote.copy.lag.* and max.decompressed.message.bytes.
func TestKafka44TopicConfigs(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1, "internal.segment.bytes", "100", "remote.copy.lag.ms", "5", "max.decompressed.message.bytes", "100")
	if all := p.describe(2, "t"); *all["internal.segment.bytes"].Value != "100" || *all["remote.copy.lag.bytes"].Value != "-1" {
		t.Errorf("%+v", all)
	}
	want(t, "tiered storage", p.alter(2, "t", "remote.storage.enable", 0, "true"), kafka.None) // ignored; Kafka refuses it
	want(t, "no tiered storage", p.alter(2, "t", "remote.storage.enable", 0, "false"), kafka.None)
	gzip := record.DefaultBatchOptions()
	gzip.Codec = record.Gzip
	want(t, "a large record", p.produce("t", 0, batchOf(gzip, strings.Repeat("a", 200))).ErrorCode, kafka.InvalidRecord)
	want(t, "a batch above internal.segment.bytes", p.produce("t", 0, batchOf(record.DefaultBatchOptions(), strings.Repeat("a", 200))).ErrorCode, kafka.RecordListTooLarge)
	want(t, "a small record", p.produce("t", 0, batchOf(gzip, "a")).ErrorCode, kafka.None)
}

func TestTopicDeletionCanBeDisabled(t *testing.T) {
	p := connect(t, gregortest.Start(t, gregortest.With("delete.topic.enable", "false")))
	id := p.createTopic("t", 1)
	want(t, "delete by id", p.deleteByID(id), kafka.TopicDeletionDisabled)
	for version, code := range map[int16]kafka.ErrorCode{1: kafka.InvalidRequest, 5: kafka.TopicDeletionDisabled} { // any order
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.Version, req.TimeoutMillis, req.TopicNames = version, 5000, []string{"t"}
		want(t, "delete by name", p.call(req).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, code)
	}
	want(t, "the topic", p.metadata(9, false, "t").Topics[0].ErrorCode, kafka.None)
}

func TestAlterConfigsReplacesAllConfigs(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1, "retention.ms", "5000", "segment.bytes", "2000000")
	req := kmsg.NewPtrAlterConfigsRequest()
	req.Version = 2
	r := kmsg.NewAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = 2, "t"
	c := kmsg.NewAlterConfigsRequestResourceConfig()
	c.Name, c.Value = "retention.ms", kmsg.StringPtr("6000")
	r.Configs = append(r.Configs, c)
	req.Resources = append(req.Resources, r)
	want(t, "AlterConfigs", p.call(req).(*kmsg.AlterConfigsResponse).Resources[0].ErrorCode, kafka.None)
	all := p.describe(2, "t", "retention.ms", "segment.bytes")
	if *all["retention.ms"].Value != "6000" || all["segment.bytes"].Source != 5 {
		t.Fatalf("%+v", all)
	}
}

func TestCreatePartitionsAndDeleteTopicByID(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 2)
	grow := func(count int32) int16 {
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.Version, req.TimeoutMillis = 3, 5000
		topic := kmsg.NewCreatePartitionsRequestTopic()
		topic.Topic, topic.Count = "t", count
		req.Topics = append(req.Topics, topic)
		return p.call(req).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode
	}
	want(t, "fewer partitions", grow(1), kafka.InvalidPartitions)
	want(t, "the same number of partitions", grow(2), kafka.InvalidPartitions)
	want(t, "more partitions", grow(4), kafka.None)
	if got := p.metadata(9, false, "t").Topics[0].Partitions; len(got) != 4 || got[3].Leader != 0 {
		t.Fatalf("%+v", got)
	}
	elect := kmsg.NewPtrElectLeadersRequest()
	elect.Version, elect.TimeoutMillis = 2, 5000
	topic := kmsg.NewElectLeadersRequestTopic()
	topic.Topic, topic.Partitions = "t", []int32{0}
	elect.Topics = append(elect.Topics, topic)
	want(t, "no election needed", p.call(elect).(*kmsg.ElectLeadersResponse).Topics[0].Partitions[0].ErrorCode, kafka.ElectionNotNeeded)
	want(t, "delete by unknown id", p.deleteByID([16]byte{1, 2, 3}), kafka.UnknownTopicID)
	want(t, "delete by id", p.deleteByID(p.topicID("t")), kafka.None)
	want(t, "the deleted topic", p.metadata(9, false, "t").Topics[0].ErrorCode, kafka.UnknownTopicOrPartition)
}

func (p *peer) deleteByID(id [16]byte) int16 {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Version, req.TimeoutMillis = 6, 5000
	topic := kmsg.NewDeleteTopicsRequestTopic()
	topic.TopicID = id
	req.Topics = append(req.Topics, topic)
	return p.call(req).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode
}

func TestDescribeRequests(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 3)
	req := kmsg.NewPtrDescribeClusterRequest()
	req.Version, req.EndpointType = 2, 1
	got := p.call(req).(*kmsg.DescribeClusterResponse)
	if got.ErrorCode != 0 || len(got.ClusterID) != 22 || len(got.Brokers) != 1 || got.ControllerID != 0 {
		t.Fatalf("%+v", got)
	}
	req.EndpointType = 2
	want(t, "controllers", p.call(req).(*kmsg.DescribeClusterResponse).ErrorCode, kafka.MismatchedEndpointType)
	req.EndpointType = 9
	want(t, "unknown endpoint type", p.call(req).(*kmsg.DescribeClusterResponse).ErrorCode, kafka.UnsupportedEndpointType)

	pages := kmsg.NewPtrDescribeTopicPartitionsRequest()
	pages.ResponsePartitionLimit = 2
	first := p.call(pages).(*kmsg.DescribeTopicPartitionsResponse)
	if len(first.Topics) != 1 || len(first.Topics[0].Partitions) != 2 || first.NextCursor == nil || first.NextCursor.Partition != 2 {
		t.Fatalf("%+v", first)
	}
	cursor := kmsg.NewDescribeTopicPartitionsRequestCursor()
	cursor.Topic, cursor.Partition = first.NextCursor.Topic, first.NextCursor.Partition
	pages.Cursor = &cursor
	if rest := p.call(pages).(*kmsg.DescribeTopicPartitionsResponse); len(rest.Topics[0].Partitions) != 1 || rest.NextCursor != nil {
		t.Fatalf("%+v", rest)
	}

	dirs := kmsg.NewPtrDescribeLogDirsRequest()
	dirs.Version = 5
	d := p.call(dirs).(*kmsg.DescribeLogDirsResponse)
	if len(d.Dirs) != 1 || len(d.Dirs[0].Topics) != 1 || len(d.Dirs[0].Topics[0].Partitions) != 3 {
		t.Fatalf("%+v", d)
	}
	quorum := kmsg.NewPtrDescribeQuorumRequest()
	quorum.Version = 2
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = "__cluster_metadata"
	topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	quorum.Topics = append(quorum.Topics, topic)
	q := p.call(quorum).(*kmsg.DescribeQuorumResponse)
	if part := q.Topics[0].Partitions[0]; part.LeaderID != 0 || len(part.CurrentVoters) != 1 || part.HighWatermark <= 0 {
		t.Fatalf("%+v", q)
	}
	list := kmsg.NewPtrListConfigResourcesRequest()
	list.Version = 1
	var names []string
	for _, r := range p.call(list).(*kmsg.ListConfigResourcesResponse).ConfigResources {
		names = append(names, r.Name)
	}
	if strings.Join(names, ",") != "t,0,0" {
		t.Fatalf("%v", names)
	}
}

func TestFindCoordinatorVersions(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	for version := int16(0); version <= 6; version++ {
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.Version, find.CoordinatorKey, find.CoordinatorKeys = version, "g", []string{"g", "h"}
		got := p.call(find).(*kmsg.FindCoordinatorResponse)
		if version < 4 && (got.ErrorCode != 0 || got.Port <= 0) || version >= 4 && (len(got.Coordinators) != 2 || got.Coordinators[1].Key != "h" || got.Coordinators[1].ErrorCode != 0) {
			t.Fatalf("version %d: %+v", version, got)
		}
	}
}

func TestUnregisterControllerRefusesActiveAndUnknownNodes(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	for id, code := range map[int32]kafka.ErrorCode{0: kafka.InvalidRequest, 7: kafka.ControllerIDNotRegistered} {
		resp := p.call(&kmsg.UnregisterControllerRequest{ControllerID: id}).(*kmsg.UnregisterControllerResponse)
		want(t, "unregister", resp.ErrorCode, code)
	}
}
