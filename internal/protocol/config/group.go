package config

import (
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Group finds the effective values of a group's keys. If the group has not set a key NAME, the broker key group.NAME
// applies, if there is one.
type Group struct {
	Own    Layer
	Broker Layers
}

// Values returns all values of a group key. The first is the effective value, and the last is the default.
func (g Group) Values(k *Key) []Value {
	var all []Value
	if v, ok := g.Own.get(k.Name); ok {
		all = append(all, Synonym{k.Name, 1}.valueOf(k.Canonical(v), FromGroup))
	}
	if k.Name == "streams.assignor.name" { // Gregor ignores the broker key, which lists Java classes
		return append(all, Synonym{"group.streams.assignors", 1}.valueOf(k.Default, k.defaultValue().Source))
	}
	if b := BrokerKey("group." + k.Name); b != nil {
		return append(all, g.Broker.Values(b, false)...)
	}
	return append(all, k.defaultValue())
}

// String returns the effective value of a group key.
func (g Group) String(name string) string { return g.Values(GroupKey(name))[0].Value }

// Bool returns the effective value of a group key.
func (g Group) Bool(name string) bool { return g.String(name) == "true" }

// List returns the effective value of a group key.
func (g Group) List(name string) []string { return SplitList(g.String(name)) }

// Int returns the effective value of a group key. It clamps the group's own value, because the broker's minimum and
// maximum may have changed since it was set.
func (g Group) Int(name string) int64 {
	k := GroupKey(name)
	v := g.Values(k)[0]
	n := asInt(v.Value, k)
	if v.Source == FromGroup {
		low, high := groupBounds(name)
		if BrokerKey(low) != nil {
			n = max(n, g.Broker.Int(low))
		}
		if BrokerKey(high) != nil {
			n = min(n, g.Broker.Int(high))
		}
	}
	return n
}

// groupBounds returns the names of the broker keys that limit a group key. These keys need not exist.
func groupBounds(name string) (low, high string) {
	protocol, setting, _ := strings.Cut(name, ".")
	setting = strings.TrimPrefix(setting, "num.")
	return "group." + protocol + ".min." + setting, "group." + protocol + ".max." + setting
}

// checkGroupText validates the values that keys.tsv cannot describe.
func checkGroupText(name, value string) error {
	switch name {
	case "share.auto.offset.reset":
		if _, ok := ParseOffsetReset(value); !ok {
			return refuse("invalid value %s for configuration %s: must be latest, earliest, or by_duration: "+
				"followed by an ISO 8601 duration, such as by_duration:PT1H", value, name)
		}
	case "streams.rack.aware.assignment.tags":
		if tags := SplitList(value); len(slices.Compact(slices.Sorted(slices.Values(tags)))) < len(tags) {
			return refuse("invalid value %s for configuration %s: must not contain a tag twice", value, name)
		}
	case "errors.deadletterqueue.topic.name":
		if strings.HasPrefix(value, "__") {
			return refuse("invalid value %s for configuration %s: must not start with __", value, name)
		}
		if err := kafka.CheckTopicName(value); err != nil && value != "" {
			return refuse("invalid value for configuration %s: %v", name, err)
		}
	}
	return nil
}

// OffsetReset says where a share group starts in a partition. The zero value is the end of the partition.
type OffsetReset struct {
	Earliest   bool
	ByDuration bool
	Age        time.Duration // with ByDuration, the group starts at the first record that is at most this old
}

// ParseOffsetReset parses a value of share.auto.offset.reset.
func ParseOffsetReset(value string) (reset OffsetReset, ok bool) {
	if text, ok := strings.CutPrefix(value, "by_duration:"); ok {
		age, ok := parseISODuration(strings.ToUpper(text))
		return OffsetReset{ByDuration: true, Age: age}, ok
	}
	return OffsetReset{Earliest: value == "earliest"}, value == "earliest" || value == "latest"
}

// parseISODuration parses a duration of the form PnDTnHnMnS, in which each part is optional.
func parseISODuration(text string) (d time.Duration, ok bool) {
	text, ok = strings.CutPrefix(text, "P")
	days, clock, hasClock := strings.Cut(text, "T")
	if !ok || text == "" || hasClock && clock == "" {
		return 0, false
	}
	part := func(rest *string, letter, unit string, scale time.Duration) {
		number, after, found := strings.Cut(*rest, letter)
		if !found {
			return
		}
		n, err := time.ParseDuration(number + unit)
		const century = 100 * 365 * 24 * time.Hour
		ok = ok && err == nil && strings.Trim(number, "0123456789.") == "" && n <= century/scale
		*rest, d = after, min(d+n*scale, century)
	}
	part(&days, "D", "h", 24)
	part(&clock, "H", "h", 1)
	part(&clock, "M", "m", 1)
	part(&clock, "S", "s", 1)
	return d, ok && days == "" && clock == ""
}
