package jdbc

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// tableTypes are the values of table.types.
var tableTypes = []string{"TABLE", "PARTITIONED TABLE", "VIEW", "MATERIALIZED VIEW", "FOREIGN TABLE"}

// selection decides which tables a source reads.
type selection struct {
	catalog, schema  string
	only, not, types []string
	include, exclude []*regexp.Regexp
}

func newSelection(config connect.Config) (s *selection, err error) {
	s = &selection{catalog: strings.TrimSpace(config["catalog.pattern"]), schema: config["schema.pattern"], only: config.List("table.whitelist"), not: config.List("table.blacklist")}
	for _, name := range config.List("table.types") {
		s.types = append(s.types, strings.ToUpper(name))
	}
	if len(s.types) == 0 || slices.Contains(s.types, "TABLE") {
		s.types = append(s.types, "TABLE", "PARTITIONED TABLE")
	}
	if s.include, err = compile(config["table.include.list"]); err != nil {
		return nil, fmt.Errorf("table.include.list: %w", err)
	}
	if s.exclude, err = compile(config["table.exclude.list"]); err != nil {
		return nil, fmt.Errorf("table.exclude.list: %w", err)
	}
	return s, nil
}

// compile compiles a list of regular expressions, each of which must match a whole name.
func compile(list string) (all []*regexp.Regexp, err error) {
	for _, expression := range (connect.Config{"": list}).List("") {
		compiled, err := regexp.Compile("^(?:" + expression + ")$")
		if err != nil {
			return nil, err
		}
		all = append(all, compiled)
	}
	return all, nil
}

func checkExpressions(list string) error { _, err := compile(list); return err }

// tables returns the selected tables. It warns about each part of the selection that yields no table.
func (s *selection) tables(ctx context.Context, db *database) ([]listed, error) {
	schema := s.schema
	if schema == "" && db.name() == mysqlName { // Java's drivers call its databases catalogs
		if schema = s.catalog; strings.Contains(schema, "%") {
			db.warn("ignoring catalog.pattern, because it has a wildcard; create a connector for each database")
			schema = ""
		}
	}
	found, err := db.tablesOf(ctx, schema)
	if err != nil {
		return nil, err
	}
	for _, name := range s.only {
		if schema := parseTable(name).schema(); schema != "" && !slices.ContainsFunc(found, func(t listed) bool { return t.is(name) }) {
			others, err := db.tablesOf(ctx, schema)
			if err != nil {
				return nil, err
			}
			found = append(found, others...)
		}
	}
	var selected []listed
	for _, t := range found {
		named := slices.ContainsFunc(s.only, t.is)
		switch {
		case len(s.only) > 0 && !named, slices.ContainsFunc(s.not, t.is):
		case t.name() == host.OffsetsTable && !named:
		case len(s.include) > 0 && !slices.ContainsFunc(s.include, t.matches), slices.ContainsFunc(s.exclude, t.matches):
		case slices.Contains(s.types, t.tableType), named && t.tableType == "TABLE":
			selected = append(selected, t)
		case named:
			db.warn("not reading a table in table.whitelist; add its type to table.types", "table", t.String(), "type", t.tableType)
		}
	}
	s.warnOfUnused(db, found)
	return selected, nil
}

func (s *selection) warnOfUnused(db *database, found []listed) {
	for _, name := range s.only {
		if !slices.ContainsFunc(found, func(t listed) bool { return t.is(name) }) {
			db.warn("a table in table.whitelist does not exist, or the user cannot read it", "table", name)
		}
	}
	for _, expression := range s.include {
		if !slices.ContainsFunc(found, func(t listed) bool { return t.matches(expression) }) {
			db.warn("an expression in table.include.list matches no table; set schema.pattern to read another schema", "expression", expression.String())
		}
	}
	for _, name := range s.types {
		if !slices.Contains(tableTypes, name) {
			db.warn("ignoring an unknown type in table.types", "type", name)
		}
	}
}

// is reports whether name refers to the table. The name may omit the schema and the database.
func (t table) is(name string) bool {
	if !strings.HasSuffix(name, t.name()) {
		return false
	}
	parts := parseTable(name)
	return len(parts) <= len(t) && slices.Equal(t[len(t)-len(parts):], parts)
}

// matches reports whether an expression matches the table's name, with or without the schema and the database.
func (t table) matches(expression *regexp.Regexp) bool {
	for i := range t {
		if expression.MatchString(t[i:].String()) {
			return true
		}
	}
	return false
}
