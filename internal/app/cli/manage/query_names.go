package manage

import (
	"context"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// queryNames maps the group of each continuous query to its name, which tables show instead. The group of a query that the nodes do
// not report keeps its own name: a new query can have the name of a dropped one.
type queryNames map[string]queryName

type queryName struct {
	name      string
	isServing bool // false for the group of a rebuild, and for that of a former version
}

// kind tells the groups of one query apart.
func (n queryName) kind() string {
	if n.isServing {
		return queryType
	}
	return queryType + " rebuild"
}

func isOfQuery(name string) bool {
	application, _ := wire.QueryApplicationOf(name)
	return application != ""
}

func namesOfQueries(connectors []diagnose.Connector) queryNames {
	names := queryNames{}
	for _, c := range connectors {
		if c.Query == nil {
			continue
		}
		for _, application := range c.Query.Applications() {
			names[application] = queryName{c.Name, application == c.Query.Application}
		}
	}
	return names
}

func fetchQueryNames(s *command.Session) queryNames {
	ctx, cancel := context.WithTimeout(s.Ctx, s.Flags.Timeout)
	defer cancel()
	connectors, _ := s.Admin.Groups.Connectors(ctx) // without them, the tables show the groups
	return namesOfQueries(connectors)
}

// queryNamesFor asks the cluster only if an item belongs to a query.
func queryNamesFor[T any](s *command.Session, items []T, name func(T) string) queryNames {
	if !slices.ContainsFunc(items, func(item T) bool { return isOfQuery(name(item)) }) {
		return nil
	}
	return fetchQueryNames(s)
}

// label returns "NAME (query)" for the group of a query, and adds the rest of the name for an internal topic. Other names stay.
func (q queryNames) label(name string) string {
	application, _ := wire.QueryApplicationOf(name)
	query, isKnown := q[application]
	if !isKnown {
		return name
	}
	return query.name + " (" + query.kind() + ")" + strings.Replace(strings.TrimPrefix(name, application), "-", " ", 1)
}

// groupAndType returns the cells of a group in a list.
func (q queryNames) groupAndType(group, groupType string) (string, string) {
	if query, isKnown := q[group]; isKnown {
		return query.name, query.kind()
	}
	return group, groupType
}

// groupOf returns the serving group of a query, or "".
func (q queryNames) groupOf(query string) string {
	for group, name := range q { // any order: the names are unique
		if name == (queryName{query, true}) {
			return group
		}
	}
	return ""
}
