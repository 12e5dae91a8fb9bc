package worker

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

var sourceStandIn = regexp.MustCompile(host.SourceOf(`[\w.-]+`))

// nameSources completes the remedies in a task's status; see host.SourceOf. The caller holds w.state.mu.
func (w *Worker) nameSources(connector string, s reportedStatus) reportedStatus {
	s.Trace = sourceStandIn.ReplaceAllStringFunc(s.Trace, w.nameSource)
	s.Warnings, s.Tables = w.withSources(s.Warnings), slices.Clone(s.Tables)
	for i := range s.Tables {
		s.Tables[i].Warnings = w.withSources(s.Tables[i].Warnings)
	}
	return w.withSourceWarnings(connector, s)
}

func (w *Worker) withSources(texts []string) (named []string) {
	for _, text := range texts {
		named = append(named, sourceStandIn.ReplaceAllStringFunc(text, w.nameSource))
	}
	return named
}

// sourceOf returns the connector that writes a topic, or "" unless there is exactly one.
func (w *Worker) sourceOf(topic string) string {
	sources := w.otherConnectors("", func(name string, config map[string]string) bool {
		return slices.Contains(w.state.topics[name], topic) && w.kind(config) == "source"
	})
	if len(sources) != 1 {
		return ""
	}
	return sources[0]
}

func (w *Worker) nameSource(standIn string) string {
	source := cmp.Or(w.sourceOf(strings.TrimPrefix(standIn, host.SourceOf(""))), standIn)
	_, quoted, _ := strings.Cut(diagnose.Command(source), " ")
	return quoted
}

// withSourceWarnings adds what the sources of a task's upserts do that the sink cannot see. The caller holds w.state.mu.
func (w *Worker) withSourceWarnings(connector string, s reportedStatus) reportedStatus {
	sink := w.state.connectors[connector]
	if sink == nil || !connect.Config(sink.config).Bool(upsertOption) {
		return s
	}
	for _, t := range s.Tables {
		source := w.sourceOf(t.Topic)
		if source == "" {
			continue
		}
		for _, text := range w.options.sourceWarnings(source, w.state.connectors[source].config, sink.config, t) {
			if len(s.Warnings) < keptWarnings && !slices.Contains(s.Warnings, text) {
				s.Warnings = append(s.Warnings, text)
			}
		}
	}
	return s
}

func (o *Options) sourceWarnings(name string, source, sink connect.Config, t host.TableStatus) (list []string) {
	const placeholder = "unavailable.value.placeholder"
	usual, repair := string(debezium.DefaultPlaceholder), diagnose.CommandFor("connector verify", name, "--repair")
	if cmp.Or(source[placeholder], usual) != cmp.Or(sink[placeholder], usual) {
		list = append(list, fmt.Sprintf("source %s has another %s, which overwrites large values; "+
			"give this sink the same, and have the source take a snapshot of its tables", name, placeholder))
	}
	sendsTruncations := source["skipped.operations"] != "" && !slices.Contains(source.List("skipped.operations"), "t")
	if sendsTruncations && (unwraps(source) || unwraps(sink)) {
		list = append(list, fmt.Sprintf("ExtractNewRecordState drops the truncations of source %s, so their rows stay; "+
			"remove that transformation, since the sink unwraps events itself", name))
	}
	if unwraps(source) && o.writesPlainJSON(source) {
		list = append(list, fmt.Sprintf("the rows of source %s have no schemas, so times and decimals lose their types, and old rows lack "+
			"the default of a new column without a warning; set value.converter=Avro and a new topic.prefix on the source, "+
			"and give this sink that converter and those topics", name))
	}
	if setting := o.settingForNulls(source); setting != "" && t.NullableDefault != "" {
		list = append(list, fmt.Sprintf("source %s writes the default for each NULL in the column %q of table %s; "+
			"set %s on the source, and then run %q", name, t.NullableDefault, t.Table, setting, repair))
	}
	return list
}

func unwraps(config connect.Config) bool {
	return slices.ContainsFunc(config.List("transforms"), func(alias string) bool {
		return strings.HasSuffix(config["transforms."+alias+".type"], "ExtractNewRecordState")
	})
}

// withConverter returns a source's config with the workers' converter, unless it has its own.
func (o *Options) withConverter(source, defaults connect.Config) connect.Config {
	config := maps.Clone(defaults)
	if source["value.converter"] == "" {
		maps.Copy(config, o.Defaults)
	}
	maps.Copy(config, source)
	return config
}

func (o *Options) writesPlainJSON(source connect.Config) bool {
	const schemas = "value.converter.schemas.enable"
	config := o.withConverter(source, connect.Config{schemas: "true"})
	return strings.HasSuffix(convert.Class(config["value.converter"]), ".JsonConverter") && !config.Bool(schemas)
}

// settingForNulls returns the setting with which a source's converter keeps a null that has a default, or "" if it has that.
func (o *Options) settingForNulls(source connect.Config) string {
	const ignore, replace = "value.converter.ignore.default.for.nullables", "value.converter.replace.null.with.default"
	config := o.withConverter(source, connect.Config{replace: "true"})
	class := convert.Class(config["value.converter"])
	hasReplace, hasIgnore := strings.Contains(class, ".Json"), !strings.HasSuffix(class, ".JsonConverter")
	switch {
	case hasReplace && !config.Bool(replace), hasIgnore && config.Bool(ignore):
		return ""
	case hasReplace:
		return replace + "=false"
	}
	return ignore + "=true"
}
