// Package debezium contains the common parts of the connectors that follow the changes of databases. These connectors have
// the options and the records of Debezium, so existing configurations and consumers work unchanged.
package debezium

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/gregorhq/gregor/connect"
)

// Version is the version of the connector in its records.
const Version = "3.7.1.Final"

// Options returns the options that all these connectors have. The argument container is what the database calls a group of
// tables, such as "schema", and table is the name of a table in an example.
func Options(container, table string) []connect.Option {
	database, filters := "Database", "Filters"
	expressions := func(name, doc string) connect.Option { return connect.Option{Name: name, Group: filters, Doc: doc} }
	return []connect.Option{
		{Name: "topic.prefix", Required: true, Importance: "HIGH", Group: database, Doc: "The names of topics begin with it: prefix." + container + ".table."},
		expressions(container+".include.list", "Regular expressions for the names of "+container+"s."),
		expressions(container+".exclude.list", "Regular expressions for the names of "+container+"s to leave out."),
		expressions("table.include.list", "Regular expressions for tables, such as "+table+"."),
		expressions("table.exclude.list", "Regular expressions for tables to leave out."),
		expressions("column.include.list", "Regular expressions for columns, such as "+table+".price."),
		expressions("column.exclude.list", "Regular expressions for columns to leave out."),
		{Name: "decimal.handling.mode", Default: "precise", Allowed: []string{"precise", "double", "string"}, Group: database, Doc: "The form of decimal numbers: exact numbers (precise), floating-point numbers (double), or texts (string)."},
		{Name: "skipped.operations", Default: "t", Group: database, Doc: "Changes to leave out: c, u, d and t for rows that are created, updated or deleted, and for truncated tables; or none."},
		{Name: "tombstones.on.delete", Type: connect.BoolOption, Default: "true", Group: database, Doc: "Whether a record without a value follows each deletion, so that compaction can remove the key."},
		{Name: "max.batch.size", Type: connect.IntOption, Default: "2048", Importance: "LOW", Group: database, Doc: "The largest number of records that the connector writes at a time."},
		{Name: "producer.override.transaction.timeout.ms", Type: connect.IntOption, Default: "600000", Importance: "LOW", Group: database, Doc: "The first copy is a single transaction if it takes less than 3/4 of this time. Brokers limit it with transaction.max.timeout.ms."},
		{Name: "heartbeat.interval.ms", Type: connect.IntOption, Default: "0", Importance: "LOW", Group: database, Doc: "The time between two records in the topic __debezium-heartbeat.prefix. 0 turns them off."},
	}
}

// Filter decides which tables and columns are in the records. As in Debezium, its expressions ignore case.
type Filter struct {
	container string
	lists     map[string][]*regexp.Regexp
}

var errBothLists = errors.New("use either an include list or an exclude list")

// NewFilter returns the filter of a configuration. The argument container is that of Options.
func NewFilter(config connect.Config, container string) (*Filter, error) {
	f := &Filter{container, map[string][]*regexp.Regexp{}}
	for _, kind := range []string{container, "table", "column"} {
		if config[kind+".include.list"] != "" && config[kind+".exclude.list"] != "" {
			return nil, fmt.Errorf("%s.include.list and %s.exclude.list: %w", kind, kind, errBothLists)
		}
		for _, option := range []string{kind + ".include.list", kind + ".exclude.list"} {
			for _, expression := range config.List(option) {
				compiled, err := regexp.Compile("(?i)^(?:" + expression + ")$")
				if err != nil {
					return nil, fmt.Errorf("%s: %w", option, err)
				}
				f.lists[option] = append(f.lists[option], compiled)
			}
		}
	}
	return f, nil
}

func (f *Filter) allows(kind, name string) bool {
	matches := func(list []*regexp.Regexp) bool {
		return slices.ContainsFunc(list, func(r *regexp.Regexp) bool { return r.MatchString(name) })
	}
	include := f.lists[kind+".include.list"]
	return (len(include) == 0 || matches(include)) && !matches(f.lists[kind+".exclude.list"])
}

// Table reports whether records contain the changes of a table.
func (f *Filter) Table(container, table string) bool {
	return f.allows(f.container, container) && f.allows("table", container+"."+table)
}

// Column reports whether records contain a column.
func (f *Filter) Column(container, table, column string) bool {
	return f.allows("column", container+"."+table+"."+column)
}
