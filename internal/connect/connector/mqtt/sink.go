package mqtt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/session/state"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transient"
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

	client  *client // nil after an error
	state   *state.State
	goodbye chan byte // the reason code with which the server has closed the client's connection
	// singly is true if the last attempt to write a batch failed. Servers close the connection if they do not accept a
	// message, so the next attempt sends one message at a time, to find out whether one of them is the cause.
	singly bool

	// After an error, Put receives the same records again.
	done     int // how many of the first records have been written or rejected
	rejected connect.Rejected
}

func newSink(ctx context.Context, config connect.Config) (connect.Sink, error) {
	s := &sink{config: config, topic: config["mqtt.topic"], values: convert.NewPlain(), timeout: timeout(config)}
	s.rejected = connect.Rejected{}
	return s, s.connect(ctx)
}

// connect connects to the server, if the sink is not already connected. The server assigns the client ID.
func (s *sink) connect(ctx context.Context) (err error) {
	if s.client != nil {
		return nil
	}
	s.state = state.NewInMemory()
	goodbye := make(chan byte, 1)
	s.goodbye = goodbye
	options := paho.ClientConfig{Session: s.state, OnServerDisconnect: func(d *paho.Disconnect) {
		_ = host.Guard(func() error { // without a reason code, the sink still notices that the connection is closed
			select {
			case goodbye <- d.ReasonCode:
			default:
			}
			return nil
		})
	}}
	if s.client, err = login(ctx, s.config, nil, options, &paho.Connect{CleanStart: true, Properties: &paho.ConnectProperties{}}); err != nil {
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
// with the same records, and Put continues with the first one that has failed. Resending only the failed records could
// leave an older message as the last one in its MQTT topic.
func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	write := s.write
	if s.singly {
		write = s.writeSingly
	}
	err := write(ctx, records)
	if s.singly = err != nil; err != nil {
		_ = s.Close()
		return err
	}
	rejected := s.rejected
	s.done, s.rejected = 0, connect.Rejected{}
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

// badMessage lists the reason codes with which a server closes the connection because of a single message.
var badMessage = []byte{
	packets.DisconnectMalformedPacket, packets.DisconnectProtocolError, packets.DisconnectTopicNameInvalid, packets.DisconnectPacketTooLarge, packets.DisconnectPayloadFormatInvalid,
}

// writeSingly is like write, but waits for the acknowledgement of each message before it sends the next one.
func (s *sink) writeSingly(ctx context.Context, records []*connect.Record) error {
	for s.done < len(records) {
		if err := s.connect(ctx); err != nil {
			return err
		}
		err := s.write(ctx, records[:s.done+1])
		if err == nil {
			continue
		}
		if !transient.Is(err) {
			return err
		}
		select {
		case <-time.After(time.Second): // the library reports the reason code after it has closed the connection
			return err
		case code := <-s.goodbye:
			if !slices.Contains(badMessage, code) || qos(s.config) == 0 { // without acknowledgements, an earlier message can be the cause
				return dismissed(code)
			}
			s.rejected[s.done] = fmt.Errorf("the server does not accept the topic or the payload; "+
				"it closed the connection with reason code %#x", code)
			s.done++
			_ = s.Close()
		}
	}
	return nil
}

// sent is a message that the server has to acknowledge.
type sent struct {
	record int // index in the batch
	topic  string
	answer <-chan packets.ControlPacket
}

// write sends the records from s.done on, and advances s.done as the acknowledgements arrive.
func (s *sink) write(ctx context.Context, records []*connect.Record) error {
	var unacknowledged []sent
	for i := s.done; i < len(records); i++ {
		message, err := s.message(records[i])
		if err != nil {
			s.rejected[i] = err
			continue
		}
		delete(s.rejected, i) // the server of an earlier attempt may have had other limits
		next := sent{record: i, topic: message.Topic}
		if message.QoS > 0 {
			limited, cancel := context.WithTimeout(ctx, s.timeout)
			next.answer, err = s.state.AddToSession(limited, message) // blocks if too many are in flight
			cancel()
			if err != nil {
				return &connect.RetryError{Err: fmt.Errorf("send a message: %w", err)}
			}
			unacknowledged = append(unacknowledged, next)
		}
		if _, err = message.WriteTo(s.client.conn); err != nil {
			return &connect.RetryError{Err: fmt.Errorf("send a message: %w", err)}
		}
	}
	for _, m := range unacknowledged {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(s.timeout):
			return &connect.RetryError{Err: errors.New("timed out waiting for the server to acknowledge a message")}
		case answer := <-m.answer:
			refusal, err := outcome(answer, m.topic)
			if err != nil {
				return err
			}
			if refusal != nil {
				s.rejected[m.record] = refusal
			}
			s.done = m.record + 1
		}
	}
	s.done = len(records)
	return nil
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
	case *packets.Pubcomp:
		code = a.ReasonCode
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
	case code != packets.PubackTopicNameInvalid && code != packets.PubackPayloadFormatInvalid && code != packets.DisconnectPacketTooLarge:
		return nil, &connect.RetryError{Err: fmt.Errorf("the server failed to take a message, with reason code %#x", code)}
	}
	return fmt.Errorf("the server rejected the message with reason code %#x", code), nil
}

// largestPacket is the size in bytes of the largest packet that MQTT allows.
const largestPacket = 268_435_455

// message returns the message for a record.
func (s *sink) message(r *connect.Record) (*packets.Publish, error) {
	key, err := convert.KeyUTF8(r.Key)
	if err != nil && strings.Contains(s.topic, "${key}") {
		return nil, err
	}
	topic := strings.NewReplacer("${topic}", r.Topic, "${key}", key).Replace(s.topic)
	if topic == "" || len(topic) > 65535 || strings.ContainsFunc(topic, notInTopic) || !utf8.ValidString(topic) {
		return nil, fmt.Errorf("invalid MQTT topic %.100q: it must be UTF-8 text of 1 to 65535 bytes without +, # or control characters", topic)
	}
	if topic[0] == '$' && strings.HasPrefix(s.topic, "${key}") {
		return nil, fmt.Errorf("invalid MQTT topic %.100q: topics that begin with $ are reserved for the server", topic)
	}
	m := &packets.Publish{Topic: topic, QoS: qos(s.config), Retain: s.config.Bool("mqtt.retained.enabled"), Properties: &packets.Properties{}}
	if r.Value != nil {
		row := debezium.Available(r.ValueSchema, r.Value)
		if len(row.Missing) > 0 && m.Retain {
			return nil, debezium.Unsent(row.Missing[0], "a retained message replaces all fields")
		}
		if m.Payload, err = s.values.Encode(row.Schema, row.Value); err != nil {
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

// notInTopic reports whether a character is a wildcard, or one that makes servers close the connection (MQTT 5, section
// 1.5.4).
func notInTopic(r rune) bool {
	return r == '+' || r == '#' || unicode.IsControl(r) || r >= 0xfdd0 && unicode.Is(unicode.Noncharacter_Code_Point, r)
}
