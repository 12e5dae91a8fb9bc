package worker

import (
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// writesTables reports whether a connector is a JDBC sink.
func (o *Options) writesTables(config map[string]string) bool {
	p := o.plugin(config)
	return p != nil && p.Sink != nil && hasOption(p, "pk.mode")
}

// otherConnectors returns the names of the connectors that meet a condition, except for one. The caller holds s.mu.
func (s *state) otherConnectors(except string, meets func(name string, config map[string]string) bool) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(s.connectors)) {
		if config := s.connectors[name].config; config != nil && name != except && meets(name, config) {
			names = append(names, name)
		}
	}
	return names
}

// keepsCopy reports whether a connector is a sink that keeps one row for each key of change events in a database. Without
// insert.mode, a table that lacks the key is an exception, which only the sink can see.
func (o *Options) keepsCopy(config map[string]string) bool {
	if !o.writesTables(config) {
		return false
	}
	hasOwnKeys := slices.Contains([]string{"", "record_key", "record_value"}, strings.ToLower(config["pk.mode"]))
	return hasOwnKeys && !strings.EqualFold(config["insert.mode"], "insert")
}

// readsTopic reports whether a sink is configured to read a topic.
func readsTopic(config connect.Config, topic string) bool {
	if pattern := config["topics.regex"]; pattern != "" {
		matches, _ := regexp.MatchString("^(?:"+pattern+")$", topic) // a sink with an invalid pattern does not run
		return matches
	}
	return slices.Contains(config.List("topics"), topic)
}

// copySinks returns the sinks that keep a copy of a source's table, sorted by name. The caller holds s.mu.
func (s *state) copySinks(source, table string) []string {
	return s.sinksOf(source, table, s.config.keepsCopy)
}

// sinksOf returns the sinks of a kind that read the topic of a source's table. Only the task knows what transformations
// make of a topic's name. Until it has stored that, the table's topic is the usual one, unless the source has written to one
// that ends with the table's own name instead. The caller holds s.mu.
func (s *state) sinksOf(source, table string, isOfKind func(config map[string]string) bool) []string {
	if s.connectors[source] == nil {
		return nil
	}
	config := s.connectors[source].config
	topic := debezium.TopicOf(config, table)
	known, isKnown := debezium.StoredInOther[tableTopic](topicsLedger, config, s.positionsOf(source), table)
	if isKnown && config["transforms"] != "" {
		topic = known.Name
	} else if used := s.topics[source]; !slices.Contains(used, topic) {
		name := topic[strings.LastIndexByte(topic, '.')+1:]
		isRouted := func(other string) bool { return other == name || strings.HasSuffix(other, "."+name) }
		if at := slices.IndexFunc(used, isRouted); at >= 0 {
			topic = used[at]
		}
	}
	return s.otherConnectors(source, func(_ string, config map[string]string) bool {
		return isOfKind(config) && readsTopic(config, topic)
	})
}

// databasesOf returns the databases that the sources of a topic capture, as HOST:PORT/DATABASE. MySQL's sources name no database.
// The caller holds s.mu.
func (s *state) databasesOf(topic string) (addresses []string) {
	capturesTopic := func(name string, config map[string]string) bool {
		writesTopic := slices.Contains(s.topics[name], topic) || strings.HasPrefix(topic, config["topic.prefix"]+".")
		return writesTopic && config["database.hostname"] != ""
	}
	for _, name := range s.otherConnectors("", capturesTopic) {
		config := s.connectors[name].config
		addresses = append(addresses, net.JoinHostPort(config["database.hostname"], config["database.port"])+"/"+config["database.dbname"])
	}
	return addresses
}
