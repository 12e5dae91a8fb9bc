package jdbc

// Records of different topics arrive in any order. If a row moves from one topic to another, as it does between the partitions of
// a PostgreSQL table, its deletion can arrive after its insertion. The sink cannot tell that deletion from a later one.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// routeInterval is how often the sink looks for new topics.
const routeInterval = time.Minute

// sharedTables finds the tables that receive several topics.
type sharedTables struct {
	topics map[string]string // by table: the first topic that is known to go there
	looked time.Time
}

// warnOfSharedTables warns if the sink applies deletions, and writes several topics to one table.
func (s *sink) warnOfSharedTables(records []*connect.Record) {
	if !s.deletes {
		return
	}
	if s.host.Routes != nil && time.Since(s.shared.looked) > routeInterval { // other tasks may have the other topics
		s.shared.looked = time.Now()
		routes := s.host.Routes()
		for _, topic := range slices.Sorted(maps.Keys(routes)) {
			s.noteTopic(topic, s.tableOf(&connect.Record{Topic: routes[topic]}))
		}
	}
	for i, r := range records { // a transformation can also route by a record's content
		if i == 0 || r.Origin != records[i-1].Origin || r.Topic != records[i-1].Topic {
			s.noteTopic(cmp.Or(r.Origin, r.Topic), s.tableOf(r))
		}
	}
}

func (s *sink) noteTopic(topic, table string) {
	switch first := s.shared.topics[table]; first {
	case "":
		s.shared.topics[table] = topic
	case topic:
	default:
		s.host.Warn(fmt.Sprintf("the table %s gets deletions from several topics, in any order, so a row that moves between them "+
			"can vanish; for a partitioned table, set publish.via.partition.root=true on the source, and message.key.columns if "+
			"only the partitions have a primary key; if no row moves, use one sink for each topic", table))
	}
}
