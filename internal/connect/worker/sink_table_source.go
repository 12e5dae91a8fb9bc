package worker

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker/tablesink"
	"github.com/gregorhq/gregor/internal/connect/worker/trial"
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
		return trial.ShellWords(sources[0])
	}
	return trial.ShellWords(standIn)
}

// foreignSource stands for a topic's writer that is no connector of this group.
const foreignSource = ""

// withSourceWarnings adds what the sources of a task's upserts do that the sink cannot see. The caller holds s.mu.
func (s *state) withSourceWarnings(connector string, task reportedStatus) reportedStatus {
	sink := s.connectors[connector]
	if sink == nil || len(task.Tables) == 0 || !mayUpsert(sink.config) {
		return task
	}
	maps.DeleteFunc(sink.trials, func(name string, _ *sourceTrials) bool {
		return name != foreignSource && s.connectors[name] == nil
	})
	fed := map[string]*feeds{}      // by source
	flawed := map[string][]string{} // the tables, by what their warning says
	for i, t := range task.Tables {
		hasUpserts := t.Source.HasEvents || connect.Config(sink.config).Bool(tablesink.UpsertOption)
		if t.Location == "" || t.Source.IsMisread || !hasUpserts {
			continue
		}
		sources := s.sourcesOf(t.Topic)
		if len(sources) == 0 {
			sources = []string{foreignSource}
		}
		for _, source := range sources {
			trials := s.trialsOf(sink, source)
			if fed[source] == nil {
				fed[source] = s.feedsOf(source, trials.filter)
			}
			notes, warning := fed[source].judge(sink.config, t)
			if warning != "" {
				flawed[warning] = append(flawed[warning], t.Table)
			}
			tried, text := trials.Judge(source, t)
			task.Tables[i].Notes = slices.Concat(task.Tables[i].Notes, notes, tried)
			if text != "" {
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
	*trial.Pair
	filter *debezium.Filter // of the source; can be nil
}

func (s *state) trialsOf(sink *connector, source string) *sourceTrials {
	if sink.trials == nil {
		sink.trials = map[string]*sourceTrials{}
	}
	config := s.sourceConfig(source)
	if known := sink.trials[source]; known == nil || !known.IsOf(config, sink.config) {
		sink.trials[source] = &sourceTrials{trial.NewPair(s.config.installed(), config, sink.config), filterOf(config)}
	}
	return sink.trials[source]
}

func (o *Options) installed() trial.Installed {
	return trial.Installed{Defaults: o.Defaults, Plugin: o.plugin, Options: options}
}

// sourceConfig returns nil for foreignSource.
func (s *state) sourceConfig(source string) connect.Config {
	if source == foreignSource {
		return nil
	}
	return s.connectors[source].config
}
