package worker

// A lookup waits for the rows that a source of change events has yet to write, and that source can run on another worker. So the source
// puts the time that it has reached into its status. It does that only while a lookup depends on it, since each time is a record.

import (
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// changeStreamOption is one that only MongoDB's source has.
const changeStreamOption = "change.stream.full.document"

// followsLog reports whether a connector calls host.Host.Reach.
func (o *Options) followsLog(config map[string]string) bool {
	p := o.plugin(config)
	return p != nil && (hasOption(p, debezium.ChunkSizeOption) || hasOption(p, changeStreamOption))
}

// changeSources returns them sorted by name. The caller holds s.mu.
func (s *state) changeSources() (all []host.ChangeSource) {
	for _, name := range slices.Sorted(maps.Keys(s.connectors)) {
		c, last := s.connectors[name], s.statuses[taskID{name, 0}.statusKey()]
		hasEnded := c.config["snapshot.mode"] == "initial_only" && last.Progress == ""
		if s.config.followsLog(c.config) && !hasEnded {
			all = append(all, host.ChangeSource{Name: name, State: s.haltOf(name, c), Topics: slices.Clone(s.topics[name]),
				Prefix: c.config["topic.prefix"], Reached: last.Reached})
		}
	}
	return all
}

// haltOf returns a connector's state as in host.StoredQuery. The caller holds s.mu.
func (s *state) haltOf(name string, c *connector) string {
	for i := range c.tasks {
		if s.statuses[taskID{name, i}.statusKey()].State == failed {
			return host.QueryFailed
		}
	}
	if c.target != started {
		return strings.ToLower(string(c.target))
	}
	return ""
}

// feedsLookup reports whether the records of a source reach the table of a lookup that waits for rows.
func (s *state) feedsLookup(source string) bool {
	queries := s.queries()
	s.mu.Lock()
	defer s.mu.Unlock()
	var tables []string
	for _, c := range s.connectors {
		tables = append(tables, connect.Config(c.config).List(wire.QueryAwaitedOption)...)
	}
	topics := host.TopicsBefore(queries, tables)
	feeds := func(c host.ChangeSource) bool { return c.Name == source && slices.ContainsFunc(topics, c.Writes) }
	return len(topics) > 0 && slices.ContainsFunc(s.changeSources(), feeds)
}

// reportReached implements host.Host.Reach.
func (w *Worker) reportReached(id taskID, ms int64) (isAwaited bool) {
	if !w.state.feedsLookup(id.Connector) {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if last := w.reported[id.statusKey()]; last.State == running && ms > last.Reached {
		last.Reached = ms
		w.writeStatus(id.statusKey(), last)
	}
	return true
}
