package console_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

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

// lastLine returns the end of a replay's response.
func lastLine(b *apptest.Browser, request, body string) (line console.ReplayLine) {
	b.T.Helper()
	lines := strings.Split(strings.TrimSpace(strings.TrimPrefix(b.Want(request, body, "200 "), "200 ")), "\n")
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &line); err != nil {
		b.T.Fatal(err)
	}
	return line
}

func TestReplayIsGuardedWithoutRightsOnTheOrigin(t *testing.T) {
	t.Parallel()
	stranger, admin := apptest.StartSecureConsole(t)
	admin.Want("POST /v1/topics", `{"name":"prices","partitions":1,"config":{"cleanup.policy":"compact"}}`, "200")
	for _, topic := range []string{"people", "dead", "out"} {
		admin.Want("POST /v1/topics", `{"name":"`+topic+`","partitions":1}`, "200")
	}
	admin.Want("POST /v1/access/allow", `{"principal":"User:ann","rights":["read=dead","write=prices","write=people","write=out"]}`, "200")
	admin.Want("POST /v1/topics/prices/records", `{"key":{"text":"k"},"value":{"text":"prices"}}`, "200")
	writer, err := kgo.NewClient(append(apptest.AsAdmin(t, admin.Daemon), kgo.TransactionalID("aborts"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	aborted := &kgo.Record{Topic: "people", Key: []byte("k"), Value: []byte("people")}
	if err := errors.Join(writer.BeginTransaction(), writer.ProduceSync(t.Context(), aborted).FirstErr(),
		writer.EndTransaction(t.Context(), kgo.TryAbort)); err != nil {
		t.Fatal(err)
	}
	admin.Until("GET /v1/topics/people/records", `"transaction":"aborted"`)
	for _, origin := range [][2]string{{"prices", "0"}, {"people", "0"}, {"people", "1"}} { // the last offset has no record
		headers := headersJSON("__connect.errors.topic=" + origin[0] + " __connect.errors.partition=0 __connect.errors.offset=" + origin[1])
		admin.Want("POST /v1/topics/dead/records", `{"key":{"text":"k"},"value":{"text":"`+origin[0]+`"},"headers":`+headers+`}`, "200")
	}
	ann := stranger.LogIn("ann", "secret")
	ann.Want("POST /v1/topics/dead/replay?dry_run=true", `{}`, `"planned":0`, `"accept":"compacted"`, "was aborted", `"accept":"erased"`)
	ann.Want("POST /v1/topics/dead/replay?dry_run=true", `{"topic":"out"}`, `"planned":1`, `"accept":"erased"`)
	admin.Want("POST /v1/topics/prices/replay", `{}`, "409", "compacted")
}

func TestStepsOfAReplayReportDeletedRecords(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("from", 30)
	b.Fill("to", 0)
	const replay = "POST /v1/topics/from/replay"
	request := func(cursor string) string { return fmt.Sprintf(`{"topic":"to","cursor":%q}`, cursor) }
	line := lastLine(b, replay+"?dry_run=true", request(""))
	for line.Sent == 0 {
		line = lastLine(b, replay, request(line.Cursor))
	}
	b.Want("DELETE /v1/topics/from/records?partition=2&before=4", "", "200")
	b.Want(replay, request(line.Cursor), `"code":"gap"`)
	for line.Cursor != "" {
		line = lastLine(b, replay+"?on_gap=continue", request(line.Cursor))
	}
	if line.Sent != 26 || len(line.LeftOut) != 1 || line.LeftOut[0].Records != 4 {
		t.Errorf("the last line is %+v", line)
	}
}
