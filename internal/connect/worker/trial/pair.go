package trial

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transform"
)

// Installed is what a trial needs to know of the worker.
type Installed struct {
	Defaults map[string]string                              // for the options of all connectors
	Plugin   func(config map[string]string) *connect.Plugin // nil if the class is not installed
	Options  func(*connect.Plugin) []connect.Option         // with the common ones; the plugin can be nil
}

// Pair keeps the verdicts on the tables of a source and a sink. It is not safe for concurrent use.
type Pair struct {
	installed Installed
	configs   configPair // that of a foreign source is nil
	chains    [2]transform.Chain
	verdicts  map[string]verdict // tables share one if the pipelines treat them alike
}

// NewPair takes two stored configurations. That of the source is nil if it is no connector of this group.
func NewPair(installed Installed, source, sink connect.Config) *Pair {
	s := &Pair{installed: installed, configs: configPair{source, sink}, verdicts: map[string]verdict{}}
	for i, config := range s.configs {
		if chain, err := transform.New(config); err == nil { // the trial meets the error again
			s.chains[i] = chain
		}
	}
	return s
}

// IsOf reports whether the pair has these configurations.
func (s *Pair) IsOf(source, sink connect.Config) bool {
	return maps.Equal(s.configs[sourceSide], source) && maps.Equal(s.configs[sinkSide], sink)
}

// Judge returns the notes on a table. If the table has flaws, the warning names the source, the flaws and the remedies.
func (s *Pair) Judge(source string, t host.TableStatus) (notes []string, warning string) {
	v := s.verdictOn(t)
	if len(v.flaws) > 0 {
		warning = v.explain(source, s.configs[sinkSide])
	}
	return v.notesOn(t), warning
}

func (s *Pair) verdictOn(t host.TableStatus) verdict {
	source, sink := s.configs[sourceSide], s.configs[sinkSide]
	tried := &trial{installed: s.installed, topics: [2]string{t.Topic, t.Topic}, isForeign: source == nil}
	tried.accepted = sink.List(host.AcceptOption.Name)
	if routesTables(source) && t.Source.Table != "" {
		tried.topics[sourceSide] = debezium.TopicOf(source, t.Source.Table)
	}
	readsEvents := t.Source.HasEvents || t.Source.Table != "" && slices.ContainsFunc(transform.Steps(sink), transform.Step.Unwraps)
	ofSource := s.chains[sourceSide]
	kind := fmt.Sprint(readsEvents,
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

func (s *Pair) try(t *trial, readsEvents bool) (v verdict) {
	plugin := s.installed.Plugin(s.configs[sourceSide])
	switch {
	case t.isForeign:
		if readsEvents {
			t.sampler, t.isSQL = debezium.Sample, true
			v = t.verdict(withSoundSource(s.configs[sinkSide]))
		}
		v.unchecked = "its source, which is not a connector of this cluster"
	case plugin != nil && slices.ContainsFunc(plugin.Options, isTombstoneOption):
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

func isTombstoneOption(o connect.Option) bool { return o.Name == "tombstones.on.delete" }

// withSoundSource pairs a sink with a source that loses nothing, so that a trial finds only the sink's flaws.
func withSoundSource(sink connect.Config) configPair {
	source := connect.Config{
		"tombstones.on.delete": "true", "skipped.operations": "t", "key.converter": "JsonConverter",
		"value.converter.connect.meta.data": "true", "value.converter.schemas.enable": "true",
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
func (v verdict) explain(source string, sink connect.Config) string {
	var texts []string
	accepted := sink.List(host.AcceptOption.Name)
	for _, f := range v.flaws {
		texts, accepted = append(texts, f.text), append(accepted, f.name)
	}
	return fmt.Sprintf("%s: %s; %s; if that is intended, set %s=%s",
		strings.TrimSpace("the source "+source), strings.Join(texts, ", and "), v.cure.remedy(source),
		host.AcceptOption.Name, strings.Join(slices.Compact(accepted), ","))
}
