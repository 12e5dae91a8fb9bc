package host_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// TestTopicsAcceptOnlyTheirSchemas produces to topics that have schema validation enabled.
func TestTopicsAcceptOnlyTheirSchemas(t *testing.T) {
	t.Parallel()
	d, _ := apptest.StartGateway(t, "free")
	on, byType := "true", "io.confluent.kafka.serializers.subject.RecordNameStrategy"
	client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()), kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for topic, configs := range map[string]map[string]*string{
		"orders": {"confluent.value.schema.validation": &on},
		"typed":  {"confluent.key.schema.validation": &on, "confluent.key.subject.name.strategy": &byType},
	} {
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, configs, topic); err != nil {
			t.Fatal(err)
		}
	}
	register := func(subject, schema string) {
		t.Helper()
		if got := apptest.Send(t, http.DefaultClient, d.Web.URL()+"/registry", "", "POST /subjects/"+subject+"/versions", `{"schema":"`+schema+`"}`); !strings.HasPrefix(got, "200 ") {
			t.Fatal(got)
		}
	}
	register("orders-value", `\"long\"`)
	register("other-value", `\"string\"`)
	register("com.Key", `{\"type\":\"record\",\"name\":\"com.Key\",\"fields\":[]}`)
	for _, c := range []struct {
		topic, key, value string
		want              error
	}{
		{"free", "", "x", nil},
		{"orders", "any", "\x00\x00\x00\x00\x01\x0e", nil},
		{"orders", "", "x", kerr.InvalidRecord},
		{"orders", "", "\x00\x00\x00\x00\x02\x02a", kerr.InvalidRecord},
		{"orders", "", "\x00\x00\x00\x00\x09\x02a", kerr.InvalidRecord},
		{"typed", "\x00\x00\x00\x00\x03", "any", nil},
		{"typed", "\x00\x00\x00\x00\x01\x0e", "any", kerr.InvalidRecord},
	} {
		record := &kgo.Record{Topic: c.topic, Key: []byte(c.key), Value: []byte(c.value)}
		err := client.ProduceSync(t.Context(), record).FirstErr()
		if !errors.Is(err, c.want) {
			t.Errorf("%s %q %q: %v, want %v", c.topic, c.key, c.value, err, c.want)
		}
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Errorf("null: %v", err)
	}
	// A new schema is valid immediately.
	register("orders-value", `\"double\"`)
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("\x00\x00\x00\x00\x0412345678")}).FirstErr(); err != nil {
		t.Errorf("a new schema: %v", err)
	}
}

func TestInvalidRecordsBecomeDeadLetters(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	const validated = `"confluent.value.schema.validation":"true","schema.validation.on.error":"dead-letter"`
	b.Want("POST /v1/topics", `{"name":"strict.dlq"}`, "200 ")
	for _, topic := range []string{`"orders"`, `"strict"`} {
		b.Want("POST /v1/topics", `{"name":`+topic+`,"partitions":1,"config":{`+validated+`}}`, "200 ")
	}
	if b.Daemon.Node.Image().Topic("orders.dlq") == nil {
		t.Error("the dead letter topic was not created with the setting")
	}
	b.Want("POST /registry/subjects/orders-value/versions", `{"schema":"\"long\""}`, "200 ")
	connect := func(options ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.Daemon.Addresses()[0].String()),
			kgo.MetadataMinAge(10*time.Millisecond))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}

	// The producer is idempotent, so a gap in its sequence numbers would make the next batch fail.
	const valid = "\x00\x00\x00\x00\x01\x0e"
	producer := connect(kgo.DefaultProduceTopic("orders"), kgo.ProducerLinger(50*time.Millisecond))
	for _, values := range [][]string{{"bad 0", valid, "bad 2"}, {"bad 3"}, {valid}} {
		var batch []*kgo.Record
		for _, value := range values {
			batch = append(batch, kgo.StringRecord(value))
		}
		if err := producer.ProduceSync(t.Context(), batch...).FirstErr(); err != nil {
			t.Fatalf("%q: %v", values, err)
		}
	}
	read := func(topic string, n int) (records []*kgo.Record) {
		for consumer := connect(kgo.ConsumeTopics(topic)); len(records) < n; {
			records = append(records, consumer.PollFetches(t.Context()).Records()...)
		}
		return records
	}
	if kept := read("orders", 2); len(kept) != 2 || kept[0].Offset != 1 || kept[1].Offset != 4 {
		t.Errorf("the topic has %d records, the first at offset %d", len(kept), kept[0].Offset)
	}
	// Several clients mishandle empty batches, so a fetch must skip the batch that contained only "bad 3".
	want := kmsg.NewFetchRequestTopicPartition()
	want.FetchOffset, want.PartitionMaxBytes = 3, 1<<20
	fetch, topic := kmsg.NewPtrFetchRequest(), b.Daemon.Node.Image().Topic("orders")
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{want}}}
	if response, err := fetch.RequestWith(t.Context(), producer.SeedBrokers()[0]); err != nil {
		t.Fatal(err)
	} else if first := record.Batch(response.Topics[0].Partitions[0].RecordBatches); first.BaseOffset() != 4 {
		t.Errorf("a fetch got a batch with %d records at offset %d", first.Count(), first.BaseOffset())
	}
	var letters string
	for _, r := range read("orders.dlq", 3) {
		letters += fmt.Sprintf("%s from %s: %.24s\n", r.Value, r.Headers[0].Value, r.Headers[3].Value)
	}
	const why = " from orders: the value does not begin\n"
	if want := "bad 0" + why + "bad 2" + why + "bad 3" + why; letters != want {
		t.Errorf("got dead letters\n%swant\n%s", letters, want)
	}

	_, before := b.Daemon.Registry.Counts()
	if err := producer.ProduceSync(t.Context(), kgo.StringRecord("bad 5")).FirstErr(); err != nil {
		t.Fatal(err)
	} else if _, after := b.Daemon.Registry.Counts(); after != before+1 {
		t.Errorf("one dead letter counts as %d rejected records", after-before)
	}

	err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "strict", Value: []byte("bad")}).FirstErr()
	if !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("the dead letter topic has not opted in: got %v, want INVALID_RECORD", err)
	}
	builder := record.NewBuilder(record.DefaultBatchOptions())
	builder.Add(time.Now().UnixMilli(), nil, []byte("bad"))
	produce := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{{Topic: "strict",
		TopicID: b.Daemon.Node.Image().Topic("strict").ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: builder.Build()}}}}}
	response, err := produce.RequestWith(t.Context(), producer.SeedBrokers()[0])
	if err != nil {
		t.Fatal(err)
	}
	const remedy = "gregor topic alter strict.dlq -c errors.deadletterqueue.group.enable=true"
	if p := response.Topics[0].Partitions[0]; !strings.Contains(*p.ErrorMessage, remedy) ||
		!strings.Contains(*p.ErrorRecords[0].ErrorMessage, remedy) {
		t.Errorf("the rejection does not give its reason: %s", *p.ErrorMessage)
	}
}
