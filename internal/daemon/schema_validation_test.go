package daemon

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestTopicsAcceptOnlyTheirSchemas produces to topics that have schema validation enabled.
func TestTopicsAcceptOnlyTheirSchemas(t *testing.T) {
	d, _ := startGateway(t, "free")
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
		if got := send(t, http.DefaultClient, d.HTTPURL()+registryPath, "", "POST /subjects/"+subject+"/versions", `{"schema":"`+schema+`"}`); !strings.HasPrefix(got, "200 ") {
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
