package worker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker/trial"
)

// feeds is what a database's source has stored about its tables, and a sample row cannot show.
type feeds struct {
	source string
	config connect.Config
	filter *debezium.Filter
	topics *debezium.Ledger[tableTopic]
	tables map[string]string // by topic
}

// positionsOf is like task.position. The caller holds s.mu while it uses the result.
func (s *state) positionsOf(connector string) func(map[string]any) map[string]any {
	return func(source map[string]any) map[string]any {
		return s.positions[connector][canonical(source)].position
	}
}

// feedsOf reads a source's ledger. The caller holds s.mu.
func (s *state) feedsOf(source string, filter *debezium.Filter) *feeds {
	config := s.sourceConfig(source)
	f := &feeds{source: source, config: config, filter: filter, tables: map[string]string{}}
	f.topics = debezium.OpenOtherLedger[tableTopic](topicsLedger, f.config, s.positionsOf(source))
	for _, table := range f.topics.Tables() {
		known, _ := f.topics.Get(table)
		f.tables[known.Name] = table
	}
	return f
}

// filterOf returns nil if a source's filter is invalid.
func filterOf(source connect.Config) *debezium.Filter {
	container := "database"
	if source["schema.include.list"]+source["schema.exclude.list"] != "" {
		container = "schema"
	}
	filter, _ := debezium.NewFilter(source, container) // the source reports the error
	return filter
}

// judge returns the notes on a sink's table, and a warning in the form of trial.Pair.Judge, or "".
func (f *feeds) judge(sink connect.Config, t host.TableStatus) (notes []string, warning string) {
	table := cmp.Or(f.tables[t.Topic], t.Source.Table, strings.TrimPrefix(t.Topic, f.config["topic.prefix"]+"."))
	known, isKnown := f.topics.Get(table)
	if !isKnown || f.filter == nil {
		return nil, ""
	}
	container, name, _ := strings.Cut(table, ".")
	if len(known.Containers) > 0 { // a name has a dot
		container = known.Containers[0]
		name = strings.TrimPrefix(table, container+".")
	}
	accepted := sink.List(host.AcceptOption.Name)
	frozen := "it gets no more changes from the source " + f.source
	switch {
	case known.Name != t.Topic:
		return []string{fmt.Sprintf("%s, which now writes %s to the topic %s", frozen, table, known.Name)}, ""
	case !f.filter.Table(container, name):
		return []string{fmt.Sprintf("%s, whose include or exclude lists leave out %s", frozen, table)}, ""
	case !f.filter.HasCustomKey(table), known.CustomKey == uniqueKey, slices.Contains(accepted, trial.MergedKeys):
		return nil, ""
	case known.CustomKey != looseKey:
		return []string{"message.key.columns chooses its key; unless that is unique, rows replace each other"}, ""
	}
	return nil, fmt.Sprintf("the source %s: its key is not known to be unique, so %s; in message.key.columns, name the primary key "+
		"or a unique index on NOT NULL columns, with a new topic.prefix, and then give the sink the new topics; "+
		"if that is intended, set %s=%s",
		f.source, trial.MergedKeysText, host.AcceptOption.Name, strings.Join(append(accepted, trial.MergedKeys), ","))
}
