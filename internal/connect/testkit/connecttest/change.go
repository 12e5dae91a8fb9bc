package connecttest

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// ExpectRows reads a table's change records in Debezium's format. The column named "n" must contain the numbers 0 to
// count-1, in order.
func ExpectRows(t testing.TB, broker, topic string, count int) {
	t.Helper()
	next := 0
	ReadChanges(t, broker, topic, func(change Change) bool {
		if got := change.After["n"]; got != float64(next) {
			t.Fatalf("got row %v, want %d", got, next)
		}
		next++
		return next == count
	})
}

// AwaitRecords waits until a topic's first partition has at least count records, including those in open and aborted
// transactions. It returns the end offset.
func AwaitRecords(t testing.TB, broker, topic string, count int64) (end int64) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	Eventually(t, func() bool {
		offsets, _ := kadm.NewClient(client).ListEndOffsets(t.Context(), topic)
		end = offsets[topic][0].Offset
		return end >= count
	}, "the topic "+topic+" has too few records")
	return end
}

// Change is the value of a change record.
type Change struct {
	Op            string
	Before, After map[string]any
	Source        map[string]any
}

// ReadChanges reads change records from a topic until done returns true. It skips tombstones.
func ReadChanges(t testing.TB, broker, topic string, done func(Change) bool) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	limit, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for read := 0; ; {
		if limit.Err() != nil {
			t.Fatalf("records are missing after the first %d", read)
		}
		for _, r := range client.PollFetches(limit).Records() {
			read++
			var value struct{ Payload Change }
			if r.Value == nil {
				continue
			}
			if err := json.Unmarshal(r.Value, &value); err != nil {
				t.Fatal(err)
			}
			if done(value.Payload) {
				return
			}
		}
	}
}

// Written is a record that a connector wrote, without the fields that vary between runs.
type Written struct {
	Key, Value any
	Headers    map[string]string
}

func written(key, value string, headers map[string]string, varying []string) Written {
	delete(headers, "__debezium.context.runId")
	w := Written{Headers: headers}
	_ = json.Unmarshal([]byte(key), &w.Key)
	_ = json.Unmarshal([]byte(value), &w.Value)
	if envelope, ok := w.Value.(map[string]any); ok {
		payload := envelope["payload"].(map[string]any)
		for _, object := range []map[string]any{payload, payload["source"].(map[string]any)} {
			for _, name := range append([]string{"ts_ms", "ts_us", "ts_ns"}, varying...) {
				delete(object, name)
			}
		}
	}
	return w
}

// Recorded reads the records that Debezium wrote, by topic. It omits the fields listed in varying, which differ from
// run to run.
func Recorded(t testing.TB, file string, varying ...string) map[string][]Written {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	unzipped, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string][]Written{}
	for decoder := json.NewDecoder(unzipped); decoder.More(); {
		var r struct {
			Topic, Key, Value string
			Headers           map[string]string
		}
		if err := decoder.Decode(&r); err != nil {
			t.Fatal(err)
		}
		all[r.Topic] = append(all[r.Topic], written(r.Key, r.Value, r.Headers, varying))
	}
	return all
}

// ExpectRecords reads the topics that match a regular expression, and compares their records with want, which is keyed
// by topic. copied is the number of snapshot records, which come first. Once ExpectRecords has read them,
// it calls change, which must modify the database to produce the remaining records. The fields listed in
// varying are not compared.
func ExpectRecords(t testing.TB, broker, topics string, want map[string][]Written, copied int, change func(), varying ...string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeRegex(), kgo.ConsumeTopics(topics), kgo.MetadataMaxAge(time.Second), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	total := 0
	for _, records := range want {
		total += len(records)
	}
	got := map[string][]Written{}
	limit, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for count := 0; count < total && limit.Err() == nil; {
		for _, r := range client.PollFetches(limit).Records() {
			headers := map[string]string{}
			for _, h := range r.Headers {
				headers[h.Key] = string(h.Value)
			}
			got[r.Topic] = append(got[r.Topic], written(string(r.Key), string(r.Value), headers, varying))
			if count++; count == copied {
				change()
			}
		}
	}
	for topic := range want {
		for i, w := range want[topic] {
			if i >= len(got[topic]) {
				t.Errorf("%s has only %d of %d records", topic, len(got[topic]), len(want[topic]))
				break
			}
			if !reflect.DeepEqual(got[topic][i], w) {
				t.Errorf("%s, record %d:\n got %v\nwant %v", topic, i, got[topic][i], w)
			}
		}
	}
}
