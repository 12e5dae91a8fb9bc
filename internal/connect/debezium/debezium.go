// Package debezium contains the code that the change data capture connectors share. These connectors use Debezium's
// options and record format, so existing configurations and consumers work unchanged.
package debezium

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// Version is the connector version reported in records.
const Version = "3.7.1.Final"

// Options returns the options that all these connectors share. The container argument is what the database calls a
// group of tables, such as "schema", and table is a table name to use in examples.
func Options(container, table string) []connect.Option {
	database, filters := "Database", "Filters"
	expressions := func(name, doc string) connect.Option { return connect.Option{Name: name, Group: filters, Doc: doc} }
	adjustments := OneOf("none", "avro", "avro_unicode")
	return append([]connect.Option{
		{Name: "topic.prefix", Required: true, Importance: "HIGH", Group: database, Doc: "The prefix for topic names, which have the form prefix." + container + ".table."},
		expressions(container+".include.list", "Regular expressions for the "+container+"s to include."),
		expressions(container+".exclude.list", "Regular expressions for the "+container+"s to exclude."),
		expressions("table.include.list", "Regular expressions for the tables to include, such as "+table+"."),
		expressions("table.exclude.list", "Regular expressions for the tables to exclude."),
		expressions("column.include.list", "Regular expressions for the columns to include, such as "+table+".price."),
		expressions("column.exclude.list", "Regular expressions for the columns to exclude."),
		{Name: unmatchedOption, Default: "fail", Check: OneOf("fail", "ignore"), Group: filters, Doc: "Whether the task stops (fail) or continues (ignore) if a mask or column.exclude.list misses a column that it seems to be meant for. Debezium lacks this option."},
		expressions("column.text.list", "Regular expressions for the columns whose values become strings, as the database prints them. This carries values that the usual type cannot. Debezium lacks this option."),
		expressions("snapshot.include.collection.list", "Regular expressions for the included tables whose existing rows the connector copies. By default, it copies all."),
		{Name: "message.key.columns", Group: database, Doc: "The columns that form the key instead of the primary key, such as " + table + ":customer,day. Semicolons separate the entries. Names are regular expressions."},
		{Name: "schema.name.adjustment.mode", Default: "none", Check: adjustments, Group: database, Doc: "What replaces a character of a schema name that Avro does not allow: nothing (none), an underscore (avro), or its code, such as _u002d (avro_unicode)."},
		{Name: "field.name.adjustment.mode", Default: "none", Check: adjustments, Group: database, Doc: "Like schema.name.adjustment.mode, for the names of columns."},
		{Name: "binary.handling.mode", Default: "bytes", Check: OneOf("bytes", "base64", "base64-url-safe", "hex"), Group: database, Doc: "How to represent binary columns: as bytes, or as strings (base64, base64-url-safe, hex)."},
		{Name: "decimal.handling.mode", Default: "precise", Allowed: []string{"precise", "double", "string"}, Group: database, Doc: "How to represent decimal numbers: as exact numbers (precise), floating-point numbers (double), or strings (string)."},
		{Name: SkippedOption, Former: "t", Group: database,
			Doc: "The operations to skip: c (create), u (update), d (delete), t (truncate), or none. If it is not set, a TRUNCATE becomes " +
				"a deletion of each row. If it is set and lacks t, a topic that is not compacted gets Debezium's truncate event."},
		{Name: "provide.transaction.metadata", Type: connect.BoolOption, Default: "false", Group: database,
			Doc: "Whether a topic says where each transaction begins and ends, and each change has its number in the transaction."},
		{Name: "topic.transaction", Default: "transaction", Importance: "LOW", Group: database,
			Doc: "The name of that topic, after topic.prefix and a dot."},
		{Name: "tombstones.on.delete", Type: connect.BoolOption, Default: "true", Group: database, Doc: "Whether a tombstone follows each deletion, so that compaction can remove the key."},
		{Name: "max.batch.size", Type: connect.IntOption, Default: "2048", Importance: "LOW", Group: database, Doc: "The maximum number of records that the connector writes at a time."},
		{Name: ChunkSizeOption, Type: connect.IntOption, Default: "4096", Importance: "LOW", Group: database, Doc: "The number of rows that an incremental snapshot reads and writes at a time, from 1 to 100,000."},
		{Name: "producer.override.transaction.timeout.ms", Type: connect.IntOption, Default: "600000", Importance: "LOW", Group: database, Doc: "The transaction timeout. A snapshot is written in a single transaction if it takes less than 3/4 of this time. Must not exceed the brokers' transaction.max.timeout.ms."},
		{Name: "heartbeat.interval.ms", Type: connect.IntOption, Default: "0", Importance: "LOW", Group: database, Doc: "How often to write a heartbeat to the topic __debezium-heartbeat.PREFIX, where PREFIX is topic.prefix. 0 disables heartbeats."},
		{Name: "heartbeat.action.query", Importance: "LOW", Group: database, Doc: "A statement that the connector runs with each heartbeat."},
	}, signalOptions(container)...)
}

// OneOf returns a connect.Option.Check for an option that is either empty or has one of the given values, in
// upper or lower case.
func OneOf(allowed ...string) func(string) error {
	return func(value string) error {
		if value = strings.ToLower(strings.TrimSpace(value)); value != "" && !slices.Contains(allowed, value) {
			return fmt.Errorf("use one of %s", strings.Join(allowed, ", "))
		}
		return nil
	}
}

// Mode returns the value of an option that OneOf checks, in lower case.
func Mode(config connect.Config, option string) string {
	return strings.ToLower(strings.TrimSpace(config[option]))
}

// Filter decides which tables and columns are captured. As in Debezium, its expressions are case-insensitive.
type Filter struct {
	container string
	lists     map[string][]*regexp.Regexp
	keys      []customKey
	signals   string // the signal table, or ""
}

// customKey is an entry of message.key.columns.
type customKey struct{ table, columns []*regexp.Regexp }

var errBothLists = errors.New("use either an include list or an exclude list")

// NewFilter returns the filter for a configuration. The container argument is the same as for Options. NewFilter also
// returns an error if a mask is invalid.
func NewFilter(config connect.Config, container string) (*Filter, error) {
	f, option, err := parseFilter(config, container)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", option, err)
	}
	_, err = parseMasks(config)
	return f, err
}

// Check returns a function for connect.Plugin.Check. The container argument is the same as for Options.
func Check(container string) func(context.Context, connect.Config) (map[string]string, error) {
	return func(_ context.Context, config connect.Config) (map[string]string, error) {
		problems := map[string]string{}
		if _, option, err := parseFilter(config, container); err != nil {
			problems[option] = err.Error()
		}
		if err := checkSignalTable(config, container); err != nil {
			problems["signal.data.collection"] = err.Error()
		}
		for option := range config {
			if _, err := parseMask(config, option); err != nil {
				problems[option] = err.Error()
			}
		}
		return problems, nil
	}
}

// parseFilter returns a filter, or an error and the option that caused it.
func parseFilter(config connect.Config, container string) (f *Filter, option string, err error) {
	f = &Filter{container: container, lists: map[string][]*regexp.Regexp{}, signals: SignalTable(config)}
	options := []string{"column.text.list", "snapshot.include.collection.list"}
	for _, kind := range []string{container, "table", "column"} {
		if config[kind+".include.list"] != "" && config[kind+".exclude.list"] != "" {
			return nil, kind + ".exclude.list", fmt.Errorf("%s.include.list is also set: %w", kind, errBothLists)
		}
		options = append(options, kind+".include.list", kind+".exclude.list")
	}
	for _, option := range options {
		if f.lists[option], err = compileList(config[option]); err != nil {
			return nil, option, err
		}
	}
	for entry := range strings.SplitSeq(config["message.key.columns"], ";") {
		if strings.TrimSpace(entry) == "" {
			continue
		}
		key, err := parseKey(entry)
		if err != nil {
			return nil, "message.key.columns", err
		}
		f.keys = append(f.keys, key)
	}
	return f, "", nil
}

func parseKey(entry string) (key customKey, err error) {
	table, columns, _ := strings.Cut(entry, ":")
	if key.table, err = compileList(table); err != nil {
		return key, err
	}
	if key.columns, err = compileList(columns); err == nil && (len(key.table) == 0 || len(key.columns) == 0) {
		err = fmt.Errorf("invalid entry %q: use the form table:column,column", entry)
	}
	return key, err
}

// compileList compiles regular expressions that are separated by commas. Each must match a whole name. A comma after a
// backslash, or between braces as in a{1,3}, belongs to its expression.
func compileList(list string) (all []*regexp.Regexp, err error) {
	for start, i, inBraces := 0, 0, false; i <= len(list); i++ {
		switch {
		case i == len(list) || list[i] == ',' && !inBraces:
			if expression := strings.TrimSpace(list[start:i]); expression != "" {
				compiled, err := regexp.Compile("(?i)^(?:" + expression + ")$")
				if err != nil {
					return nil, err
				}
				all = append(all, compiled)
			}
			start = i + 1
		case list[i] == '\\' && i+1 < len(list):
			i++
		case list[i] == '{' || list[i] == '}':
			inBraces = list[i] == '{' && strings.HasPrefix(strings.TrimLeft(list[i+1:], "0123456789,"), "}")
		}
	}
	return all, nil
}

func matches(list []*regexp.Regexp, name string) bool {
	return slices.ContainsFunc(list, func(r *regexp.Regexp) bool { return r.MatchString(name) })
}

func (f *Filter) allows(kind, name string) bool {
	include := f.lists[kind+".include.list"]
	return (len(include) == 0 || matches(include, name)) && !matches(f.lists[kind+".exclude.list"], name)
}

// Copies reports whether a snapshot includes a captured table.
func (f *Filter) Copies(container, table string) bool {
	list := f.lists["snapshot.include.collection.list"]
	return len(list) == 0 || matches(list, container+"."+table)
}

// AsText reports whether records contain a column's values as the database prints them. The ancestors are as for
// Column.
func (f *Filter) AsText(container, table, column string, ancestors ...string) bool {
	return slices.ContainsFunc(append([]string{container + "." + table}, ancestors...), func(name string) bool { return matches(f.lists["column.text.list"], name+"."+column) })
}

// HasCustomKey reports whether message.key.columns matches a table's qualified name.
func (f *Filter) HasCustomKey(table string) bool {
	return slices.ContainsFunc(f.keys, func(custom customKey) bool { return matches(custom.table, table) })
}

// Key returns the columns of a table that message.key.columns selects, or the primary key if it does not name the table.
func (f *Filter) Key(container, table string, columns, primary []string) (key []string, err error) {
	for _, custom := range f.keys {
		if !matches(custom.table, container+"."+table) {
			continue
		}
		for _, expression := range custom.columns {
			if !slices.ContainsFunc(columns, expression.MatchString) {
				return nil, fmt.Errorf("message.key.columns names a column that %s.%s lacks; its columns are %s", container, table, strings.Join(columns, ", "))
			}
			for _, column := range columns {
				if expression.MatchString(column) && !slices.Contains(key, column) {
					key = append(key, column)
				}
			}
		}
	}
	if key == nil {
		return primary, nil
	}
	return key, nil
}

// Table reports whether a table's changes are captured.
func (f *Filter) Table(container, table string) bool {
	if table == host.OffsetsTable && len(f.lists["table.include.list"]) == 0 { // a sink that reads its topic would change it for ever
		return false
	}
	return f.allows(f.container, container) && f.allows("table", container+"."+table) || strings.EqualFold(container+"."+table, f.signals)
}

// Column reports whether a column is captured. It is not if column.exclude.list matches it in one of the table's
// ancestors, which are qualified names.
func (f *Filter) Column(container, table, column string, ancestors ...string) bool {
	if strings.EqualFold(container+"."+table, f.signals) && len(f.lists["column.include.list"]) > 0 {
		return true
	}
	return f.allows("column", container+"."+table+"."+column) &&
		!slices.ContainsFunc(ancestors, func(name string) bool { return matches(f.lists["column.exclude.list"], name+"."+column) })
}
