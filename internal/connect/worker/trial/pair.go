package worker

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transform"
	"github.com/gregorhq/gregor/internal/connect/worker/tablesink"
)

var sourceStandIn = regexp.MustCompile(host.SourceOf(`[\w.-]+`))

// nameSources completes the remedies in a task's status; see host.SourceOf. The caller holds s.mu.
func (s *state) nameSources(connector string, task reportedStatus) reportedStatus {
	task.Trace = sourceStandIn.ReplaceAllStringFunc(task.Trace, s.nameSource)
	task.Critical = s.withSources(task.Critical)
	task.Warnings, task.Tables = s.withSources(task.Warnings), slices.Clone(task.Tables)
	for i := range task.Tables {
		task.Tables[i].Warnings = s.withSources(task.Tables[i].Warnings)
	}
	return s.withSourceWarnings(connector, task)
}

func (s *state) withSources(texts []string) (named []string) {
	for _, text := range texts {
		named = append(named, sourceStandIn.ReplaceAllStringFunc(text, s.nameSource))
	}
	return named
}

// sourcesOf returns the connectors that write a topic.
func (s *state) sourcesOf(topic string) []string {
	return s.otherConnectors("", func(name string, config map[string]string) bool {
		return slices.Contains(s.topics[name], topic) && s.config.kind(config).name() == "source"
	})
}

func (s *state) nameSource(standIn string) string {
	if sources := s.sourcesOf(strings.TrimPrefix(standIn, host.SourceOf(""))); len(sources) == 1 {
		return shellWords(sources[0])
	}
	return shellWords(standIn)
}

func shellWords(words ...string) string {
	_, quoted, _ := strings.Cut(diagnose.Command(words...), " ")
	return quoted
}

// foreignSource stands for a topic's writer that is no connector of this group.
const foreignSource = ""

// withSourceWarnings adds what the sources of a task's upserts do that the sink cannot see. The caller holds s.mu.
func (s *state) withSourceWarnings(connector string, task reportedStatus) reportedStatus {
	sink := s.connectors[connector]
	if sink == nil || !connect.Config(sink.config).Bool(tablesink.UpsertOption) {
		return task
	}
	maps.DeleteFunc(sink.trials, func(name string, _ *sourceTrials) bool {
		return name != foreignSource && s.connectors[name] == nil
	})
	fed := map[string]*feeds{}      // by source
	flawed := map[string][]string{} // the tables, by what their warning says
	for i, t := range task.Tables {
		if t.Location == "" || t.Source.IsMisread {
			continue
		}
		sources := s.sourcesOf(t.Topic)
		if len(sources) == 0 {
			sources = []string{foreignSource}
		}
		for _, source := range sources {
			trials := s.trialsOf(sink, source)
			if fed[source] == nil {
				fed[source] = s.feedsOf(source, trials)
			}
			notes, warning := fed[source].judge(sink.config, t)
			if warning != "" {
				flawed[warning] = append(flawed[warning], t.Table)
			}
			v := trials.verdictOn(t)
			task.Tables[i].Notes = slices.Concat(task.Tables[i].Notes, notes, v.notesOn(t))
			if len(v.flaws) > 0 {
				text := v.explain(source, sink.config, t)
				flawed[text] = append(flawed[text], t.Table)
			}
		}
	}
	for _, text := range slices.Sorted(maps.Keys(flawed)) {
		tables := flawed[text]
		subject := "the table " + tables[0] + " does"
		if len(tables) > 1 {
			subject = fmt.Sprintf("the table %s and %d more do", tables[0], len(tables)-1)
		}
		if len(task.Warnings) < keptWarnings {
			task.Warnings = append(task.Warnings, subject+" not follow "+text)
		}
	}
	return task
}

// sourceTrials keeps the verdicts on the tables of a source and a sink, until either configuration changes.
type sourceTrials struct {
	options  *Options
	configs  configPair       // that of a foreign source is nil
	filter   *debezium.Filter // of the source; can be nil
	chains   [2]transform.Chain
	verdicts map[string]verdict // tables share one if the pipelines treat them alike
}

func (s *state) trialsOf(sink *connector, source string) *sourceTrials {
	configs := configPair{sinkSide: sink.config}
	if source != foreignSource {
		configs[sourceSide] = s.connectors[source].config
	}
	if sink.trials == nil {
		sink.trials = map[string]*sourceTrials{}
	}
	if known := sink.trials[source]; known == nil || !slices.EqualFunc(known.configs[:], configs[:], maps.Equal) {
		sink.trials[source] = s.config.newSourceTrials(configs)
	}
	return sink.trials[source]
}

func (o *Options) newSourceTrials(configs configPair) *sourceTrials {
	s := &sourceTrials{options: o, configs: configs, filter: filterOf(configs[sourceSide]), verdicts: map[string]verdict{}}
	for i, config := range configs {
		if chain, err := transform.New(config); err == nil { // the trial meets the error again
			s.chains[i] = chain
		}
	}
	return s
}

func (s *sourceTrials) verdictOn(t host.TableStatus) verdict {
	source, sink := s.configs[sourceSide], s.configs[sinkSide]
	tried := &trial{options: s.options, topics: [2]string{t.Topic, t.Topic}, isForeign: source == nil}
	tried.hasDefaults, tried.accepted = t.NullableDefault != "", sink.List(host.AcceptOption.Name)
	if routesTables(source) && t.Source.Table != "" {
		tried.topics[sourceSide] = debezium.TopicOf(source, t.Source.Table)
	}
	readsEvents := t.Source.HasEvents || t.Source.Table != "" && slices.ContainsFunc(transform.Steps(sink), transform.Step.Unwraps)
	ofSource := s.chains[sourceSide]
	kind := fmt.Sprint(tried.hasDefaults, readsEvents,
		ofSource.Matches(tried.topics[sourceSide]), ofSource.Matches(t.Topic), s.chains[sinkSide].Matches(t.Topic))
	v, isKnown := s.verdicts[kind]
	if !isKnown {
		v = s.try(tried, readsEvents)
		s.verdicts[kind] = v
	}
	return v
}

// routesTables reports whether a source's topics can have other names than its prefix gives them.
func routesTables(source connect.Config) bool {
	isRouter := func(s transform.Step) bool { return strings.HasSuffix(s.Name, "Router") }
	return source["topic.table.map"] != "" || slices.ContainsFunc(transform.Steps(source), isRouter)
}

func (s *sourceTrials) try(t *trial, readsEvents bool) (v verdict) {
	plugin := s.options.plugin(s.configs[sourceSide])
	switch {
	case t.isForeign:
		if readsEvents {
			t.sampler, t.isSQL = debezium.Sample, true
			v = t.verdict(withSoundSource(s.configs[sinkSide]))
		}
		v.unchecked = "its source, which is not a connector of this cluster"
	case plugin != nil && hasOption(plugin, "tombstones.on.delete"):
		t.sampler, t.isSQL = debezium.Sample, true
		v = t.verdict(s.configs)
	case plugin != nil && host.Samplers[plugin.Class] != nil:
		t.sampler = host.Samplers[plugin.Class]
		v = t.verdict(s.configs)
	default:
		v.unchecked = "this kind of source"
	}
	return v
}

// withSoundSource pairs a sink with a source that loses nothing, so that a trial finds only the sink's flaws.
func withSoundSource(sink connect.Config) configPair {
	source := connect.Config{
		"tombstones.on.delete": "true", "skipped.operations": "t", "key.converter": "JsonConverter",
		"value.converter.connect.meta.data": "true", "value.converter.schemas.enable": "true",
		"value.converter.replace.null.with.default": "false", "value.converter.ignore.default.for.nullables": "true",
	}
	if class := sink["value.converter"]; class != "" {
		source["value.converter"] = class
	}
	sink = maps.Clone(sink)
	delete(sink, "key.converter")
	return configPair{source, sink}
}

// verdict is the result of a trial.
type verdict struct {
	flaws     []flaw
	cure      *cure
	notes     []string
	unchecked string // what may drop deletions unnoticed
}

func (t *trial) verdict(configs configPair) (v verdict) {
	err := host.Guard(func() error {
		p, err := t.run(configs)
		if err != nil {
			return err
		}
		v.flaws, v.unchecked = p.flaws, p.sample.Unchecked
		if len(p.flaws) > 0 {
			v.cure = p.findCure(configs)
		}
		if p.choosesKeys {
			v.notes = append(v.notes, "a transformation chooses its key; unless that is unique, rows replace each other")
		}
		if p.hidesDefaults {
			v.notes = append(v.notes, "its records do not show defaults, so take a snapshot after you add a column that has one")
		}
		return nil
	})
	if err != nil {
		v.unchecked = "the transformations and converters, which do not take a sample row"
	}
	return v
}

func (v verdict) notesOn(t host.TableStatus) []string {
	if v.unchecked == "" || t.Source.HasDeletions {
		return v.notes
	}
	return append(slices.Clip(v.notes), "no deletion has arrived yet, and Gregor cannot check whether deletions pass "+v.unchecked)
}

// explain names the source, the flaws and the remedies.
func (v verdict) explain(source string, sink connect.Config, t host.TableStatus) string {
	var texts []string
	accepted := sink.List(host.AcceptOption.Name)
	for _, f := range v.flaws {
		if f == fillsNulls && t.NullableDefault != "" {
			f.text = fmt.Sprintf("each NULL in the column %q becomes its default", t.NullableDefault)
		}
		texts, accepted = append(texts, f.text), append(accepted, f.name)
	}
	return fmt.Sprintf("%s: %s; %s; if that is intended, set %s=%s",
		strings.TrimSpace("the source "+source), strings.Join(texts, ", and "), v.cure.remedy(source),
		host.AcceptOption.Name, strings.Join(slices.Compact(accepted), ","))
}
