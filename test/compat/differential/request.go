package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Requests contain symbols for values that each system chooses: topic ids, member ids, generations, producer ids and
// fetch sessions. state.resolve replaces them with what the system returned earlier in the sequence. The symbol for a
// member id is a string such as "@g0m1"; the constants below define the others. A leading "~" in a name is replaced
// with the sequence's prefix, so that sequences do not interfere with each other.
const (
	symbol    = -10_000 // the value (symbol - k) stands for the k-th generation, producer or session
	idSymbol  = 0xEE    // the first and last byte of the symbol for a topic id
	topics    = 3
	groups    = 2
	members   = 3
	producers = 2

	rebalanceTimeout = 300 * time.Millisecond
)

// generator fills requests with random values, field by field. Most values are valid. The requests name only a few
// topics, groups and members, so that the requests of a sequence affect each other.
type generator struct {
	*rand.Rand
	api          string
	wrong        float64 // the per-field probability of an unusual value
	topic, group int     // indexes of the most recently chosen topic and group
	resource     kmsg.ConfigResourceType
	base         int64 // timestamp of the oldest record
}

func pick[T any](g *generator, values ...T) T { return values[g.IntN(len(values))] }

// request returns a random request.
func (g *generator) request(key, version int16) kmsg.Request {
	r := kmsg.RequestForKey(key)
	r.SetVersion(version)
	g.api = kmsg.NameForKey(key)
	g.topic, g.group = g.IntN(topics), g.IntN(groups)
	g.wrong = pick(g, 0, 0, 0.05, 0.2)
	g.fill(reflect.ValueOf(r).Elem())
	if p, ok := r.(*kmsg.ProduceRequest); ok && p.Acks == 0 { // with acks=0, there would be no response
		p.Acks = 1
	}
	if f, ok := r.(*kmsg.FindCoordinatorRequest); ok && f.CoordinatorType > 0 { // Kafka would create its topics for transactions or share groups
		f.CoordinatorType = -1
	}
	if f, ok := r.(*kmsg.ShareFetchRequest); ok && f.ShareSessionEpoch == 0 { // a new session has nothing to forget
		f.ForgottenTopicsData = nil
	}
	if f, ok := r.(*kmsg.ShareFetchRequest); ok { // Kafka omits the partitions if it is asked for no records
		f.MaxRecords = max(f.MaxRecords, 1)
	}
	if u, ok := r.(*kmsg.UnregisterBrokerRequest); ok && u.BrokerID == 1 { // never unregister Kafka's only broker
		u.BrokerID = 77
	}
	if q, ok := r.(*kmsg.AlterClientQuotasRequest); ok && len(q.Entries) > 1 { // Kafka merges the results for a repeated entity
		q.Entries = q.Entries[:1]
	}
	if m, ok := r.(*kmsg.MetadataRequest); ok { // a request has either names or ids
		byID := func(t kmsg.MetadataRequestTopic) bool { return t.TopicID != [16]byte{} }
		if slices.ContainsFunc(m.Topics, byID) {
			m.Topics = slices.DeleteFunc(m.Topics, func(t kmsg.MetadataRequestTopic) bool { return !byID(t) })
			for i := range m.Topics {
				m.Topics[i].Topic = nil
			}
		}
	}
	return r
}

func (g *generator) fill(v reflect.Value) {
	if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
		d.Default()
	}
	for i := range v.NumField() {
		name, field := v.Type().Field(i).Name, v.Field(i)
		switch name {
		case "Version", "UnknownTags":
		case "TransactionID", "TransactionalID": // covered by the "transactions" suite
		case "ReplicaDirectoryID", "HighWatermark", "ReplicaState", "LogStartOffset": // only brokers set them
		case "ReplicaID":
			field.SetInt(-1)
		default:
			g.set(name, field)
			if g.api == "AlterConfigs" && name == "Value" && field.IsNil() { // Kafka never responds to an AlterConfigs request that contains a null value
				field.Set(reflect.ValueOf(new(string)))
			}
		}
	}
}

func (g *generator) set(name string, field reflect.Value) {
	switch {
	case field.Kind() == reflect.Slice && field.Type().Elem().Kind() != reflect.Uint8:
		g.slice(name, field)
	case field.Kind() == reflect.Struct:
		// Only requests between brokers have such fields.
	case field.Kind() == reflect.Pointer && field.Type().Elem().Kind() == reflect.Struct:
		if g.Float64() < 0.3 {
			field.Set(reflect.New(field.Type().Elem()))
			g.fill(field.Elem())
		}
	default:
		value := g.value(name)
		if g.Float64() < g.wrong && !strings.HasSuffix(name, "TimeoutMillis") && name != "MaxWaitMillis" {
			value = g.unusual(field.Type())
		}
		if value == nil {
			return
		}
		if text, ok := value.(string); ok && field.Kind() == reflect.Pointer {
			value = &text
		}
		if from := reflect.ValueOf(value); from.CanConvert(field.Type()) {
			field.Set(from.Convert(field.Type()))
		}
	}
}

func (g *generator) slice(name string, field reflect.Value) {
	n := pick(g, 1, 1, 1, 1, 2, 2, 3)
	switch name {
	case "Assignment", "ReplicaAssignment", "ForgottenTopics", "StatesFilter", "TypesFilter", "ConfigNames":
		n = pick(g, 0, 0, 0, 0, 1, 2)
	case "Replicas":
		n = 1
	}
	if g.Float64() < g.wrong {
		n = 0
	}
	if n == 0 {
		if g.IntN(2) == 0 {
			field.Set(reflect.MakeSlice(field.Type(), 0, 0))
		}
		return
	}
	for range n {
		item := reflect.New(field.Type().Elem()).Elem()
		if item.Kind() == reflect.Struct {
			g.fill(item)
		} else {
			g.set(strings.TrimSuffix(name, "s"), item)
		}
		field.Set(reflect.Append(field, item))
		if g.Float64() < g.wrong {
			field.Set(reflect.Append(field, item)) // a duplicate
		}
	}
	if once[g.api+"."+name] && field.Type().Elem().Kind() == reflect.Struct {
		g.removeDuplicates(field)
	}
}

// once lists the arrays in which the generator uses each element only once. With duplicates, Kafka loses or mixes up
// what the client asked for: it writes only one of two batches for a partition, for example.
var once = map[string]bool{"Produce.Topics": true, "Produce.Partitions": true, "JoinGroup.Protocols": true, "OffsetFetch.Groups": true, "Fetch.Topics": true,
	"Fetch.Partitions": true, "DeleteRecords.Topics": true, "DeleteRecords.Partitions": true, "DescribeConfigs.Resources": true,
	"DescribeLogDirs.Topics": true, "AddPartitionsToTxn.Transactions": true, "WriteTxnMarkers.Markers": true,
	"AlterClientQuotas.Entity": true, "DescribeShareGroupOffsets.Groups": true}

func (g *generator) removeDuplicates(field reflect.Value) {
	seen, kept := map[string]bool{}, reflect.MakeSlice(field.Type(), 0, field.Len())
	for i := range field.Len() {
		duplicate := false
		for _, name := range []string{"Topic", "TopicID", "Partition", "Name", "Group", "GroupID", "ResourceName",
			"TransactionalID", "ProducerID", "Type"} {
			if f := field.Index(i).FieldByName(name); f.IsValid() { // some versions send the topic's name, others its id
				id := fmt.Sprint(name, f.Interface())
				duplicate = duplicate || seen[id]
				seen[id] = true
			}
		}
		if !duplicate {
			kept = reflect.Append(kept, field.Index(i))
		}
	}
	if g.api == "JoinGroup" { // all members use the same order, so that two protocols never get the same number of votes
		protocols := kept.Interface().([]kmsg.JoinGroupRequestProtocol)
		slices.SortFunc(protocols, func(a, b kmsg.JoinGroupRequestProtocol) int { return strings.Compare(a.Name, b.Name) })
	}
	field.Set(kept)
}

func (g *generator) unusual(t reflect.Type) any {
	switch t.Kind() {
	case reflect.String:
		return pick(g, "", "~none", "~bad name!", ".", g.internalTopic(), "~"+strings.Repeat("x", 260))
	case reflect.Pointer:
		return pick[any](g, nil, "", "~none", "~bad name!")
	case reflect.Array:
		return pick(g, [16]byte{}, [16]byte{1, 2, 3}, [16]byte{15: 1})
	case reflect.Int8:
		return pick(g, -1, 0, 1, 2, 3, 99, math.MinInt8)
	case reflect.Int16:
		return pick(g, -1, 0, 1, 2, -2, 99, math.MaxInt16)
	case reflect.Int32:
		return pick(g, -1, 0, 1, 2, -2, 99, math.MaxInt32, math.MinInt32)
	case reflect.Int64:
		return pick[int64](g, -1, 0, 1, 2, -2, 99, math.MaxInt64, math.MinInt64)
	}
	return nil
}

// internalTopic returns the name of an internal topic that both systems have. For requests that may change the topic,
// it returns the name of an ordinary topic instead, because a change would affect all groups. It does the same for
// requests that return offsets, because the systems do not write the same records to the internal topic.
func (g *generator) internalTopic() string {
	if strings.HasPrefix(g.api, "Describe") || g.api == "ListPartitionReassignments" || g.api == "Metadata" {
		return "__consumer_offsets"
	}
	return "~internal"
}

// quotaValue is like generator.value, for the quota APIs. The quotas are so high that they never delay this test's own
// requests.
func (g *generator) quotaValue(name string) any {
	switch name {
	case "Type", "EntityType":
		return pick(g, "user", "user", "client-id", "client-id", "ip")
	case "Name", "Match":
		return pick[any](g, nil, "~a", "~a", "~b/,=", "10.0.0.1")
	case "MatchType":
		return pick(g, 0, 0, 1, 2)
	case "Key":
		return pick(g, "producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate")
	case "Value":
		return pick(g, 1e9, 1e9, 2e9, 2e9, 1e9+0.5, 1e12, 0, -1)
	case "Remove", "ValidateOnly", "Strict":
		return g.IntN(4) == 0
	}
	return nil
}

// value returns a valid value for a field, or nil for the protocol's default.
func (g *generator) value(name string) any {
	if strings.HasSuffix(g.api, "ClientQuotas") {
		return g.quotaValue(name)
	}
	switch name {
	case "Topic", "TopicName", "SourceTopic":
		if g.api == "Metadata" && g.IntN(20) == 0 {
			return nil
		}
		g.topic = g.IntN(topics)
		return "~t" + string(rune('0'+g.topic))
	case "TopicID":
		if g.api == "Metadata" || g.api == "DeleteTopics" { // either the name or the id is set
			return nil
		}
		return topicID(g.topic)
	case "Partition", "Partitions":
		return pick(g, 0, 0, 0, 1)
	case "Group", "GroupID":
		g.group = g.IntN(groups)
		return "~g" + string(rune('0'+g.group))
	case "MemberID":
		if strings.HasPrefix(g.api, "Share") || strings.HasPrefix(g.api, "Streams") { // the client chooses the id
			return pick(g, "AAAAAAAAAAAAAAAAAAAAAg", "AAAAAAAAAAAAAAAAAAAAAw")
		}
		if g.api == "OffsetFetch" || g.api == "OffsetCommit" && g.IntN(2) == 0 {
			return ""
		}
		return g.member()
	case "InstanceID":
		return pick[any](g, nil, nil, nil, nil, "i0")
	case "Generation":
		return pick(g, symbol-g.group, symbol-g.group, symbol-g.group, -1)
	case "SessionTimeoutMillis":
		return 10_000
	case "RebalanceTimeoutMillis":
		return int32(rebalanceTimeout.Milliseconds())
	case "ProtocolType":
		return "consumer"
	case "Name":
		switch g.api {
		case "JoinGroup":
			return pick(g, "range", "roundrobin")
		case "AddRaftVoter":
			return "CONTROLLER"
		}
		return g.configName()
	case "Protocol":
		return "range"
	case "Metadata", "MemberAssignment":
		return pick(g, "a", "b")
	case "Value":
		return g.configValue()
	case "Op":
		return pick(g, 0, 0, 0, 1, 1, 2, 3)
	case "ResourceType":
		if strings.HasSuffix(g.api, "ACLs") {
			return pick(g, 1, 2, 3, 4)
		}
		if g.api == "ListConfigResources" {
			return pick(g, 2, 4, 8, 16, 32)
		}
		g.resource = pick(g, kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker,
			kmsg.ConfigResourceType(32))
		return int8(g.resource)
	case "ResourceName":
		switch g.resource {
		case kmsg.ConfigResourceTypeTopic:
			return "~t" + string(rune('0'+g.IntN(topics)))
		case kmsg.ConfigResourceTypeBroker:
			if g.api == "DescribeConfigs" {
				return "1"
			}
			return pick(g, "", "1", "2", "x")
		}
		return "~g0"
	case "ConfigName":
		return g.configName()
	case "NumPartitions":
		return pick(g, 1, 2, 3, -1)
	case "Count":
		return pick(g, 2, 3, 4)
	case "ReplicationFactor":
		return pick(g, 1, 1, -1)
	case "Replica":
		return 1
	case "TimeoutMillis":
		return 5000
	case "MaxWaitMillis":
		return pick(g, 0, 50)
	case "MaxRecords", "BatchSize":
		return 500
	case "MinBytes":
		return pick(g, 0, 1)
	case "MaxBytes", "PartitionMaxBytes":
		return pick(g, 1<<20, 1<<20, 1<<20, 1)
	case "Acks":
		return pick(g, 1, -1)
	case "Records":
		return g.records()
	case "Offset", "FetchOffset":
		return pick(g, 0, 0, 1, 2, 5)
	case "LeaderEpoch", "CurrentLeaderEpoch", "LastFetchedEpoch":
		return pick(g, -1, -1, 0, 0)
	case "Timestamp":
		if g.api == "OffsetCommit" {
			return -1
		}
		return pick(g, -1, -2, -3, -4, -5, -6, g.base, g.base+int64(g.IntN(5)), 0)
	case "IsolationLevel":
		return pick(g, 0, 1)
	case "ReplicaID":
		return -1
	case "SessionID":
		return pick(g, 0, 0, symbol, symbol-1)
	case "SessionEpoch":
		return pick(g, -1, 0, symbol, symbol-1)
	case "CoordinatorKey":
		return "~g" + string(rune('0'+g.IntN(groups)))
	case "CoordinatorType":
		return 0
	case "ProducerID":
		if g.api == "WriteTxnMarkers" { // only transactional producers get markers, and this test has none
			return pick(g, 98, 99)
		}
		return pick(g, -1, -1, symbol, symbol-1)
	case "ProducerEpoch":
		return pick(g, -1, -1, symbol, symbol-1)
	case "TransactionTimeoutMillis":
		return 60_000
	case "ClientSoftwareName", "ClientSoftwareVersion":
		return pick(g, "client", "1.0")
	case "StatesFilter":
		return pick(g, "Stable", "Empty", "PreparingRebalance", "Dead", "stable")
	case "TypesFilter":
		return pick(g, "classic", "consumer", "Classic", "share", "streams")
	case "ElectionType":
		return pick(g, 0, 0, 1)
	case "Feature":
		return pick(g, "metadata.version", "none")
	case "MaxVersionLevel":
		return pick(g, 99, -1)
	case "UpgradeType":
		return pick(g, 1, 2, 3)
	case "EndpointType":
		return 1
	case "ResponsePartitionLimit":
		return pick(g, 2000, 2000, 1, 2)
	case "BrokerID", "VoterID", "ControllerID":
		return 77
	case "NodeID":
		return -1
	case "Listener", "Host":
		return "localhost"
	case "Operation":
		return pick(g, 2, 3, 4)
	case "PermissionType", "ResourcePatternType":
		return 3
	case "Principal":
		return "User:a"
	case "Mechanism":
		return "PLAIN"
	case "AllowAutoTopicCreation", "IncludeTopicAuthorizedOperations", "IncludeClusterAuthorizedOperations",
		"IncludeAuthorizedOperations", "IncludeSynonyms", "IncludeDocumentation", "RequireStable", "IncludeFencedBrokers",
		"AllowReplicationFactorChange", "AllowDowngrade":
		return g.IntN(2) == 0
	case "ValidateOnly":
		return g.IntN(5) == 0
	}
	return nil
}

func (g *generator) member() string {
	return "@g" + string(rune('0'+g.group)) + "m" + string(rune('0'+g.IntN(members)))
}

func topicID(topic int) [16]byte { return [16]byte{0: idSymbol, 1: byte(topic), 15: idSymbol} }

// The generator does not use log.retention.ms or remote.storage.enable. Kafka refuses 0 for the first and true for the
// second. Gregor accepts both because its first release did, so the two systems' configs would drift apart.
var brokerConfigs = []string{"log.retention.bytes", "message.max.bytes", "num.io.threads", "log.cleaner.threads", "node.id", "no.such.key", "min.insync.replicas",
	"log.segment.bytes", "compression.type"}

func (g *generator) configName() string {
	switch g.resource {
	case kmsg.ConfigResourceTypeBroker:
		return brokerConfigs[g.IntN(len(brokerConfigs))]
	case 32:
		return pick(g, "consumer.session.timeout.ms", "consumer.heartbeat.interval.ms", "no.such.key",
			"share.auto.offset.reset", "share.isolation.level", "share.record.lock.duration.ms",
			"share.delivery.count.limit", "share.partition.max.record.locks", "share.renew.acknowledge.enable",
			"streams.num.standby.replicas", "streams.session.timeout.ms", "errors.deadletterqueue.topic.name")
	}
	return pick(g, "retention.ms", "cleanup.policy", "max.message.bytes", "min.insync.replicas", "compression.type", "segment.bytes", "message.timestamp.type",
		"retention.bytes", "no.such.key", "flush.messages", "unclean.leader.election.enable", "min.cleanable.dirty.ratio", "segment.ms", "delete.retention.ms",
		"message.timestamp.before.max.ms", "file.delete.delay.ms", "preallocate", "index.interval.bytes", "max.compaction.lag.ms", "compression.gzip.level",
		"local.retention.ms", "leader.replication.throttled.replicas", "segment.jitter.ms")
}

func (g *generator) configValue() any {
	if g.resource == kmsg.ConfigResourceTypeGroupConfig && g.IntN(2) == 0 {
		return pick(g, "earliest", "by_duration:PT1H", "by_duration:1h", "read_committed", "2", "200", "50000")
	}
	return pick[any](g, "1", "1000000", "2000000", "100000000", "-1", "0", "true", "false", "compact", "delete", "compact,delete", "gzip", "lz4", "producer",
		"CreateTime", "LogAppendTime", "", "abc", "0.5", " 5000000 ", "9223372036854775808", "1:1", "*", "-2", nil)
}

// records returns the records for one partition in a Produce request: usually one batch, sometimes none, two or a
// corrupt one.
func (g *generator) records() []byte {
	options := record.DefaultBatchOptions()
	options.Codec = pick(g, record.Uncompressed, record.Uncompressed, record.Uncompressed, record.Gzip, record.LZ4, record.Zstd, record.Snappy)
	if k := g.IntN(4); k < producers {
		options.Producer = kafka.Producer{ID: int64(symbol - k), Epoch: int16(symbol - k)}
		options.Sequence = pick[int32](g, 0, 0, 1, 2, 3, 7)
	}
	b := record.NewBuilder(options)
	for i := range pick(g, 1, 1, 2, 3) {
		key := []byte("key")
		if g.IntN(3) == 0 {
			key = nil
		}
		b.Add(g.base+int64(g.IntN(5)), key, []byte{byte('a' + i)})
	}
	batch := b.Build()
	if g.Float64() < g.wrong {
		switch g.IntN(6) {
		case 0:
			return nil
		case 1:
			return []byte{}
		case 2:
			return append(batch, batch...)
		case 3:
			return batch[:len(batch)-1]
		case 4:
			batch[16] = pick[byte](g, 0, 1, 3) // the format version
		case 5:
			batch[len(batch)-1] ^= 1 // a wrong checksum
		}
	}
	return batch
}
