package console_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/console"
)

// headersJSON converts headers of the form "a=1 b=2".
func headersJSON(text string) string {
	var headers []console.Header
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		headers = append(headers, console.Header{Key: key, Value: &value})
	}
	encoded, _ := json.Marshal(headers) // strings always encode
	return string(encoded)
}

func TestReplayReturnsSpringsDeadLetters(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	for _, topic := range []string{"bills", "other", "dead"} {
		b.Want("POST /v1/topics", `{"name":"`+topic+`","partitions":3}`, "200")
	}
	const retried = "kafka_original-topic=bills kafka_exception-fqcn=E retry_topic-attempts=4 __TypeId__=Bill"
	const recovered = "kafka_dlt-original-topic=bills kafka_dlt-exception-message=no __TypeId__=Bill"
	const byKey = 1
	for i, c := range []struct {
		headers, named, topic, kept string
		partition                   int
	}{
		{retried, "", "bills", "__TypeId__=Bill", byKey},
		{recovered, "", "bills", "__TypeId__=Bill", byKey},
		{retried + " kafka_original-topic=bills-retry-0", "", "bills", "__TypeId__=Bill", byKey},
		{retried + " kafka_original-partition=\x00\x00\x00\x02", "", "bills", "__TypeId__=Bill", 2},
		{retried + " kafka_original-partition=\x00\x00\x00\x02", "other", "other", "__TypeId__=Bill", byKey},
		{recovered + " kafka_dlt-original-partition=\x00\x00\x00\x00", "", "bills", "__TypeId__=Bill", 0},
		{recovered + " kafka_dlt-original-partition=\x00\x00\x00\x03", "", "bills", "__TypeId__=Bill", byKey},
		{recovered + " kafka_dlt-original-partition=2", "", "bills", "__TypeId__=Bill", byKey},
		{retried + " __connect.errors.topic=other", "", "other", retried, byKey},
		{"retry_topic-attempts=4", "other", "other", "retry_topic-attempts=4 gregor.replayed-from=dead/0/9", byKey},
		{retried, "dead", "dead", retried + " gregor.replayed-from=dead/0/10", 0},
	} {
		b.Want("POST /v1/topics/dead/records",
			fmt.Sprintf(`{"partition":0,"key":{"text":"a"},"value":{"text":"case%dx"},"headers":%s}`, i, headersJSON(c.headers)), "200")
		b.Want("POST /v1/topics/dead/replay", fmt.Sprintf(`{"q":"case%dx","topic":%q}`, i, c.named),
			`"sent":1,`, `"topics":["`+c.topic+`"]`)
		b.Want(fmt.Sprintf("GET /v1/topics/%s/records?q=case%dx&partition=%d", c.topic, i, c.partition), "", headersJSON(c.kept))
	}
}
