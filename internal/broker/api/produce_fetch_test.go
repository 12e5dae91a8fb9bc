package api_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestEveryVersionOfProduceAppends(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	id := p.createTopic("t", 1)
	for version := int16(3); version <= 13; version++ {
		resp := p.call(produceTo(version, "t", id, 0, batchOf(record.DefaultBatchOptions(), "a", "b"))).(*kmsg.ProduceResponse)
		part := resp.Topics[0].Partitions[0]
		if part.ErrorCode != 0 || part.BaseOffset != int64(version-3)*2 || part.LogAppendTime != -1 {
			t.Fatalf("version %d: %+v", version, part)
		}
		if version < 13 && resp.Topics[0].Topic != "t" || version >= 13 && resp.Topics[0].TopicID != id {
			t.Fatalf("version %d: the response identifies the wrong topic: %+v", version, resp.Topics[0])
		}
	}
}

func TestEveryVersionOfFetchReads(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	id := p.createTopic("t", 1)
	batch := batchOf(record.DefaultBatchOptions(), "a", "b", "c")
	p.produce("t", 0, bytes.Clone(batch))
	for version := int16(4); version <= 18; version++ {
		part := p.fetch(fetchFrom(version, "t", id, 0, 1)) // mid-batch offset: the response contains the whole batch
		if part.ErrorCode != 0 || part.HighWatermark != 3 || part.LastStableOffset != 3 || len(part.RecordBatches) != len(batch) {
			t.Fatalf("version %d: %+v", version, part)
		}
		if part.AbortedTransactions != nil || part.PreferredReadReplica != -1 || version >= 12 && part.CurrentLeader.LeaderEpoch != -1 {
			t.Fatalf("version %d: %+v", version, part)
		}
		got := record.Batch(part.RecordBatches)
		if got.BaseOffset() != 0 || got.CRC() != record.Batch(batch).CRC() || !bytes.Equal(got[21:], batch[21:]) {
			t.Fatalf("version %d: the batch has changed", version)
		}
	}
	committed := fetchFrom(11, "t", id, 0, 0)
	committed.IsolationLevel = 1
	if part := p.fetch(committed); part.AbortedTransactions == nil {
		t.Fatal("the read_committed response has no list of aborted transactions")
	}
}

func TestEmptyFetchHasEmptyRecords(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	id := p.createTopic("t", 1)
	for version := int16(4); version <= 18; version++ {
		if part := p.fetch(fetchFrom(version, "t", id, 0, 0)); part.ErrorCode != 0 || part.RecordBatches == nil {
			t.Fatalf("version %d: %+v", version, part)
		}
	}
}

func TestFetchOffsetsOutOfRange(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1)
	p.produce("t", 0, batchOf(record.DefaultBatchOptions(), "a", "b", "c", "d"))
	for offset, code := range map[int64]kafka.ErrorCode{-1: kafka.OffsetOutOfRange, 4: kafka.None, 5: kafka.OffsetOutOfRange} {
		want(t, "fetch", p.fetch(fetchFrom(11, "t", kafka.TopicID{}, 0, offset)).ErrorCode, code)
	}
	if got := p.deleteRecords("t", 2); got.ErrorCode != 0 || got.LowWatermark != 2 {
		t.Fatalf("%+v", got)
	}
	want(t, "before the log start", p.fetch(fetchFrom(11, "t", kafka.TopicID{}, 0, 1)).ErrorCode, kafka.OffsetOutOfRange)
	want(t, "beyond the end", p.deleteRecords("t", 9).ErrorCode, kafka.OffsetOutOfRange)
	if got := p.deleteRecords("t", -1); got.LowWatermark != 4 {
		t.Fatalf("%+v", got)
	}
}

// deleteRecords deletes the records before an offset from partition 0.
func (p *peer) deleteRecords(topic string, before int64) kmsg.DeleteRecordsResponseTopicPartition {
	request := kmsg.NewPtrDeleteRecordsRequest()
	request.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: before}}}}
	return p.call(request).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]
}

// A client that sends the leader epoch of its last record learns where its log diverges from the leader's (KIP-595). An
// epoch that the leader does not know results in OFFSET_OUT_OF_RANGE, even if the log is empty.
func TestFetchComparesLastFetchedEpoch(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("empty", 1)
	p.createTopic("full", 1)
	p.produce("full", 0, batchOf(record.DefaultBatchOptions(), "a", "b", "c"))
	p.deleteRecords("full", 2)
	for _, c := range []struct {
		topic     string
		offset    int64
		lastEpoch int32
		code      kafka.ErrorCode
		diverging int32
	}{
		{"empty", 0, 0, kafka.None, -1},
		{"empty", 0, 1, kafka.OffsetOutOfRange, -1},
		{"empty", 1, 0, kafka.None, 0},
		{"full", 2, 0, kafka.None, -1},
		{"full", 4, 0, kafka.None, 0},
		{"full", 1, 0, kafka.OffsetOutOfRange, -1},
		{"full", 2, 1, kafka.OffsetOutOfRange, -1},
	} {
		req := fetchFrom(12, c.topic, kafka.TopicID{}, 0, c.offset)
		req.Topics[0].Partitions[0].LastFetchedEpoch = c.lastEpoch
		if got := p.fetch(req); got.ErrorCode != c.code.Code() || got.DivergingEpoch.Epoch != c.diverging {
			t.Errorf("%s, offset %d after epoch %d: error %d, diverging epoch %d", c.topic, c.offset, c.lastEpoch, got.ErrorCode, got.DivergingEpoch.Epoch)
		}
	}
}

func TestFetchReturnsFirstBatchOfAnySize(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 2)
	big := batchOf(record.DefaultBatchOptions(), string(bytes.Repeat([]byte("x"), 5000)))
	p.produce("t", 0, bytes.Clone(big))
	p.produce("t", 1, bytes.Clone(big))
	req := fetchFrom(11, "t", kafka.TopicID{}, 0, 0)
	req.MaxBytes, req.Topics[0].Partitions[0].PartitionMaxBytes = 10, 10
	second := req.Topics[0].Partitions[0]
	second.Partition = 1
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, second)
	parts := p.call(req).(*kmsg.FetchResponse).Topics[0].Partitions
	if len(parts[0].RecordBatches) != len(big) || len(parts[1].RecordBatches) != 0 {
		t.Fatalf("%d and %d bytes", len(parts[0].RecordBatches), len(parts[1].RecordBatches))
	}
}

func TestFetchWaitsForMinBytes(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1)
	other := connect(t, p.broker)
	req := fetchFrom(11, "t", kafka.TopicID{}, 0, 0)
	req.MaxWaitMillis = 100
	began := time.Now()
	if part := p.fetch(req); len(part.RecordBatches) != 0 || time.Since(began) < 100*time.Millisecond {
		t.Fatalf("got a response after %v", time.Since(began))
	}
	req.MaxWaitMillis = 15000
	correlation := p.send(req)
	other.produce("t", 0, batchOf(record.DefaultBatchOptions(), "a"))
	if part := p.receive(req, correlation).(*kmsg.FetchResponse).Topics[0].Partitions[0]; len(part.RecordBatches) == 0 {
		t.Fatal("the response has no records")
	}
	unknown := fetchFrom(11, "nowhere", kafka.TopicID{}, 0, 0)
	unknown.MaxWaitMillis = 15000
	want(t, "an error returns immediately", p.fetch(unknown).ErrorCode, kafka.UnknownTopicOrPartition)
}

func TestClientLeaderEpochIsChecked(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1)
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Version = 9
	epoch := p.call(metadata).(*kmsg.MetadataResponse).Topics[0].Partitions[0].LeaderEpoch
	req := fetchFrom(11, "t", kafka.TopicID{}, 0, 0)
	for e, code := range map[int32]kafka.ErrorCode{-1: kafka.None, epoch: kafka.None, epoch + 1: kafka.UnknownLeaderEpoch} {
		req.Topics[0].Partitions[0].CurrentLeaderEpoch = e
		want(t, "fetch", p.fetch(req).ErrorCode, code)
	}
	p.broker.Restart() // bumps the epoch
	p = connect(t, p.broker)
	req = fetchFrom(16, "t", kafka.TopicID{}, 0, 0)
	req.Topics[0].TopicID = p.topicID("t")
	req.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
	part := p.fetch(req)
	want(t, "an old epoch", part.ErrorCode, kafka.FencedLeaderEpoch)
	if part.CurrentLeader.LeaderID != 0 || part.CurrentLeader.LeaderEpoch <= epoch {
		t.Fatalf("the response does not name the leader: %+v", part.CurrentLeader)
	}
}

func TestInvalidBatchErrors(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1)
	p.createTopic("compacted", 1, "cleanup.policy", "compact")
	p.createTopic("small", 1, "max.message.bytes", "200")
	good := func() record.Batch { return batchOf(record.DefaultBatchOptions(), "a", "b") }
	change := func(f func(b record.Batch)) []byte { b := good(); f(b); return b }
	sealed := func(f func(b record.Batch)) []byte { b := good(); f(b); b.UpdateCRC(); return b }
	late := record.NewBuilder(record.DefaultBatchOptions())
	late.Add(time.Now().Add(48*time.Hour).UnixMilli(), nil, []byte("x"))
	for name, c := range map[string]struct {
		topic   string
		records []byte
		code    kafka.ErrorCode
	}{
		"bad checksum":     {"t", change(func(b record.Batch) { b[len(b)-1]++ }), kafka.CorruptMessage},
		"base offset":      {"t", change(func(b record.Batch) { b.SetBaseOffset(7) }), kafka.InvalidRecord},
		"magic 1":          {"t", change(func(b record.Batch) { b[16] = 1 }), kafka.InvalidRecord},
		"magic 3":          {"t", change(func(b record.Batch) { b[16] = 3 }), kafka.CorruptMessage},
		"count":            {"t", sealed(func(b record.Batch) { b[60] = 9 }), kafka.InvalidRecord},
		"control batch":    {"t", sealed(func(b record.Batch) { b[22] |= 0x20 }), kafka.InvalidRecord},
		"no record":        {"t", nil, kafka.InvalidRecord},
		"two batches":      {"t", append(good(), good()...), kafka.InvalidRecord},
		"truncated":        {"t", good()[:len(good())-1], kafka.InvalidRecord},
		"no key":           {"compacted", good(), kafka.InvalidRecord},
		"too large":        {"small", batchOf(record.DefaultBatchOptions(), string(make([]byte, 300))), kafka.MessageTooLarge},
		"in the future":    {"t", late.Build(), kafka.InvalidTimestamp},
		"no such topic":    {"nowhere", good(), kafka.UnknownTopicOrPartition},
		"any leader epoch": {"t", change(func(b record.Batch) { b.SetLeaderEpoch(12345) }), kafka.None},
	} {
		t.Run(name, func(t *testing.T) {
			got := p.produce(c.topic, 0, c.records)
			want(t, name, got.ErrorCode, c.code)
			if c.code != kafka.None && got.BaseOffset != -1 {
				t.Fatalf("a failed batch has base offset %d", got.BaseOffset)
			}
		})
	}
	resp := p.produce("compacted", 0, good())
	if len(resp.ErrorRecords) != 2 || resp.ErrorRecords[1].RelativeOffset != 1 || resp.ErrorMessage == nil {
		t.Fatalf("the response does not name the invalid records: %+v", resp)
	}
	bad := produceTo(9, "t", kafka.TopicID{}, 0, good())
	bad.Acks = 2
	want(t, "acks=2", p.call(bad).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, kafka.InvalidRequiredAcks)
	for topic, code := range map[string]kafka.ErrorCode{"nowhere": kafka.UnknownTopicOrPartition, "t": kafka.InvalidRecord} {
		bad = produceTo(9, topic, kafka.TopicID{}, 0, good()[:20])
		bad.Acks = 2
		want(t, "acks=2 and another error", p.call(bad).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, code)
	}
	zstd := record.DefaultBatchOptions()
	zstd.Codec = record.Zstd
	want(t, "zstd in version 6", p.call(produceTo(6, "t", kafka.TopicID{}, 0, batchOf(zstd, "a"))).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, kafka.UnsupportedCompressionType)
	two := append(batchOf(zstd, "a"), batchOf(zstd, "a")...)
	want(t, "two zstd batches in version 6", p.call(produceTo(6, "t", kafka.TopicID{}, 0, two)).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, kafka.UnsupportedCompressionType)
	want(t, "a truncated zstd batch in version 6", p.call(produceTo(6, "t", kafka.TopicID{}, 0, two[:len(two)/2-1])).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, kafka.InvalidRecord)
	want(t, "an internal topic", p.produceInternal(), kafka.InvalidTopicException)
	want(t, "an unknown id", p.call(produceTo(13, "", kafka.TopicID{9}, 0, good())).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, kafka.UnknownTopicID)
}

func (p *peer) produceInternal() int16 {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKey = "g"
	p.call(find)
	return p.produce(kafka.GroupMetadataTopic, 0, batchOf(record.DefaultBatchOptions(), "a")).ErrorCode
}

func TestIdempotentProducersAreDeduplicated(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1)
	init := p.call(kmsg.NewPtrInitProducerIDRequest()).(*kmsg.InitProducerIDResponse)
	if init.ErrorCode != 0 || init.ProducerEpoch != 0 {
		t.Fatalf("%+v", init)
	}
	send := func(epoch int16, sequence int32) kmsg.ProduceResponseTopicPartition {
		options := record.DefaultBatchOptions()
		options.Producer, options.Sequence = kafka.Producer{ID: init.ProducerID, Epoch: epoch}, sequence
		return p.produce("t", 0, batchOf(options, "a", "b"))
	}
	for i := range int32(7) {
		if got := send(0, 2*i); got.ErrorCode != 0 || got.BaseOffset != int64(2*i) {
			t.Fatalf("batch %d: %+v", i, got)
		}
	}
	for i := int32(2); i < 7; i++ { // the log remembers the producer's last five batches
		if got := send(0, 2*i); got.ErrorCode != 0 || got.BaseOffset != int64(2*i) {
			t.Fatalf("duplicate of batch %d: %+v", i, got)
		}
	}
	want(t, "an older duplicate", send(0, 2).ErrorCode, kafka.OutOfOrderSequenceNumber)
	want(t, "a gap", send(0, 100).ErrorCode, kafka.OutOfOrderSequenceNumber)
	want(t, "a new epoch that does not start at 0", send(1, 5).ErrorCode, kafka.OutOfOrderSequenceNumber)
	want(t, "a new epoch", send(1, 0).ErrorCode, kafka.None)
	want(t, "an old epoch", send(0, 14).ErrorCode, kafka.InvalidProducerEpoch)

	describe := kmsg.NewPtrDescribeProducersRequest()
	topic := kmsg.NewDescribeProducersRequestTopic()
	topic.Topic, topic.Partitions = "t", []int32{0}
	describe.Topics = append(describe.Topics, topic)
	active := p.call(describe).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers
	if len(active) != 1 || active[0].ProducerID != init.ProducerID || active[0].ProducerEpoch != 1 || active[0].LastSequence != 1 {
		t.Fatalf("%+v", active)
	}
}

func TestLogAppendTime(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1, "message.timestamp.type", "LogAppendTime")
	before := time.Now().UnixMilli()
	got := p.produce("t", 0, batchOf(record.DefaultBatchOptions(), "a", "b"))
	if got.ErrorCode != 0 || got.LogAppendTime < before {
		t.Fatalf("%+v", got)
	}
	b := record.Batch(p.fetch(fetchFrom(11, "t", kafka.TopicID{}, 0, 0)).RecordBatches)
	if !b.LogAppendTime() || b.MaxTimestamp() != got.LogAppendTime || b.CRC() != b.ComputeCRC() {
		t.Fatalf("%v %d", b.LogAppendTime(), b.MaxTimestamp())
	}
}

func TestCompressionTypeRecompresses(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	for name, codec := range map[string]record.Codec{"uncompressed": 0, "gzip": record.Gzip, "snappy": record.Snappy, "lz4": record.LZ4, "zstd": record.Zstd} {
		p.createTopic(name, 1, "compression.type", name)
		options := record.DefaultBatchOptions()
		options.Codec = record.LZ4
		p.produce(name, 0, batchOf(options, "one", "two"))
		b := record.Batch(p.fetch(fetchFrom(11, name, kafka.TopicID{}, 0, 0)).RecordBatches)
		var values []string
		if err := b.Records(record.Decompression{MaxBytes: 1 << 20}, func(r record.Record) error { values = append(values, string(r.Value)); return nil }); err != nil {
			t.Fatal(err)
		}
		if b.Codec() != codec || len(values) != 2 || values[1] != "two" {
			t.Fatalf("%s: codec %d, %q", name, b.Codec(), values)
		}
	}
}

// A producer sends three batches. The first and third arrive before the topic exists, and the second arrives
// afterwards. The broker must refuse the second until the producer has resent the first.
func TestBatchBeforeTopicExistsBlocksLaterOnes(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	send := func(producer kafka.Producer, sequence int32) int16 {
		options := record.DefaultBatchOptions()
		options.Producer, options.Sequence = producer, sequence
		return p.call(produceTo(9, "later", kafka.TopicID{}, 0, batchOf(options, "a"))).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
	}
	one, other := kafka.Producer{ID: 7}, kafka.Producer{ID: 8}
	want(t, "the first", send(one, 0), kafka.UnknownTopicOrPartition)
	want(t, "the third", send(one, 2), kafka.UnknownTopicOrPartition)
	p.createTopic("later", 1)
	want(t, "another producer's batch", send(other, 5), kafka.None)
	want(t, "the second", send(one, 1), kafka.NotLeaderOrFollower)
	for sequence := range int32(3) {
		want(t, "all in order", send(one, sequence), kafka.None)
	}
	want(t, "a later epoch starts at 0", send(kafka.Producer{ID: 7, Epoch: 1}, 0), kafka.None)
}
