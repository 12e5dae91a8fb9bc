package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Topic and broker configs can be changed while the cluster is running (KIP-226, KIP-339). The changes are stored in
// the cluster's metadata.
//
// As in Kafka, clients can also set broker keys that Gregor does not know or use, such as plug-in keys, listener keys
// and keys from other versions. Such keys have no effect, and never prevent a broker from starting.

// maxStoredBytes limits the combined length of a key and its value. Kafka uses the same limit.
const maxStoredBytes = 1<<15 - 1

// listenerPrefix is the prefix of per-listener keys. It is followed by the listener name.
const listenerPrefix = "listener.name."

// changeError is the error returned to a client that requests an invalid change. The test suites of Kafka clients
// expect its text to match Kafka's error message.
type changeError string

func (e changeError) Error() string { return string(e) }

func refuse(format string, args ...any) error { return changeError(fmt.Sprintf(format, args...)) }

// CheckTopicChange validates the new value of a topic key.
func CheckTopicChange(name, value string) error {
	k := TopicKey(name)
	if k == nil {
		return UnknownKey(name, topicKeys)
	}
	return k.checkChange(value)
}

// CheckBrokerChange validates the new value of a broker key. The argument "one" is true if the change applies to a
// single broker, and false if it applies to all brokers.
func CheckBrokerChange(name, value string, one bool) error {
	k := StoredKey(name)
	ofListener := strings.HasPrefix(name, listenerPrefix)
	switch {
	case k.Type != Unknown && k.Scope == AtStart && !ofListener:
		return refuse("Cannot update these configs dynamically: [%s]", name)
	case k.Type == Class && k.Unsupported && strings.TrimSpace(value) != k.Default:
		return unsupported(name, k)
	case k.holdsSecret():
		return refuse("Secrets are not stored in the cluster's metadata: "+
			"set %s in the broker's startup configuration", name)
	case k.Scope == OneListener && !ofListener:
		return refuse("These security configs can be dynamically updated only per-listener using the listener prefix: [%s]", name)
	case !one && (k.Scope == OneBroker || ofListener && !limitsListener(name)):
		return refuse("Cannot update these configs at default cluster level, broker id must be specified: [%s]", name)
	case one && slices.Contains(PolicyKeys, name):
		return errNotForAll(name)
	case slices.Contains(PolicyKeys, name):
		return cmp.Or(k.checkChange(value), checkPolicyChange(name, value))
	case k.Type == Unknown && strings.HasPrefix(name, "topic.policy."): // a misspelt rule would protect nothing
		return UnknownKey(name, brokerKeys)
	case name == ConnectionOverrides:
		if _, err := ParseConnectionOverrides(value); err != nil {
			return err
		}
	}
	return k.checkChange(value)
}

// CheckGroupChange validates the new value of a group key. The value must lie between the minimum and the maximum that
// the broker configuration sets for this key.
func CheckGroupChange(name, value string, brokers Layers) error {
	k := GroupKey(name)
	if k == nil {
		return UnknownKey(name, groupKeys)
	}
	if err := k.checkChange(value); err != nil {
		return err
	}
	low, high := groupBounds(name)
	if BrokerKey(low) != nil && asInt(value, k) < brokers.Int(low) {
		return refuse("%s must be at least %s (%d)", name, low, brokers.Int(low))
	}
	if BrokerKey(high) != nil && asInt(value, k) > brokers.Int(high) {
		return refuse("%s must be at most %s (%d)", name, high, brokers.Int(high))
	}
	return checkGroupText(name, strings.TrimSpace(value))
}

func (k *Key) checkChange(value string) error {
	if len(k.Name)+len(value) > maxStoredBytes {
		return refuse("The configuration value cannot be added because it exceeds the maximum value size of %d bytes.", maxStoredBytes)
	}
	return k.Check(value)
}

// StoredKey returns the key for a name that the metadata may contain: a broker key, a per-listener key, or a key of
// type Unknown.
func StoredKey(name string) *Key {
	if k := BrokerKey(name); k != nil {
		return k
	}
	stored := Key{Name: name, Valid: "-", Scope: AnyBroker}
	if of, ok := strings.CutPrefix(name, listenerPrefix); ok {
		_, of, _ = strings.Cut(of, ".")
		k := BrokerKey(of)
		if k == nil { // a SASL mechanism may appear between the listener name and the key
			_, of, _ = strings.Cut(of, ".")
			k = BrokerKey(of)
		}
		if k != nil {
			stored = *k
			stored.Name, stored.Synonyms = name, nil
		}
	}
	return &stored
}

// secretWords are words that occur in the names of keys that hold secrets.
var secretWords = []string{"password", "passphrase", "secret", "jaas.config", "private.key", "keystore.key"}

// holdsSecret reports whether the value is a secret, which the metadata must not contain. Not every sensitive key holds
// a secret: as in Kafka, certificates also count as sensitive.
func (k *Key) holdsSecret() bool {
	for _, word := range secretWords {
		if k.Sensitive() && strings.Contains(strings.ToLower(k.Name), word) {
			return true
		}
	}
	return false
}

// TimedDelivery is the topic config that enables the deliver-at and expires-at headers.
const TimedDelivery = "timed.delivery.enable"

// IsTimed reports whether the configs that are set on the topic itself enable timed delivery.
func IsTimed(topic Layer) bool { return Layers{Topic: topic}.TopicBool(TimedDelivery) }

// CheckTopicConfigs checks the rules that involve more than one value, when a topic's own configs change. The before
// argument holds the old configs, and after holds the new ones.
func CheckTopicConfigs(before, after Layer) error {
	policy, _ := after("cleanup.policy")
	switch {
	case IsTimed(before) && !IsTimed(after):
		return errors.New(TimedDelivery + " cannot be turned off, because consumers would get the delayed records " +
			"again, or early: create a new topic")
	case IsKeyed(after) && (IsTimed(after) || (Layers{Topic: after}).TopicString("schema.validation.on.error") == "dead-letter"):
		return errors.New("a topic with " + KeyIndex + "=true can have neither timed delivery nor dead letters for invalid records, which would split appends")
	case IsKeyed(after) && (Layers{Topic: after}).TopicBool(AcceptsDeadLetters):
		return errors.New("a topic with " + KeyIndex + "=true cannot accept dead letters, which may lack keys or belong to other partitions")
	case IsTimed(after) && strings.Contains(policy, "compact"):
		return errors.New("a topic with " + TimedDelivery + "=true cannot be compacted: use cleanup.policy=delete")
	}
	return nil
}

// KeyIndex is the topic config for conditional appends and reads by key.
const KeyIndex = "key.index.enable"

// IgnoreMisplaced is the topic config that lets a key index answer although it misses records in other partitions.
const IgnoreMisplaced = "key.index.ignore.misplaced"

// IsKeyed reports whether a topic's own configs, which may be nil, turn on KeyIndex.
func IsKeyed(topic Layer) bool { return Layers{Topic: topic}.TopicBool(KeyIndex) }
