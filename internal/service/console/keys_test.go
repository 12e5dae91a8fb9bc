package console_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/keyed"
)

// fillIndexed creates a topic with a key index, in which ann has two records, bob 1,500, and then ann one more.
func fillIndexed(b *apptest.Browser, topic string) {
	b.Want("POST /v1/topics", `{"name":"`+topic+`","config":{"key.index.enable":"true","retention.ms":"604800000"}}`, "200 ",
		"keys lose their oldest records")
	add := func(key string, version int64, n int) {
		records := make([]*kgo.Record, n)
		for i := range records {
			records[i] = kgo.StringRecord(`{"card":"private"}`)
		}
		if _, err := keyed.New(b.Kafka()).Append(b.T.Context(), topic, []byte(key), version, records...); err != nil {
			b.T.Fatal(err)
		}
	}
	add("ann", keyed.None, 2)
	add("bob", keyed.None, 1500)
	add("ann", 1, 1)
}

func TestHistoryOfKey(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	fillIndexed(b, "events")
	b.Until("GET /v1/topics/events", `"key_index":true`)
	for query, want := range map[string]int{"key=ann": 3, "key=ann&limit=1": 3, "key_of=0/1&order=oldest&limit=2": 3, "key=ann&from=1&until=9": 1,
		"key=ann&q=absent": 0, "key=": 0, "key=bob&limit=700": 1500, "key=bob&limit=1000&order=oldest": 1500} {
		keys, last := b.Search("events", query)
		for more := ""; last.Next != ""; keys += more {
			more, last = b.Search("events", query+"&cursor="+last.Next)
		}
		if got := strings.Count(keys, "ann") + strings.Count(keys, "bob"); got != want || last.Error != nil {
			t.Errorf("%s: got %d records, want %d: %v", query, got, want, last.Error)
		}
	}
	b.Want("GET /v1/topics/events/records?key_of=7/0", "", "400 ")
	b.Want("GET /v1/topics/events/records?key_of=0/9999", "", "400 ")
	b.Want("POST /v1/topics", `{"name":"plain"}`, "200 ")
	b.Want("GET /v1/topics/plain/records?key=ann", "", "400 ", "key.index.enable")

	b.Want("POST /v1/topics/events/replay", `{"key":"ann","topic":"plain"}`, `"sent":3,`, `"done":true`)
	b.Want("GET /v1/topics/plain/records", "", "expected-offset")
	b.Want("POST /v1/topics/events/replay", `{"key_of":"0/0"}`, `"sent":3,`, `"done":true`)
	if got := b.Text("GET /v1/topics/events/download?key=ann", ""); strings.Count(got, "\n") != 6 || strings.Count(got, "expected-offset") != 3 {
		t.Errorf("after the replay, the key has %.2000s", got)
	}
}

func TestHistoryOfKeyIsMasked(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "console.mask=cards:value.card,people:key")
	fillIndexed(b, "cards")
	fillIndexed(b, "people")
	if got := b.Want("GET /v1/topics/cards/records?key=ann", "", "200 ", "card"); strings.Contains(got, "private") {
		t.Error(got)
	}
	b.Want("GET /v1/topics/people/records?key=ann", "", "409 ", "masked")
}
