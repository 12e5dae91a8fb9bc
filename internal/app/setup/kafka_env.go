package setup

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// The images of Apache Kafka, Confluent and Bitnami each have a start script, which turns variables and mounted files
// into a server.properties. An imageBlock does what these scripts do.

// imageBlock is the environment block of a container that was written for one of those images.
type imageBlock struct {
	root      string            // the directory that stands for "/"
	variables map[string]string // by name
	unused    map[string]bool   // the variables that have had no effect so far
	bitnami   bool
	reading   reading
	held      map[string]bool // the sources that the reading leaves out

	settings config.Static
	sources  map[string]string // where each key was set, for error messages
}

const (
	imageSecrets   = "/etc/kafka/secrets"
	bitnamiPrefix  = "KAFKA_CFG_"
	listenerPrefix = "listener.name."
	imageListeners = "0.0.0.0:9092" // the value of GREGOR_LISTENERS in Gregor's image
)

var (
	imageFiles          = []string{"/mnt/shared/config/server.properties", "/bitnami/kafka/config/server.properties", "/opt/bitnami/kafka/config/server.properties"}
	bitnamiCertificates = []string{"/opt/bitnami/kafka/config/certs", "/bitnami/kafka/config/certs"}
	// zookeeperAuthorizers apply the same ACLs as StandardAuthorizer, but keep them in ZooKeeper.
	zookeeperAuthorizers = []string{"kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"}
)

// readImageBlock returns the settings of the KAFKA_ variables, and of the files that the images read. ownListeners
// are those from Gregor's own settings, or "".
func readImageBlock(environ []string, root, ownListeners string, r reading) (*imageBlock, error) {
	b := &imageBlock{root: root, variables: map[string]string{}, unused: map[string]bool{}, reading: r, held: map[string]bool{},
		settings: config.Static{}, sources: map[string]string{}}
	for _, variable := range environ {
		if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "KAFKA_") {
			b.variables[name], b.unused[name] = value, true
			b.bitnami = b.bitnami || strings.HasPrefix(name, bitnamiPrefix)
		} else if name == allowPlaintext {
			b.variables[name] = value
		}
	}
	if file := b.find(imageFiles, ""); file != "" && !b.holdsBack("", file) {
		settings, err := textfile.Read(file, config.ParseProperties)
		if err != nil {
			return nil, err
		}
		for key, value := range settings { // any order
			if !b.holdsBack(key, file) {
				b.set(key, value, file)
			}
		}
	}
	b.readKeys(false)
	b.deriveListeners(ownListeners)
	b.readKeys(true)
	if r == plainKeys {
		return b, nil
	}
	// Bitnami's image has this default. Without it, the controller's listener would be an open port for clients.
	const controllers = "controller.listener.names"
	if b.bitnami && b.settings[controllers] == "" && strings.Contains(b.settings["listeners"], "CONTROLLER://") {
		b.settings[controllers] = "CONTROLLER"
	}
	const authorizer = "authorizer.class.name"
	if slices.Contains(zookeeperAuthorizers, b.settings[authorizer]) {
		b.settings[authorizer] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	}
	if err := b.readStores(); err != nil {
		return nil, err
	}
	return b, b.readBitnamiStores()
}

// ImageSettings returns the settings that --kafka-env reads for a node with these variables, or nil if it would
// refuse them.
func (v Variables) ImageSettings() config.Static {
	o, _, _ := Options{Environ: v, DataDir: v.Get("GREGOR_DATA_DIR"), KafkaEnv: true}.PlaceData() // such a node does not start
	b, err := o.imageBlock(config.Static{"listeners": v.Get("GREGOR_LISTENERS")})
	if err != nil {
		return nil
	}
	valid, _, _ := checked(b.settings, nil)
	return valid
}

func (b *imageBlock) set(key, value, source string) {
	b.settings[key], b.sources[key] = value, source+": "
}

// take returns the value of a variable, and notes that it has an effect.
func (b *imageBlock) take(name string) string {
	delete(b.unused, name)
	return b.variables[name]
}

// find returns the first of the places that has the file, or "".
func (b *imageBlock) find(places []string, file string) string {
	for _, place := range places {
		if name := filepath.Join(b.root, place, file); Exists(name) {
			return name
		}
	}
	return ""
}

// separators turns the name of a variable into a key, as in Apache Kafka's image.
var separators = strings.NewReplacer("___", "-", "__", "_", "_", ".")

// readKeys sets the keys that variables name: those of individual listeners, or all others. Bitnami's KAFKA_CFG_
// variables take precedence.
func (b *imageBlock) readKeys(ofListeners bool) {
	for _, prefix := range []string{"KAFKA_", bitnamiPrefix} {
		for _, name := range slices.Sorted(maps.Keys(b.variables)) {
			suffix, ok := strings.CutPrefix(name, prefix)
			key := separators.Replace(strings.ToLower(suffix))
			rest, ofListener := strings.CutPrefix(key, listenerPrefix)
			if !ok || ofListener != ofListeners || !ofListener && config.BrokerKey(key) == nil && !strings.HasPrefix(key, providersPrefix) {
				continue
			}
			if ofListener {
				key = listenerPrefix + b.spellListener(rest)
			}
			value := b.take(name)
			if prefix == bitnamiPrefix && b.holdsBack(key, name) {
				continue
			}
			// Compose files leave a variable empty to keep the default.
			if value != "" || prefix != bitnamiPrefix && config.StoredKey(key).Type == config.String {
				b.set(key, value, name)
			}
		}
	}
}

// spellListener restores the "_" and "-" in the listener name at the start of a key. Without that, a listener such as
// SASL_SSL would run without the settings that are meant for it.
func (b *imageBlock) spellListener(key string) string {
	found, rest := "", key
	for _, address := range config.SplitList(strings.ToLower(b.settings["listeners"])) {
		name, _, _ := strings.Cut(address, "://")
		for _, spelled := range []string{name, strings.NewReplacer("_", ".", "-", ".").Replace(name)} {
			// With the listeners SASL and SASL_SSL, "sasl.ssl.client.auth" belongs to the first.
			after, ok := strings.CutPrefix(key, spelled+".")
			if _, own := config.SplitListenerKey(listenerPrefix + name + "." + after); ok && (found == "" || config.BrokerKey(own) != nil) {
				found, rest = name+".", after
			}
		}
	}
	return found + rest
}

// addressHost matches the host in NAME://HOST:PORT.
var addressHost = regexp.MustCompile(`://(\[[^\]]*\]|[^:,]*):`)

// deriveListeners sets the listeners of a block that only says how clients reach the container. It keeps those that the
// operator has chosen in Gregor's own settings, which may be on fewer interfaces or better protected.
func (b *imageBlock) deriveListeners(own string) {
	const host, usual = "KAFKA_ADVERTISED_HOST_NAME", "PLAINTEXT://" + imageListeners // the variable of older images
	if _, listens := b.settings["listeners"]; listens {
		return
	}
	advertised, source, derived := b.settings["advertised.listeners"], b.sources["advertised.listeners"], usual
	switch {
	case advertised == "" && b.take(host) != "" && !b.holdsBack("advertised.listeners", host):
		b.set("advertised.listeners", "PLAINTEXT://"+net.JoinHostPort(b.take(host), cmp.Or(b.take("KAFKA_ADVERTISED_PORT"), "9092")), host)
		source = b.sources["advertised.listeners"]
	case !strings.Contains(advertised, "://"):
		return
	case strings.HasPrefix(source, "KAFKA_") && !strings.HasPrefix(source, bitnamiPrefix):
		derived = addressHost.ReplaceAllString(advertised, "://0.0.0.0:")
	}
	switch {
	case own != "" && own != imageListeners:
		b.settings["listeners"] = own
	case b.reading == plainKeys && !strings.Contains(derived, ","):
		// Its operator may have published port 9092 under the advertised number.
		if !strings.HasSuffix(derived, imageListeners) {
			b.held["the port in KAFKA_ADVERTISED_LISTENERS"] = true
		}
	default:
		b.settings["listeners"], b.sources["listeners"] = derived, source
	}
}

// readStores reads the variables that name files in /etc/kafka/secrets.
func (b *imageBlock) readStores() error {
	for _, v := range [][2]string{
		{"KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"}, {"KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"},
		{"KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"}, {"KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password"},
		{"KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"},
	} {
		name, key := v[0], v[1]
		if b.take(name) == "" || !b.listens(UsesTLS) {
			continue
		}
		value := filepath.Join(b.root, imageSecrets, b.variables[name])
		var err error
		if strings.HasSuffix(key, ".password") {
			value, err = textfile.Read(value, textfile.Password)
		}
		switch {
		case err == nil:
			b.set(key, value, name)
		case b.settings[key] == "":
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// readBitnamiStores reads the stores that Bitnami's image finds by their names.
func (b *imageBlock) readBitnamiStores() (err error) {
	if !b.bitnami || !b.listens(UsesTLS) {
		return nil
	}
	setDefault := func(key, value, source string) {
		if b.settings[key] == "" && value != "" {
			b.set(key, value, source)
		}
	}
	password := b.take("KAFKA_CERTIFICATE_PASSWORD")
	if file := b.take("KAFKA_CERTIFICATE_PASSWORD_FILE"); file != "" {
		if password, err = textfile.Read(filepath.Join(b.root, file), textfile.Password); err != nil {
			return fmt.Errorf("KAFKA_CERTIFICATE_PASSWORD_FILE: %w", err)
		}
	}
	setDefault("ssl.keystore.password", password, "KAFKA_CERTIFICATE_PASSWORD")
	setDefault("ssl.truststore.password", password, "KAFKA_CERTIFICATE_PASSWORD")
	setDefault("ssl.key.password", password, "KAFKA_CERTIFICATE_PASSWORD")
	keys, trusted := map[string]string{"ssl.keystore.location": "kafka.keystore.jks"}, "kafka.truststore.jks"
	if strings.EqualFold(b.take("KAFKA_TLS_TYPE"), "PEM") {
		keys, trusted = map[string]string{"ssl.keystore.key": "kafka.keystore.key", "ssl.keystore.certificate.chain": "kafka.keystore.pem"}, "kafka.truststore.pem"
	}
	for key, name := range keys { // any order
		file := b.find(bitnamiCertificates, name)
		value := file
		if file != "" && key != "ssl.keystore.location" {
			if value, err = textfile.Read(file, textfile.DecodeLatin1); err != nil {
				return err
			}
		}
		setDefault(key, value, file)
	}
	trusted = b.find(bitnamiCertificates, filepath.Base(cmp.Or(b.take("KAFKA_TLS_TRUSTSTORE_FILE"), trusted)))
	setDefault("ssl.truststore.location", trusted, trusted)
	const all = "KAFKA_TLS_CLIENT_AUTH"
	listens, _ := Listeners(config.Layers{Static: b.settings.Layer()}) // it has no error if a listener uses TLS
	for _, l := range listens {
		wanted := cmp.Or(b.take("KAFKA_TLS_"+strings.ReplaceAll(l.Name, "-", "_")+"_CLIENT_AUTH"), b.take(all))
		if l.Protocol == SSL { // unlike Kafka, that image requires certificates by default
			wanted = cmp.Or(wanted, b.settings["ssl.client.auth"], "required")
		} else if !UsesTLS(l.Protocol) {
			continue
		}
		setDefault(listenerPrefix+strings.ToLower(l.Name)+".ssl.client.auth", wanted, all)
	}
	return nil
}

// listens reports whether the block has a listener for clients with such a protocol.
func (b *imageBlock) listens(with func(protocol string) bool) bool {
	listens, _ := Listeners(config.Layers{Static: b.settings.Layer()}) // Start reports the error
	return slices.ContainsFunc(listens, func(l Listener) bool { return with(l.Protocol) })
}
