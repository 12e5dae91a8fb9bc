package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// DefaultHTTP is the default address of the HTTP port, which serves the console, metrics and other pages.
const DefaultHTTP = "127.0.0.1:9464"

// Options are the settings of a process. If several fields set the same key, the order of precedence is Set, then the
// fields for individual keys (such as DataDir), then Environ, then File.
type Options struct {
	DataDir       string
	LogDirs       []string          // further entries of log.dirs
	LogLevel      *slog.LevelVar    // as in Config
	Listen        []string          // HOST:PORT or NAME://HOST:PORT
	Advertise     []string          // HOST:PORT for all listeners, or NAME://HOST:PORT
	HTTP          string            // HOST:PORT; "" for the default, "off" for none
	NodeID        int               // -1 if not set
	Join          []string          // HOST:PORT of nodes in the cluster to join
	Secure        bool              // make a new cluster secure
	Insecure      bool              // let clients on other machines use a new cluster without a login
	File          string            // a Kafka server.properties
	Set           []string          // key=value
	Environ       []string          // as from os.Environ; GREGOR_SET has key=value pairs
	Connectors    []*connect.Plugin // as in Config
	ConnectorArgs []string          // as in Config
	Version       string            // as in Config
	Flags         []string          // flags that environment variables can set, for "did you mean" hints

	KafkaEnv          bool   // KAFKA_ variables in Environ set keys too, and take precedence over GREGOR_ variables
	Create            bool   // as in Config
	AdminPasswordFile string // as in Config

	root string // for tests: the directory in which KafkaEnv looks for the files of Kafka's images; "" for /
}

// serviceVariable matches the variables that Kubernetes and Docker set in containers for a service whose name is gregor
// or starts with "gregor-".
var serviceVariable = regexp.MustCompile(`^GREGOR(_[A-Z0-9]+)*?_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP)(_(PROTO|PORT|ADDR))?)?|NAME|ENV_\w+)$`)

// setVariable is the environment variable for the --set flag. As with all variables, flags take precedence over it.
const setVariable = "GREGOR_SET"

// Resolve merges and validates all settings. It also returns a notice for each setting that has no effect.
func (o Options) Resolve() (static config.Static, notices []string, err error) {
	static = config.Static{}
	from := map[string]string{} // where each key was set, for error messages
	if o.File != "" {
		if static, err = textfile.Read(o.File, config.ParseProperties); err != nil {
			return nil, nil, fmt.Errorf("read configuration: %w", err)
		}
		for key := range static { // any order
			from[key] = o.File + ": "
		}
	}
	set := func(pair, source string) error {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return fmt.Errorf("invalid %s %q: use key=value", source, pair)
		}
		key = strings.TrimSpace(key)
		static[key], from[key] = value, source+" "+pair+": "
		return nil
	}
	for _, variable := range o.Environ {
		name, value, _ := strings.Cut(variable, "=")
		key, ours := config.EnvironmentKey(name)
		if !ours || name == setVariable {
			continue
		}
		switch {
		case config.BrokerKey(key) != nil:
			static[key], from[key] = value, name+": "
		case !serviceVariable.MatchString(name):
			notice := "ignoring unknown variable " + name
			var names []string
			for _, flag := range o.Flags {
				names = append(names, strings.ReplaceAll(flag, "-", "."))
			}
			for _, k := range config.BrokerKeys() {
				names = append(names, k.Name)
			}
			if near := config.Nearest(key, names); near != "" {
				notice += ": did you mean GREGOR_" + strings.ToUpper(strings.ReplaceAll(near, ".", "_")) + "?"
			}
			notices = append(notices, notice)
		}
	}
	var block *imageBlock
	if o.KafkaEnv {
		if block, err = o.imageBlock(static); err != nil {
			return nil, nil, err
		}
		maps.Copy(static, block.settings)
		maps.Copy(from, block.sources)
		if _, set := block.settings["log.dirs"]; set && o.DataDir != "" {
			notices = append(notices, "ignoring "+block.sources["log.dirs"]+"the data is in "+o.DataDir+"; mount your volume there")
		}
	}
	for _, variable := range o.Environ {
		if pairs, ok := strings.CutPrefix(variable, setVariable+"="); ok && pairs != "" {
			for pair := range strings.SplitSeq(pairs, ",") {
				if err := set(pair, setVariable); err != nil {
					return nil, nil, err
				}
			}
		}
	}
	override := func(key, value string) {
		static[key] = value
		delete(from, key) // the file or variable that also sets the key is not the source of this value
	}
	if o.DataDir != "" {
		override("log.dirs", o.DataDir)
	}
	if len(o.Listen) > 0 {
		override("listeners", strings.Join(o.Listen, ","))
	}
	if len(o.Advertise) > 0 {
		override("advertised.listeners", strings.Join(o.Advertise, ","))
	}
	if o.NodeID >= 0 {
		override("node.id", strconv.Itoa(o.NodeID))
	}
	if len(o.Join) > 0 {
		override("join", strings.Join(o.Join, ","))
	}
	for _, pair := range o.Set {
		if err := set(pair, "--set"); err != nil {
			return nil, nil, err
		}
	}
	if err := addLogDirs(static, o.LogDirs); err != nil {
		return nil, nil, err
	}
	static = static.WithoutDefaults()
	more, err := static.Check()
	if notices = append(notices, more...); err != nil {
		return static, notices, locateError(static, from, err)
	}
	if id := (config.Layers{Static: static.Layer()}).Int("node.id"); id < 0 {
		return nil, nil, fmt.Errorf("%sinvalid node id %d: use a number from 0, or leave the setting out", from["broker.id"], id)
	}
	if block == nil {
		return static, notices, nil
	}
	more, err = block.finish(static, from, o.Secure)
	return static, append(notices, more...), err
}

// imageAsksForSecurity reports whether the environment block of a Kafka image has a listener with TLS or logins.
func (o Options) imageAsksForSecurity() bool {
	if !o.KafkaEnv {
		return false
	}
	block, err := readImageBlock(o.Environ, o.root, "", wholeBlock)
	return err != nil || block.listens(protects)
}

// locateError adds the source of the invalid key to the error, such as a file or an environment variable.
func locateError(static config.Static, from map[string]string, invalid error) error {
	for _, key := range slices.Sorted(maps.Keys(static)) {
		if _, err := (config.Static{key: static[key]}).Check(); err != nil {
			if value := static[key]; value != strings.Trim(value, `"'`) {
				err = fmt.Errorf("%w; quotes are part of the value, so remove them", err)
			}
			return fmt.Errorf("%s%w", from[key], err)
		}
	}
	return invalid
}

// addLogDirs adds entries to log.dirs, after the data directory.
func addLogDirs(static config.Static, more []string) error {
	if len(more) == 0 {
		return nil
	}
	l := config.Layers{Static: static.Layer()}
	first, err := dataDir(l)
	if err != nil {
		return err
	}
	others, err := moreDirs(l)
	static["log.dirs"] = strings.Join(slices.Concat([]string{first}, others, more), ",")
	return err
}

// moreDirs returns the entries of log.dirs after the first one, which is the data directory.
func moreDirs(l config.Layers) (dirs []string, err error) {
	for _, dir := range l.List("log.dirs") {
		if dir, err = filepath.Abs(dir); err != nil {
			return nil, err
		}
		if slices.Contains(dirs, dir) {
			return nil, fmt.Errorf("log.dirs lists %s twice", dir)
		}
		dirs = append(dirs, dir)
	}
	return dirs[min(1, len(dirs)):], nil
}

// dataDir returns the configured data directory, or the default one.
func dataDir(l config.Layers) (string, error) {
	if dirs := l.List("log.dirs"); len(dirs) > 0 {
		return filepath.Abs(dirs[0])
	}
	if base := os.Getenv("XDG_DATA_HOME"); base != "" {
		return filepath.Join(base, "gregor"), nil
	}
	if home, err := os.UserHomeDir(); err == nil {
		return filepath.Join(home, ".local", "share", "gregor"), nil
	}
	return filepath.Abs("gregor-data")
}

// seeds returns the addresses of the nodes to join, excluding this node's own addresses.
func seeds(l config.Layers, self []metadata.Endpoint) ([]peer.Address, error) {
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

// listener is an address to listen on, or an advertised one.
type listener struct {
	name     string
	host     string
	port     int
	protocol string // empty for an advertised address
}

// The security protocols of listeners.
const (
	protocolPlaintext     = "PLAINTEXT"
	protocolSSL           = "SSL"
	protocolSASLPlaintext = "SASL_PLAINTEXT"
	protocolSASLSSL       = "SASL_SSL"
)

// protocolIDs maps each security protocol to its id in the Kafka protocol and in the metadata.
var protocolIDs = map[string]int16{protocolPlaintext: 0, protocolSSL: 1, protocolSASLPlaintext: 2, protocolSASLSSL: 3}

func usesTLS(protocol string) bool { return protocol == protocolSSL || protocol == protocolSASLSSL }
func usesSASL(protocol string) bool {
	return protocol == protocolSASLPlaintext || protocol == protocolSASLSSL
}

// parseAddress parses NAME://HOST:PORT or HOST:PORT.
func parseAddress(text string) (l listener, named bool, err error) {
	name, rest, named := strings.Cut(strings.TrimSpace(text), "://")
	if !named {
		name, rest = protocolPlaintext, name
	}
	host, port, err := net.SplitHostPort(rest)
	if err != nil {
		return l, named, fmt.Errorf("invalid address %q: use HOST:PORT", text)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return l, named, fmt.Errorf("invalid address %q: the port must be a number from 0 to 65535", text)
	}
	return listener{name: strings.ToUpper(name), host: host, port: int(n)}, named, nil
}

// listeners returns the configured addresses to listen on. It skips controller listeners, which Gregor does not need.
func listeners(l config.Layers) ([]listener, error) {
	protocols := config.ListenerProtocols(l.String("listener.security.protocol.map"))
	var all []listener
	for _, text := range l.List("listeners") {
		one, _, err := parseAddress(text)
		if err != nil {
			return nil, fmt.Errorf("listeners: %w", err)
		}
		if isControllerListener(l, one.name) {
			continue
		}
		if i := slices.IndexFunc(all, func(other listener) bool { return other.host == one.host && other.port == one.port && one.port != 0 }); i >= 0 {
			return nil, fmt.Errorf("listeners: %s and %s both use the port %d: give each listener its own port", all[i].name, one.name, one.port)
		}
		one.protocol = protocols[one.name]
		if _, ok := protocolIDs[one.protocol]; !ok {
			return nil, fmt.Errorf("listeners: %q uses %s, but only PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL are supported; to use a different listener name, map it to one of them in listener.security.protocol.map", text, cmp.Or(one.protocol, one.name))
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

// advertised returns the advertised addresses by listener name. An address that applies to all listeners has the key
// "".
func advertised(l config.Layers) (map[string]listener, error) {
	all := map[string]listener{}
	for _, text := range l.List("advertised.listeners") {
		one, named, err := parseAddress(text)
		if err != nil {
			return nil, fmt.Errorf("advertised.listeners: %w", err)
		}
		if one.host == "" && named { // as in Kafka
			one.host, _ = os.Hostname()
		}
		if one.host == "" || one.host == "0.0.0.0" || one.host == "::" {
			return nil, fmt.Errorf("advertised.listeners: clients cannot connect to %q: use a host name or an IP address", text)
		}
		if !named {
			one.name = ""
		}
		all[one.name] = one
	}
	return all, nil
}

// forNodes returns the index of the inter-node listener. In order of preference, that is the listener named in
// inter.broker.listener.name, the first listener that uses security.inter.broker.protocol, the first TLS listener, or
// the first listener.
func forNodes(l config.Layers, listens []listener) int {
	name, protocol := l.String("inter.broker.listener.name"), l.String("security.inter.broker.protocol")
	for _, suits := range []func(listener) bool{
		func(one listener) bool { return strings.EqualFold(one.name, name) },
		func(one listener) bool { return one.protocol == protocol },
		func(one listener) bool { return usesTLS(one.protocol) },
	} {
		if i := slices.IndexFunc(listens, suits); i >= 0 {
			return i
		}
	}
	return 0
}

// checkProtocols returns an error for settings that would make clients or nodes connect with the wrong protocol.
func checkProtocols(l config.Layers, listens []listener, advertised map[string]listener) error {
	if protocol := l.String("security.inter.broker.protocol"); protocol != protocolPlaintext {
		if l.String("inter.broker.listener.name") != "" {
			return errors.New("inter.broker.listener.name and security.inter.broker.protocol are both set: remove one of them")
		}
		if listens[forNodes(l, listens)].protocol != protocol {
			return fmt.Errorf("security.inter.broker.protocol: there is no listener with protocol %s", protocol)
		}
	}
	if a, ok := advertised[""]; ok && slices.ContainsFunc(listens, func(one listener) bool { return one.protocol != listens[0].protocol }) {
		return fmt.Errorf("advertised.listeners: listeners with different protocols cannot share %s: "+
			"use NAME://HOST:PORT, with one address for each listener",
			net.JoinHostPort(a.host, strconv.Itoa(a.port)))
	}
	return nil
}

// unknownListeners returns a notice for each setting that names a listener that does not exist.
func unknownListeners(l config.Layers, listens []listener, advertised map[string]listener) (notices []string) {
	check := func(key, name string) {
		if name != "" && !slices.ContainsFunc(listens, func(one listener) bool { return strings.EqualFold(one.name, name) }) {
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
