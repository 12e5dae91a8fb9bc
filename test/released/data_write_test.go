package released

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	firstTime    = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC) // the records of a topic are a millisecond apart
	alice        = scram.Auth{User: "alice", Pass: "the password of alice"}
	releasedJobs = []int64{3, 6, 7}
	zstd         = kgo.ProducerBatchCompression(kgo.ZstdCompression())
)

// release is a node that runs a release's binary.
type release struct {
	*node
	binary, dir string
	stop        func(os.Signal)
}

func startRelease(t *testing.T, format int, binary, dir string, flags ...string) release {
	log := new(nodeLog)
	process := exec.Command(binary, slices.Concat(startArguments(format, dir), []string{"--set", "log.cleaner.backoff.ms=100"}, flags)...)
	if format > 2 {
		process.Args = append(process.Args, promptRetention...)
	}
	if format > 4 {
		process.Args = append(process.Args, "--set", "trash.retention.ms=3153600000000") // a century; see testdata/data/write
	}
	process.Dir, process.Stderr = dir, log
	running := harness.Launch(t, process)
	stop := func(s os.Signal) {
		_ = running.Signal(s) // fails if the process has exited
		<-running.Exited()
	}
	return release{awaitNode(t, format, log, running.Exited()), binary, dir, stop}
}

// writeArchive has a release fill a data directory and report on it. Format 1 ends with a clean shutdown, and later
// formats end with a power failure.
func writeArchive(t *testing.T, format int, binary string) {
	dir := t.TempDir()
	if format > 2 {
		makeBucket(t, dir)
	}
	r := startRelease(t, format, binary, dir)
	r.fillLogs()
	r.fillGroups()
	if format > 1 {
		r.fillAccess()
		r.fillSchemas()
	}
	var source release
	if format > 2 {
		source = r.startSource()
		r.fillStandbyLink(source)
		r.fillBucket()
		r.fillMisdated()
		r.fillKeys()
		r.erase(erasedKeys[0])
	}
	if format > 5 {
		r.run("config set --broker-defaults topic.policy.partitions=..64")
		r.discardTiered("objects-in-snapshot")
	}
	r.forceSnapshot()
	r.stop(syscall.SIGTERM)

	r = startRelease(t, format, binary, dir) // what follows is in no snapshot, and in a new leader epoch
	r.run("topic create late -p 2 -c max.message.bytes=500000")
	r.run("topic alter plain -p 3")
	r.write("late", 1, 3)
	r.write("plain", 2, 3)
	if format > 2 {
		r.fillPromotedLink(source)
		r.extendHistory(dir)
		r.run("config set --topic misdated-local segment.ms=3153600000000") // the next batches stay in active segments
		r.writeMisdated(longAgo.Add(time.Hour))
		r.erase(erasedKeys[1])
	}
	if format > 3 {
		r.fillStreams()
		r.fillPatches()
	}
	if format > 4 {
		r.fillTrash()
	}
	if format > 5 {
		r.discardTiered("objects-in-log")
		r.eventually("the age of a segment is stored", func() bool { return len(r.files("*/logs/late-1/segment.time")) > 0 })
	}
	if format == secureFormat {
		writeSecureCluster(t, binary, filepath.Join(dir, secureDir))
	}
	if format == icebergFormat {
		writeIcebergTables(t, binary, filepath.Join(dir, icebergDir))
	}
	if format == compressedFormat {
		writeCompressedJournal(t, binary, filepath.Join(dir, compressedDir))
	}
	if slices.Contains(queryFormats, format) {
		writeQueries(t, format, binary, filepath.Join(dir, queryDir))
	}
	end := os.Signal(syscall.SIGTERM)
	if format > 1 {
		r.fillTransactions()
		r.fillNewerGroups()
		r.fillConnectors()
		r.fillJournal()
		end = os.Kill
	}
	var overlappedValue string
	if format > 4 {
		overlappedValue = r.fillOverlappedJournal()
	}
	facts := r.survey()
	r.removeWorkers()
	if format > 2 {
		r.run("backup now")
		r.retireSource(source)
	}
	r.stop(end)
	if format > 1 {
		r.loseUnsyncedWrites("journal", journalValue)
	}
	if format > 4 {
		r.loseUnsyncedWrites("overlapped", overlappedValue)
	}
	if archive := pack(t, dir); !t.Failed() {
		check(t, os.WriteFile(archiveFile(format), archive, 0o644))
		writeLines(t, surveyFile(format), facts)
	}
}

// run runs a command of the release.
func (r release) run(command string) {
	r.Helper()
	if out, err := exec.Command(r.binary, append(strings.Fields(command), "-b", r.addresses[0])...).CombinedOutput(); err != nil {
		r.Fatalf("gregor %s: %v\n%s", command, err, out)
	}
}

func (r release) files(pattern string) []string {
	return must(filepath.Glob(filepath.Join(r.dir, pattern)))(r)
}

// write writes records with five keys in turn, and with a header.
func (n *node) write(topic string, partition int32, count int, options ...kgo.Opt) {
	n.Helper()
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Partition: partition, Timestamp: firstTime.Add(time.Duration(i) * time.Millisecond),
			Key: fmt.Append(nil, "key-", i%5), Value: fmt.Appendf(nil, "%s %-1000d", topic, i), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("v")}}}
	}
	options = append([]kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(100_000)}, options...)
	check(n, n.connect(options...).ProduceSync(n.ctx(), records...).FirstErr())
}

func (r release) fillLogs() {
	r.run("config set --broker-defaults log.cleaner.min.cleanable.ratio=0.01")
	r.run("config set --broker 0 message.max.bytes=2000000")
	r.run("topic create plain -p 2")
	r.run("topic create compressed -p 4")
	r.run("topic create idempotent deleted -p 1")
	r.run("topic create stamped -p 1 -c message.timestamp.type=LogAppendTime")
	roll, codec := "segment.bytes=1048576", kgo.ProducerBatchCompression(kgo.NoCompression())
	if r.format > 2 { // the archive cannot compress the encrypted backup of these topics
		roll, codec = "segment.ms=900", zstd
	}
	r.run("topic create segments trimmed -p 1 -c " + roll)
	r.run("topic create compacted -p 1 -c cleanup.policy=compact -c delete.retention.ms=3153600000000 -c " + roll)
	r.write("plain", 0, 20)
	check(r, r.client.ProduceSync(r.ctx(), &kgo.Record{Topic: "plain", Partition: 1, Key: []byte{0xff}, Value: []byte{0xfe},
		Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{0xfd}}}}, &kgo.Record{Topic: "plain", Partition: 1},
		&kgo.Record{Topic: "compacted", Key: []byte("tombstone"), Timestamp: firstTime}).FirstErr())
	for i, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		r.write("compressed", int32(i), 20, kgo.ProducerBatchCompression(codec))
	}
	r.write("stamped", 0, 5)
	r.write("deleted", 0, 5)
	r.run("topic delete deleted")
	r.write("segments", 0, 2200, codec)
	r.write("trimmed", 0, 1200, codec)
	var before kadm.Offsets
	before.AddOffset("trimmed", 0, 1100, -1)
	check(r, must(r.admin.DeleteRecords(r.ctx(), before))(r).Error())
	r.write("compacted", 0, 1200, codec)
	r.eventually("the topic is compacted", func() bool { return len(r.read("compacted", 0, kgo.ReadUncommitted())) < 1000 })
	id := r.request(kmsg.NewPtrInitProducerIDRequest()).(*kmsg.InitProducerIDResponse).ProducerID
	for sequence := range int32(3) {
		r.produceSequence(id, sequence)
	}
}

// produceSequence writes one record to the topic idempotent, and returns its offset.
func (n *node) produceSequence(producer int64, sequence int32) int64 {
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence = kafka.Producer{ID: producer}, sequence
	b := record.NewBuilder(options)
	b.Add(time.Now().UnixMilli(), nil, []byte("once"))
	return n.produceBatch("idempotent", 0, b.Build())
}

// produceBatch sends a batch as it is, and returns its offset.
func (n *node) produceBatch(topic string, partition int32, batch record.Batch) int64 {
	id := must(n.admin.ListTopics(n.ctx(), topic))(n)[topic].ID
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 60_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: id, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}}}}}
	result := must(request.RequestWith(n.ctx(), n.client.SeedBrokers()[0]))(n).Topics[0].Partitions[0]
	check(n, kerr.ErrorForCode(result.ErrorCode))
	return result.BaseOffset
}

// fillGroups commits offsets, and leaves a classic group with a member.
func (r release) fillGroups() {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: "plain", At: 12, LeaderEpoch: 0, Metadata: "a note"})
	offsets.AddOffset("segments", 0, 2000, -1)
	check(r, r.admin.CommitAllOffsets(r.ctx(), "billing", offsets))
	check(r, r.admin.CommitAllOffsets(r.ctx(), "classic", offsets))
	join := &kmsg.JoinGroupRequest{Group: "classic", InstanceID: new("first"), SessionTimeoutMillis: 1_800_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: "test", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "all", Metadata: []byte("wishes")}}}
	joined := r.request(join).(*kmsg.JoinGroupResponse)
	check(r, kerr.ErrorForCode(joined.ErrorCode))
	synced := r.request(&kmsg.SyncGroupRequest{Group: "classic", Generation: joined.Generation, MemberID: joined.MemberID, InstanceID: join.InstanceID,
		ProtocolType: joined.ProtocolType, Protocol: joined.Protocol,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: []byte("everything")}}})
	check(r, kerr.ErrorForCode(synced.(*kmsg.SyncGroupResponse).ErrorCode))
}

// forceSnapshot changes a large config until the metadata log has grown enough for a snapshot.
func (r release) forceSnapshot() {
	const key = "leader.replication.throttled.replicas"
	alter := func(change kadm.AlterConfig) {
		check(r, must(r.admin.AlterTopicConfigs(r.ctx(), []kadm.AlterConfig{change}, "plain"))(r)[0].Err)
	}
	for i, first := 0, r.files("data/metadata/snapshot-*"); slices.Equal(r.files("data/metadata/snapshot-*"), first); i++ {
		alter(kadm.AlterConfig{Name: key, Value: new(fmt.Sprintf("0:%d%30000s", i, ""))})
	}
	alter(kadm.AlterConfig{Name: key, Op: kadm.DeleteConfig})
}

func (r release) fillAccess() {
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		user := kadm.UpsertSCRAM{User: alice.User, Password: alice.Pass, Mechanism: mechanism, Iterations: 4096}
		check(r, must(r.admin.AlterUserSCRAMs(r.ctx(), nil, []kadm.UpsertSCRAM{user}))(r).Error())
	}
	r.run("role create readers")
	r.run("role allow readers --consume pla* --group billing")
	r.run("role add readers alice")
	r.run("user deny alice --produce plain")
	if r.format == tokenFormat {
		token := must(r.asAlice().CreateDelegationToken(r.ctx(), kadm.CreateDelegationToken{}))(r)
		if token.ExpiryTimestamp.Before(time.Now().AddDate(90, 0, 0)) {
			r.Fatalf("the token expires too soon, at %v", token.ExpiryTimestamp)
		}
	}
	quota := func(kind string, name *string, key string) kadm.AlterClientQuotaEntry {
		return kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: kind, Name: name}}, Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: 1e9}}}
	}
	for _, result := range must(r.admin.AlterClientQuotas(r.ctx(), []kadm.AlterClientQuotaEntry{quota("user", &alice.User, "producer_byte_rate"),
		quota("client-id", nil, "consumer_byte_rate"), quota("ip", new("192.0.2.1"), "connection_creation_rate")}))(r) {
		check(r, result.Err)
	}
	subscribed := r.request(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: "all", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "metrics", Value: new("*")}, {Name: "interval.ms", Value: new("200")}, {Name: "match", Value: new("client_id=measured")}}}}})
	check(r, kerr.ErrorForCode(subscribed.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode))
}

func (r release) fillSchemas() {
	r.call("PUT /registry/config", `{"compatibility":"FULL"}`)
	r.call("PUT /registry/config/avro", `{"compatibility":"NONE"}`)
	r.call("POST /registry/subjects/avro/versions", `{"schema":"{\"type\":\"enum\",\"name\":\"Color\",\"symbols\":[\"RED\"]}"}`)
	r.call("POST /registry/subjects/avro/versions", `{"schema":"\"string\""}`)
	r.call("POST /registry/subjects/reference/versions",
		`{"schema":"{\"type\":\"array\",\"items\":\"Color\"}","references":[{"name":"Color","subject":"avro","version":1}]}`)
	r.call("POST /registry/subjects/protobuf/versions", `{"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; message M { string a = 1; }"}`)
	r.call("PUT /registry/mode/protobuf", `{"mode":"READONLY"}`)
	r.call("POST /registry/subjects/json/versions", `{"schemaType":"JSON","schema":"{\"type\":\"object\"}"}`)
	r.call("DELETE /registry/subjects/json", "")
}

func (r release) fillTransactions() {
	r.run("topic create payments -p 1")
	for _, id := range []string{"committed", "aborted", "open"} {
		client := r.connect(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
		check(r, client.BeginTransaction())
		check(r, client.ProduceSync(r.ctx(), &kgo.Record{Topic: "payments", Value: []byte(id)}).FirstErr())
		if id != "open" {
			check(r, client.EndTransaction(r.ctx(), id == "committed"))
		}
	}
	r.run("topic create timed -p 1 -c timed.delivery.enable=true -c timed.delivery.max.delay.ms=6307200000000")
	timed := func(header string, at time.Time) *kgo.Record {
		return &kgo.Record{Topic: "timed", Value: []byte(header), Headers: []kgo.RecordHeader{{Key: header, Value: fmt.Append(nil, at.UnixMilli())}}}
	}
	check(r, r.client.ProduceSync(r.ctx(), timed("deliver-at", firstTime.AddDate(150, 0, 0)), timed("expires-at", firstTime),
		timed("deliver-at", time.Now().Add(time.Second))).FirstErr())
	r.eventually("a delayed record is delivered", func() bool { return len(r.read("timed", 0, kgo.ReadUncommitted())) == 1 })
}

func (r release) fillNewerGroups() {
	consumer := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	consumer.Group, consumer.MemberID, consumer.RebalanceTimeoutMillis = "modern", "first", 600_000
	consumer.SubscribedTopicNames, consumer.Topics = []string{"plain"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	check(r, kerr.ErrorForCode(r.request(consumer).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode))
	streams, none := kmsg.NewPtrStreamsGroupHeartbeatRequest(), []kmsg.TaskIDs{}
	streams.Group, streams.MemberID, streams.RebalanceTimeoutMillis, streams.ProcessID = "counter", "first", 600_000, new("process")
	streams.ActiveTasks, streams.StandbyTasks, streams.WarmupTasks = none, none, none
	streams.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"plain"}}}}
	check(r, kerr.ErrorForCode(r.streamsRequest("counter", streams).(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode))

	r.run("topic create jobs -p 1")
	r.run("config set --group workers share.auto.offset.reset=earliest")
	r.write("jobs", 0, 10, kgo.ProducerLinger(100*time.Millisecond)) // one batch, so that one poll returns all records
	worker := r.connect(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	jobs := r.poll(worker, 10)
	worker.PauseFetchTopics("jobs")
	for _, job := range jobs {
		switch {
		case slices.Contains(releasedJobs, job.Offset):
			job.Ack(kgo.AckRelease)
		case job.Offset == 4:
			job.Ack(kgo.AckReject)
		default:
			job.Ack(kgo.AckAccept)
		}
	}
	check(r, worker.FlushAcks(r.ctx()))
	worker.Close()
}

func (r release) fillConnectors() {
	r.run("topic create generated -p 1")
	const source = `{"connector.class":"io.confluent.kafka.connect.datagen.DatagenConnector","kafka.topic":"generated","max.interval":"1","iterations":"5"}`
	r.call("PUT /connect/connectors/source/config", source)
	// The sink never runs, because it would need a file or a server of this machine.
	r.call("POST /connect/connectors", `{"name":"sink","initial_state":"STOPPED","config":{"connector.class":"io.aiven.kafka.connect.http.HttpSinkConnector",
		"topics":"late","http.url":"https://sink.invalid/"}}`)
	r.eventually("the source has stored its offset, and the sink has stopped", func() bool {
		_, sink := r.try("GET /connect/connectors/sink/status", "")
		return strings.Contains(r.call("GET /connect/connectors/source/offsets", ""), `"current.iteration":5`) && strings.Contains(sink, "STOPPED")
	})
	r.call("PATCH /connect/connectors/sink/offsets", `{"offsets":[{"partition":{"kafka_topic":"late","kafka_partition":1},"offset":{"kafka_offset":2}}]}`)
}

// removeWorkers empties the group of the Connect workers. Otherwise, every test would wait for the session of the
// killed worker to time out.
func (r release) removeWorkers() {
	for _, g := range must(r.admin.ListGroups(r.ctx()))(r) {
		if g.Group != "gregor-connect" {
			continue
		}
		for _, m := range r.request(&kmsg.DescribeGroupsRequest{Groups: []string{g.Group}}).(*kmsg.DescribeGroupsResponse).Groups[0].Members {
			r.request(&kmsg.LeaveGroupRequest{Group: g.Group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.MemberID}}})
		}
	}
}
