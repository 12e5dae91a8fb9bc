package admin

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/config"
)

// ParseClientProperties reads the connection settings from a Java client's properties file, which Kafka's own tools
// accept as --command-config. Keys unrelated to the connection are ignored.
func ParseClientProperties(text string) (Connection, error) {
	keys, err := config.ParseProperties(text)
	if err != nil {
		return Connection{}, err
	}
	return ClientProperties(keys)
}

// ClientProperties is like ParseClientProperties, but takes settings that are already parsed.
func ClientProperties(keys map[string]string) (c Connection, err error) {
	c = Connection{Bootstrap: config.SplitList(keys["bootstrap.servers"])}
	protocol := strings.ToUpper(keys["security.protocol"])
	switch protocol {
	case "", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL":
	default:
		return c, fmt.Errorf("unknown security.protocol %q: use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", protocol)
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if protocol != "" && protocol != "PLAINTEXT" && strings.HasSuffix(key, ".class") && (strings.HasPrefix(key, "sasl.") || strings.HasPrefix(key, "ssl.")) {
			return c, fmt.Errorf("%s=%s: Java classes are not supported; remove the setting", key, keys[key])
		}
	}
	if strings.HasSuffix(protocol, "SSL") {
		if c.TLS, err = tlsProperties(keys); err != nil {
			return c, err
		}
	}
	if strings.HasPrefix(protocol, "SASL") {
		c.SASL, err = saslProperties(keys)
	}
	return c, err
}

func tlsProperties(keys map[string]string) (*TLS, error) {
	for _, store := range []string{"ssl.truststore", "ssl.keystore"} {
		if kind := strings.ToUpper(keys[store+".type"]); keys[store+".location"] != "" && kind != "PEM" {
			return nil, fmt.Errorf("%s.location=%s: only PEM files are supported; convert the store and set %s.type=PEM", store, keys[store+".location"], store)
		}
	}
	if keys["ssl.key.password"] != "" {
		return nil, fmt.Errorf("ssl.key.password: encrypted keys are not supported; decrypt the key with openssl pkey")
	}
	t := &TLS{CA: cmp.Or(keys["ssl.truststore.location"], keys["ssl.truststore.certificates"]),
		// A PEM key store holds the key and the certificates in one file.
		Cert: cmp.Or(keys["ssl.keystore.location"], keys["ssl.keystore.certificate.chain"]),
		Key:  cmp.Or(keys["ssl.keystore.location"], keys["ssl.keystore.key"])}
	algorithm, set := keys["ssl.endpoint.identification.algorithm"]
	t.SkipHostname = set && algorithm == ""
	return t, nil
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
		set("sasl.mechanism", c.SASL.Mechanism)
		set("sasl.jaas.config", fmt.Sprintf(`org.apache.kafka.common.security.%s required username="%s" password="%s";`,
			loginModules[c.SASL.Mechanism == "PLAIN"], quote(c.SASL.User), quote(c.SASL.Password)))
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

// jaasOption matches an option in a sasl.jaas.config: name=value or name="value". A backslash escapes a quote in the
// value.
var jaasOption = regexp.MustCompile(`(\w+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s;"]+))`)

func saslProperties(keys map[string]string) (*SASL, error) {
	s := &SASL{Mechanism: keys["sasl.mechanism"]}
	jaas := keys["sasl.jaas.config"]
	for _, option := range jaasOption.FindAllStringSubmatch(jaas, -1) {
		value := cmp.Or(regexp.MustCompile(`\\(.)`).ReplaceAllString(option[2], "$1"), option[3])
		switch option[1] {
		case "username":
			s.User = value
		case "password":
			s.Password = value
		}
	}
	module, _, _ := strings.Cut(strings.Join(strings.Fields(jaas), " "), " ")
	switch {
	case !slices.Contains(Mechanisms, strings.ToUpper(s.Mechanism)):
		return nil, fmt.Errorf("sasl.mechanism: %q is not supported; set it to one of %s", s.Mechanism, strings.Join(Mechanisms, ", "))
	case module != "" && !strings.HasSuffix(module, "ScramLoginModule") && !strings.HasSuffix(module, "PlainLoginModule"):
		return nil, fmt.Errorf("sasl.jaas.config: the login module %s is not supported; use ScramLoginModule or PlainLoginModule", module)
	case s.User == "":
		return nil, fmt.Errorf("sasl.jaas.config: no username; it must look like …LoginModule required username=\"…\" password=\"…\";")
	}
	return s, nil
}
