package mqtt

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

func TestFilters(t *testing.T) {
	for filters, valid := range map[string]bool{
		"#": true, "a/#, +/b, a/+/c,/": true, "a/#/b": false, "a#": false, "a+/b": false, "$share/group/a": false,
	} {
		if err := checkFilters(filters); (err == nil) != valid {
			t.Errorf("%s: %v", filters, err)
		}
	}
}

func TestDisjointFilters(t *testing.T) {
	for filters, want := range map[string]string{
		"a/b,a/c,a/b/c": "a/b,a/c,a/b/c", "a,a": "a", "a,a/#": "a/#", "a/+,a": "a/+,a", "#,$SYS/#,+/x": "$SYS/#,#",
		"a/x/y,a/+/c,a/b/+": "a/+/+", "a/#,+/b": "+/#",
	} {
		if got := strings.Join(disjoint(strings.Split(filters, ",")), ","); got != want {
			t.Errorf("%s: got %s, want %s", filters, got, want)
		}
	}
}

func TestServers(t *testing.T) {
	for servers, valid := range map[string]bool{
		"tcp://localhost": true, "ssl://[::1]:8883,mqtts://a": true, "localhost:1883": false, "http://localhost": false, "tcp://": false, "tcp://user:secret@localhost": false,
	} {
		if err := checkServers(servers); (err == nil) != valid {
			t.Errorf("%s: %v", servers, err)
		}
	}
}

// TestFullInbox checks that a task stops reading from its connections while too many messages are waiting to be written
// to Kafka.
func TestFullInbox(t *testing.T) {
	i, open, read := newInbox(), atomic.Bool{}, make(chan struct{})
	i.awaitSpace(&open)
	i.add(message{&paho.Publish{Payload: make([]byte, inboxSize)}, nil})
	taken := i.take()
	go func() {
		i.awaitSpace(&open)
		close(read)
	}()
	select {
	case <-read:
		t.Error("the inbox is not full")
	default:
	}
	i.release(taken)
	<-read

	i.add(taken[0])
	closed := atomic.Bool{}
	closed.Store(true)
	i.awaitSpace(&closed)
}

// listen accepts connections until the test ends, and returns the address. The server replies to each packet with the
// packets that answer returns.
func listen(t *testing.T, answer func(packets.Packet) []io.WriterTo) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	serve := func(c net.Conn) {
		defer c.Close()
		queue := make(chan io.WriterTo, 100) // a server keeps reading even if the client does not
		defer close(queue)
		go func() {
			for p := range queue {
				_, _ = p.WriteTo(c)
			}
		}()
		for {
			received, err := packets.ReadPacket(c)
			if err != nil {
				return
			}
			for _, p := range answer(received.Content) {
				queue <- p
			}
		}
	}
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			go serve(c)
		}
	}()
	return "tcp://" + listener.Addr().String()
}

// TestManyWaitingMessages starts a task that has to change its subscriptions in two sessions. In each session, the
// server has queued more messages than fit in the inbox, and sends them before it responds to the subscription change.
func TestManyWaitingMessages(t *testing.T) {
	const each = 6
	address := listen(t, func(received packets.Packet) (answers []io.WriterTo) {
		switch p := received.(type) {
		case *packets.Connect:
			answers = append(answers, &packets.Connack{SessionPresent: true, Properties: &packets.Properties{}})
			for n := range each {
				answers = append(answers, &packets.Publish{Topic: "a", QoS: 1, PacketID: uint16(n + 1), Payload: make([]byte, inboxSize/4), Properties: &packets.Properties{}})
			}
		case *packets.Subscribe:
			answers = append(answers, &packets.Suback{PacketID: p.PacketID, Reasons: []byte{1}, Properties: &packets.Properties{}})
		case *packets.Unsubscribe:
			answers = append(answers, &packets.Unsuback{PacketID: p.PacketID, Reasons: []byte{0}, Properties: &packets.Properties{}})
		}
		return answers
	})
	stored := map[any]map[string]any{"m-0": {"topics": "a"}, "m-1": {"topics": "a"}}
	source, err := newSource(t.Context(), connect.Config{
		"mqtt.server.uri": address, "mqtt.client.id": "m", "mqtt.topics": "a", "kafka.topic": "t", "mqtt.qos": "1", "mqtt.connect.timeout.seconds": "30", "mqtt.keepalive.interval.seconds": "600",
	}, func(source map[string]any) map[string]any { return stored[source["client"]] })
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	for messages := 0; messages < 2*each || stored["m-1"]["topics"] != ""; {
		records, err := source.Poll(t.Context())
		if err != nil {
			t.Fatalf("after %d messages: %v", messages, err)
		}
		for _, r := range records {
			if r.Source != nil {
				stored[r.Source["client"]] = r.Position
			} else {
				messages++
			}
		}
		if err := source.(connect.Committer).Commit(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// TestOutdatedServerStopsTask connects to a server that only supports MQTT 3.
func TestOutdatedServerStopsTask(t *testing.T) {
	address := listen(t, func(packets.Packet) []io.WriterTo {
		return []io.WriterTo{bytes.NewReader([]byte{packets.CONNACK << 4, 2, 0, 1})} // 1: unacceptable protocol version
	})
	_, err := newSink(t.Context(), connect.Config{"mqtt.server.uri": address, "mqtt.connect.timeout.seconds": "30"})
	var retry *connect.RetryError
	if err == nil || errors.As(err, &retry) || !strings.Contains(err.Error(), "MQTT 5") {
		t.Errorf("got %T: %[1]v", err)
	}
}

// TestLowerQoSStopsTask subscribes to a topic on a server that grants only QoS 0, and so does not resend lost messages.
func TestLowerQoSStopsTask(t *testing.T) {
	address := listen(t, func(received packets.Packet) []io.WriterTo {
		switch p := received.(type) {
		case *packets.Connect:
			return []io.WriterTo{&packets.Connack{SessionPresent: true, Properties: &packets.Properties{}}}
		case *packets.Subscribe:
			return []io.WriterTo{&packets.Suback{PacketID: p.PacketID, Reasons: []byte{0}, Properties: &packets.Properties{}}}
		}
		return nil
	})
	stored := map[any]map[string]any{"m-0": {"topics": "a"}}
	for qos, valid := range map[string]bool{"0": true, "1": false} {
		source, err := newSource(t.Context(), connect.Config{"mqtt.server.uri": address, "mqtt.client.id": "m", "mqtt.topics": "a", "mqtt.qos": qos, "mqtt.connect.timeout.seconds": "30"},
			func(source map[string]any) map[string]any { return stored[source["client"]] })
		if err != nil {
			t.Fatal(err)
		}
		defer source.Close()
		_, err = source.Poll(t.Context())
		var retry *connect.RetryError
		if (err == nil) != valid || errors.As(err, &retry) {
			t.Errorf("mqtt.qos=%s: got %T: %[2]v", qos, err)
		}
	}
}

// TestPanicFailsTask gives a source a session without a client, which makes the goroutine that subscribes panic.
func TestPanicFailsTask(t *testing.T) {
	s := &source{inbox: newInbox(), sessions: []*session{{wanted: []string{"a"}, stored: []string{"a"}}}}
	var retry *connect.RetryError
	if _, err := s.Poll(t.Context()); err == nil || errors.As(err, &retry) || !strings.Contains(err.Error(), "panicked") {
		t.Errorf("got %v", err)
	}
}

func TestReasonCodes(t *testing.T) {
	for code, want := range map[byte]string{0x00: "written", 0x10: "written", 0x80: "retried", 0x83: "retried", 0x87: "failed", 0x90: "rejected", 0x91: "retried", 0x97: "retried", 0x99: "rejected"} {
		address := listen(t, func(received packets.Packet) []io.WriterTo {
			switch p := received.(type) {
			case *packets.Connect:
				return []io.WriterTo{&packets.Connack{Properties: &packets.Properties{}}}
			case *packets.Publish:
				return []io.WriterTo{&packets.Puback{PacketID: p.PacketID, ReasonCode: code, Properties: &packets.Properties{}}}
			}
			return nil
		})
		sink := connecttest.OpenSink(t, Plugins("1")[1], connect.Config{"mqtt.server.uri": address})
		if err := sink.Put(t.Context(), []*connect.Record{{Topic: "t", Value: "x"}}); connecttest.Outcome(err) != want {
			t.Errorf("%#x: the record is not %s: %v", code, want, err)
		}
	}
}

func TestRetryDoesNotRepeatMessages(t *testing.T) {
	var repeats, refusals atomic.Int32
	address := listen(t, func(received packets.Packet) []io.WriterTo {
		switch p := received.(type) {
		case *packets.Connect:
			return []io.WriterTo{&packets.Connack{Properties: &packets.Properties{}}}
		case *packets.Publish:
			answer := &packets.Puback{PacketID: p.PacketID, Properties: &packets.Properties{}}
			if string(p.Payload) == "first" {
				repeats.Add(1)
			} else if refusals.Add(1) == 1 {
				answer.ReasonCode = packets.PubackQuotaExceeded
			}
			return []io.WriterTo{answer}
		}
		return nil
	})
	sink := connecttest.OpenSink(t, Plugins("1")[1], connect.Config{"mqtt.server.uri": address})
	for _, want := range []string{"retried", "written"} {
		err := sink.Put(t.Context(), []*connect.Record{{Topic: "t", Value: "first"}, {Topic: "t", Value: "second"}})
		if connecttest.Outcome(err) != want {
			t.Fatalf("the records are not %s: %v", want, err)
		}
	}
	if repeats.Load() != 1 || refusals.Load() != 2 {
		t.Errorf("the first message was sent %d times, and the second %d times", repeats.Load(), refusals.Load())
	}
}

func TestPublisherWithoutAcknowledgementsIsReported(t *testing.T) {
	for _, test := range []struct {
		published byte
		option    string
		warns     bool
	}{{0, "1", true}, {1, "1", false}, {0, "0", false}} {
		address := listen(t, func(received packets.Packet) []io.WriterTo {
			if _, isLogin := received.(*packets.Connect); !isLogin {
				return nil
			}
			return []io.WriterTo{&packets.Connack{SessionPresent: true, Properties: &packets.Properties{}},
				&packets.Publish{Topic: "a", QoS: test.published, PacketID: 1, Properties: &packets.Properties{}}}
		})
		var warning string
		ctx := host.With(t.Context(), host.Host{OnWarning: func(text string) { warning = text }})
		config := connect.Config{
			"mqtt.server.uri": address, "mqtt.topics": "a", "mqtt.qos": test.option, "mqtt.connect.timeout.seconds": "30",
		}
		source, err := newSource(ctx, config, func(map[string]any) map[string]any { return nil })
		if err != nil {
			t.Fatal(err)
		}
		defer source.Close()
		for records := []connect.SourceRecord(nil); len(records) == 0 || records[0].Key == nil; {
			if records, err = source.Poll(ctx); err != nil {
				t.Fatal(err)
			}
		}
		if strings.Contains(warning, "QoS 0") != test.warns {
			t.Errorf("QoS %d, mqtt.qos=%s: got the warning %q", test.published, test.option, warning)
		}
	}
}
