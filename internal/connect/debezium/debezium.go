// Package debezium contains the code that the change data capture connectors share. These connectors use Debezium's
// options and record format, so existing configurations and consumers work unchanged.
package debezium

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/gregorhq/gregor/connect"
)

// Version is the connector version reported in records.
const Version = "3.7.1.Final"

// Options returns the options that all these connectors share. The container argument is what the database calls a
// group of tables, such as "schema", and table is a table name to use in examples.
func Options(container, table string) []connect.Option {
	database, filters := "Database", "Filters"
	expressions := func(name, doc string) connect.Option { return connect.Option{Name: name, Group: filters, Doc: doc} }
	return []connect.Option{
		{Name: "topic.prefix", Required: true, Importance: "HIGH", Group: database, Doc: "The prefix for topic names, which have the form prefix." + container + ".table."},
		expressions(container+".include.list", "Regular expressions for the "+container+"s to include."),
		expressions(container+".exclude.list", "Regular expressions for the "+container+"s to exclude."),
		expressions("table.include.list", "Regular expressions for the tables to include, such as "+table+"."),
		expressions("table.exclude.list", "Regular expressions for the tables to exclude."),
		expressions("column.include.list", "Regular expressions for the columns to include, such as "+table+".price."),
		expressions("column.exclude.list", "Regular expressions for the columns to exclude."),
		{Name: "decimal.handling.mode", Default: "precise", Allowed: []string{"precise", "double", "string"}, Group: database, Doc: "How to represent decimal numbers: as exact numbers (precise), floating-point numbers (double), or strings (string)."},
		{Name: "skipped.operations", Default: "t", Group: database, Doc: "The operations to skip: c (create), u (update), d (delete), t (truncate), or none."},
		{Name: "tombstones.on.delete", Type: connect.BoolOption, Default: "true", Group: database, Doc: "Whether a tombstone follows each deletion, so that compaction can remove the key."},
		{Name: "max.batch.size", Type: connect.IntOption, Default: "2048", Importance: "LOW", Group: database, Doc: "The maximum number of records that the connector writes at a time."},
		{Name: "producer.override.transaction.timeout.ms", Type: connect.IntOption, Default: "600000", Importance: "LOW", Group: database, Doc: "The transaction timeout. A snapshot is written in a single transaction if it takes less than 3/4 of this time. Must not exceed the brokers' transaction.max.timeout.ms."},
		{Name: "heartbeat.interval.ms", Type: connect.IntOption, Default: "0", Importance: "LOW", Group: database, Doc: "How often to write a heartbeat to the topic __debezium-heartbeat.PREFIX, where PREFIX is topic.prefix. 0 disables heartbeats."},
	}
}

// Filter decides which tables and columns are captured. As in Debezium, its expressions are case-insensitive.
type Filter struct {
	container string
	lists     map[string][]*regexp.Regexp
}

var errBothLists = errors.New("use either an include list or an exclude list")

// NewFilter returns the filter for a configuration. The container argument is the same as for Options.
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

// Table reports whether a table's changes are captured.
func (f *Filter) Table(container, table string) bool {
	return f.allows(f.container, container) && f.allows("table", container+"."+table)
}

// Column reports whether a column is captured.
func (f *Filter) Column(container, table, column string) bool {
	return f.allows("column", container+"."+table+"."+column)
}
