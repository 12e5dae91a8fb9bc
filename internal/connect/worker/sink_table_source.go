package worker

import (
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
)

var sourceStandIn = regexp.MustCompile(host.SourceOf(`[\w.-]+`))

// nameSources completes the remedies in a task's status; see host.SourceOf. The caller holds w.state.mu.
func (w *Worker) nameSources(s reportedStatus) reportedStatus {
	s.Trace = sourceStandIn.ReplaceAllStringFunc(s.Trace, w.nameSource)
	s.Warnings, s.Tables = w.withSources(s.Warnings), slices.Clone(s.Tables)
	for i := range s.Tables {
		s.Tables[i].Warnings = w.withSources(s.Tables[i].Warnings)
	}
	return s
}

func (w *Worker) withSources(texts []string) (named []string) {
	for _, text := range texts {
		named = append(named, sourceStandIn.ReplaceAllStringFunc(text, w.nameSource))
	}
	return named
}

func (w *Worker) nameSource(standIn string) string {
	topic := strings.TrimPrefix(standIn, host.SourceOf(""))
	sources := w.otherConnectors("", func(name string, config map[string]string) bool {
		return slices.Contains(w.state.topics[name], topic) && w.kind(config) == "source"
	})
	if len(sources) != 1 {
		return standIn
	}
	_, quoted, _ := strings.Cut(diagnose.Command(sources[0]), " ")
	return quoted
}
