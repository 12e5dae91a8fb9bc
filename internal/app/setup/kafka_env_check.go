package setup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/oauth"
)

// finish checks the settings of a node, in which those of the block are merged. It returns an error if the node would
// be less protected than the block asks for, or of no use to its clients. A node that already has data may have been
// made usable in another way, so it gets a notice for the second kind.
func (b *imageBlock) finish(static config.Static, from map[string]string, secure bool) (notices []string, err error) {
	l := config.Layers{Static: static.Layer()}
	dir, err := DataDir(l)
	if err != nil {
		return nil, err
	}
	hasData, _ := node.Formatted(vfs.OS(false), dir) // Start reports the error
	for _, key := range []string{"node.id", "broker.id"} {
		if hasData && strings.HasPrefix(from[key], bitnamiPrefix) {
			delete(static, key) // the data directory has the id, and earlier releases did not read this variable
		}
	}
	b.takeKerberos(static)
	var problems []error
	if listens, err := Listeners(l); err == nil && !secure && !Exists(filepath.Join(dir, SecretsName)) {
		if err := b.checkAdvertised(l, listens, from, Protects); err != nil {
			return nil, err
		}
		problems = []error{b.checkAdvertised(l, listens, from, func(string) bool { return true }), b.checkProtection(listens), b.checkUsers(listens)}
		if !hasData && len(l.List("join")) == 0 {
			problems = append(problems, b.checkFirstUser(static, listens), b.checkAlone(l))
		}
	}
	for _, problem := range problems {
		if problem != nil && !hasData {
			return nil, problem
		} else if problem != nil {
			notices = append(notices, problem.Error())
		}
	}
	notices = append(notices, b.heldBackNotices()...)
	for _, name := range slices.Sorted(maps.Keys(b.unused)) {
		if name == zookeeperVariable || name == "KAFKA_CFG_ZOOKEEPER_CONNECT" {
			notices = append(notices, "ignoring "+name+": Gregor needs no ZooKeeper; nodes form one cluster only with --join")
		} else if !serviceVariable.MatchString("GREGOR_" + strings.TrimPrefix(name, "KAFKA_")) {
			notices = append(notices, "ignoring unknown variable "+name)
		}
	}
	return notices, nil
}

const (
	zookeeperVariable = "KAFKA_ZOOKEEPER_CONNECT"
	allowPlaintext    = "ALLOW_PLAINTEXT_LISTENER" // of Bitnami's image
)

// checkAdvertised returns an error if the block advertises a listener with such a protocol that does not exist.
func (b *imageBlock) checkAdvertised(l config.Layers, listens []Listener, from map[string]string, with func(protocol string) bool) error {
	const key = "advertised.listeners"
	if from[key] == "" || from[key] != b.sources[key] {
		return nil
	}
	addresses, _ := Advertised(l) // Start reports the error
	protocols := config.ListenerProtocols(l.String("listener.security.protocol.map"))
	for _, name := range slices.Sorted(maps.Keys(addresses)) {
		if name != "" && with(protocols[name]) && !isControllerListener(l, name) && !slices.ContainsFunc(listens, func(one Listener) bool { return one.Name == name }) {
			return fmt.Errorf("%sthere is no listener %s: add it to the listeners", from[key], name)
		}
	}
	return nil
}

var (
	// securityVariable matches the variables that have a purpose only if a listener uses TLS or logins.
	securityVariable = regexp.MustCompile(`^KAFKA_(CFG_)?(SSL_KEYSTORE_(FILENAME|LOCATION|KEY)|SASL_ENABLED_MECHANISMS|CLIENT_(USERS|PASSWORDS)(_FILE)?|BROKER_(USER|PASSWORD)|CERTIFICATE_PASSWORD(_FILE)?|TLS_TYPE)$`)
	// restrictingVariable matches the variables that restrict clients.
	restrictingVariable = regexp.MustCompile(`CLIENT_AUTH|AUTHORIZER|SUPER_USER|ALLOW_EVERYONE`)
)

// checkProtection returns an error if a variable asks for protection that the node would not have.
func (b *imageBlock) checkProtection(listens []Listener) error {
	open := !slices.ContainsFunc(listens, func(l Listener) bool { return Protects(l.Protocol) })
	for _, name := range slices.Sorted(maps.Keys(b.variables)) {
		switch value := b.variables[name]; {
		case value == "":
		case open && (securityVariable.MatchString(name) || restrictingVariable.MatchString(name) && value == "required" ||
			name == allowPlaintext && (strings.EqualFold(value, "no") || strings.EqualFold(value, "false"))):
			return fmt.Errorf("%s asks for security, but no listener for clients uses TLS or SASL: change the listeners, or remove the variable", name)
		case b.unused[name] && restrictingVariable.MatchString(name) && value != "none":
			return fmt.Errorf("%s seems to restrict clients, but is not a setting of Gregor: correct or remove the variable", name)
		}
	}
	return nil
}

// jaasOption matches the Java option that names a JAAS file.
var jaasOption = regexp.MustCompile(`-Djava\.security\.auth\.login\.config==?["']?([^\s"']+)`)

var realmsOption = regexp.MustCompile(`-Djava\.security\.krb5\.conf=["']?([^\s"']+)`)

func isKerberos(m config.LoginModule) bool { return m.Is(config.KerberosModule) }

// takeKerberos turns the Java options of a broker with a keytab into settings.
func (b *imageBlock) takeKerberos(static config.Static) {
	if found := jaasOption.FindStringSubmatch(b.variables["KAFKA_OPTS"]); found != nil {
		file := filepath.Join(b.root, found[1])
		sections, _ := textfile.Read(file, config.DecodeJAASFile) // checkUsers reports the error
		for name, modules := range sections {                     // any order
			if strings.HasSuffix(name, "KafkaServer") && slices.ContainsFunc(modules, isKerberos) && b.listens(UsesSASL) {
				static[config.JAASFile] = cmp.Or(static[config.JAASFile], file)
				delete(b.unused, "KAFKA_OPTS")
			}
		}
	}
	if !static.UsesKerberos() {
		return
	}
	if found := realmsOption.FindStringSubmatch(b.variables["KAFKA_OPTS"]); found != nil {
		static[config.RealmsFile] = cmp.Or(static[config.RealmsFile], filepath.Join(b.root, found[1]))
	}
	if only := b.settings[mechanismsKey]; only != "" {
		static[mechanismsKey] = cmp.Or(static[mechanismsKey], only)
	}
}

const createUsers = "start with --secure, or add a listener such as PLAINTEXT://127.0.0.1:9094, and create users with \"gregor user create\""

// checkUsers returns an error if the block lists users, because they could not log in.
func (b *imageBlock) checkUsers(listens []Listener) error {
	logins := slices.ContainsFunc(listens, func(l Listener) bool { return UsesSASL(l.Protocol) })
	if found := jaasOption.FindStringSubmatch(b.variables["KAFKA_OPTS"]); found != nil {
		sections, err := textfile.Read(filepath.Join(b.root, found[1]), config.DecodeJAASFile)
		if err != nil {
			return fmt.Errorf("KAFKA_OPTS: %w", err)
		}
		for _, name := range slices.Sorted(maps.Keys(sections)) {
			switch {
			case !strings.HasSuffix(name, "KafkaServer"): // the other sections are for Java clients
			case !logins:
				return fmt.Errorf("KAFKA_OPTS: %s asks for authentication, but no listener for clients uses SASL: change the listeners, or remove the option", found[1])
			case !config.NeedsNothing(slices.DeleteFunc(sections[name], isKerberos)):
				return fmt.Errorf("KAFKA_OPTS: Gregor does not take users or login modules from %s: remove the option, %s", found[1], createUsers)
			}
		}
	}
	for _, name := range []string{"KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS", "KAFKA_CLIENT_PASSWORDS_FILE", "KAFKA_BROKER_USER"} {
		if logins && b.variables[name] != "" {
			return fmt.Errorf("%s: Gregor does not take users from variables: remove it, %s", name, createUsers)
		}
	}
	return nil
}

// checkFirstUser returns an error if nobody could connect to a new cluster to create its first user.
func (b *imageBlock) checkFirstUser(static config.Static, listens []Listener) error {
	needsNoUser := func(l Listener) bool {
		return !UsesSASL(l.Protocol) || static.UsesKerberos() || oauth.Configured(static.ForMechanism(l.Name, BearerMechanism))
	}
	if b.listens(UsesSASL) && !slices.ContainsFunc(listens, needsNoUser) {
		return errors.New(b.sources["listeners"] + "all listeners require authentication, but a new cluster has no users: " + createUsers)
	}
	return nil
}

// checkAlone returns an error for the block of one of several brokers that find each other through ZooKeeper. Each
// would create its own cluster. checkVoters does the same for KRaft.
func (b *imageBlock) checkAlone(l config.Layers) error {
	if b.variables[zookeeperVariable]+b.variables["KAFKA_CFG_ZOOKEEPER_CONNECT"] == "" {
		return nil
	}
	for _, key := range []string{"default.replication.factor", "offsets.topic.replication.factor", "min.insync.replicas"} {
		if b.settings[key] != "" && l.Int(key) > 1 {
			return fmt.Errorf("%sthis needs several nodes, but Gregor's nodes do not find each other through ZooKeeper: remove the ZooKeeper variable "+
				"from the first node, and set GREGOR_JOIN=HOST:PORT on the others, pointing at the first", b.sources[key])
		}
	}
	return nil
}
