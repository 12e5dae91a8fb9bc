package kit

import (
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
)

// WriteSettings creates a directory of client configuration files for the connection: java.properties for Java,
// librdkafka.conf for librdkafka and kcat, "env" with environment variables, and ca.pem with the CA certificates. Only
// the owner can read them, because they contain the password. If the directory exists, WriteSettings fails unless
// replace is set.
func (c Connection) WriteSettings(dir string, replace bool) error {
	dir, err := filepath.Abs(dir) // the files refer to ca.pem by its absolute path
	if err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !(replace && errors.Is(err, os.ErrExist)) {
		return fmt.Errorf("create a directory for the settings: %w", err)
	}
	files := map[string]string{}
	if c.TLS != nil && c.TLS.CA != "" {
		trusted, err := c.TLS.authorities()
		if err != nil {
			return err
		}
		for _, one := range trusted {
			files["ca.pem"] += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: one.Raw}))
		}
		c.TLS = &TLS{CA: filepath.Join(dir, "ca.pem"), SkipHostname: c.TLS.SkipHostname}
	}
	maps.Copy(files, c.SettingsFiles())
	files[".gitignore"] = "*\n"     // the directory is often inside a repository
	for name, text := range files { // any order
		if err := writePrivate(filepath.Join(dir, name), text); err != nil {
			return err
		}
	}
	return nil
}

// SettingsFiles returns the files that WriteSettings writes, except ca.pem, as a map from file name to content.
func (c Connection) SettingsFiles() map[string]string {
	var conf, env strings.Builder
	for _, s := range c.settings() {
		fmt.Fprintf(&conf, "%s=%s\n", s.librdkafka, s.value)
		fmt.Fprintf(&env, "%s=%s\n", s.variable, s.value)
	}
	return map[string]string{"java.properties": c.JavaProperties(), "librdkafka.conf": conf.String(), "env": env.String()}
}

// writePrivate creates or replaces a file that only the owner can read, even if other users could read the file that it
// replaces.
func writePrivate(name, text string) error {
	f, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*") // with mode 0600
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		_ = os.Remove(f.Name())
	}
	return err
}

// setting is a value together with its librdkafka key and its environment variable name.
type setting struct{ librdkafka, variable, value string }

func (c Connection) settings() []setting {
	all := []setting{
		{"bootstrap.servers", "KAFKA_BOOTSTRAP_SERVERS", strings.Join(c.Bootstrap, ",")},
		{"security.protocol", "KAFKA_SECURITY_PROTOCOL", c.protocol()},
	}
	if c.TLS != nil && c.TLS.CA != "" {
		all = append(all, setting{"ssl.ca.location", "KAFKA_SSL_CA_LOCATION", c.TLS.CA})
	}
	if c.TLS != nil && c.TLS.SkipHostname {
		all = append(all, setting{"ssl.endpoint.identification.algorithm", "KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM", "none"})
	}
	if c.SASL != nil {
		all = append(all, setting{"sasl.mechanism", "KAFKA_SASL_MECHANISM", c.SASL.Mechanism},
			setting{"sasl.username", "KAFKA_SASL_USERNAME", c.SASL.User}, setting{"sasl.password", "KAFKA_SASL_PASSWORD", c.SASL.Password})
	}
	return all
}
