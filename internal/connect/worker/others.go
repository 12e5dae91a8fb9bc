package worker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transform"
	properties "github.com/gregorhq/gregor/internal/protocol/config"
)

// Treat returns what the worker does with a key that is not in a plugin's Options. known is false if the key is not in
// Others either. The first name that matches decides.
func Treat(others []connect.OtherOptions, key, value string) (treatment connect.Treatment, reason string, known bool) {
	value = strings.TrimSpace(value)
	for _, group := range others {
		for _, name := range group.Names {
			pattern, accepted, _ := strings.Cut(name, "=")
			if !matchesName(pattern, key) {
				continue
			}
			if value == "" || slices.ContainsFunc(strings.Split(accepted, "|"), func(v string) bool { return strings.EqualFold(v, value) }) {
				return connect.Harmless, "", true
			}
			return group.Treatment, group.Reason, true
		}
	}
	return "", "", false
}

// matchesName reports whether a key matches a pattern in which "*" stands for any text.
func matchesName(pattern, key string) bool {
	if !strings.Contains(pattern, "*") {
		return pattern == key
	}
	parts := strings.Split(pattern, "*")
	rest, ok := strings.CutPrefix(key, parts[0])
	if !ok {
		return false
	}
	for _, part := range parts[1 : len(parts)-1] {
		if _, rest, ok = strings.Cut(rest, part); !ok {
			return false
		}
	}
	return strings.HasSuffix(rest, parts[len(parts)-1])
}

// commonOthers are the options of Kafka Connect itself that are not in commonOptions, sinkOptions or sourceOptions.
var commonOthers = []connect.OtherOptions{
	{Treatment: connect.Harmless, Reason: "a worker has one version of each plugin", Names: []string{"*.plugin.version"}},
	{Treatment: connect.Implemented, Names: []string{
		"topic.creation.*", "producer.override.compression.type", "producer.override.transaction.timeout.ms", "task.class", host.TaskOption,
		metadataAgeOption,
	}},
	{Treatment: connect.Harmless, Reason: "a task retries temporary errors for as long as they last", Names: []string{
		"errors.retry.timeout", "errors.retry.delay.max.ms",
	}},
	{Treatment: connect.Harmless, Reason: "a task resolves placeholders when it starts", Names: []string{"config.action.reload"}},
	{Treatment: connect.Harmless, Reason: "no connector plans more than tasks.max tasks", Names: []string{"tasks.max.enforce"}},
	{Treatment: connect.Harmless, Reason: "Gregor needs no licence", Names: []string{"confluent.license", "confluent.topic", "confluent.topic.*"}},
	{Treatment: connect.Harmless, Reason: "a source commits a transaction for each batch", Names: []string{"transaction.boundary.interval.ms"}},
	{Treatment: connect.Refused, Reason: "a source commits a transaction for each batch", Names: []string{"transaction.boundary=poll|interval"}},
	{Treatment: connect.Refused, Reason: "all sources keep their offsets in the worker's topic; copy the offsets with PATCH /connectors/NAME/offsets", Names: []string{
		"offsets.storage.topic",
	}},
	{Treatment: connect.Refused, Reason: "a new sink begins with the oldest record; to begin elsewhere, create it stopped and set its offsets", Names: []string{
		"consumer.override.auto.offset.reset=earliest",
	}},
	{Treatment: connect.Refused, Reason: "a sink reads committed records, in the group connect-NAME", Names: []string{
		"consumer.override.group.id", "consumer.override.isolation.level=read_committed",
	}},
	{Treatment: connect.Refused, Reason: "Gregor runs no Java classes, and partitions by the hash of the key", Names: []string{
		"*.override.interceptor.classes", "*.override.*serializer", "producer.override.partitioner.class", "producer.override.partitioner.ignore.keys=false",
	}},
	{Treatment: connect.Harmless, Reason: "the worker tunes its own clients", Names: []string{"producer.override.*", "consumer.override.*", "admin.override.*"}},
}

// CommonOthers returns the entries that apply to every connector, after those in its own Others.
func CommonOthers() []connect.OtherOptions { return commonOthers }

// warning is about an option that has no effect. Its JSON contains no value, because users who may not read configurations
// can see it.
type warning struct {
	Option  string `json:"option"`
	Message string `json:"message"`
	Refused bool   `json:"refused,omitempty"` // a new configuration must not have the option

	treatment  connect.Treatment // empty if the option is unknown
	reason     string
	key, value string // of the option, or of its part
}

func (w warning) refusal() string {
	return fmt.Sprintf("Configuration %s is not supported: %s. Remove it.", w.key, w.reason)
}

// warnings returns the options of a configuration that have no effect although they might be expected to, sorted by
// name.
func warnings(p *connect.Plugin, config map[string]string) (list []warning) {
	if p == nil {
		return nil
	}
	var names []string
	config, wholes := maps.Clone(config), map[string]string{} // the option of each part
	for _, o := range options(p) {
		names = append(names, o.Name)
		if o.Parts == nil {
			continue
		}
		for part, value := range o.Parts(config[o.Name]) {
			config[part], wholes[part] = value, o.Name
		}
	}
	unused := transform.Unused(config)
	for _, key := range slices.Sorted(maps.Keys(config)) {
		if slices.Contains(names, key) {
			continue
		}
		w, known := warning{Option: cmp.Or(wholes[key], key), key: key, value: config[key]}, false
		if w.treatment, w.reason, known = Treat(p.Others, key, config[key]); !known {
			w.treatment, w.reason, known = Treat(commonOthers, key, config[key])
		}
		converter, own, ofConverter := strings.Cut(key, ".converter.")
		switch {
		case known:
		case strings.HasPrefix(key, "transforms.") || strings.HasPrefix(key, "predicates."):
			known = !slices.Contains(unused, key)
		case ofConverter && slices.Contains(names, converter+".converter"):
			w.treatment, w.reason, known = Treat(convert.Others(config[converter+".converter"]), own, config[key])
		}
		switch {
		case !known:
			w.Message = key + " has no effect, because the connector has no such option"
			if near := properties.Nearest(key, names); near != "" {
				w.Message += "; did you mean " + near + "?"
			}
		case w.treatment == connect.Refused || w.treatment == connect.Protective:
			w.Message, w.Refused = key+" has no effect: "+w.reason, true
		default:
			continue
		}
		list = append(list, w)
	}
	return list
}

// warningsFor is like warnings, for a configuration that has not been through Options.check.
func (o *Options) warningsFor(raw map[string]string) []warning {
	p, config := o.plugin(raw), maps.Clone(raw)
	if p == nil {
		return nil
	}
	for _, converter := range []string{"key.converter", "value.converter", "header.converter"} {
		class := o.Defaults[converter]
		for _, option := range options(p) {
			if option.Name == converter {
				class = cmp.Or(option.Default, class)
			}
		}
		config[converter] = cmp.Or(raw[converter], class)
	}
	for _, option := range options(p) {
		if option.Parts != nil {
			config[option.Name], _, _ = o.files().Provide(raw[option.Name]) // check reports the error
		}
	}
	return warnings(p, config)
}

// warningsOf returns the warnings about a stored connector. The caller holds s.mu.
func (s *state) warningsOf(c *connector) []warning {
	if c.warned == nil {
		c.warned = append([]warning{}, s.config.warningsFor(c.config)...)
	}
	return c.warned
}

// logWarnings logs the warnings about a stored connector. The caller holds w.state.mu.
func (w *Worker) logWarnings(name string, c *connector) {
	for _, warning := range w.state.warningsOf(c) {
		w.logger.Warn("ignoring an option", "connector", name, "reason", warning.Message)
	}
}

// refuseNew adds an error for each refused option in a configuration. It spares those that the stored connector already
// has, so that the connector's other options can still be changed. config is the result of Options.check for raw.
func (w *Worker) refuseNew(p *connect.Plugin, config connect.Config, raw map[string]string, found problems) {
	stored := w.state.storedConfig(raw["name"])
	storedWarnings := w.options.warningsFor(stored)
	for _, warning := range warnings(p, config) {
		if slices.Contains(storedWarnings, warning) { // another part of the option has changed
			continue
		}
		if key := warning.Option; warning.treatment == connect.Refused && raw[key] != stored[key] && found[key] == nil {
			found[key] = []string{warning.refusal()}
		}
	}
}

// storedConfig returns nil for a new connector.
func (s *state) storedConfig(name string) map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.connectors[name]; c != nil {
		return c.config
	}
	return nil
}
