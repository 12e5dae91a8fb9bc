package registry_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

// compacted returns the records that compaction leaves of a broker's schemas: the last record of each key, unless it is a
// tombstone.
func compacted(t *testing.T, broker *gregortest.Broker) []*kgo.Record {
	t.Helper()
	client := newClient(t, broker, kgo.ConsumeTopics("_schemas"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	end, err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "_schemas", Key: []byte(`{"keytype":"NOOP","magic":0}`)}).First()
	if err != nil {
		t.Fatal(err)
	}
	last := map[string]*kgo.Record{}
	for offset := int64(-1); offset < end.Offset; {
		fetches := client.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) { last[string(r.Key)], offset = r, r.Offset })
	}
	kept := slices.SortedFunc(maps.Values(last), func(a, b *kgo.Record) int { return int(a.Offset - b.Offset) })
	return slices.DeleteFunc(kept, func(r *kgo.Record) bool { return r.Value == nil })
}

// startWith starts a broker whose schemas topic contains the given records.
func startWith(t *testing.T, records []*kgo.Record) *gregortest.Broker {
	t.Helper()
	broker := gregortest.Start(t)
	client := newClient(t, broker)
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "_schemas"); err != nil {
		t.Fatal(err)
	}
	var copies []*kgo.Record
	for _, r := range records {
		copies = append(copies, &kgo.Record{Topic: "_schemas", Key: r.Key, Value: r.Value})
	}
	if err := client.ProduceSync(t.Context(), copies...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return broker
}

func TestIDsAreNotReusedAfterCompaction(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		context string
		removal []step // of the schema with ID 2, which is version 1 of subject s
	}{
		"version": {"", []step{{"DELETE /subjects/s/versions/1", "", "200 …"}, {"DELETE /subjects/s/versions/1?permanent=true", "", "200 …"}}},
		"subject": {"", []step{{"DELETE /subjects/s", "", "200 …"}, {"DELETE /subjects/s?permanent=true", "", "200 …"}}},
		"context": {":.x:", []step{{"DELETE /subjects/:.x:s", "", "200 …"}, {"DELETE /subjects/:.x:s?permanent=true", "", "200 …"}}},
		"import": {"", []step{{"DELETE /subjects/s", "", "200 …"}, {"PUT /mode/s", `{"mode":"IMPORT"}`, "200 …"},
			{"POST /subjects/s/versions", `{"schema":"\"int\"","id":1,"version":1}`, "200 …"}}},
	} {
		t.Run(name, func(t *testing.T) {
			broker := gregortest.Start(t)
			run(t, start(t, broker, nil), append([]step{
				{"POST /subjects/" + c.context + "kept/versions", `{"schema":"\"int\""}`, `200 {"version":1,"id":1,…`},
				{"POST /subjects/" + c.context + "s/versions", `{"schema":"\"long\""}`, `200 {"version":1,"id":2,…`},
			}, c.removal...))

			broker = startWith(t, compacted(t, broker))
			url, subject := start(t, broker, nil), "/subjects/"+c.context+"new"
			if all := ask(t, url, "GET /subjects?deleted=true&subjectPrefix="+c.context, ""); strings.Contains(all, "__") {
				t.Errorf("got subjects %s", all)
			}
			run(t, url, []step{
				{"GET /schemas/ids/2?subject=" + c.context + "s", "", "404 …"},
				{"POST " + subject + "/versions", order, `200 {"version":1,"id":3,…`},
				{"DELETE " + subject, "", "200 …"},
				{"DELETE " + subject + "?permanent=true", "", "200 …"},
			})
			run(t, start(t, startWith(t, compacted(t, broker)), nil), []step{{"POST " + subject + "/versions", wider, `200 {"version":1,"id":4,…`}})
		})
	}
}

func TestHighestIDIsKeptInRecordsThatOtherRegistriesKnow(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	run(t, start(t, broker, nil), []step{
		{"POST /subjects/s/versions", order, "200 …"},
		{"DELETE /subjects/s/versions/1", "", "200 …"},
		{"DELETE /subjects/s/versions/1?permanent=true", "", "200 …"},
		{"POST /subjects/__gregor_highest_id/versions", order, `422 {"error_code":42208,"message":"the subject name __gregor_highest_id is reserved…`},
	})
	var got strings.Builder
	for _, r := range compacted(t, broker) {
		got.WriteString(string(r.Key) + "\t" + string(r.Value) + "\n")
	}
	const want = `{"keytype":"SCHEMA","subject":"__gregor_highest_id","version":1,"magic":1}	{"subject":"__gregor_highest_id","version":1,"id":1,"schemaType":"AVRO","schema":"{\"type\":\"record\",\"name\":\"GregorHighestID\",\"fields\":[]}","deleted":true}
{"keytype":"CLEAR_SUBJECT","subject":"__gregor_highest_id","magic":0}	{"subject":"__gregor_highest_id","version":0}
`
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", got.String(), want)
	}
}
