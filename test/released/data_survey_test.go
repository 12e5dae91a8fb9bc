package released

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// survey describes all that clients can read from a node, in one line for each fact. A release's own answers are
// committed with its data, so the form of existing lines must not change.
type survey struct {
	*node
	lines []string
}

func (n *node) survey() []string {
	s := &survey{node: n}
	s.topics()
	s.groups()
	if n.format > 1 {
		s.newerGroups()
		s.transactions()
		s.access()
		s.services()
	}
	if n.format > 2 {
		s.keys()
		s.links()
		s.backup()
	}
	if n.format > 4 {
		s.trashEntries()
	}
	slices.Sort(s.lines)
	return slices.Compact(s.lines)
}

func (s *survey) add(format string, args ...any) {
	s.lines = append(s.lines, fmt.Sprintf(format, args...))
}

func (s *survey) topics() {
	m := must(s.admin.Metadata(s.ctx()))(s)
	s.add("cluster %s", m.Cluster)
	for _, t := range m.Topics {
		s.add("topic %s: id %s, %d partitions", t.Topic, t.ID, len(t.Partitions))
		if strings.HasPrefix(t.Topic, "_") {
			continue // the node writes to these itself; their content shows in the other facts
		}
		s.configs(kmsg.ConfigResourceTypeTopic, t.Topic, kmsg.ConfigSourceDynamicTopicConfig)
		s.eventually("each partition of "+t.Topic+" knows its high watermark", func() bool { // until then, it seems empty to a fetch
			return must(s.admin.ListEndOffsets(s.ctx(), t.Topic))(s).Error() == nil
		})
		starts, ends := must(s.admin.ListStartOffsets(s.ctx(), t.Topic))(s), must(s.admin.ListEndOffsets(s.ctx(), t.Topic))(s)
		middles := must(s.admin.ListOffsetsAfterMilli(s.ctx(), firstTime.UnixMilli()+7, t.Topic))(s)
		for p := range t.Partitions {
			byTime := fmt.Sprint(", by time ", middles[t.Topic][p].Offset)
			if slices.Contains(misdatedTopics, t.Topic) {
				byTime = "" // the release's answer is wrong
			}
			s.add("partition %s-%d: offsets %d to %d%s", t.Topic, p, starts[t.Topic][p].Offset, ends[t.Topic][p].Offset, byTime)
			s.add("partition %s-%d: all: %s", t.Topic, p, digest(s.read(t.Topic, p, kgo.ReadUncommitted())))
			s.add("partition %s-%d: committed: %s", t.Topic, p, digest(s.read(t.Topic, p, kgo.ReadCommitted())))
		}
	}
	s.configs(kmsg.ConfigResourceTypeBroker, "", kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	s.configs(kmsg.ConfigResourceTypeBroker, "0", kmsg.ConfigSourceDynamicBrokerConfig)
}

func digest(records []*kgo.Record) string {
	sum := sha256.New()
	for _, r := range records {
		fmt.Fprintf(sum, "%d %d %d %d %d %q %q %t %t", r.Offset, r.Timestamp.UnixMilli(), r.Attrs.CompressionType(), r.ProducerID, r.LeaderEpoch,
			r.Key, r.Value, r.Key == nil, r.Value == nil)
		for _, h := range r.Headers {
			fmt.Fprintf(sum, " %q=%q", h.Key, h.Value)
		}
	}
	return fmt.Sprintf("%d records, digest %x", len(records), sum.Sum(nil)[:8])
}

// read returns the records that a consumer can get from a partition now.
func (n *node) read(topic string, partition int32, isolation kgo.IsolationLevel) (records []*kgo.Record) {
	n.Helper()
	id := must(n.admin.ListTopics(n.ctx(), topic))(n)[topic].ID
	ctx := n.ctx()
	for offset := must(n.admin.ListStartOffsets(n.ctx(), topic))(n)[topic][partition].Offset; ; {
		p, request := kmsg.NewFetchRequestTopicPartition(), kmsg.NewPtrFetchRequest()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
		request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		if isolation == kgo.ReadCommitted() {
			request.IsolationLevel = 1
		}
		response := must(request.RequestWith(ctx, n.client.SeedBrokers()[0]))(n)
		fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: isolation, Topic: topic, Partition: partition},
			&response.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		if fetched.Err != nil {
			n.Fatalf("read %s-%d at offset %d: %v", topic, partition, offset, fetched.Err)
		}
		records = append(records, fetched.Records...)
		downloading := next == offset && slices.Contains(tieredTopics, topic) && offset < fetched.LastStableOffset
		if downloading {
			time.Sleep(5 * time.Millisecond)
		} else if next == offset {
			return records
		}
		offset = next
	}
}

// configs adds the configs of a resource that come from the given source.
func (s *survey) configs(kind kmsg.ConfigResourceType, name string, source kmsg.ConfigSource) {
	response := s.request(&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}})
	for _, c := range response.(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		if c.Source == source && c.Value != nil {
			s.add("config of resource %d %q: %s=%s", kind, name, c.Name, *c.Value)
		}
	}
}

func (s *survey) groups() {
	for _, group := range []string{"billing", "classic"} {
		must(s.admin.FetchOffsets(s.ctx(), group))(s).Each(func(o kadm.OffsetResponse) {
			s.add("group %s: %s-%d at %d, epoch %d, metadata %q", group, o.Topic, o.Partition, o.At, o.LeaderEpoch, o.Metadata)
		})
	}
	for _, g := range s.request(&kmsg.DescribeGroupsRequest{Groups: []string{"classic"}}).(*kmsg.DescribeGroupsResponse).Groups {
		for _, m := range g.Members {
			s.add("group %s: %s, %s, member %s has %q", g.Group, g.State, g.Protocol, m.MemberID, m.MemberAssignment)
		}
	}
}

func (s *survey) newerGroups() {
	for _, g := range must(s.admin.DescribeConsumerGroups(s.ctx(), "modern"))(s) {
		for _, m := range g.Members {
			s.add("group %s: epoch %d, member %s reads %v, has %v", g.Group, g.Epoch, m.MemberID, m.SubscribedTopics, m.Assignment.Sorted())
		}
	}
	for _, g := range s.streamsRequest("counter", &kmsg.StreamsGroupDescribeRequest{Groups: []string{"counter"}}).(*kmsg.StreamsGroupDescribeResponse).Groups {
		check(s, kerr.ErrorForCode(g.ErrorCode))
		for _, m := range g.Members {
			s.add("group %s: member %s, process %s, sources %v", g.Group, m.MemberID, m.ProcessID, g.Topology.Subtopologies[0].SourceTopics)
		}
	}
	offsets := s.request(&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "workers"}}})
	for _, t := range offsets.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics {
		s.add("group workers: %s starts at %d, lag %d", t.Topic, t.Partitions[0].StartOffset, t.Partitions[0].Lag)
	}
	s.configs(kmsg.ConfigResourceTypeGroupConfig, "workers", kmsg.ConfigSourceGroupConfig)
}

func (s *survey) transactions() {
	for _, t := range must(s.admin.DescribeTransactions(s.ctx(), "committed", "aborted", "open"))(s) {
		s.add("transaction %s: %s, producer %d, epoch %d, started %d, partitions %v", t.TxnID, t.State, t.ProducerID, t.ProducerEpoch, t.StartTimestamp, t.Topics.Sorted())
	}
}

func (s *survey) access() {
	for _, u := range must(s.admin.DescribeUserSCRAMs(s.ctx()))(s) {
		for _, c := range u.CredInfos {
			s.add("user %s: %s, %d iterations", u.User, c.Mechanism, c.Iterations)
		}
	}
	acls := s.request(&kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny})
	for _, r := range acls.(*kmsg.DescribeACLsResponse).Resources {
		for _, a := range r.ACLs {
			s.add("acl: %s %s from %s to %s %s %s %s", a.PermissionType, a.Principal, a.Host, a.Operation, r.ResourcePatternType, r.ResourceType, r.ResourceName)
		}
	}
	for _, q := range must(s.admin.DescribeClientQuotas(s.ctx(), false, nil))(s) {
		for _, v := range q.Values {
			s.add("quota %s: %s=%v", q.Entity, v.Key, v.Value)
		}
	}
	for _, t := range must(s.asAlice().DescribeDelegationTokens(s.ctx()))(s) {
		s.add("token %s: owner %s, expires %d, digest %.8x", t.TokenID, t.Owner.Name, t.ExpiryTimestamp.UnixMilli(), sha256.Sum256(t.HMAC))
	}
	s.configs(kmsg.ConfigResourceTypeClientMetrics, "all", kmsg.ConfigSourceClientMetricsConfig)
	for _, d := range must(s.admin.DescribeBrokerLogDirs(s.ctx(), 0, nil))(s) {
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if !strings.HasPrefix(p.Topic, "_") {
				s.add("partition %s-%d: in the second directory: %t", p.Topic, p.Partition, strings.Contains(d.Dir, "/second"))
			}
		})
	}
}

// notStored matches the fields whose values depend on the node that answers.
var notStored = regexp.MustCompile(`\.(worker_id|connector\.version|sentence)$`)

func (s *survey) services() {
	for _, path := range []string{
		"/v1/roles?q=readers", "/registry/schemas?deleted=true", "/registry/subjects", "/registry/config", "/registry/config/avro", "/registry/mode/protobuf",
		"/connect/connectors/source/config", "/connect/connectors/source/offsets", "/connect/connectors/sink/config", "/connect/connectors/sink/offsets",
		"/connect/connectors/sink/status",
	} {
		s.get(path)
	}
}

// get adds the stored fields of the response to an HTTP request.
func (s *survey) get(path string) {
	var text string
	s.eventually("the node answers GET "+path, func() bool { // the worker starts after the node
		var status int
		status, text = s.try("GET "+path, "")
		return status == 200
	})
	leaves("", decode[any](s, text), func(field string, v any) {
		if !notStored.MatchString(field) {
			s.add("GET %s: %s = %#v", path, field, v)
		}
	})
}
