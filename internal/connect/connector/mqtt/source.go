package mqtt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/session/state"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

var sourceOptions = []connect.Option{
	{Name: "mqtt.topics", Type: connect.ListOption, Required: true, Importance: "HIGH", Group: messageGroup, Doc: "The MQTT topics to read, such as sensors/#.", Check: checkFilters},
	{Name: "kafka.topic", Required: true, Importance: "HIGH", Group: messageGroup, Doc: "The Kafka topic to write to. The MQTT topic becomes the record key."},
	{Name: "mqtt.clean.session.enabled", Type: connect.BoolOption, Default: "false", Importance: "LOW", Group: messageGroup, Doc: "Whether the server drops the session when the connector disconnects. The connector then misses all messages until it reconnects."},
	{Name: "mqtt.client.id", Importance: "LOW", Group: serverGroup, Doc: "The client ID prefix, to which each task appends its number. Defaults to gregor- followed by the connector name."},
}

// checkFilters validates the syntax of topic filters. Servers close the connection without explanation if a filter is
// invalid.
func checkFilters(text string) error {
	for _, filter := range (connect.Config{"": text}).List("") {
		if strings.HasPrefix(filter, "$share/") {
			return errors.New("omit $share; the connector uses shared subscriptions automatically when it has several tasks")
		}
		levels := strings.Split(filter, "/")
		for i, level := range levels {
			if strings.ContainsAny(level, "+#") && (len(level) > 1 || level == "#" && i < len(levels)-1) {
				return fmt.Errorf("invalid topic %q: + matches one whole level and # matches all remaining levels, as in sensors/+/temperature or sensors/#", filter)
			}
		}
	}
	return nil
}

const (
	// sessionExpiry is how long the server keeps messages for a disconnected connector, in seconds.
	sessionExpiry = 7 * 24 * 60 * 60
	// maxUnacknowledged is the maximum number of unacknowledged messages that the server may have in flight.
	maxUnacknowledged = 2000
	// maxPayload is the size of the largest message that the connector writes to Kafka. The connector does not tell the
	// server about this limit, because the server would then drop larger messages without a trace.
	maxPayload = 16 << 20
)

// source is a task that receives messages. It acknowledges them once they have been written to Kafka.
//
// The server keeps a session for each client ID, which holds the client's subscriptions and unacknowledged messages.
// If there are several tasks, the server delivers each message to just one task's session, even if that session's
// client is disconnected. So when the number of tasks is reduced, the remaining tasks also connect to the removed
// tasks' sessions and unsubscribe them.
type source struct {
	topic      string
	filters    []string // mqtt.topics
	widened    []string // the subscriptions that are not among them
	qos        byte
	host       host.Host
	lossless   bool // the configuration asks for all messages, and none has come with QoS 0 so far
	inbox      *inbox
	sessions   []*session
	subscribed chan subscriptions // the result of subscribe; nil until Poll has started subscribe
	taken      []message          // the messages that the last call to Poll returned
	lost       chan error         // why the task has to end
}

// subscriptions is the result of source.subscribe.
type subscriptions struct {
	records []connect.SourceRecord
	err     error
}

// session is a session on the server.
type session struct {
	id     string
	client *client
	state  *state.State
	wanted []string // the subscriptions that the configuration asks for
	stored []string // all subscriptions that the session might have, as stored in Kafka; see position
}

// message is a message that has not been written to Kafka yet.
type message struct {
	*paho.Publish
	session *session
}

func newSource(ctx context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	s := &source{topic: config["kafka.topic"], qos: qos(config), inbox: newInbox(), lost: make(chan error, 1), host: host.Of(ctx)}
	s.lossless = s.qos > 0 && !config.Bool("mqtt.clean.session.enabled")
	s.filters = config.List("mqtt.topics")
	s.widened = without(disjoint(s.filters), s.filters)
	prefix := clientPrefix(config)
	tasks, own := max(config.Int("tasks.max"), 1), config.Int(host.TaskOption)
	for n := own; n < host.MaxTasks; n += tasks {
		next := &session{id: prefix + "-" + strconv.Itoa(n)}
		if stored, ok := positions(next.source())["topics"].(string); ok {
			next.stored = connect.Config{"": stored}.List("")
		} else if n != own {
			continue // there has never been such a task
		}
		if n == own {
			next.wanted = disjoint(s.filters)
		}
		if tasks > 1 {
			share := "$share/" + strings.NewReplacer("/", "_", "+", "_", "#", "_").Replace(prefix) + "/"
			for i, filter := range next.wanted {
				next.wanted[i] = share + filter
			}
		}
		if err := s.open(ctx, config, next); err != nil {
			_ = s.Close()
			return nil, err
		}
	}
	return s, nil
}

// source returns the source partition of a session.
func (n *session) source() map[string]any { return map[string]any{"client": n.id} }

// position returns a record that carries no message. It only saves the session's subscriptions as its source offset.
func (n *session) position() connect.SourceRecord {
	return connect.SourceRecord{Source: n.source(), Position: map[string]any{"topics": strings.Join(n.stored, ",")}}
}

// lateAcknowledgements is a session state that does nothing when the MQTT library wants to acknowledge a message.
// Commit acknowledges the message instead, once it has been written to Kafka. The library's EnableManualAcknowledgment
// option is no substitute: it only sends acknowledgements periodically, so the last few would be lost when the task
// stops.
type lateAcknowledgements struct{ *state.State }

func (lateAcknowledgements) Ack(*packets.Publish) error { return nil }

// open connects a client to the session n, and adds n to s.sessions.
func (s *source) open(ctx context.Context, config connect.Config, n *session) error {
	n.state = state.NewInMemory()
	options := paho.ClientConfig{
		Session: lateAcknowledgements{n.state},
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(p paho.PublishReceived) (bool, error) {
			s.guard(func() error {
				s.inbox.add(message{p.Packet, n})
				return nil
			})
			return true, nil
		}},
		OnClientError: func(err error) {
			s.guard(func() error {
				return &connect.RetryError{Err: fmt.Errorf("lost the connection to the server: %w", err)}
			})
		},
		OnServerDisconnect: func(d *paho.Disconnect) {
			s.guard(func() error {
				if d.ReasonCode == packets.DisconnectSessionTakenOver {
					return &connect.RetryError{Err: fmt.Errorf("another client connected with client ID %s; if it does not belong to this connector, set mqtt.client.id", n.id)}
				}
				return dismissed(d.ReasonCode)
			})
		},
	}
	request := &paho.Connect{ClientID: n.id, CleanStart: config.Bool("mqtt.clean.session.enabled"), Properties: &paho.ConnectProperties{
		ReceiveMaximum: paho.Uint16(maxUnacknowledged),
	}}
	if !request.CleanStart {
		request.Properties.SessionExpiryInterval = paho.Uint32(sessionExpiry)
	}
	var err error
	if n.client, err = login(ctx, config, s.inbox, options, request); err != nil {
		return err
	}
	s.sessions = append(s.sessions, n)
	if !request.CleanStart && !n.client.answer.SessionPresent && len(n.stored) > 0 {
		host.Of(ctx).Logger.Warn("the server lost the connector's session; messages may have been lost", "client", n.id)
	}
	if kept := n.client.answer.Properties.SessionExpiryInterval; !request.CleanStart && kept != nil && *kept < sessionExpiry {
		host.Of(ctx).Logger.Warn("the server limits how long it keeps messages for a disconnected connector", "client", n.id, "seconds", *kept)
	}
	return nil
}

// guard calls a function on one of the library's goroutines. If the function fails or panics, Poll returns the error.
func (s *source) guard(f func() error) {
	if err := host.Guard(f); err != nil {
		select {
		case s.lost <- err:
		default:
		}
	}
}

// announce returns records that save the new subscriptions in Kafka, or nil if all are saved already. The server does
// not tell a client which subscriptions its session has, so the task must keep track of them itself. It saves each
// subscription before sending it to the server.
func (s *source) announce() (records []connect.SourceRecord) {
	for _, n := range s.sessions {
		if missing := without(n.wanted, n.stored); len(missing) > 0 {
			n.stored = append(n.stored, missing...)
			records = append(records, n.position())
		}
	}
	return records
}

// subscribe makes the subscriptions match the configuration. For each session from which it removes a subscription, it
// returns a record that saves the remaining subscriptions in Kafka.
func (s *source) subscribe(ctx context.Context) (records []connect.SourceRecord, err error) {
	for _, n := range s.sessions {
		if err := n.client.subscribe(ctx, n.wanted, s.qos); err != nil && len(s.widened) > 0 {
			return nil, fmt.Errorf("%w (%s stands for filters that overlap; to subscribe to less, list filters that do not)",
				err, strings.Join(s.widened, ", "))
		} else if err != nil {
			return nil, err
		}
		if obsolete := without(n.stored, n.wanted); len(obsolete) > 0 {
			if answer, err := n.client.Unsubscribe(ctx, &paho.Unsubscribe{Topics: obsolete}); err != nil {
				err = fmt.Errorf("unsubscribe from %s: %w", strings.Join(obsolete, ", "), err)
				if answer != nil && slices.Contains(answer.Reasons, packets.UnsubackNotAuthorized) {
					return nil, err
				}
				return nil, &connect.RetryError{Err: err}
			}
			n.stored = n.wanted
			records = append(records, n.position())
		}
	}
	return records, nil
}

// without returns the elements of list that are not in other.
func without(list, other []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(other, s) })
}

// subscribe adds subscriptions to the client's session.
func (c *client) subscribe(ctx context.Context, filters []string, qos byte) error {
	if len(filters) == 0 {
		return nil
	}
	request := &paho.Subscribe{}
	for _, filter := range filters {
		// The server sends retained messages only for new subscriptions, and not each time the task starts.
		request.Subscriptions = append(request.Subscriptions, paho.SubscribeOptions{Topic: filter, QoS: qos, RetainHandling: 1})
	}
	answer, err := c.Subscribe(ctx, request)
	switch {
	case errors.Is(err, paho.ErrInvalidArguments):
		return fmt.Errorf("%w; set tasks.max=1 to avoid shared subscriptions", err)
	case answer == nil:
		return &connect.RetryError{Err: fmt.Errorf("subscribe to %s: %w", strings.Join(filters, ", "), err)}
	}
	for i, reason := range answer.Reasons {
		switch {
		case reason == packets.SubackNotauthorized:
			return fmt.Errorf("the user is not authorized to subscribe to %s", filters[i])
		case reason == packets.SubackQuotaexceeded || reason == packets.SubackPacketIdentifierinuse:
			return &connect.RetryError{Err: fmt.Errorf("the server postponed the subscription to %s with reason code %#x", filters[i], reason)}
		case reason >= packets.SubackUnspecifiederror:
			return fmt.Errorf("the server rejected the subscription to %s with reason code %#x", filters[i], reason)
		case reason == 0 && qos > 0: // the reason code is the granted QoS
			return fmt.Errorf("the server only offers mqtt.qos=0 for %s, so messages can be lost; if that is acceptable, set mqtt.qos=0", filters[i])
		}
	}
	return nil
}

func (s *source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	if s.subscribed == nil {
		if records := s.announce(); len(records) > 0 {
			return records, nil
		}
		// The server sends the session's queued messages before it responds to the subscribe request. If the inbox
		// filled up with them, the response would never arrive. So subscribe runs in the background, while Poll keeps
		// draining the inbox.
		s.subscribed = make(chan subscriptions, 1)
		go func() {
			var result subscriptions
			result.err = host.Guard(func() (err error) {
				result.records, err = s.subscribe(context.Background()) // fails once Close disconnects
				return err
			})
			s.subscribed <- result
		}()
	}
	select {
	case <-ctx.Done():
		return nil, nil
	case result := <-s.subscribed:
		return result.records, result.err
	case err := <-s.lost:
		return nil, err
	case <-s.inbox.arrived:
	}
	s.taken = s.inbox.take()
	records := make([]connect.SourceRecord, len(s.taken))
	for i, m := range s.taken {
		if s.isUnwanted(m.Topic) { // its record stays empty, so that the worker still calls Commit
			continue
		}
		records[i].Record = connect.Record{Topic: s.topic, KeySchema: textSchema, Key: m.Topic, ValueSchema: bytesSchema, Value: m.Payload}
		if m.QoS == 0 && s.lossless {
			s.lossless = false
			s.host.Warn(fmt.Sprintf("messages on MQTT topics such as %.200q are published with QoS 0, so they are lost while the connector "+
				"is disconnected; publish them with QoS 1, or read them with a connector that has mqtt.qos=0", m.Topic))
		}
		if m.Properties != nil {
			for _, p := range m.Properties.User {
				records[i].Headers = append(records[i].Headers, connect.Header{Name: p.Key, Schema: textSchema, Value: p.Value})
			}
		}
		if len(m.Payload) > maxPayload {
			records[i].Err = fmt.Errorf("a message in MQTT topic %s has %d bytes, but the connector accepts at most %d", m.Topic, len(m.Payload), maxPayload)
		}
	}
	return records, nil
}

var textSchema, bytesSchema = &connect.Schema{Type: connect.TypeString}, &connect.Schema{Type: connect.TypeBytes}

// Commit acknowledges the messages that Poll has returned.
func (s *source) Commit(context.Context) error {
	for _, m := range s.taken {
		if m.QoS == 0 {
			continue
		}
		if err := m.session.state.Ack(&packets.Publish{PacketID: m.PacketID, QoS: m.QoS, Duplicate: m.Duplicate()}); err != nil {
			return &connect.RetryError{Err: fmt.Errorf("acknowledge a message: %w", err)}
		}
	}
	s.inbox.release(s.taken)
	s.taken = nil
	return nil
}

func (s *source) Close() error {
	for _, n := range s.sessions {
		_ = n.client.Disconnect(&paho.Disconnect{}) // fails if the connection is already closed
		_ = n.state.Close()
	}
	return nil
}
