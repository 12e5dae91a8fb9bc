package host

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
)

func TestEnabledMechanisms(t *testing.T) {
	for _, c := range []struct {
		host, key, value string
		want             string // the mechanisms, or a substring of the error
	}{
		{"127.0.0.1", "", "", "SCRAM-SHA-512 SCRAM-SHA-256 PLAIN"},
		{"0.0.0.0", "", "", "SCRAM-SHA-512 SCRAM-SHA-256"},
		{"0.0.0.0", "sasl.enabled.mechanisms", "SCRAM-SHA-256", "SCRAM-SHA-256"},
		{"0.0.0.0", "listener.name.sasl_plaintext.sasl.enabled.mechanisms", "SCRAM-SHA-512", "SCRAM-SHA-512"},
		{"0.0.0.0", "sasl.enabled.mechanisms", "PLAIN", "without encryption"},
		{"127.0.0.1", "sasl.enabled.mechanisms", "GSSAPI", "GSSAPI needs a keytab"},
		{"0.0.0.0", "sasl.enabled.mechanisms", "SCRAM-SHA-256,OAUTHBEARER", "OAUTHBEARER would send secrets"},
		{"127.0.0.1", "sasl.enabled.mechanisms", "OAUTHBEARER", "needs sasl.oauthbearer.expected.issuer"},
	} {
		static := config.Static{"listeners": "SASL_PLAINTEXT://" + c.host + ":0"}
		if c.key != "" {
			static[c.key] = c.value
		}
		listens, err := setup.Listeners(config.Layers{Static: static.Layer()})
		if err != nil {
			t.Fatal(err)
		}
		settings, err := loadSASL(static, listens)
		got := ""
		if err == nil {
			got = strings.Join(settings.sasl["SASL_PLAINTEXT"].mechanisms, " ")
		}
		if err != nil && !strings.Contains(err.Error(), c.want) || err == nil && got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
	for key, value := range map[string]string{"sasl.enabled.mechanisms": "PLAIN", "connections.max.reauth.ms": "60000", "sasl.server.callback.handler.class": "x"} {
		static := config.Static{"listeners": "PLAINTEXT://:0", key: value}
		listens, _ := setup.Listeners(config.Layers{Static: static.Layer()})
		if err := setup.CheckSecurityKeys(static, listens); err == nil || !strings.Contains(err.Error(), "no listener") {
			t.Errorf("%s without a SASL listener: %v", key, err)
		}
	}
}

func TestUnencryptedPlainIsAllowedByListener(t *testing.T) {
	static := config.Static{"listener.name.a." + config.UnencryptedPlain: "true", "listener.name.c." + config.UnencryptedPlain: "true",
		"listeners":                      "A://0.0.0.0:0,B://0.0.0.0:0,C://127.0.0.1:0",
		"listener.security.protocol.map": "A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,C:SASL_PLAINTEXT"}
	listens, err := setup.Listeners(config.Layers{Static: static.Layer()})
	if err != nil {
		t.Fatal(err)
	}
	logins, err := loadSASL(static, listens)
	if err != nil {
		t.Fatal(err)
	}
	if problems := logins.plainProblems(listens); len(problems) != 1 || problems[0].Name != "A" {
		t.Errorf("got %+v, want a warning about A", problems)
	}
	static["listener.name.a.sasl.enabled.mechanisms"] = "PLAIN,OAUTHBEARER"
	if _, err := loadSASL(static, listens); err == nil || !strings.Contains(err.Error(), "OAUTHBEARER would send secrets") {
		t.Errorf("tokens without TLS: %v", err)
	}
}

func TestOAuthSettings(t *testing.T) {
	t.Parallel()
	p := oauthtest.StartProvider(t)
	file := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(file, p.Keys(), 0o600); err != nil {
		t.Fatal(err)
	}
	const prefix = "listener.name.sasl_ssl.oauthbearer."
	for _, c := range []struct {
		key, value, want string
	}{
		{"", "", ""},
		{"sasl.oauthbearer.jwks.endpoint.url", "file://" + file, ""},
		{"sasl.oauthbearer.jwks.endpoint.url", "file:///missing", "no such file"},
		{"sasl.oauthbearer.jwks.endpoint.url", "http://example.com/keys", "https://"},
		{"sasl.oauthbearer.expected.issuer", "example.com", "https://"},
		{"sasl.oauthbearer.expected.audience", "", "needs"},
		{"sasl.oauthbearer.expected.issuer", "", "needs"},
		{prefix + "sasl.oauthbearer.expected.audience", "", "needs"},
		{prefix + "sasl.server.callback.handler.class", "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler", ""},
		{prefix + "sasl.server.callback.handler.class", "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler", "not supported"},
		{prefix + "sasl.jaas.config", "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;", ""},
		{"sasl.oauthbearer.clock.skew.seconds", "3601", "from 0 to 3600"},
		{prefix + "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "0", "at least 1"},
		{"sasl.oauthbearer.allow.unverified.audience", "true", "not supported"},
	} {
		static := p.Settings()
		static["listeners"], static["sasl.enabled.mechanisms"] = "SASL_SSL://0.0.0.0:0", "OAUTHBEARER"
		if c.key != "" {
			static[c.key] = c.value
		}
		listens, err := setup.Listeners(config.Layers{Static: static.Layer()})
		if err != nil {
			t.Fatal(err)
		}
		if _, err = static.Check(); err == nil {
			_, err = loadSASL(static, listens)
		}
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s=%s: %v", c.key, c.value, err)
		}
	}
}
