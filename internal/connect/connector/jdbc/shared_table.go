package jdbc

// Records of different topics arrive in any order. If a row moves from one topic to another, as it does between the partitions of
// a PostgreSQL table, its deletion can arrive after its insertion. The sink cannot tell that deletion from a later one. So topics
// share a table only if the user says so, and deletions reach it only if the user says that too.

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// routeInterval is how often the sink looks for new topics, which other tasks may read.
const routeInterval = time.Minute

const movedRowsRemedy = "for a partitioned table, set publish.via.partition.root=true on the source, and message.key.columns if " +
	"only the partitions have a primary key"

// routes holds the topics of all tasks.
type routes struct {
	topics  map[string]string   // as for host.Host.Routes
	origins map[string][]string // by sink.tableID: the topics that go there
	looked  time.Time
}

// refreshRoutes makes the sink choose its policies again if the connector has new topics.
func (s *sink) refreshRoutes() {
	if s.host.Routes == nil || time.Since(s.routes.looked) < routeInterval {
		return
	}
	s.routes.looked = time.Now()
	topics := s.host.Routes()
	if maps.Equal(topics, s.routes.topics) {
		return
	}
	s.routes.topics = topics
	for origin, topic := range topics {
		s.noteRoute(origin, s.tableName(origin, topic, true, false))
	}
	clear(s.policies)
}

// noteRoute returns all topics that are known to go to a table, sorted by name.
func (s *sink) noteRoute(origin, table string) []string {
	id := s.tableID(table)
	if i, isKnown := slices.BinarySearch(s.routes.origins[id], origin); !isKnown {
		s.routes.origins[id] = slices.Insert(s.routes.origins[id], i, origin)
	}
	return s.routes.origins[id]
}

// tableID returns the same text for all spellings of a table's name. Only SQLite ignores their case on all systems.
func (s *sink) tableID(table string) string {
	if s.db.name() == sqliteName {
		return strings.ToLower(table)
	}
	return table
}

// checkSharing restricts a policy whose table also gets other topics.
func (s *sink) checkSharing(class recordClass, p *policy) error {
	if _, isKnown := s.routes.topics[class.origin]; !isKnown {
		s.routes.looked = time.Time{}
		s.refreshRoutes()
	}
	origins := s.noteRoute(class.origin, p.table) // a transformation can also route by a record's content
	switch {
	case len(origins) == 1:
	case s.isNamedByDefault(class):
		return fmt.Errorf("the topics %s and %s would share the table %s; use one sink for each, and name its table with table.name.format",
			origins[0], origins[1], p.table)
	case s.config.Bool("delete.enabled"):
		s.host.Warn(fmt.Sprintf("the table %s gets deletions from several topics, in any order, so a row that moves between them "+
			"can vanish; %s; if no row moves, use one sink for each topic", p.table, movedRowsRemedy))
	case p.deletes:
		p.deletes = false
		p.noDeletion = fmt.Errorf("the table %s gets several topics, in any order, so this deletion could remove a row that has moved "+
			"to another topic; %s; if no row moves, set delete.enabled=true", p.table, movedRowsRemedy)
	}
	return nil
}
