package redrive

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/harness"
)

// queue is a broker with the share group "workers", whose dead letters go to dlq.jobs.
type queue struct {
	*testing.T
	broker  *gregortest.Broker
	client  *kgo.Client
	brokers *admin.Client
	kadm    *kadm.Client
	letters int
}

func newQueue(t *testing.T, options ...gregortest.Option) *queue {
	t.Parallel()
	options = append(options, gregortest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		gregortest.With("allow.everyone.if.no.acl.found", "true"))
	q := &queue{T: t, broker: gregortest.Start(t, options...)}
	q.client = q.connect()
	q.brokers, q.kadm = admin.New(q.client, time.Minute), kadm.NewClient(q.client)
	q.create("dlq.jobs", 1, "errors.deadletterqueue.group.enable=true")
	q.set(admin.GroupResource("workers"), "errors.deadletterqueue.topic.name=dlq.jobs", "errors.deadletterqueue.copy.record.enable=true",
		"share.auto.offset.reset=earliest")
	return q
}

func (q *queue) check(err error) {
	q.Helper()
	if err != nil {
		q.Fatal(err)
	}
}

func (q *queue) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kit.Clients(q.broker.Addr(), nil)(append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(kit.LargestBatch), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.FetchMaxWait(20*time.Millisecond))...)
	q.check(err)
	q.Cleanup(client.Close)
	return client
}

func (q *queue) create(topic string, partitions int32, configs ...string) {
	_, err := q.kadm.CreateTopic(q.Context(), partitions, 1, nil, topic)
	q.check(err)
	q.set(admin.TopicResource(topic), configs...)
}

func (q *queue) set(of admin.Resource, configs ...string) {
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		q.check(q.brokers.AlterConfigs(q.Context(), of, []admin.ConfigChange{{Key: key, Value: &value}}, false))
	}
}

// deny denies an operation on a topic until allow is called.
func (q *queue) deny(operation kadm.ACLOperation, topic string) (allow func()) {
	_, err := q.kadm.CreateACLs(q.Context(), kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).
		Operations(kadm.OpAll).Allow("User:*"))
	q.check(err)
	denial := kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(operation).Deny("User:*").DenyHosts("*")
	_, err = q.kadm.CreateACLs(q.Context(), denial)
	q.check(err)
	return func() {
		_, err := q.kadm.DeleteACLs(q.Context(), denial)
		q.check(err)
	}
}

func (q *queue) produce(records ...*kgo.Record) {
	q.Helper()
	q.check(q.connect().ProduceSync(q.Context(), records...).FirstErr())
}

func (q *queue) produceAborted(r *kgo.Record) {
	client := q.connect(kgo.TransactionalID("aborts"))
	q.check(client.BeginTransaction())
	q.check(client.ProduceSync(q.Context(), r).FirstErr())
	q.check(client.EndTransaction(q.Context(), kgo.TryAbort))
	harness.Eventually(q, "the transaction has ended", func() bool {
		stable, err := q.brokers.StableOffsets(q.Context(), r.Topic)
		q.check(err)
		return *stable.Known(r.Topic, r.Partition) > r.Offset
	})
}

// work has the group acknowledge the next n records, and returns their names.
func (q *queue) work(n int, ack kgo.AckStatus, topics ...string) (names []string) {
	worker := q.connect(kgo.ShareGroup("workers"), kgo.ConsumeTopics(topics...))
	defer worker.Close()
	for len(names) < n {
		fetches := worker.PollFetches(q.Context())
		q.check(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			names = append(names, nameOf(r))
			r.Ack(ack)
		})
	}
	return names
}

// reject makes dead letters of the next n records.
func (q *queue) reject(n int, topics ...string) {
	q.work(n, kgo.AckReject, topics...)
	q.letters += n
	harness.Eventually(q, "the dead letters are written", func() bool { return len(q.read("dlq.jobs", nil)) == q.letters })
}

func (q *queue) ends(topics ...string) admin.Offsets {
	ends, err := q.brokers.EndOffsets(q.Context(), topics...)
	q.check(err)
	return ends
}

func (q *queue) trim(topic string) {
	ends, err := q.kadm.ListEndOffsets(q.Context(), topic)
	q.check(err)
	deleted, err := q.kadm.DeleteRecords(q.Context(), ends.Offsets())
	q.check(cmp.Or(err, deleted.Error()))
}

// read returns the records of a topic after the given ends, or all of them.
func (q *queue) read(topic string, after *admin.Offsets) (records []*kgo.Record) {
	found, err := q.brokers.FreshTopics(q.Context(), topic)
	q.check(err)
	for _, p := range found[0].Partitions {
		from := int64(0)
		if after != nil {
			from = *after.Known(topic, p.Partition)
		}
		end := *q.ends(topic).Known(topic, p.Partition)
		q.check(browse.NewSource(q.client, found[0], time.Minute).Scan(q.Context(), p.Partition, from, end, func(r *browse.Record) error {
			k, err := r.Kafka(topic)
			if err != nil {
				return err
			}
			k.Key, k.Value = slices.Clone(k.Key), slices.Clone(k.Value)
			for i, h := range k.Headers {
				k.Headers[i] = kgo.RecordHeader{Key: strings.Clone(h.Key), Value: slices.Clone(h.Value)}
			}
			records = append(records, k)
			return nil
		}))
	}
	return records
}

// nameOf describes a record by the start of its value, and by its headers.
func nameOf(r *kgo.Record) string {
	name := strings.TrimRight(string(r.Value), " ")
	for _, h := range r.Headers {
		name += fmt.Sprintf(" %s=%s", h.Key, h.Value)
	}
	return name
}

func newJobRecord(topic string, partition int32, name string, size int) *kgo.Record {
	return &kgo.Record{Topic: topic, Partition: partition, Value: []byte(name + strings.Repeat(" ", size))}
}

// outcome is what a run has done.
type outcome struct {
	Result
	err     error
	notices string
	records []string // the names of those that it has appended, sorted
}

// redrive runs with the options, and watches the topics.
func (q *queue) redrive(o Options, topics ...string) (out outcome) {
	before := q.ends(topics...)
	o.Group, o.Client, o.Connect, o.Timeout = "workers", q.client, kit.Clients(q.broker.Addr(), nil), time.Minute
	o.Notice = func(format string, args ...any) { out.notices += fmt.Sprintf(format, args...) + "\n" }
	out.Result, out.err = Run(q.Context(), o)
	out.records = q.namesAfter(before, topics...)
	return out
}

func (q *queue) namesAfter(ends admin.Offsets, topics ...string) (names []string) {
	for _, topic := range topics {
		for _, r := range q.read(topic, &ends) {
			names = append(names, nameOf(r))
		}
	}
	slices.Sort(names)
	return names
}

func (q *queue) expect(got outcome, records string, kept int, notices ...string) {
	q.Helper()
	lacks := func(text string) bool { return !strings.Contains(got.notices, text) }
	if got.err != nil || strings.Join(got.records, ",") != records || got.Kept != kept || slices.ContainsFunc(notices, lacks) {
		q.Fatalf("got %+v, want %q, %d kept, and %q", got, records, kept, notices)
	}
}

// commitBriefly commits an offset that asks to expire at once.
func (q *queue) commitBriefly(group, topic string, offset int64) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.OffsetCommit), 4)
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.RetentionTimeMillis = group, 1
	request.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}}
	response, err := request.RequestWith(q.Context(), q.connect(kgo.MaxVersions(versions)))
	q.check(err)
	q.check(kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
}
