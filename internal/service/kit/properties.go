package kit

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// ParseClientProperties reads the connection settings from a Java client's properties file, which Kafka's own tools
// accept as --command-config. Keys unrelated to the connection are ignored. It resolves placeholders, so the text must
// not come from a client.
func ParseClientProperties(text string) (Connection, error) {
	keys, err := config.ParseProperties([]byte(text))
	if err != nil {
		return Connection{}, err
	}
	if keys, err = ProvideAll(keys, IsConnectionKey); err != nil {
		return Connection{}, err
	}
	return ClientProperties(keys)
}

// ClientProperties is like ParseClientProperties, but takes settings that are already parsed. If they come from
// a client, the caller must check the files that they name, including TokenFile and KerberosFile.
func ClientProperties(keys map[string]string) (c Connection, err error) {
	if err := checkSpelling(keys); err != nil {
		return c, err
	}
	c = Connection{Bootstrap: SplitAddresses(keys["bootstrap.servers"])}
	protocol := strings.ToUpper(strings.TrimSpace(keys["security.protocol"]))
	switch protocol {
	case "", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL":
	default:
		return c, fmt.Errorf("unknown security.protocol %q: use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", protocol)
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		namesClass := strings.HasSuffix(key, ".class") && (strings.HasPrefix(key, "sasl.") || strings.HasPrefix(key, "ssl."))
		if protocol != "" && protocol != "PLAINTEXT" && namesClass && !slices.Contains(builtInClasses, strings.TrimSpace(keys[key])) {
			return c, fmt.Errorf("%s=%s: Java classes are not supported; remove the setting", key, keys[key])
		}
	}
	if strings.HasSuffix(protocol, "SSL") {
		c.TLS = TLSProperties(keys)
	}
	if strings.HasPrefix(protocol, "SASL") {
		c.SASL, err = saslProperties(keys)
	}
	return c, err
}

// SplitAddresses splits a list of broker addresses. Like Kafka's clients, it ignores a prefix such as "PLAINTEXT://".
func SplitAddresses(list string) []string {
	addresses := config.SplitList(list)
	for i, address := range addresses {
		if _, rest, ok := strings.Cut(address, "://"); ok {
			addresses[i] = rest
		}
	}
	return addresses
}

var notLetter = regexp.MustCompile(`[^a-z]`)

// checkSpelling returns an error for a key that is meant to say where or how to connect, but is not spelled as Kafka
// wants it. If it were ignored, a command would connect to another cluster, or without TLS.
func checkSpelling(keys map[string]string) error {
	for _, wanted := range []string{"bootstrap.servers", "security.protocol"} {
		if _, ok := keys[wanted]; ok {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			if letters := notLetter.ReplaceAllString(strings.ToLower(key), ""); letters == strings.ReplaceAll(wanted, ".", "") {
				return fmt.Errorf("unknown key %+q: did you mean %s?", key, wanted)
			}
		}
	}
	return nil
}

// TLSProperties returns the TLS settings in the ssl.* keys of a client or a broker.
func TLSProperties(keys map[string]string) *TLS {
	t := &TLS{CA: cmp.Or(keys["ssl.truststore.location"], keys["ssl.truststore.certificates"]),
		// A key store holds the key and the certificates in one file.
		Cert: cmp.Or(keys["ssl.keystore.location"], keys["ssl.keystore.certificate.chain"]),
		Key:  cmp.Or(keys["ssl.keystore.location"], keys["ssl.keystore.key"]),

		CAPassword: keys["ssl.truststore.password"], StorePassword: keys["ssl.keystore.password"], KeyPassword: keys["ssl.key.password"]}
	algorithm, set := keys["ssl.endpoint.identification.algorithm"]
	t.SkipHostname = set && algorithm == ""
	return t
}

// JavaProperties returns the connection as a Java client's properties file, in the format that ParseClientProperties
// reads.
func (c Connection) JavaProperties() string {
	var b strings.Builder
	set := func(key, value string) { fmt.Fprintf(&b, "%s=%s\n", key, config.EscapeProperty(value)) }
	set("bootstrap.servers", strings.Join(c.Bootstrap, ","))
	set("security.protocol", c.protocol())
	if c.TLS != nil && c.TLS.CA != "" {
		set("ssl.truststore.type", "PEM")
		set("ssl.truststore.location", c.TLS.CA)
	}
	if c.TLS != nil && c.TLS.SkipHostname {
		set("ssl.endpoint.identification.algorithm", "")
	}
	if c.SASL != nil {
		quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace
		token := ""
		if c.SASL.Token {
			token = ` tokenauth="true"`
		}
		set("sasl.mechanism", c.SASL.Mechanism)
		set("sasl.jaas.config", fmt.Sprintf(`org.apache.kafka.common.security.%s required username="%s" password="%s"%s;`,
			loginModules[c.SASL.Mechanism == "PLAIN"], quote(c.SASL.User), quote(c.SASL.Password), token))
	}
	return b.String()
}

// loginModules are the Java classes for SCRAM (false) and PLAIN (true).
var loginModules = map[bool]string{false: "scram.ScramLoginModule", true: "plain.PlainLoginModule"}

// protocol returns the connection's security protocol.
func (c Connection) protocol() string {
	protocol := "PLAINTEXT"
	if c.TLS != nil {
		protocol = "SSL"
	}
	if c.SASL != nil {
		protocol = "SASL_" + protocol
	}
	return protocol
}

// loginModule returns the entry of sasl.jaas.config, which is empty if there is none.
func loginModule(keys map[string]string) (module config.LoginModule, err error) {
	switch modules, err := config.ParseJAAS(keys["sasl.jaas.config"]); {
	case err != nil:
		return module, fmt.Errorf("sasl.jaas.config: %w", err)
	case len(modules) > 1:
		return module, fmt.Errorf("sasl.jaas.config has %d login modules; a client can use only one", len(modules))
	case len(modules) == 1:
		module = modules[0]
	}
	return module, nil
}

func saslProperties(keys map[string]string) (*SASL, error) {
	module, err := loginModule(keys)
	s := &SASL{Mechanism: strings.TrimSpace(keys["sasl.mechanism"]), User: module.Options["username"], Password: module.Options["password"]}
	s.Token = strings.EqualFold(module.Options["tokenauth"], "true")
	switch {
	case err != nil:
		return nil, err
	case usesKerberos(s.Mechanism, module):
		return kerberosProperties(keys, module)
	case strings.EqualFold(s.Mechanism, BearerMechanism):
		tokens, err := oauthProperties(keys, module)
		return &SASL{Mechanism: BearerMechanism, OAuth: tokens}, err
	case strings.EqualFold(s.Mechanism, IAMMechanism):
		return iamProperties(keys, module)
	case !slices.Contains(Mechanisms, strings.ToUpper(s.Mechanism)):
		return nil, fmt.Errorf("sasl.mechanism: %q is not supported; set it to one of %s, %s, GSSAPI, %s",
			s.Mechanism, strings.Join(Mechanisms, ", "), BearerMechanism, IAMMechanism)
	case module.Class != "" && !module.Is("ScramLoginModule") && !module.Is("PlainLoginModule"):
		return nil, fmt.Errorf("sasl.jaas.config: the login module %s is not supported; use ScramLoginModule or PlainLoginModule", module.Class)
	case s.User == "":
		return nil, fmt.Errorf("sasl.jaas.config: no username; it must look like …LoginModule required username=\"…\" password=\"…\";")
	}
	return s, nil
}
