//go:build integration

package mqtt_test

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/mqtt"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

var seeds = flag.Int("seeds", 20, "the number of random schemas and payloads")

func openRetained(t *testing.T, server *connecttest.Mosquitto, topic, qos string) connect.Sink {
	return connecttest.OpenSink(t, mqtt.Plugins("1")[1], connect.Config{
		"mqtt.server.uri": fmt.Sprintf("tcp://127.0.0.1:%d", server.Port), "mqtt.topic": topic, "mqtt.retained.enabled": "true", "mqtt.qos": qos,
	})
}

func TestGeneratedValuesArriveEqual(t *testing.T) {
	server, judge := connecttest.StartMosquitto(t), connecttest.Judge{NumericTimes: true}
	for seed := range *seeds {
		records := connecttest.Generated(fmt.Sprint("seed", seed), seed, 20)
		err := openRetained(t, server, "${topic}/${key}", fmt.Sprint(1+seed%2)).Put(t.Context(), records)
		stored := server.Retained(records[0].Topic+"/#", len(records))
		judge.Check(t, records, err, func(i int) any { return connecttest.ParseJSON(t, []byte(stored[fmt.Sprint(records[i].Topic, "/", i)])) })
	}
	judge.Finish(t)
}

// TestGeneratedMessagesArriveEqual sends random payloads with the server's own client. Their sizes are near the points
// at which the length in a packet needs another byte.
func TestGeneratedMessagesArriveEqual(t *testing.T) {
	server := connecttest.StartMosquitto(t)
	source, _, err := open(t, sourceClass, connect.Config{"mqtt.server.uri": fmt.Sprintf("tcp://127.0.0.1:%d", server.Port), "mqtt.topics": "in/#", "kafka.topic": "t"},
		func(map[string]any) map[string]any { return nil })
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	poll := func() []connect.SourceRecord {
		records, err := source.Poll(t.Context())
		if err == nil {
			err = source.(connect.Committer).Commit(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		return records
	}
	poll() // stores the subscription
	poll() // subscribes
	for seed := range *seeds {
		random := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})
		size := []int{0, 1 << 7, 1 << 14, 1 << 21}[seed%4]
		payload := make([]byte, max(0, size-rand.New(random).IntN(40)))
		_, _ = random.Read(payload)
		topic := "in/" + []string{"", "a b", "Müller/\U0001F600", "//", strings.Repeat("x", 60_000)}[seed%5]
		server.PublishBytes(topic, payload, "-D", "publish", "user-property", "unit", "°C")
		r := poll()[0]
		if got := r.Value.([]byte); r.Err != nil || r.Key != topic || got == nil || !bytes.Equal(got, payload) || len(r.Headers) != 1 || r.Headers[0].Value != "°C" {
			t.Errorf("seed %d: got %.50q with %d bytes and the headers %v: %v", seed, r.Key, len(got), r.Headers, r.Err)
		}
	}
	server.PublishBytes("in/large", make([]byte, 17<<20))
	if r := poll()[0]; r.Err == nil || !strings.Contains(r.Err.Error(), "in/large") {
		t.Errorf("a message that is too large gives %v", r.Err)
	}
}

// TestBadTopicsAreRejected sends keys that make the server close the connection. They must not block the others.
func TestBadTopicsAreRejected(t *testing.T) {
	server := connecttest.StartMosquitto(t)
	var records []*connect.Record
	for i, key := range []any{"a", "a\tb", "a\u0085", "a\uffff", "$SYS/a", strings.Repeat("a/", 300), []byte{1, 0x80}, "z"} {
		records = append(records, connecttest.Record("t", i, key, "x"))
	}
	sink := openRetained(t, server, "${key}", "1")
	err := sink.Put(t.Context(), records)
	if connecttest.Outcome(err) == "retried" {
		err = sink.Put(t.Context(), records)
	}
	rejected, _ := err.(connect.Rejected)
	if stored := server.Retained("#", 3); len(rejected) != 5 || stored["a"]+stored["base64:AYA"]+stored["z"] != "xxx" {
		t.Errorf("the server has %v: %v", stored, err)
	}
}
