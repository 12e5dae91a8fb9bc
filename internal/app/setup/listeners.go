package setup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

const (
	// DefaultHTTP is the default address of the HTTP port, which serves the console, metrics and other pages.
	DefaultHTTP = "127.0.0.1:9464"
	// DefaultPostgres is that of the port for PostgreSQL's clients.
	DefaultPostgres = "127.0.0.1:9432"
	// RegistryAddress is where tools expect a schema registry. The node serves nothing else at this address.
	RegistryAddress = "127.0.0.1:8081"
	// GatewayAddress is the default address of Confluent's REST proxy. The gateway also serves the proxy's APIs.
	GatewayAddress = "127.0.0.1:8082"
	// ConnectAddress is Kafka Connect's default address, where tools expect to find this API.
	ConnectAddress = "127.0.0.1:8083"
)

// Listener is an address to listen on, or an advertised one.
type Listener struct {
	Name     string
	Host     string
	Port     int
	Protocol string // empty for an advertised address
}

// The security protocols of listeners.
const (
	Plaintext     = "PLAINTEXT"
	SSL           = "SSL"
	SASLPlaintext = "SASL_PLAINTEXT"
	SASLSSL       = "SASL_SSL"
)

// ProtocolIDs maps each security protocol to its id in the Kafka protocol and in the metadata.
var ProtocolIDs = map[string]int16{Plaintext: 0, SSL: 1, SASLPlaintext: 2, SASLSSL: 3}

// UsesTLS reports whether a security protocol encrypts connections.
func UsesTLS(protocol string) bool { return protocol == SSL || protocol == SASLSSL }

// UsesSASL reports whether a security protocol requires logins.
func UsesSASL(protocol string) bool {
	return protocol == SASLPlaintext || protocol == SASLSSL
}

// ParseAddress parses NAME://HOST:PORT or HOST:PORT.
func ParseAddress(text string) (l Listener, named bool, err error) {
	name, rest, named := strings.Cut(strings.TrimSpace(text), "://")
	if !named {
		name, rest = Plaintext, name
	}
	host, port, err := net.SplitHostPort(rest)
	if err != nil {
		return l, named, fmt.Errorf("invalid address %q: use HOST:PORT", text)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return l, named, fmt.Errorf("invalid address %q: the port must be a number from 0 to 65535", text)
	}
	return Listener{Name: strings.ToUpper(name), Host: host, Port: int(n)}, named, nil
}

// Listeners returns the configured addresses to listen on. It skips controller listeners, which Gregor does not need.
func Listeners(l config.Layers) ([]Listener, error) {
	protocols := config.ListenerProtocols(l.String("listener.security.protocol.map"))
	var all []Listener
	for _, text := range l.List("listeners") {
		one, _, err := ParseAddress(text)
		if err != nil {
			return nil, fmt.Errorf("listeners: %w", err)
		}
		if isControllerListener(l, one.Name) {
			continue
		}
		if i := slices.IndexFunc(all, func(other Listener) bool { return other.Host == one.Host && other.Port == one.Port && one.Port != 0 }); i >= 0 {
			return nil, fmt.Errorf("listeners: %s and %s both use the port %d: give each listener its own port", all[i].Name, one.Name, one.Port)
		}
		one.Protocol = protocols[one.Name]
		if _, ok := ProtocolIDs[one.Protocol]; !ok {
			return nil, fmt.Errorf("listeners: %q uses %s, but only PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL are supported; to use a different listener name, map it to one of them in listener.security.protocol.map", text, cmp.Or(one.Protocol, one.Name))
		}
		all = append(all, one)
	}
	if len(all) == 0 {
		return nil, errors.New("listeners: there is no address for clients; add one, such as PLAINTEXT://:9092")
	}
	return all, nil
}

func isControllerListener(l config.Layers, name string) bool {
	return slices.ContainsFunc(l.List("controller.listener.names"), func(one string) bool { return strings.EqualFold(one, name) })
}

// Advertised returns the advertised addresses by listener name. An address that applies to all listeners has the key
// "".
func Advertised(l config.Layers) (map[string]Listener, error) {
	all := map[string]Listener{}
	for _, text := range l.List("advertised.listeners") {
		one, named, err := ParseAddress(text)
		if err != nil {
			return nil, fmt.Errorf("advertised.listeners: %w", err)
		}
		if one.Host == "" && named { // as in Kafka
			one.Host, _ = os.Hostname()
		}
		if one.Host == "" || one.Host == "0.0.0.0" || one.Host == "::" {
			return nil, fmt.Errorf("advertised.listeners: clients cannot connect to %q: use a host name or an IP address", text)
		}
		if !named {
			one.Name = ""
		}
		all[one.Name] = one
	}
	return all, nil
}

// ForNodes returns the index of the inter-node listener. In order of preference, that is the listener named in
// inter.broker.listener.name, the first listener that uses security.inter.broker.protocol, the first TLS listener, or
// the first listener.
func ForNodes(l config.Layers, listens []Listener) int {
	name, protocol := l.String("inter.broker.listener.name"), l.String("security.inter.broker.protocol")
	for _, suits := range []func(Listener) bool{
		func(one Listener) bool { return strings.EqualFold(one.Name, name) },
		func(one Listener) bool { return one.Protocol == protocol },
		func(one Listener) bool { return UsesTLS(one.Protocol) },
	} {
		if i := slices.IndexFunc(listens, suits); i >= 0 {
			return i
		}
	}
	return 0
}

// CheckProtocols returns an error for settings that would make clients or nodes connect with the wrong protocol.
func CheckProtocols(l config.Layers, listens []Listener, advertised map[string]Listener) error {
	if protocol := l.String("security.inter.broker.protocol"); protocol != Plaintext {
		if l.String("inter.broker.listener.name") != "" {
			return errors.New("inter.broker.listener.name and security.inter.broker.protocol are both set: remove one of them")
		}
		if listens[ForNodes(l, listens)].Protocol != protocol {
			return fmt.Errorf("security.inter.broker.protocol: there is no listener with protocol %s", protocol)
		}
	}
	if a, ok := advertised[""]; ok && slices.ContainsFunc(listens, func(one Listener) bool { return one.Protocol != listens[0].Protocol }) {
		return fmt.Errorf("advertised.listeners: listeners with different protocols cannot share %s: "+
			"use NAME://HOST:PORT, with one address for each listener",
			net.JoinHostPort(a.Host, strconv.Itoa(a.Port)))
	}
	return nil
}

// UnknownListeners returns a notice for each setting that names a listener that does not exist.
func UnknownListeners(l config.Layers, listens []Listener, advertised map[string]Listener) (notices []string) {
	check := func(key, name string) {
		if name != "" && !slices.ContainsFunc(listens, func(one Listener) bool { return strings.EqualFold(one.Name, name) }) {
			notices = append(notices, fmt.Sprintf("ignoring %s: there is no listener %s", key, name))
		}
	}
	check("inter.broker.listener.name", l.String("inter.broker.listener.name"))
	for _, name := range slices.Sorted(maps.Keys(advertised)) {
		if !isControllerListener(l, name) {
			check("the address for "+name+" in advertised.listeners", name)
		}
	}
	return notices
}

// Protects reports whether a security protocol uses TLS or logins.
func Protects(protocol string) bool { return UsesTLS(protocol) || UsesSASL(protocol) }

// IsLoopback reports whether only this machine can reach a host.
func IsLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// BearerMechanism is the SASL mechanism for OAuth tokens.
const BearerMechanism = "OAUTHBEARER"

// CheckSecurityKeys returns an error for TLS and SASL settings that no listener uses. If such settings were ignored,
// the cluster would silently lack the protection that its operator has configured.
func CheckSecurityKeys(static config.Static, listens []Listener) error {
	var unused []error
	for _, key := range slices.Sorted(maps.Keys(static)) {
		name, rest := config.SplitListenerKey(key)
		_, rest = config.SplitIssuerKey(rest)
		k := config.BrokerKey(rest)
		isTLS, uses, protocols := strings.HasPrefix(rest, "ssl."), UsesTLS, "SSL or SASL_SSL"
		if !isTLS {
			uses, protocols = UsesSASL, "SASL_SSL or SASL_PLAINTEXT"
		}
		if k == nil || !config.OfListener(rest) && !static.IsKerberosLogin(key) || k.Ignored || strings.TrimSpace(static[key]) == k.Default {
			continue
		}
		if strings.HasPrefix(rest, "sasl.oauthbearer.") && (k.Type == config.Int || k.Type == config.Long) ||
			rest == "connections.max.reauth.ms" && strings.HasPrefix(strings.TrimSpace(static[key]), "-") {
			continue // these time limits ask for no protection, and the first release accepted them
		}
		used := slices.ContainsFunc(listens, func(l Listener) bool {
			return uses(l.Protocol) && (name == "" || strings.EqualFold(l.Name, name))
		})
		other := slices.IndexFunc(listens, func(l Listener) bool { return uses(l.Protocol) })
		if !used && other >= 0 {
			unused = append(unused, fmt.Errorf("%s has no effect, because there is no listener %s with protocol %s: did you mean %s?",
				key, strings.ToUpper(name), protocols, strings.Replace(key, "."+name+".", "."+strings.ToLower(listens[other].Name)+".", 1)))
		} else if !used {
			unused = append(unused, fmt.Errorf("%s has no effect, because there is no listener %swith protocol %s: add one, or remove the setting",
				key, strings.TrimPrefix(strings.ToUpper(name)+" ", " "), protocols))
		}
	}
	return errors.Join(unused...)
}

// Seeds returns the addresses of the nodes to join, excluding this node's own addresses.
func Seeds(l config.Layers, self []metadata.Endpoint) ([]peer.Address, error) {
	var all []peer.Address
	for _, text := range l.List("join") {
		a, err := node.ParseAddress(text)
		if err != nil {
			return nil, fmt.Errorf("join: %w", err)
		}
		if !slices.ContainsFunc(self, func(e metadata.Endpoint) bool { return e.Host == a.Host && e.Port == a.Port }) {
			all = append(all, a)
		}
	}
	return all, nil
}
