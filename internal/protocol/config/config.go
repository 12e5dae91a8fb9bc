// Package config contains the table of all configuration keys. It parses properties files, validates values, finds the
// effective value of a key, and suggests a correction for a misspelt key.
//
// Keys, types, valid values and defaults match Apache Kafka's, except where docs/reference/differences.md lists a
// difference. Keys that only Kafka uses are in the table too, marked as ignored or unsupported. Unknown keys are
// errors, except for the keys of plug-ins and for keys that clients set on running brokers.
//
// Any package may read the table. The package itself reads no files and no environment variables, and does not know
// what a key does.
package config

import (
	_ "embed"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Type is a key's type. The values match the DescribeConfigs API.
type Type int8

const (
	Unknown  Type = 0
	Boolean  Type = 1
	String   Type = 2
	Int      Type = 3
	Short    Type = 4
	Long     Type = 5
	Double   Type = 6
	List     Type = 7
	Class    Type = 8
	Password Type = 9
)

var typeNames = map[string]Type{"boolean": Boolean, "string": String, "int": Int, "short": Short, "long": Long,
	"double": Double, "list": List, "class": Class, "password": Password}

// Key is one row of the table.
type Key struct {
	Name    string
	Type    Type
	Default string
	Null    bool   // there is no default
	Valid   string // valid values, as in keys.tsv
	Scope   Scope  // where a broker key can be set while the cluster runs
	// DescribeConfigs returns unlisted keys only if they are set.
	Unlisted bool
	Ignored  bool // the key has no effect in Gregor
	// Consequence is what follows from ignoring the key, or from ignoring its dynamic values; see ignored.go.
	Consequence string
	// Unsupported marks a key that protects or restricts the cluster in Kafka, but that Gregor does not implement. A
	// broker refuses to start if such a key is set to anything but its default, because the broker would otherwise
	// silently run without that protection.
	Unsupported bool
	Doc         string
	// Synonyms are the broker keys that provide the default of a key, in order of precedence (KIP-226).
	Synonyms []Synonym
}

// Scope is where a broker key can be set while the cluster runs.
type Scope int8

const (
	AtStart     Scope = iota // nowhere: the key takes effect when a broker starts
	AnyBroker                // for all brokers, or for one
	OneBroker                // for one broker
	OneListener              // for one listener of a broker, with the prefix listener.name.NAME.
)

var scopes = map[string]Scope{"static": AtStart, "cluster": AnyBroker, "broker": OneBroker, "listener": OneListener}

// Synonym is a broker key that provides the default of another key. Its value is multiplied by Scale.
type Synonym struct {
	Name  string
	Scale int64
}

// Sensitive reports whether the value of the key must not be shown. As in Kafka, this includes all keys that the broker
// does not know.
func (k *Key) Sensitive() bool { return k.Type == Password || k.Type == Unknown }

//go:embed keys.tsv
var tableText string

var brokerKeys, topicKeys, groupKeys = parseTable(tableText)

// BrokerKeys, TopicKeys and GroupKeys return all keys of their kind, sorted by name.
func BrokerKeys() []*Key { return brokerKeys }
func TopicKeys() []*Key  { return topicKeys }
func GroupKeys() []*Key  { return groupKeys }

// BrokerKey, TopicKey and GroupKey return a key by name, or nil.
func BrokerKey(name string) *Key { return find(brokerKeys, name) }
func TopicKey(name string) *Key  { return find(topicKeys, name) }
func GroupKey(name string) *Key  { return find(groupKeys, name) }

func find(keys []*Key, name string) *Key {
	i, ok := slices.BinarySearchFunc(keys, name, func(k *Key, name string) int { return strings.Compare(k.Name, name) })
	if !ok {
		return nil
	}
	return keys[i]
}

// unsupportedPrefix starts the description of an unsupported key. The rest of the description gives the reason.
const unsupportedPrefix = "Not supported: "

func parseTable(text string) (brokers, topics, groups []*Key) {
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		mode, unlisted := strings.CutSuffix(f[5], ",unlisted")
		k := &Key{Name: f[1], Type: typeNames[f[2]], Default: f[3], Valid: f[4], Scope: scopes[mode], Unlisted: unlisted, Doc: f[6],
			Ignored: strings.HasPrefix(f[6], "Ignored: "), Unsupported: strings.HasPrefix(f[6], unsupportedPrefix)}
		if len(f) > 7 {
			k.Consequence = f[7]
		}
		switch k.Default {
		case "null":
			k.Default, k.Null = "", true
		case `""`:
			k.Default = ""
		}
		switch f[0] {
		case "topic":
			k.Synonyms = topicSynonyms[k.Name]
			topics = append(topics, k)
		case "group":
			groups = append(groups, k)
		default:
			k.Synonyms = brokerSynonyms[k.Name]
			brokers = append(brokers, k)
		}
	}
	byName := func(a, b *Key) int { return strings.Compare(a.Name, b.Name) }
	slices.SortFunc(brokers, byName)
	slices.SortFunc(topics, byName)
	slices.SortFunc(groups, byName)
	return brokers, topics, groups
}

const (
	minuteMs = 60 * 1000
	hourMs   = 60 * minuteMs
)

// topicSynonyms maps topic keys to the broker keys that provide their defaults.
var topicSynonyms = func() map[string][]Synonym {
	one := func(name string) []Synonym { return []Synonym{{name, 1}} }
	return map[string][]Synonym{
		"ack.durability":                  one("log.ack.durability"),
		"cleanup.policy":                  one("log.cleanup.policy"),
		"compression.gzip.level":          one("compression.gzip.level"),
		"compression.lz4.level":           one("compression.lz4.level"),
		"compression.type":                one("compression.type"),
		"compression.zstd.level":          one("compression.zstd.level"),
		"delete.retention.ms":             one("log.cleaner.delete.retention.ms"),
		TrashRetention:                    one(TrashRetention),
		"file.delete.delay.ms":            one("log.segment.delete.delay.ms"),
		"flush.messages":                  one("log.flush.interval.messages"),
		"flush.ms":                        {{"log.flush.interval.ms", 1}, {"log.flush.scheduler.interval.ms", 1}},
		"index.interval.bytes":            one("log.index.interval.bytes"),
		"local.retention.bytes":           one("log.local.retention.bytes"),
		"local.retention.ms":              one("log.local.retention.ms"),
		"max.compaction.lag.ms":           one("log.cleaner.max.compaction.lag.ms"),
		"max.decompressed.message.bytes":  one("max.decompressed.message.bytes"),
		"max.message.bytes":               one("message.max.bytes"),
		"message.timestamp.after.max.ms":  one("log.message.timestamp.after.max.ms"),
		"message.timestamp.before.max.ms": one("log.message.timestamp.before.max.ms"),
		"message.timestamp.type":          one("log.message.timestamp.type"),
		"min.cleanable.dirty.ratio":       one("log.cleaner.min.cleanable.ratio"),
		"min.compaction.lag.ms":           one("log.cleaner.min.compaction.lag.ms"),
		"min.insync.replicas":             one("min.insync.replicas"),
		"preallocate":                     one("log.preallocate"),
		"remote.copy.lag.bytes":           one("log.remote.copy.lag.bytes"),
		"remote.copy.lag.ms":              one("log.remote.copy.lag.ms"),
		"retention.bytes":                 one("log.retention.bytes"),
		"retention.ms":                    {{"log.retention.ms", 1}, {"log.retention.minutes", minuteMs}, {"log.retention.hours", hourMs}},
		"segment.bytes":                   one("log.segment.bytes"),
		"segment.index.bytes":             one("log.index.size.max.bytes"),
		"segment.jitter.ms":               {{"log.roll.jitter.ms", 1}, {"log.roll.jitter.hours", hourMs}},
		"segment.ms":                      {{"log.roll.ms", 1}, {"log.roll.hours", hourMs}},
		"unclean.leader.election.enable":  one("unclean.leader.election.enable"),
	}
}()

// brokerSynonyms maps broker keys to the broker keys that provide their defaults, such as older names, and keys for the
// same setting in a larger unit.
var brokerSynonyms = map[string][]Synonym{
	"log.dirs":              {{"log.dir", 1}},
	"node.id":               {{"broker.id", 1}},
	"log.flush.interval.ms": {{"log.flush.scheduler.interval.ms", 1}},
	"log.retention.ms":      {{"log.retention.minutes", minuteMs}, {"log.retention.hours", hourMs}},
	"log.retention.minutes": {{"log.retention.hours", 60}},
	"log.roll.ms":           {{"log.roll.hours", hourMs}},
	"log.roll.jitter.ms":    {{"log.roll.jitter.hours", hourMs}},
}

// Check validates a value.
func (k *Key) Check(value string) error {
	var err error
	switch k.Type {
	case Boolean:
		if v := strings.ToLower(strings.TrimSpace(value)); v != "true" && v != "false" {
			err = fmt.Errorf("must be true or false")
		}
	case Int:
		err = k.checkNumber(value, 32)
	case Short:
		err = k.checkNumber(value, 16)
	case Long:
		err = k.checkNumber(value, 64)
	case Double:
		var v float64
		if v, err = strconv.ParseFloat(strings.TrimSpace(value), 64); err != nil || math.IsNaN(v) {
			err = fmt.Errorf("must be a number")
		} else if low, high, _, bounded := k.bounds(); bounded && (v < low || v > high) {
			err = fmt.Errorf("must be %s", k.span())
		}
	case List:
		err = k.checkList(value)
	case String:
		err = k.checkWord(strings.TrimSpace(value))
	}
	if err != nil {
		return fmt.Errorf("invalid value %s for configuration %s: %w", value, k.Name, err)
	}
	return nil
}

func (k *Key) checkNumber(value string, bits int) error {
	v, err := strconv.ParseInt(strings.TrimSpace(value), 10, bits)
	if err != nil {
		return fmt.Errorf("must be a %d-bit integer", bits)
	}
	low, high, also, bounded := k.bounds()
	if bounded && (float64(v) < low || float64(v) > high) && (also == nil || *also != v) {
		return fmt.Errorf("must be %s", k.span())
	}
	return nil
}

// bounds parses the valid range of a numeric key, and an optional extra valid value outside that range.
func (k *Key) bounds() (low, high float64, also *int64, ok bool) {
	span, extra, hasExtra := strings.Cut(k.Valid, "|")
	from, to, ok := strings.Cut(span, "..")
	if !ok {
		return 0, 0, nil, false
	}
	low, _ = strconv.ParseFloat(from, 64)
	high = math.MaxFloat64
	if to != "" {
		high, _ = strconv.ParseFloat(to, 64)
	}
	if hasExtra {
		v, _ := strconv.ParseInt(extra, 10, 64)
		also = &v
	}
	return low, high, also, true
}

func (k *Key) span() string {
	span, extra, hasExtra := strings.Cut(k.Valid, "|")
	from, to, _ := strings.Cut(span, "..")
	text := "at least " + from
	if to != "" {
		text = "from " + from + " to " + to
	}
	if hasExtra {
		text += ", or " + extra
	}
	return text
}

func (k *Key) checkWord(value string) error {
	switch k.Valid {
	case "-":
		return nil
	case "replicas":
		return checkReplica(value)
	}
	words, fold := strings.CutPrefix(k.Valid, "~")
	for word := range strings.SplitSeq(words, "|") {
		if value == word || fold && strings.EqualFold(value, word) {
			return nil
		}
	}
	return fmt.Errorf("must be one of %s", strings.ReplaceAll(words, "|", ", "))
}

// checkReplica checks an element of a list of throttled replicas (KIP-73).
func checkReplica(value string) error {
	partition, broker, _ := strings.Cut(value, ":")
	for _, number := range []string{partition, broker} {
		if _, err := strconv.ParseUint(number, 10, 31); err != nil && value != "*" {
			return fmt.Errorf("must be * or a list of PARTITION:BROKER")
		}
	}
	return nil
}

// checkList rejects invalid, empty and duplicate elements (KIP-1161). If the key accepts any string, it checks nothing.
func (k *Key) checkList(value string) error {
	var seen []string
	for _, word := range SplitList(value) {
		if err := k.checkWord(word); err != nil {
			return err
		}
		if k.Valid != "-" && slices.Contains(seen, word) {
			return fmt.Errorf("%s is in the list twice", word)
		}
		seen = append(seen, word)
	}
	return nil
}

// SplitList splits a comma-separated value. An empty value has no elements.
func SplitList(value string) []string {
	if strings.TrimSpace(value) == "" {
		return nil
	}
	parts := strings.Split(value, ",")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return parts
}

// NearestKey returns the name of the key that is most similar to a misspelt one, or "" if none is similar.
func NearestKey(name string, keys []*Key) string {
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = k.Name
	}
	return Nearest(name, names)
}

// UnknownKey returns the error for a key that does not exist.
func UnknownKey(name string, keys []*Key) error {
	if near := NearestKey(name, keys); near != "" {
		return fmt.Errorf("unknown configuration %q: did you mean %q?", name, near)
	}
	return fmt.Errorf("unknown configuration %q", name)
}
