package config

import (
	"slices"
	"strings"
	"testing"
)

func TestEveryDefaultIsValid(t *testing.T) {
	for _, keys := range [][]*Key{BrokerKeys(), TopicKeys()} {
		for _, k := range keys {
			if k.Type == 0 || k.Doc == "" {
				t.Errorf("%s: no type or no documentation", k.Name)
			}
			if !k.Null {
				if err := k.Check(k.Default); err != nil {
					t.Error(err)
				}
			}
			for _, s := range k.Synonyms {
				if BrokerKey(s.Name) == nil {
					t.Errorf("%s: there is no broker key %s", k.Name, s.Name)
				}
			}
		}
	}
	if n := len(BrokerKeys()); n < 300 {
		t.Fatalf("the table has only %d broker keys", n)
	}
}

func TestCheckValues(t *testing.T) {
	for _, c := range []struct {
		key, value string
		good       bool
	}{
		{"retention.ms", "-1", true}, {"retention.ms", "-2", false}, {"retention.ms", "ten", false},
		{"segment.bytes", "1048576", true}, {"segment.bytes", "100", false}, {"segment.bytes", "9999999999", false},
		{"cleanup.policy", "compact,delete", true}, {"cleanup.policy", "compact,compact", false}, {"cleanup.policy", "", true}, {"cleanup.policy", "keep", false},
		{"compression.type", "zstd", true}, {"compression.type", "brotli", false},
		{"compression.gzip.level", "-1", true}, {"compression.gzip.level", "0", false}, {"compression.gzip.level", "9", true},
		{"min.cleanable.dirty.ratio", "0.2", true}, {"min.cleanable.dirty.ratio", "1.5", false},
		{"min.cleanable.dirty.ratio", "NaN", false},
		{"preallocate", "TRUE", true}, {"preallocate", "yes", false},
		{"ack.durability", "memory", true}, {"ack.durability", "none", false},
		{"leader.replication.throttled.replicas", "*", true}, {"leader.replication.throttled.replicas", "0:1,12:3", true},
		{"follower.replication.throttled.replicas", "", true}, {"follower.replication.throttled.replicas", "0", false},
		{"follower.replication.throttled.replicas", "0:x", false},
	} {
		if err := TopicKey(c.key).Check(c.value); (err == nil) != c.good {
			t.Errorf("%s=%s: %v", c.key, c.value, err)
		}
	}
}

// Apache Kafka refuses some of these values, but a release of Gregor accepted them, and none asks for security.
func TestReleasedValuesAreAccepted(t *testing.T) {
	for key, value := range map[string]string{
		"log.retention.ms": "0", "log.retention.minutes": "0", "log.retention.hours": "0",
		"connections.max.reauth.ms": "-1", "sasl.oauthbearer.clock.skew.seconds": "7200",
		"sasl.oauthbearer.jwks.endpoint.refresh.ms": "0", "config.providers": "file",
		"sasl.login.retry.backoff.ms": "5", "listener.name.a.plain.sasl.login.retry.backoff.ms": "5",
		"sasl.server.max.receive.size": "1000", "confluent.metrics.reporter.sasl.mechanism": "PLAIN",
	} {
		if _, err := (Static{key: value}).Check(); err != nil {
			t.Error(err)
		}
	}
	if got := (Layers{Static: Static{"log.retention.hours": "0"}.Layer()}).TopicInt("retention.ms"); got != 0 {
		t.Errorf("with log.retention.hours=0, retention.ms is %d", got)
	}
	for key, value := range map[string]string{"log.retention.ms": "0", "cordoned.log.dirs": "/a"} {
		if err := CheckBrokerChange(key, value, false); err != nil {
			t.Error(err)
		}
	}
}

// DescribeConfigs shows values in Kafka's canonical format, not in the form in which the client sent them.
func TestCanonicalValues(t *testing.T) {
	for _, c := range [][3]string{
		{"retention.ms", " 5000000 ", "5000000"}, {"retention.ms", "+07", "7"}, {"preallocate", "TRUE", "true"}, {"compression.type", " gzip ", "gzip"},
		{"cleanup.policy", " compact , delete", "compact,delete"}, {"cleanup.policy", " ", ""},
		{"min.cleanable.dirty.ratio", "1", "1.0"}, {"min.cleanable.dirty.ratio", "0", "0.0"}, {"min.cleanable.dirty.ratio", ".50", "0.5"},
		{"min.cleanable.dirty.ratio", "0.0001", "1.0E-4"}, {"min.cleanable.dirty.ratio", "0.001", "0.001"},
	} {
		k := TopicKey(c[0])
		if got := k.Canonical(c[1]); got != c[2] || k.Check(c[1]) != nil {
			t.Errorf("%s=%q: %q, want %q; %v", c[0], c[1], got, c[2], k.Check(c[1]))
		}
	}
	for _, k := range append(slices.Clone(TopicKeys()), BrokerKeys()...) {
		if !k.Null && k.Canonical(k.Default) != k.Default {
			t.Errorf("%s: the canonical form of the default %q is %q", k.Name, k.Default, k.Canonical(k.Default))
		}
	}
}

func TestLayerPrecedence(t *testing.T) {
	set := func(pairs ...string) Layer {
		m := Static{}
		for i := 0; i < len(pairs); i += 2 {
			m[pairs[i]] = pairs[i+1]
		}
		return m.Layer()
	}
	l := Layers{Static: set("log.retention.hours", "1", "log.retention.minutes", "10")}
	if v := l.TopicInt("retention.ms"); v != 600000 {
		t.Fatalf("minutes do not override hours: %d", v)
	}
	l.DefaultBroker = set("log.retention.ms", "5")
	l.Broker = set("log.retention.ms", "6")
	if v := l.TopicInt("retention.ms"); v != 6 {
		t.Fatalf("the broker's value does not override the cluster-wide value: %d", v)
	}
	l.Topic = set("retention.ms", "7")
	var sources []Source
	for _, v := range l.Values(TopicKey("retention.ms"), true) {
		sources = append(sources, v.Source)
	}
	want := []Source{FromTopic, FromBroker, FromDefaultBroker, FromStatic, FromStatic, FromDefault}
	if len(sources) != len(want) {
		t.Fatalf("%v", sources)
	}
	for i := range want {
		if sources[i] != want[i] {
			t.Fatalf("%v, want %v", sources, want)
		}
	}
	if v := (Layers{}).Int("node.id"); v != 0 {
		t.Fatalf("node.id defaults to %d", v)
	}
	if v := (Layers{Static: set("broker.id", "3")}).Int("node.id"); v != 3 {
		t.Fatalf("broker.id does not set node.id: %d", v)
	}
}

func TestUnknownKeysSuggestTheNearest(t *testing.T) {
	_, err := Static{"log.retention.hour": "3"}.Check()
	if err == nil || !strings.Contains(err.Error(), `"log.retention.hours"`) {
		t.Fatal(err)
	}
	if err := UnknownKey("retenton.ms", TopicKeys()); !strings.Contains(err.Error(), `"retention.ms"`) {
		t.Fatal(err)
	}
	if err := UnknownKey("qqqqqqqqqqqqqqqqqqqqq", TopicKeys()); strings.Contains(err.Error(), "mean") {
		t.Fatal(err)
	}
	notices, err := Static{"num.io.threads": "4", "listener.name.internal.num.network.threads": "9"}.Check()
	if err != nil || len(notices) != 2 {
		t.Fatal(notices, err)
	}
}

// TestConfigsCannotNameClasses checks that neither a broker's config file nor a client can make the broker load a
// class. In Kafka, the JNDI and LDAP login modules allowed remote code execution (CVE-2025-27818, CVE-2025-27819).
func TestConfigsCannotNameClasses(t *testing.T) {
	const module = `com.sun.security.auth.module.JndiLoginModule required user.provider.url="ldap://127.0.0.1/x";`
	for key, value := range map[string]string{
		"sasl.jaas.config": module, "listener.name.external.plain.sasl.jaas.config": module, "sasl.login.class": "com.example.Login",
		"principal.builder.class": "com.example.Builder", "listener.name.external.principal.builder.class": "com.example.Builder",
		"listener.name.external.ssl.engine.factory.class": "com.example.Factory",
	} {
		if _, err := (Static{key: value}).Check(); err == nil || !strings.Contains(err.Error(), key+" is not supported") {
			t.Errorf("%s at startup: %v", key, err)
		}
		if err := CheckBrokerChange(key, value, true); err == nil {
			t.Errorf("a client can set %s", key)
		}
	}
}

// These keys ask for protection that Gregor does not support. If the broker ignored them, it would be unprotected
// without anyone noticing.
func TestSecuritySettingsAreRefused(t *testing.T) {
	for _, s := range []Static{
		{"sasl.jaas.config": "x"},
		{"ssl.engine.factory.class": "com.example.Factory"}, {"listener.name.internal.ssl.provider": "BC"}, {"listener.name.internal.plain.sasl.jaas.config": "x"},
		{"create.topic.policy.class.name": "com.example.Policy"},
	} {
		if _, err := s.Check(); err == nil || !strings.Contains(err.Error(), "not supported") {
			t.Errorf("%v: %v", s, err)
		}
	}
	// The default values do not request any protection, so they are accepted.
	if _, err := (Static{"ssl.client.auth": "none", "security.inter.broker.protocol": "PLAINTEXT", "authorizer.class.name": ""}).Check(); err != nil {
		t.Error(err)
	}
}

func TestEnvironmentKey(t *testing.T) {
	if key, ok := EnvironmentKey("GREGOR_LOG_RETENTION_MS"); !ok || key != "log.retention.ms" {
		t.Error(key, ok)
	}
}

func TestNearest(t *testing.T) {
	names := []string{"topic", "produce", "consume", "group", "config"}
	for word, want := range map[string]string{
		"topik": "topic", "tpoic": "topic", "porduce": "produce", "cosnume": "consume", "gruop": "group", "x": "", "zzz": "", "topic": "", "start": "", "c": "", "pro": "produce", "con": "",
	} {
		if got := Nearest(word, names); got != want {
			t.Errorf("%s: %q, want %q", word, got, want)
		}
	}
}

// Kafka's own tests set these keys.
func TestKeysUsedByKafkaTestsAreAccepted(t *testing.T) {
	notices, err := Static{"log.initial.task.delay.ms": "500", "producer.id.expiration.check.interval.ms": "500", "unclean.leader.election.interval.ms": "5000"}.Check()
	if err != nil || len(notices) != 2 {
		t.Error(notices, err)
	}
}

func TestListenerKeys(t *testing.T) {
	s := Static{"ssl.client.auth": "required", "ssl.key.password": "a", "listener.name.out.ssl.client.auth": "none", "listener.name.other.ssl.key.password": "b"}
	if _, err := s.Check(); err != nil {
		t.Error(err)
	}
	l := Layers{Static: s.ForListener("OUT").Layer()}
	if auth, password := l.String("ssl.client.auth"), l.String("ssl.key.password"); auth != "none" || password != "a" {
		t.Errorf("ssl.client.auth=%s, ssl.key.password=%s", auth, password)
	}
	for key, want := range map[string]string{"listener.name.out.ssl.client.auth": "must be one of", "listener.name.out.ssl.keystore.locaton": `"listener.name.out.ssl.keystore.location"`} {
		if _, err := (Static{key: "x"}).Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", key, err)
		}
	}
}
