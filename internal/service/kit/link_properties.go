package kit

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

var (
	pemKeys = []string{"ssl.truststore.certificates", "ssl.keystore.certificate.chain", "ssl.keystore.key"}
	// secretKeys may have placeholders. Errors quote the values of other keys.
	secretKeys = append([]string{"sasl.jaas.config", "ssl.truststore.password", "ssl.keystore.password", "ssl.key.password",
		"sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.credentials.client.secret"}, pemKeys...)
)

// LinkProperties is like ClientProperties, for the settings of a link on a node. It replaces placeholders,
// and refuses the files that are not allowed. secrets are the values that messages must not show.
func LinkProperties(raw map[string]string, files Files) (c Connection, secrets []string, err error) {
	keys := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(raw)) {
		value, provided := raw[key], []string(nil)
		switch {
		case slices.Contains(secretKeys, key):
			value, provided, err = files.Provide(value)
			secrets = append(append(secrets, value), provided...)
		case placeholder().MatchString(value) && (strings.HasPrefix(key, "ssl.") || strings.HasPrefix(key, "sasl.")):
			err = errors.New("only credentials and certificates can have placeholders")
		case key == TokenURLKey:
			err = files.Check(TokenFile(value))
		case key == "ssl.truststore.location" || key == "ssl.keystore.location":
			if !isInline(value) {
				err = files.Check(value)
			}
		}
		if err == nil && value != "" && slices.Contains(pemKeys, key) && !isInline(value) {
			err = errors.New("the value must be PEM text, which begins with -----BEGIN")
		}
		if keys[key] = value; err != nil {
			return c, nil, fmt.Errorf("%s: %w", key, err)
		}
	}
	const jaas = "sasl.jaas.config"
	if c, err = ClientProperties(keys); err != nil && keys[jaas] != raw[jaas] && strings.HasPrefix(err.Error(), jaas) {
		err = errors.New(jaas + " is not valid after the placeholders are replaced")
	}
	if err == nil {
		err = cmp.Or(c.CheckOwnTickets(), files.Check(KerberosFile(keys[jaas])))
	}
	module, _ := loginModule(keys) // err has the error, if the module is used
	for _, name := range []string{"password", "clientSecret", "awsSecretAccessKey", "awsSessionToken"} {
		secrets = append(secrets, module.Options[name])
	}
	c.UseRealmsFile(files.Realms)
	return c, slices.DeleteFunc(secrets, func(s string) bool { return s == "" }), err
}

// InlineFiles returns a copy of a client's properties in which PEM text replaces the trust store, the key store and
// their passwords, so that they work on another machine. A store whose settings have a placeholder is left to the nodes.
func InlineFiles(keys map[string]string) (map[string]string, error) {
	t, inlined := TLSProperties(keys), maps.Clone(keys)
	// take removes a store's settings, if the store is to be read here.
	take := func(names ...string) bool {
		if keys[names[0]] == "" || slices.ContainsFunc(names, func(name string) bool { return placeholder().MatchString(keys[name]) }) {
			return false
		}
		maps.DeleteFunc(inlined, func(name, _ string) bool { return slices.Contains(names, name) })
		return true
	}
	add := func(key, kind string, der []byte) {
		inlined[key] += string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	if take("ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.certificates") {
		trusted, err := t.authorities()
		if err != nil {
			return nil, fmt.Errorf("ssl.truststore.location: %w", err)
		}
		inlined["ssl.truststore.type"] = "PEM"
		for _, c := range trusted {
			add("ssl.truststore.certificates", "CERTIFICATE", c.Raw)
		}
	}
	if take("ssl.keystore.location", "ssl.keystore.password", "ssl.key.password", "ssl.keystore.key", "ssl.keystore.certificate.chain") {
		var key []byte
		pair, err := t.keyPair()
		if err == nil {
			key, err = x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
		}
		if err != nil {
			return nil, fmt.Errorf("ssl.keystore.location: %w", err)
		}
		inlined["ssl.keystore.type"] = "PEM"
		add("ssl.keystore.key", "PRIVATE KEY", key)
		for _, der := range pair.Certificate {
			add("ssl.keystore.certificate.chain", "CERTIFICATE", der)
		}
	}
	return inlined, nil
}
