package main

import (
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// transactions commits and aborts transactions. It checks the records that a read_committed consumer gets, and how the
// admin client lists and describes an open transaction.
func transactions(adm *kadm.Client) {
	step("transactions")
	create(adm, "transactions", 3)
	first := client(kgo.TransactionalID("t"), kgo.DefaultProduceTopic("transactions"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer first.Close()
	transaction := func(c *kgo.Client, name string, try kgo.TransactionEndTry) error {
		must(c.BeginTransaction())
		results := c.ProduceSync(ctx, kgo.StringRecord(name+" 0"), kgo.StringRecord(name+" 1"), kgo.StringRecord(name+" 2"))
		if err := results.FirstErr(); err != nil {
			return err
		}
		return c.EndTransaction(ctx, try)
	}
	var want []string
	for i := range records / 10 {
		name := fmt.Sprint(i)
		must(transaction(first, name, kgo.TransactionEndTry(i%3 != 0)))
		if i%3 != 0 {
			want = append(want, name+" 0", name+" 1", name+" 2")
		}
	}

	must(first.BeginTransaction())
	must(first.ProduceSync(ctx, kgo.StringRecord("open")).FirstErr())
	described, err := adm.DescribeTransactions(ctx, "t")
	must(err)
	is(described["t"].State, "Ongoing", "state")
	is(len(described["t"].Topics["transactions"]), 1, "partitions")
	listed, err := adm.ListTransactions(ctx, nil, []string{"Ongoing"})
	must(err)
	is(len(listed), 1, "open transactions")

	second := client(kgo.TransactionalID("t"), kgo.DefaultProduceTopic("transactions"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer second.Close()
	must(transaction(second, "second", kgo.TryCommit)) // fences the first producer and aborts its transaction
	want = append(want, "second 0", "second 1", "second 2")
	err = first.ProduceSync(ctx, kgo.StringRecord("fenced")).FirstErr()
	if err == nil {
		err = first.EndTransaction(ctx, kgo.TryCommit)
	}
	is(errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch), true, fmt.Sprint("the fenced producer gets an error: ", err))

	got := map[string]bool{}
	for _, r := range consume("transactions", len(want), kgo.FetchIsolationLevel(kgo.ReadCommitted())) {
		got[string(r.Value)] = true
	}
	for _, value := range want {
		is(got[value], true, "committed record "+value)
	}
}

// hang writes a record in a transaction that the coordinator does not know about, so the transaction never ends. The
// broker allows this only with transaction.partition.verification.enable=false.
func hang(topic string) {
	// Use old request versions: with newer versions of Produce, the broker itself would add the partition to the
	// transaction.
	c := client(kgo.TransactionalID("hanging"), kgo.MaxVersions(kversion.V3_5_0()))
	defer c.Close()
	id, epoch, err := c.ProducerID(ctx)
	must(err)
	listed, err := kadm.NewClient(c).ListTopics(ctx, topic)
	must(err)
	leader := listed[topic].Partitions[0].Leader

	record := kmsg.NewRecord()
	record.Value = []byte("hanging")
	body := record.AppendTo(nil)[1:] // skip the length field, which is still 0 and so takes one byte
	record.Length = int32(len(body))
	batch := kmsg.NewRecordBatch()
	batch.Magic, batch.Attributes = 2, 1<<4
	batch.FirstTimestamp = time.Now().Add(-time.Hour).UnixMilli()
	batch.MaxTimestamp = batch.FirstTimestamp
	batch.ProducerID, batch.ProducerEpoch = id, epoch
	batch.NumRecords, batch.Records = 1, record.AppendTo(nil)
	raw := batch.AppendTo(nil)
	batch.Length = int32(len(raw) - 12)
	raw = batch.AppendTo(nil)
	batch.CRC = int32(crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))

	request := kmsg.NewPtrProduceRequest()
	transactionalID := "hanging"
	request.TransactionID, request.Acks, request.TimeoutMillis = &transactionalID, -1, 10000
	partition := kmsg.NewProduceRequestTopicPartition()
	partition.Records = batch.AppendTo(nil)
	requestTopic := kmsg.NewProduceRequestTopic()
	requestTopic.Topic, requestTopic.Partitions = topic, append(requestTopic.Partitions, partition)
	request.Topics = append(request.Topics, requestTopic)
	response, err := c.Broker(int(leader)).Request(ctx, request)
	must(err)
	must(kerr.ErrorForCode(response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode))
}
