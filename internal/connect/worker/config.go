package worker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transform"
	"github.com/gregorhq/gregor/internal/connect/worker/pipeline"
	"github.com/gregorhq/gregor/internal/connect/worker/tablesink"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Option group names, as shown in user interfaces.
const (
	commonGroup    = "Common"
	transformGroup = "Transforms"
	errorGroup     = "Error Handling"
	topicGroup     = "Topic Creation"
)

// commonOptions are the options that every connector has.
var commonOptions = []connect.Option{
	{Name: "name", Required: true, Importance: "HIGH", Group: commonGroup, DisplayName: "Connector name", Doc: "A name that is unique in the group of workers.", Check: checkName},
	{Name: "connector.class", Type: connect.ClassOption, Required: true, Importance: "HIGH", Group: commonGroup, DisplayName: "Connector class", Doc: "The kind of connector."},
	{Name: "tasks.max", Type: connect.IntOption, Default: "1", Importance: "HIGH", Group: commonGroup, DisplayName: "Tasks max", Doc: "The maximum number of tasks for this connector.", Check: checkTasks},
	{Name: "key.converter", Type: connect.ClassOption, Importance: "LOW", Group: commonGroup, DisplayName: "Key converter class", Doc: "The converter for record keys. Defaults to the worker's converter."},
	{Name: "value.converter", Type: connect.ClassOption, Importance: "LOW", Group: commonGroup, DisplayName: "Value converter class", Doc: "The converter for record values. Defaults to the worker's converter."},
	{Name: "header.converter", Type: connect.ClassOption, Importance: "LOW", Group: commonGroup, DisplayName: "Header converter class", Doc: "The converter for record headers. Defaults to the worker's converter."},
	{Name: "transforms", Type: connect.ListOption, Importance: "LOW", Group: transformGroup, DisplayName: "Transforms", Doc: "Aliases for the transformations to apply to records, in order."},
	{Name: "predicates", Type: connect.ListOption, Importance: "LOW", Group: transformGroup, DisplayName: "Predicates", Doc: "Aliases for the predicates that decide which records are transformed."},
	{Name: "errors.tolerance", Default: "none", Allowed: []string{"none", "all"}, Group: errorGroup, DisplayName: "Error tolerance", Doc: "With \"all\", a task skips records that it cannot process. With \"none\", it stops."},
	{Name: "errors.log.enable", Type: connect.BoolOption, Default: "false", Group: errorGroup, DisplayName: "Log errors", Doc: "Whether to log each record that cannot be processed."},
	{Name: "errors.log.include.messages", Type: connect.BoolOption, Default: "false", Group: errorGroup, DisplayName: "Log error details", Doc: "Whether the log contains the content of records that cannot be processed."},
}

var sinkOptions = []connect.Option{
	{Name: "topics", Type: connect.ListOption, Importance: "HIGH", Group: commonGroup, DisplayName: "Topics", Doc: "The topics that the sink reads."},
	{Name: "topics.regex", Importance: "HIGH", Group: commonGroup, DisplayName: "Topics regex", Doc: "The sink reads all topics whose whole name matches this regular expression.", Check: func(s string) error { _, err := regexp.Compile(s); return err }},
	lossOption,
	{Name: "errors.deadletterqueue.topic.name", Group: errorGroup, DisplayName: "Dead letter queue topic name", Doc: "A topic for the records that the sink cannot process. Requires errors.tolerance=all."},
	{Name: "errors.deadletterqueue.topic.replication.factor", Type: connect.IntOption, Default: "-1", Group: errorGroup, DisplayName: "Dead letter queue topic replication factor", Doc: "The replication factor to use if the worker creates the dead letter queue topic; -1 means the cluster default."},
	{Name: "errors.deadletterqueue.context.headers.enable", Type: connect.BoolOption, Default: "true", Group: errorGroup, DisplayName: "Enable error context headers", Doc: "Whether to add headers with the origin and the error to records in the dead letter queue. Without them, a dead letter cannot be returned, and lacks its topic's masks."},
}

var sourceOptions = []connect.Option{
	{Name: "topic.creation.groups", Type: connect.ListOption, Importance: "LOW", Group: topicGroup, DisplayName: "Topic creation groups", Doc: "Names for groups of topics that get their own settings when the worker creates them."},
	{Name: "exactly.once.support", Default: "requested", Allowed: []string{"requested", "required"}, Group: "Exactly Once Support", DisplayName: "Exactly once support", Doc: "With \"required\", the connector does not start if the worker does not use transactions."},
}

func checkName(name string) error {
	if name != strings.TrimSpace(name) || strings.ContainsAny(name, "/\n\r\t") {
		return fmt.Errorf("a name must not contain slashes, tabs or line breaks, or begin or end with spaces")
	}
	return nil
}

func checkTasks(text string) error {
	if n := (connect.Config{"": text}).Int(""); n < 1 || n > host.MaxTasks {
		return fmt.Errorf("it must be from 1 to %d", host.MaxTasks)
	}
	return nil
}

// plugin returns the plugin for a configuration. As in Kafka Connect, the value of connector.class may omit the
// package, in which case it may also omit the "Connector" suffix. A source and a sink can have the same class: a
// configuration that specifies topics selects the sink.
func (o Options) plugin(config map[string]string) (found *connect.Plugin) {
	class, isSink := config["connector.class"], config["topics"]+config["topics.regex"] != ""
	for _, p := range o.Plugins {
		short := p.Class[strings.LastIndexByte(p.Class, '.')+1:]
		if class != p.Class && class != short && class+"Connector" != short {
			continue
		}
		if (p.Sink != nil) == isSink {
			return p
		}
		found = cmp.Or(found, p)
	}
	return found
}

// namesake returns advice for an unknown class if another package has a connector with its name, or else "".
func (o Options) namesake(class string) string {
	p := o.plugin(map[string]string{"connector.class": class[strings.LastIndexByte(class, '.')+1:]})
	if p == nil {
		return ""
	}
	return "use " + p.Class + ", whose options may have other names"
}

// options returns all options of a plugin: the common options plus its own, which override common options of the same
// name.
func options(p *connect.Plugin) []connect.Option {
	if p == nil {
		return commonOptions
	}
	if kindOf(p) == (queryKind{}) { // it has neither converters nor transformations
		return slices.Concat(commonOptions[:2], p.Options)
	}
	of := sourceOptions
	if p.Sink != nil {
		of = sinkOptions
	}
	all := slices.DeleteFunc(slices.Concat(commonOptions, of), func(o connect.Option) bool { return hasOption(p, o.Name) })
	return append(all, p.Options...)
}

func hasOption(p *connect.Plugin, name string) bool {
	return slices.ContainsFunc(p.Options, func(o connect.Option) bool { return o.Name == name })
}

// problems are the errors in a configuration, by option.
type problems map[string][]string

func (p problems) add(option, value, reason string) {
	p[option] = append(p[option], fmt.Sprintf("Invalid value %s for configuration %s: %s", value, option, reason))
}

// Error returns all errors in the format of Kafka Connect, which tools expect.
func (p problems) Error() string {
	count := 0
	var lines strings.Builder
	for _, option := range slices.Sorted(maps.Keys(p)) {
		for _, text := range p[option] {
			count++
			lines.WriteString("\n" + text)
		}
	}
	return fmt.Sprintf("Connector configuration is invalid and contains the following %d error(s):%s\nYou can also find the above list of errors at the endpoint `/connector-plugins/{connectorType}/config/validate`", count, lines.String())
}

// check returns a connector's configuration with defaults applied and placeholders resolved, along with any errors in
// it. secrets contains the resolved placeholder values.
func (o *Options) check(raw map[string]string) (config connect.Config, plugin *connect.Plugin, secrets []string, found problems) {
	config, found = connect.Config{}, problems{}
	for key, value := range o.Defaults {
		// The options of the worker's converter do not apply to a different converter.
		if converter, _, own := strings.Cut(key, ".converter."); own && raw[converter+".converter"] != "" {
			continue
		}
		config[key] = value
	}
	provided := map[string]bool{} // whether an option's value contains placeholders
	for key, value := range raw {
		resolved, hidden, err := o.files().Provide(value)
		secrets = append(secrets, hidden...)
		if err != nil {
			found.add(key, value, err.Error())
		}
		config[key], provided[key] = resolved, resolved != value
		if connectsToCluster(key) {
			found[key] = append(found[key], fmt.Sprintf("Configuration %s is not supported: connectors use the worker's connection. Remove it.", key))
		}
	}
	// invalid adds an error for an option. The error can also be about a sub-option, such as transforms.x.type for
	// transforms. The message must not reveal resolved placeholder values.
	invalid := func(option, reason string) {
		value := config[option]
		for key := range provided {
			if provided[key] && (strings.HasPrefix(key, option) || option == "transforms" && strings.HasPrefix(key, "predicates")) {
				value, reason = raw[option], "it is not valid after the placeholders are replaced"
			}
		}
		found.add(option, value, reason)
	}
	plugin = o.plugin(config)
	if plugin == nil && config["connector.class"] != "" {
		var classes []string
		for _, p := range o.Plugins {
			classes = append(classes, p.Class)
		}
		remedy := cmp.Or(o.namesake(config["connector.class"]), "the connectors are "+strings.Join(classes, ", "))
		invalid("connector.class", "there is no such connector; "+remedy)
	}
	for key := range o.Defaults {
		if raw[key] == "" && plugin != nil && hasOption(plugin, key) {
			delete(config, key) // the connector's default applies
		}
	}
	for _, option := range options(plugin) {
		value, set := config[option.Name]
		if !set || value == "" && option.Default != "" {
			if option.Default != "" {
				config[option.Name] = option.Default
			} else if option.Required {
				found[option.Name] = append(found[option.Name], fmt.Sprintf("Missing required configuration %q which has no default value.", option.Name))
			}
			continue
		}
		if reason := checkOption(option, value); reason != "" {
			invalid(option.Name, reason)
		}
		if option.File != nil {
			if err := o.files().Check(option.File(value)); err != nil {
				invalid(option.Name, err.Error())
			}
		}
	}
	if plugin != nil && plugin.Sink != nil && (config["topics"] == "") == (config["topics.regex"] == "") {
		invalid("topics", "a sink needs either topics or topics.regex")
	}
	if topic := config["errors.deadletterqueue.topic.name"]; topic != "" && plugin != nil && plugin.Sink != nil &&
		(slices.Contains(config.List("topics"), topic) || matchesAny([]string{config["topics.regex"]}, topic)) {
		invalid("errors.deadletterqueue.topic.name", "the sink would read its own dead letters; use another topic")
	}
	if plugin != nil && plugin.Source != nil && config["exactly.once.support"] == "required" && !o.ExactlyOnce {
		found.add("exactly.once.support", "required", "this worker does not use transactions; start it with exactly.once.source.support=enabled")
	}
	if o.upserts(config) && o.StateDir == "" {
		found.add(tablesink.UpsertOption, raw[tablesink.UpsertOption],
			"upserts need a directory for their index of keys; set "+host.StateSetting+" in the properties of each worker")
	}
	for _, option := range []string{"key.converter", "value.converter", "header.converter"} {
		if _, err := pipeline.NewConverter(config, option, o.Registry); err != nil {
			invalid(option, err.Error())
		}
	}
	if _, err := transform.New(config); err != nil {
		invalid("transforms", err.Error())
	}
	for _, w := range warnings(plugin, config) {
		if w.treatment == connect.Protective {
			found[w.Option] = append(found[w.Option], w.refusal())
		}
	}
	return config, plugin, secrets, found
}

// checkFully is like check, but also lets the connector check its configuration. It returns an error if the connector
// could not run its check.
func (w *Worker) checkFully(ctx context.Context, raw map[string]string) (problems, error) {
	config, p, _, found := w.options.check(raw)
	w.refuseNew(p, config, raw, found)
	refuseHidden(raw, w.state.storedConfig(raw["name"]), found)
	if err := w.refuseAboveLevel(ctx, p, config, raw, found); err != nil {
		return nil, err
	}
	if err := w.refuseTables(ctx, raw, found); err != nil {
		return nil, err
	}
	if p == nil || p.Check == nil || slices.ContainsFunc(p.Options, func(o connect.Option) bool { return found[o.Name] != nil }) {
		return found, nil
	}
	own, err := w.do(ctx, job{Kind: checkJob, Task: taskID{Connector: raw["name"]}, Config: raw}, nil)
	if err != nil {
		return nil, fmt.Errorf("check the configuration: %w", err)
	}
	for option, reason := range own.Problems {
		if !hasOption(p, option) { // user interfaces only show errors for known options
			option, reason = "connector.class", option+": "+reason
		}
		found.add(option, raw[option], reason)
	}
	return found, nil
}

// connectsToCluster reports whether an option would give a connector its own connection to the cluster. Kafka Connect
// supports that. In Gregor, connectors use the worker's connection.
func connectsToCluster(option string) bool {
	client, key, _ := strings.Cut(option, ".override.")
	return slices.Contains([]string{"producer", "consumer", "admin"}, client) &&
		(key == "bootstrap.servers" || strings.HasPrefix(key, "security.") || strings.HasPrefix(key, "sasl.") || strings.HasPrefix(key, "ssl."))
}

// checkOption returns what is wrong with a value, or "".
func checkOption(option connect.Option, value string) string {
	var err error
	trimmed := strings.TrimSpace(value)
	switch option.Type {
	case connect.IntOption:
		_, err = strconv.ParseInt(trimmed, 10, 32)
	case connect.LongOption:
		_, err = strconv.ParseInt(trimmed, 10, 64)
	case connect.DoubleOption:
		_, err = strconv.ParseFloat(trimmed, 64)
	case connect.BoolOption:
		if !strings.EqualFold(trimmed, "true") && !strings.EqualFold(trimmed, "false") {
			return "use true or false"
		}
	}
	if err != nil {
		return "Not a number of type " + string(option.Type)
	}
	if len(option.Allowed) > 0 && !slices.ContainsFunc(option.Allowed, func(allowed string) bool {
		return allowed == trimmed || option.AnyCase && strings.EqualFold(allowed, trimmed)
	}) {
		return "use one of " + strings.Join(option.Allowed, ", ")
	}
	if option.Check != nil {
		if err := option.Check(value); err != nil {
			return err.Error()
		}
	}
	return ""
}

func (o *Options) files() kit.Files {
	return kit.Files{Users: "connectors", Dir: o.Files, PluginPath: o.PluginPath, Realms: o.RealmsFile, Providers: o.Providers}
}

// resolve returns the complete configuration of a connector, or an error if it is not valid. Callers must pass the
// returned context to the connector's functions.
func (o *Options) resolve(ctx context.Context, raw map[string]string) (context.Context, connect.Config, *connect.Plugin, error) {
	config, p, secrets, found := o.check(raw)
	if len(found) > 0 {
		return ctx, nil, nil, found
	}
	return o.contextFor(ctx, config["name"], secrets), config, p, nil
}

// Providers returns the functions that look up the values of placeholders, keyed by the names in the worker's
// config.providers option.
func Providers(worker map[string]string) (map[string]func(path, key string) (string, error), error) {
	providers := map[string]func(path, key string) (string, error){}
	for _, name := range connect.Config(worker).List("config.providers") {
		var err error
		if providers[name], err = kit.Provider(name, worker); err != nil {
			return nil, err
		}
	}
	return providers, nil
}

// topicSettings returns the settings for a topic that a source creates: those of the first group in
// topic.creation.groups that matches the topic, or else those of the "default" group. A group that does not set a
// partition count or replication factor inherits it from "default".
func topicSettings(config connect.Config, topic string) newTopic {
	settings := newTopic{partitions: -1, replication: -1, configs: map[string]*string{}}
	for _, group := range append(config.List("topic.creation.groups"), "default") {
		prefix := "topic.creation." + group + "."
		if group != "default" && (!matchesAny(config.List(prefix+"include"), topic) || matchesAny(config.List(prefix+"exclude"), topic)) {
			continue
		}
		for key, value := range config {
			switch name, ok := strings.CutPrefix(key, prefix); {
			case !ok || name == "include" || name == "exclude":
			case name == "partitions":
				settings.partitions = int32(config.Int(key))
			case name == "replication.factor":
				settings.replication = int16(config.Int(key))
			default:
				settings.configs[name] = &value
			}
		}
		break
	}
	if key := "topic.creation.default.partitions"; settings.partitions < 0 && config[key] != "" {
		settings.partitions = int32(config.Int(key))
	}
	if key := "topic.creation.default.replication.factor"; settings.replication < 0 && config[key] != "" {
		settings.replication = int16(config.Int(key))
	}
	return settings
}

func matchesAny(patterns []string, topic string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matched, err := regexp.MatchString("^(?:"+pattern+")$", topic)
		return err == nil && matched
	})
}
