package console

// A continuous query has a group and internal topics, whose names contain a random id. Pages show the query's name instead, and ask
// with the parameter fold for lists without them.

import (
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// QueryName ties a continuous query to its consumer group.
type QueryName struct {
	Name  string `json:"name"`
	Group string `json:"group"` // the names of its internal topics begin with this and a dash
	// Others has the group of a rebuild, and those of former versions that are not deleted yet.
	Others []string `json:"others,omitempty"`
}

// isOfQuery reports whether a group or a topic belongs to a query.
func isOfQuery(name string) bool {
	application, _ := wire.QueryApplicationOf(name)
	return application != ""
}

func isAboutPartOfQuery(e *diagnose.Event) bool {
	return (e.Subject.Kind == "group" || e.Subject.Kind == "topic") && isOfQuery(e.Subject.Name)
}

func (s *Cluster) addQueries(v *monitor.View, problems []diagnose.Problem) {
	s.Queries = []QueryName{}
	isQuery := map[string]bool{}
	for i := range v.Connectors {
		if c := &v.Connectors[i]; c.Query != nil {
			s.Queries, isQuery[c.Name] = append(s.Queries, QueryName{c.Name, c.Query.Application, c.Query.Others}), true
		}
	}
	for _, p := range problems {
		s.QueriesFailed += count(p.Kind == "connector_failed" && isQuery[p.Subject.Name])
	}
	for i := range v.Topics {
		if t := &v.Topics[i]; isOfQuery(t.Name) {
			s.QueryTopics, s.QueryPartitions = s.QueryTopics+1, s.QueryPartitions+len(t.Partitions)
		}
	}
}

// eachFoldedName is like eachName, but a query is one entry, of its own kind.
func eachFoldedName(v *monitor.View, visit nameVisitor) {
	states := map[string]string{}
	for i := range v.Connectors {
		if c := &v.Connectors[i]; c.Query != nil {
			states[c.Name] = strings.ToLower(c.State)
		}
	}
	eachName(v, func(kind, path, name string, internal bool, detail func() string) {
		state, isQuery := states[name]
		switch {
		case kind == "connector" && isQuery:
			visit("query", "/queries/", name, false, func() string { return state })
		case kind == "connector" || !isOfQuery(name):
			visit(kind, path, name, internal, detail)
		}
	})
}
