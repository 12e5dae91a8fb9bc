package config

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Source is where a value was set. The values match the DescribeConfigs API.
type Source int8

const (
	FromTopic         Source = 1
	FromBroker        Source = 2 // dynamic config of this broker
	FromDefaultBroker Source = 3 // dynamic config of all brokers
	FromStatic        Source = 4 // set when the broker started
	FromDefault       Source = 5
	FromBrokerLogger  Source = 6
	FromClientMetrics Source = 7
	FromGroup         Source = 8
)

// Layer looks up the value of a key in one of the places where it can be set. A nil Layer contains no values.
type Layer func(key string) (value string, ok bool)

func (l Layer) get(key string) (string, bool) {
	if l == nil {
		return "", false
	}
	return l(key)
}

// Layers are the places where the keys of a topic or broker can be set, in order of precedence.
type Layers struct {
	Topic         Layer
	Broker        Layer
	DefaultBroker Layer
	Static        Layer
	// DefaultMinInSync replaces the default of MinInSync, which depends on the number of replicas. 0 leaves it at 1.
	DefaultMinInSync int
}

// MinInSync is the name of a topic config and of its broker config.
const MinInSync = "min.insync.replicas"

// Value is one value of a key with its source. Name is the key that was set, which may be a synonym with a different
// unit. Raw is the value as it was set, in the synonym's unit; the Value field holds it in the unit of the main key.
type Value struct {
	Name   string
	Value  string
	Raw    string
	Null   bool
	Source Source
}

// valueOf converts a value that was set for the synonym to the unit of the main key.
func (s Synonym) valueOf(raw string, source Source) Value {
	return Value{Name: s.Name, Value: scaled(raw, s.Scale), Raw: raw, Source: source}
}

// Values returns all values of a key. The first is the effective value, and the last is the default (KIP-226). If topic
// is true, k is a topic key; otherwise it is a broker key.
func (l Layers) Values(k *Key, topic bool) []Value {
	var all []Value
	if topic {
		if v, ok := l.Topic.get(k.Name); ok {
			all = append(all, Synonym{k.Name, 1}.valueOf(v, FromTopic))
		}
	}
	names := k.Synonyms
	if !topic {
		names = append([]Synonym{{k.Name, 1}}, names...)
	}
	for _, place := range []struct {
		layer  Layer
		source Source
	}{{l.Broker, FromBroker}, {l.DefaultBroker, FromDefaultBroker}, {l.Static, FromStatic}} {
		for _, s := range names {
			if v, ok := place.layer.get(s.Name); ok {
				all = append(all, s.valueOf(v, place.source))
			}
		}
	}
	return append(all, l.fallback(k, topic))
}

// fallback returns the default of a key. A topic key inherits the default of its broker key, and that default is
// reported under the broker key's name.
func (l Layers) fallback(k *Key, topic bool) Value {
	if l.DefaultMinInSync > 0 && k.Name == MinInSync {
		return Synonym{k.Name, 1}.valueOf(strconv.Itoa(l.DefaultMinInSync), FromDefault)
	}
	if topic {
		for _, s := range k.Synonyms {
			if b := BrokerKey(s.Name); b != nil && !b.Null {
				return s.valueOf(b.Default, FromDefault)
			}
		}
		return k.defaultValue()
	}
	if k.Null {
		for _, s := range k.Synonyms {
			if b := BrokerKey(s.Name); b != nil && !b.Null {
				return s.valueOf(b.Default, FromDefault)
			}
		}
	}
	return k.defaultValue()
}

func (k *Key) defaultValue() Value {
	return Value{Name: k.Name, Value: k.Default, Raw: k.Default, Null: k.Null, Source: FromDefault}
}

func scaled(value string, scale int64) string {
	if scale == 1 {
		return value
	}
	n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if err != nil || n < 0 {
		return value // -1 means no limit in every unit
	}
	return strconv.FormatInt(n*scale, 10)
}

// Convert converts the value of a synonym, such as log.retention.hours, to the unit of a key.
func Convert(key, synonym, value string) string {
	for _, k := range []*Key{TopicKey(key), BrokerKey(key)} {
		if k == nil {
			continue
		}
		for _, s := range k.Synonyms {
			if s.Name == synonym {
				return scaled(value, s.Scale)
			}
		}
	}
	return value
}

// Canonical normalizes a valid value the way Kafka does when it parses and prints it: 5 for " 5 ", and 1.0 for the
// double 1.
func (k *Key) Canonical(value string) string {
	value = strings.TrimSpace(value)
	switch k.Type {
	case Boolean:
		return strings.ToLower(value)
	case Int, Short, Long:
		if v, err := strconv.ParseInt(value, 10, 64); err == nil {
			return strconv.FormatInt(v, 10)
		}
	case Double:
		if v, err := strconv.ParseFloat(value, 64); err == nil {
			return formatDouble(v)
		}
	case List:
		return strings.Join(SplitList(WithoutUnits(k.Name, value)), ",")
	}
	return value
}

// formatDouble formats a number like Java: 0.5, 1.0, 1.0E-4.
func formatDouble(v float64) string {
	format := byte('f')
	if size := math.Abs(v); size != 0 && (size < 1e-3 || size >= 1e7) {
		format = 'E'
	}
	digits, exponent, hasExponent := strings.Cut(strconv.FormatFloat(v, format, -1, 64), "E")
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	if !hasExponent {
		return digits
	}
	n, _ := strconv.Atoi(exponent)
	return digits + "E" + strconv.Itoa(n)
}

// Get returns the effective value, or "" if there is none.
func (l Layers) Get(k *Key, topic bool) string { return l.Values(k, topic)[0].Value }

// TopicInt, TopicFloat, TopicBool, TopicString and TopicList return the effective value of a topic key. Values are
// validated when they are set, so errors are impossible here.
func (l Layers) TopicInt(name string) int64 {
	return asInt(l.Get(TopicKey(name), true), TopicKey(name))
}

func (l Layers) TopicFloat(name string) float64 {
	v, _ := strconv.ParseFloat(strings.TrimSpace(l.Get(TopicKey(name), true)), 64)
	return v
}

func (l Layers) TopicBool(name string) bool {
	return strings.EqualFold(strings.TrimSpace(l.Get(TopicKey(name), true)), "true")
}
func (l Layers) TopicString(name string) string {
	return strings.TrimSpace(l.Get(TopicKey(name), true))
}
func (l Layers) TopicList(name string) []string { return SplitList(l.Get(TopicKey(name), true)) }

// Int, Bool, String and List return the effective value of a broker key.
func (l Layers) Int(name string) int64 { return asInt(l.Get(BrokerKey(name), false), BrokerKey(name)) }
func (l Layers) Bool(name string) bool {
	return strings.EqualFold(strings.TrimSpace(l.Get(BrokerKey(name), false)), "true")
}
func (l Layers) String(name string) string {
	return strings.TrimSpace(l.Get(BrokerKey(name), false))
}
func (l Layers) List(name string) []string { return SplitList(l.Get(BrokerKey(name), false)) }

// Float returns the effective value of a broker key of the type Double.
func (l Layers) Float(name string) float64 {
	v, _ := strconv.ParseFloat(l.String(name), 64) // values are validated when they are set
	return v
}

// IsSet reports whether a broker key is set anywhere, even if to its default value.
func (l Layers) IsSet(name string) bool {
	return l.Values(BrokerKey(name), false)[0].Source != FromDefault
}

func asInt(value string, k *Key) int64 {
	if v, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil {
		return v
	}
	v, _ := strconv.ParseInt(k.Default, 10, 64)
	return v
}

// ListenerProtocols returns the security protocol for each listener name. Names and protocols are in upper case. The
// argument is the value of listener.security.protocol.map.
func ListenerProtocols(text string) map[string]string {
	protocols := map[string]string{}
	for _, pair := range SplitList(strings.ToUpper(text)) {
		name, protocol, _ := strings.Cut(pair, ":")
		protocols[name] = protocol
	}
	return protocols
}

// Static holds the keys and values that were set when the broker started.
type Static map[string]string

// Layer returns the map as a layer.
func (s Static) Layer() Layer {
	return func(key string) (string, bool) { v, ok := s[key]; return v, ok }
}

// ForListener returns the values for one listener. Keys with the prefix "listener.name.NAME." override those without
// it.
func (s Static) ForListener(name string) Static {
	return s.override(listenerPrefix + strings.ToLower(name) + ".")
}

// ForMechanism returns the values for a SASL mechanism of a listener. Keys with the prefix
// "listener.name.NAME.MECHANISM." override those for the listener.
func (s Static) ForMechanism(listener, mechanism string) Static {
	return s.ForListener(listener).override(strings.ToLower(mechanism) + ".")
}

// override returns all values. Keys with the prefix override those without it.
func (s Static) override(prefix string) Static {
	all := maps.Clone(s)
	for key, value := range s { // any order
		if own, ok := strings.CutPrefix(key, prefix); ok {
			all[own] = value
		}
	}
	return all
}

// SplitListenerKey splits a key with the prefix "listener.name.NAME." into the name and the rest. For other keys, the
// name is empty. A SASL mechanism prefix after the listener name is dropped.
func SplitListenerKey(key string) (listener, rest string) {
	if own, ok := strings.CutPrefix(key, listenerPrefix); ok {
		listener, rest, _ = strings.Cut(own, ".")
		for _, mechanism := range []string{"gssapi.", "oauthbearer.", "plain.", "scram-sha-256.", "scram-sha-512."} {
			rest = strings.TrimPrefix(rest, mechanism)
		}
		return listener, rest
	}
	return "", key
}

// Check validates all keys and values. The returned notices name the keys that have no effect.
func (s Static) Check() (notices []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		k := BrokerKey(name)
		listener, rest := SplitListenerKey(name)
		if isKerberosLogin(name, s[name]) {
			continue
		}
		if slices.Contains(PolicyKeys, name) {
			return nil, errNotForAll(name)
		}
		if listener != "" && OfListener(rest) {
			if k = BrokerKey(rest); k == nil {
				return nil, UnknownKey(name, keysOfListener(listener))
			}
		}
		if issuer, own := SplitIssuerKey(name); issuer != "" {
			if k, err = namedIssuerKey(issuer, own); err != nil {
				return nil, err
			}
		}
		if k == nil {
			switch {
			case strings.HasSuffix(name, ".oauthbearer.sasl.jaas.config"):
				notices = append(notices,
					fmt.Sprintf("ignoring %s: the sasl.oauthbearer.* settings are sufficient", name))
				continue
			case listener != "" && rest == "sasl.jaas.config" && onlyScram(s[name]):
				notices = append(notices, fmt.Sprintf("ignoring %s: SCRAM needs no settings", name))
				continue
			case listener != "" && strings.Contains(name, ".sasl.") && !StoredKey(name).Ignored:
				return nil, unsupported(name, BrokerKey("sasl.jaas.config"))
			case listener != "" && BrokerKey(rest) != nil && BrokerKey(rest).Unsupported:
				return nil, unsupported(name, BrokerKey(rest))
			case limitsListener(name), strings.HasPrefix(name, "config.providers.") && strings.HasSuffix(name, ".class"):
				continue
			}
			notice, err := checkForeign(name, s[name])
			if err != nil {
				return nil, err
			}
			notices = append(notices, notice)
			continue
		}
		if err := k.Check(s[name]); err != nil {
			return nil, err
		}
		if k.Unsupported && strings.TrimSpace(s[name]) != k.Default {
			return nil, unsupported(name, k)
		}
		if k.Ignored {
			notices = append(notices, fmt.Sprintf("ignoring %s: %s", name, strings.TrimSuffix(strings.TrimPrefix(k.Doc, "Ignored: "), ".")))
		}
	}
	return notices, nil
}

// UnencryptedPlain is the key that lets a listener without TLS accept the mechanism PLAIN.
const UnencryptedPlain = "sasl.plain.allow.unencrypted"

// OfListener reports whether a key can take a listener prefix.
func OfListener(key string) bool {
	switch key {
	case "sasl.enabled.mechanisms", "sasl.server.callback.handler.class", "connections.max.reauth.ms", KerberosService, KerberosRules,
		UnencryptedPlain:
		return true
	}
	return strings.HasPrefix(key, "ssl.") || strings.HasPrefix(key, "sasl.oauthbearer.")
}

// keysOfListener returns the keys that can take a listener prefix, with the given listener's prefix added to their
// names.
func keysOfListener(listener string) (keys []*Key) {
	for _, k := range brokerKeys {
		if OfListener(k.Name) {
			keys = append(keys, &Key{Name: listenerPrefix + listener + "." + k.Name})
		}
	}
	return keys
}

// unsupported returns the error for a security key that Gregor does not implement. Ignoring such a key would leave the
// cluster without the protection that the key provides in Kafka.
func unsupported(name string, k *Key) error {
	return fmt.Errorf("%s is not supported: %s; remove the setting if you do not need it",
		name, strings.TrimSuffix(strings.TrimPrefix(k.Doc, unsupportedPrefix), "."))
}

// prefixed reports whether a key starts with a prefix under which Kafka accepts arbitrary keys, such as the listener
// and plug-in prefixes.
func prefixed(name string) bool {
	for _, prefix := range []string{"listener.name.", "rlmm.config.", "rsm.config.", "config.providers.", "zookeeper.", "confluent."} {
		if strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}

// EnvironmentKey returns the key that an environment variable such as GREGOR_LOG_RETENTION_MS sets. ok is false for
// variables without the prefix.
func EnvironmentKey(variable string) (key string, ok bool) {
	name, ok := strings.CutPrefix(variable, "GREGOR_")
	if !ok {
		return "", false
	}
	return strings.ReplaceAll(strings.ToLower(name), "_", "."), true
}
