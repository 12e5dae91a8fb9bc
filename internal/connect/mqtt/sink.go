package mqtt

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/session/state"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

var sinkOptions = []connect.Option{
	{Name: "mqtt.topic", Default: "${topic}", Importance: "HIGH", Group: messageGroup, Doc: "The MQTT topic to write to. ${topic} and ${key} are replaced with the record's topic and key."},
	{Name: "mqtt.retained.enabled", Type: connect.BoolOption, Default: "false", Group: messageGroup, Doc: "Whether the server keeps the last message of each MQTT topic for new subscribers. A record with a null value clears the retained message."},
}

type sink struct {
	config  connect.Config
	topic   string
	values  convert.Plain
	timeout time.Duration

	client *client // nil after an error
	state  *state.State
}

func newSink(ctx context.Context, config connect.Config) (connect.Sink, error) {
	s := &sink{config: config, topic: config["mqtt.topic"], values: convert.NewPlain(), timeout: timeout(config)}
	return s, s.connect(ctx)
}

// connect connects to the server, if the sink is not already connected. The server assigns the client ID.
func (s *sink) connect(ctx context.Context) (err error) {
	if s.client != nil {
		return nil
	}
	s.state = state.NewInMemory()
	if s.client, err = login(ctx, s.config, nil, paho.ClientConfig{Session: s.state}, &paho.Connect{CleanStart: true, Properties: &paho.ConnectProperties{}}); err != nil {
		return err
	}
	switch limits := s.client.answer.Properties; {
	case limits.MaximumQoS != nil && qos(s.config) > *limits.MaximumQoS:
		err = fmt.Errorf("the server does not support mqtt.qos=%d; the highest value is %d", qos(s.config), *limits.MaximumQoS)
	case s.config.Bool("mqtt.retained.enabled") && !limits.RetainAvailable:
		err = errors.New("the server does not support retained messages; set mqtt.retained.enabled=false")
	}
	if err != nil {
		_ = s.Close()
	}
	return err
}

func (s *sink) Close() error {
	if s.client == nil {
		return nil
	}
	_ = s.client.Disconnect(&paho.Disconnect{}) // fails if the connection is already closed
	s.client = nil
	return s.state.Close()
}

// Put sends all records, and then waits for the acknowledgements. After a temporary error, the worker calls Put again
// with the same records, and Put sends all of them again. Resending only the failed records could leave an older
// message as the last one in its MQTT topic.
func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	rejected, err := s.write(ctx, records)
	if err != nil {
		_ = s.Close()
		return err
	}
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

// sent is a message that the server has to acknowledge.
type sent struct {
	record int // index in the batch
	topic  string
	answer <-chan packets.ControlPacket
}

func (s *sink) write(ctx context.Context, records []*connect.Record) (connect.Rejected, error) {
	rejected := connect.Rejected{}
	var unacknowledged []sent
	for i, r := range records {
		message, err := s.message(r)
		if err != nil {
			rejected[i] = err
			continue
		}
		next := sent{record: i, topic: message.Topic}
		if message.QoS > 0 {
			limited, cancel := context.WithTimeout(ctx, s.timeout)
			next.answer, err = s.state.AddToSession(limited, message) // blocks if too many are in flight
			cancel()
			if err != nil {
				return nil, &connect.RetryError{Err: fmt.Errorf("send a message: %w", err)}
			}
			unacknowledged = append(unacknowledged, next)
		}
		if _, err = message.WriteTo(s.client.conn); err != nil {
			return nil, &connect.RetryError{Err: fmt.Errorf("send a message: %w", err)}
		}
	}
	for _, m := range unacknowledged {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(s.timeout):
			return nil, &connect.RetryError{Err: errors.New("timed out waiting for the server to acknowledge a message")}
		case answer := <-m.answer:
			refusal, err := outcome(answer, m.topic)
			if err != nil {
				return nil, err
			}
			if refusal != nil {
				rejected[m.record] = refusal
			}
		}
	}
	return rejected, nil
}

// outcome interprets the server's response to a message. refusal is the reason the server rejected this message; err is
// an error that affects the whole batch.
func outcome(answer packets.ControlPacket, topic string) (refusal, err error) {
	var code byte
	switch a := answer.Content.(type) {
	case *packets.Puback:
		code = a.ReasonCode
	case *packets.Pubrec:
		code = a.ReasonCode
	case *packets.Pubcomp: // the server has the message
	default:
		return nil, &connect.RetryError{Err: errors.New("connection closed before the server acknowledged all messages")}
	}
	switch {
	case code < packets.PubackUnspecifiedError:
		return nil, nil
	case code == packets.PubackNotAuthorized:
		return nil, fmt.Errorf("the user is not authorized to publish to MQTT topic %s", topic)
	case code == packets.PubackQuotaExceeded:
		return nil, &connect.RetryError{Err: errors.New("the server's message quota is exceeded")}
	}
	return fmt.Errorf("the server rejected the message with reason code %#x", code), nil
}

// largestPacket is the size in bytes of the largest packet that MQTT allows.
const largestPacket = 268_435_455

// message returns the message for a record.
func (s *sink) message(r *connect.Record) (*packets.Publish, error) {
	key, err := convert.KeyText(r.Key)
	if err != nil && strings.Contains(s.topic, "${key}") {
		return nil, err
	}
	topic := strings.NewReplacer("${topic}", r.Topic, "${key}", key).Replace(s.topic)
	if topic == "" || len(topic) > 65535 || strings.ContainsAny(topic, "+#\x00") || !utf8.ValidString(topic) {
		return nil, fmt.Errorf("invalid MQTT topic %.100q: it must be UTF-8 text of 1 to 65535 bytes without +, # or NUL", topic)
	}
	m := &packets.Publish{Topic: topic, QoS: qos(s.config), Retain: s.config.Bool("mqtt.retained.enabled"), Properties: &packets.Properties{}}
	if r.Value != nil {
		if m.Payload, err = s.values.Encode(r.ValueSchema, r.Value); err != nil {
			return nil, err
		}
	}
	limit := uint32(largestPacket)
	if own := s.client.answer.Properties.MaximumPacketSize; own != nil {
		limit = *own
	}
	if size := len(topic) + len(m.Payload) + 16; size > int(limit) { // 16 bytes cover the packet overhead
		return nil, fmt.Errorf("the message is %d bytes, but the server accepts at most %d", size, limit)
	}
	return m, nil
}
