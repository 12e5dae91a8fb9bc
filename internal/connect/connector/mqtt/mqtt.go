// Package mqtt implements connectors that copy messages between an MQTT server and Kafka.
//
// The connectors accept the same options as Confluent's MQTT connectors, but some defaults differ in order to avoid
// losing messages. The server has to support MQTT 5.
package mqtt

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transient"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Plugins returns the source and the sink.
func Plugins(version string) []*connect.Plugin {
	return []*connect.Plugin{
		{Class: "io.confluent.connect.mqtt.MqttSourceConnector", Version: version, Source: newSource, Tasks: host.Numbered,
			Probe: probeSource, Options: slices.Concat(commonOptions, sourceOptions), Others: others},
		{Class: "io.confluent.connect.mqtt.MqttSinkConnector", Version: version, Sink: newSink, Probe: probeSink,
			Options: slices.Concat(commonOptions, sinkOptions), Others: others},
	}
}

const (
	serverGroup  = "Server"
	messageGroup = "Messages"
)

// commonOptions are the options that both connectors share. Payloads are copied as they are, unless the user chooses
// another converter.
var commonOptions = []connect.Option{
	{Name: "key.converter", Type: connect.ClassOption, Default: "org.apache.kafka.connect.storage.StringConverter", Importance: "LOW", Doc: "Converts record keys."},
	{Name: "value.converter", Type: connect.ClassOption, Default: "org.apache.kafka.connect.converters.ByteArrayConverter", Importance: "LOW", Doc: "Converts record values."},
	{Name: "mqtt.server.uri", Type: connect.ListOption, Required: true, Importance: "HIGH", Group: serverGroup, Doc: "The server addresses, such as tcp://localhost:1883, or ssl://localhost:8883 for TLS. The connector uses the first one that works.", Check: checkServers},
	{Name: "mqtt.username", Importance: "HIGH", Group: serverGroup, Doc: "The user to log in as."},
	{Name: "mqtt.password", Type: connect.PasswordOption, Importance: "HIGH", Group: serverGroup, Doc: "The user's password."},
	{Name: "mqtt.ssl.trust.store.path", Group: serverGroup, Doc: "A PEM, PKCS#12 or JKS file with the CA certificates that the connector trusts.", File: connect.FileName},
	{Name: "mqtt.ssl.trust.store.password", Type: connect.PasswordOption, Group: serverGroup, Doc: "The trust store password."},
	{Name: "mqtt.ssl.key.store.path", Group: serverGroup, Doc: "A file with the connector's key and certificate, if the server requires one.", File: connect.FileName},
	{Name: "mqtt.ssl.key.store.password", Type: connect.PasswordOption, Group: serverGroup, Doc: "The key store password."},
	{Name: "mqtt.ssl.key.password", Type: connect.PasswordOption, Group: serverGroup, Doc: "The private key's password, if it differs from the key store password."},
	{Name: "mqtt.connect.timeout.seconds", Type: connect.IntOption, Default: "30", Importance: "LOW", Group: serverGroup, Doc: "How long the connector waits for a response.", Check: between(1, 3600)},
	{Name: "mqtt.keepalive.interval.seconds", Type: connect.IntOption, Default: "60", Importance: "LOW", Group: serverGroup, Doc: "How long the server may go without news from the connector. The connector checks at least every 25 seconds.", Check: between(1, 65535)},
	{Name: "mqtt.qos", Default: "1", Allowed: []string{"0", "1", "2"}, Importance: "HIGH", Group: messageGroup, Doc: "The quality of service. With 0, messages can be lost."},
}

func between(least, most int) func(string) error {
	return func(text string) error {
		if n := (connect.Config{"": text}).Int(""); n < least || n > most {
			return fmt.Errorf("it must be between %d and %d", least, most)
		}
		return nil
	}
}

// ports contains the default port for each URL scheme.
var ports = map[string]string{"tcp": "1883", "mqtt": "1883", "ssl": "8883", "tls": "8883", "mqtts": "8883"}

func checkServers(text string) error {
	for _, address := range (connect.Config{"": text}).List("") {
		u, err := url.Parse(address)
		if err != nil || u.Hostname() == "" || ports[u.Scheme] == "" {
			return errors.New("use addresses such as tcp://localhost:1883 or ssl://localhost:8883")
		}
		if u.User != nil { // the address appears in logs
			return errors.New("use mqtt.username and mqtt.password for the credentials")
		}
	}
	return nil
}

// conn is a client's network connection. Several goroutines write packets, and each packet needs several calls to
// Write. So conn is a sync.Locker, which the library locks while it writes a packet.
type conn struct {
	net.Conn
	sync.Mutex
	reader   *bufio.Reader
	timeout  time.Duration
	inbox    *inbox      // nil for a sink
	loggedIn atomic.Bool // whether the server has accepted the login
	closed   atomic.Bool
	reading  bool        // whether Read has been called at least once
	outdated atomic.Bool // whether the server responded to the login with an MQTT 3 packet
}

// dial connects to a server.
func dial(ctx context.Context, address string, secure *tls.Config) (net.Conn, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	host := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), ports[u.Scheme]))
	if ports[u.Scheme] == ports["ssl"] {
		return (&tls.Dialer{Config: secure}).DialContext(ctx, "tcp", host)
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", host)
}

// Read waits while the inbox is full. The server then queues further messages. Read does not wait during the login:
// other connections can fill the inbox before the task starts to empty it, and the login would then never finish.
func (c *conn) Read(b []byte) (int, error) {
	if c.inbox != nil && c.loggedIn.Load() {
		c.inbox.awaitSpace(&c.closed)
	}
	if !c.reading {
		c.reading = true
		// In MQTT 3, the CONNACK packet has 2 bytes after the header. In MQTT 5, it has more. The length is checked
		// here because the library reports an MQTT 3 response only as io.EOF.
		header, err := c.reader.Peek(2)
		c.outdated.Store(err == nil && header[0] == packets.CONNACK<<4 && header[1] == 2)
	}
	return c.reader.Read(b)
}

// Write fails if the server does not accept the data within the timeout.
func (c *conn) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(c.timeout))
	return c.Conn.Write(b)
}

func (c *conn) Close() error {
	c.closed.Store(true)
	if c.inbox != nil {
		c.inbox.wake()
	}
	return c.Conn.Close()
}

// refusals maps the reason codes that mean a permanent rejection by the server to explanations for the user.
var refusals = map[byte]string{
	packets.ConnackUnsupportedProtocolVersion: "the server does not support MQTT 5",
	packets.ConnackInvalidClientID:            "the server does not accept the client id; set mqtt.client.id",
	packets.ConnackBadUsernameOrPassword:      "the server rejected the credentials; check mqtt.username and mqtt.password",
	packets.ConnackNotAuthorized:              "the server rejected the credentials; check mqtt.username and mqtt.password",
	packets.ConnackBanned:                     "the server has banned the client",
	packets.ConnackBadAuthenticationMethod:    "the server does not accept user names and passwords",
	packets.ConnackMalformedPacket:            "the server finds the login malformed; check mqtt.client.id and mqtt.username",
	packets.ConnackProtocolError:              "the server finds the login malformed; check mqtt.client.id and mqtt.username",
}

// dismissals maps the reason codes with which a server would end each new connection too to explanations for the user.
var dismissals = map[byte]string{
	packets.DisconnectNotAuthorized:                     "the user is not authorized",
	packets.DisconnectTopicFilterInvalid:                "the server does not accept mqtt.topics",
	packets.DisconnectRetainNotSupported:                "the server does not support mqtt.retained.enabled",
	packets.DisconnectQoSNotSupported:                   "the server does not support this mqtt.qos",
	packets.DisconnectSharedSubscriptionNotSupported:    "the server does not support shared subscriptions; set tasks.max=1",
	packets.DisconnectWildcardSubscriptionsNotSupported: "the server does not support wildcards in mqtt.topics",
}

// dismissed returns the error for a connection that the server has ended with a reason code.
func dismissed(code byte) error {
	if reason := dismissals[code]; reason != "" {
		return fmt.Errorf("the server closed the connection: %s", reason)
	}
	return &connect.RetryError{Err: fmt.Errorf("the server closed the connection with reason code %#x", code)}
}

// client is a logged-in connection to a server.
type client struct {
	*paho.Client
	conn   *conn
	answer *paho.Connack
}

// login connects to the first server that works. It sets the user, the password and the keep-alive interval in request.
// The inbox is nil for a sink. If a later attempt can succeed, login returns a *connect.RetryError.
func login(ctx context.Context, config connect.Config, inbox *inbox, options paho.ClientConfig, request *paho.Connect) (*client, error) {
	stores := kit.TLS{CA: config["mqtt.ssl.trust.store.path"], CAPassword: config["mqtt.ssl.trust.store.password"],
		Cert: config["mqtt.ssl.key.store.path"], StorePassword: config["mqtt.ssl.key.store.password"], KeyPassword: config["mqtt.ssl.key.password"]}
	secure, err := stores.Config()
	if err != nil {
		return nil, err
	}
	request.KeepAlive, request.Properties.RequestProblemInfo = uint16(config.Int("mqtt.keepalive.interval.seconds")), true
	request.Username, request.UsernameFlag = config["mqtt.username"], config["mqtt.username"] != ""
	request.Password, request.PasswordFlag = []byte(config["mqtt.password"]), config["mqtt.password"] != ""
	options.PacketTimeout = timeout(config)
	var failures []error
	for _, address := range config.List("mqtt.server.uri") {
		limited, cancel := context.WithTimeout(ctx, options.PacketTimeout)
		dialed, err := dial(limited, address, secure)
		cancel()
		if err == nil {
			c := &client{conn: &conn{Conn: dialed, reader: bufio.NewReader(dialed), timeout: options.PacketTimeout, inbox: inbox}}
			options.Conn, options.PingHandler = c.conn, pinger{paho.NewDefaultPinger()}
			c.Client = paho.NewClient(options)
			if c.answer, err = c.Connect(ctx, request); err == nil {
				c.conn.loggedIn.Store(true)
				return c, nil
			}
			if c.conn.outdated.Load() {
				return nil, fmt.Errorf("connect to %s: %s", address, refusals[packets.ConnackUnsupportedProtocolVersion])
			}
			if c.answer != nil && refusals[c.answer.ReasonCode] != "" {
				return nil, fmt.Errorf("connect to %s: %s", address, refusals[c.answer.ReasonCode])
			}
		}
		failures = append(failures, fmt.Errorf("connect to %s: %w", address, err))
	}
	if !slices.ContainsFunc(failures, func(err error) bool { return transient.Is(transient.Network(err)) }) {
		return nil, errors.Join(failures...)
	}
	return nil, &connect.RetryError{Err: errors.Join(failures...)}
}

// pinger notices a dead connection within two of its intervals, whatever keep-alive interval the server has agreed to.
type pinger struct{ paho.Pinger }

func (p pinger) Run(ctx context.Context, conn net.Conn, keepAlive uint16) error {
	const mostSeconds = 25
	return p.Pinger.Run(ctx, conn, min(cmp.Or(keepAlive, mostSeconds), mostSeconds))
}

// timeout returns how long the connector waits for a response.
func timeout(config connect.Config) time.Duration {
	return time.Duration(config.Int("mqtt.connect.timeout.seconds")) * time.Second
}

// qos returns the quality of service.
func qos(config connect.Config) byte { return byte(config.Int("mqtt.qos")) }
