package icebergsink

// Column types and partitions are set when a table or column is created. This file finds a table's own settings, and says where they
// cannot take effect. The remedy is a new table, since Iceberg can change neither for the rows that exist.

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// maxTextNumbers bounds the ledger.
const maxTextNumbers = 50

// ownTypesOption goes by the topic, so that it stays valid when the topic gets a new table.
func (t *table) ownTypesOption() string { return "iceberg.topic." + t.topic + ".column-types" }

func ownPartitionOption(table string) string { return "iceberg.table." + table + ".partition-by" }

func (t *table) ownTypes() map[string]rows.Type {
	types, err := rows.ParseTypes(t.sink.config[t.ownTypesOption()])
	if err != nil { // checkOverride reports it
		return map[string]rows.Type{}
	}
	return types
}

// partitionBy returns the user's setting for this table, or "".
func (t *table) partitionBy() string {
	return cmp.Or(t.sink.config[ownPartitionOption(t.name.String())], t.sink.config[partitionByOption])
}

// mappingOptions returns the sink's options with the table's own types.
func (t *table) mappingOptions() rows.Options {
	o, own := t.sink.mapping, t.ownTypes()
	o.Types, o.Lazy = maps.Clone(o.Types), map[string]bool{}
	maps.Copy(o.Types, own)
	for path := range o.Types {
		_, isOwn := own[path]
		// A plain name among the common types of a single table declares a column. Any other may not be meant for this place.
		declares := !t.sink.hasSeveralTopics() && !isOwn && !strings.Contains(path, ".")
		isNeededAtOnce := o.Frozen || iceberg.PartitionsByColumn(t.partitionBy(), path)
		o.Lazy[path] = !declares && !isNeededAtOnce
	}
	return o
}

func (s *sink) hasSeveralTopics() bool {
	return len(s.config.List("topics")) > 1 || s.config["topics.regex"] != ""
}

// unusedTypes returns the chosen paths that can only be meant for this table, and that no record has had.
func (t *table) unusedTypes() []string {
	meant := t.mapping.Types
	if t.sink.hasSeveralTopics() {
		meant = t.ownTypes()
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(meant)), t.loaded.Schema.Has)
}

// setting returns an option with its value, as a shell takes it.
func setting(option, value string) string {
	_, quoted, _ := strings.Cut(diagnose.Command(option+"="+value), " ")
	return quoted
}

// typesSetting returns the setting that adds to the table's own types.
func (t *table) typesSetting(more map[string]rows.Type) string {
	types := t.ownTypes()
	maps.Copy(types, more)
	return setting(t.ownTypesOption(), rows.FormatTypes(types))
}

var tableVersion = regexp.MustCompile(`_v\d{1,6}$`)

// rebuilding says how to get a new table with some further types.
func (t *table) rebuilding(types map[string]rows.Type) string {
	suffix := tableVersion.FindString(t.name.Table)
	version, _ := strconv.Atoi(strings.TrimPrefix(suffix, "_v"))
	name := fmt.Sprint(strings.TrimSuffix(t.name.String(), suffix), "_v", max(version, 1)+1)
	text := "build a new table from the topic's beginning with " + setting(host.TableOption(t.topic), name)
	if len(types) > 0 {
		text += " and " + t.typesSetting(types)
	}
	if own := ownPartitionOption(t.name.String()); t.sink.config[own] != "" {
		text += " and " + setting(ownPartitionOption(name), t.sink.config[own]) + " in place of " + own
	}
	return text
}

// settingWarnings names the settings that the loaded table does not follow.
func (t *table) settingWarnings() (list []string) {
	if actual := t.mapper.Overruled(); len(actual) > 0 {
		keeping := "set " + t.typesSetting(actual)
		if slices.ContainsFunc(slices.Collect(maps.Values(actual)), rows.Type.IsNested) {
			keeping = "remove them from column-types"
		}
		list = append(list, fmt.Sprintf("column-types has no effect on the columns %s of the table %s, which already have other types; "+
			"%s; or, to keep their types, %s", someOf(slices.Sorted(maps.Keys(actual))), t.name, t.rebuilding(nil), keeping))
	}
	if paths := t.typesInsideText(); len(paths) > 0 {
		list = append(list, fmt.Sprintf("column-types has no effect on the fields %s of the table %s, which are inside a text column; "+
			"remove them from column-types, or give them columns with the Flatten transformation", someOf(paths), t.name))
	}
	wanted := t.partitionBy()
	terms := wanted
	if wanted == unpartitioned {
		terms = ""
	}
	if wanted != "" && !t.loaded.WasPartitionedBy(terms) {
		actual := cmp.Or(t.loaded.PartitionBy(), unpartitioned)
		list = append(list, fmt.Sprintf("the partitioning %s has no effect on the table %s, which already has %s; %s; "+
			"or, to keep its partitions, set %s", wanted, t.name, actual, t.rebuilding(nil),
			setting(ownPartitionOption(t.name.String()), actual)))
	}
	return list
}

// typesInsideText returns the chosen paths that lead into nested JSON without a schema, which has no columns of its own.
func (t *table) typesInsideText() (paths []string) {
	schema := t.loaded.Schema
	for _, path := range slices.Sorted(maps.Keys(t.mapping.Types)) {
		outer, _, isNested := strings.Cut(path, ".")
		i := schema.Index(outer)
		if isNested && i >= 0 && schema.Columns[i].Type.Kind == rows.String && !schema.Has(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// textNumbers returns the numeric columns that are text, without those for which the user has chosen a type.
func (t *table) textNumbers() []string {
	paths := slices.Concat(t.ledger.TextNumbers, t.mapper.TextNumbers())
	paths = slices.DeleteFunc(paths, func(path string) bool {
		_, isChosen := t.mapping.Types[path]
		return isChosen
	})
	slices.Sort(paths)
	paths = slices.Compact(paths)
	return paths[:min(len(paths), maxTextNumbers)]
}

func (t *table) textNumbersNote(paths []string) string {
	types := map[string]rows.Type{}
	for _, path := range paths {
		types[path] = rows.Type{Kind: rows.Decimal, Precision: rows.MaxPrecision, Scale: 18}
	}
	return fmt.Sprintf("the numeric columns %s are text, because they have no fixed scale or over %d digits, so 9 sorts after 100; "+
		"cast them in queries, or %s", someOf(paths), rows.MaxPrecision, t.rebuilding(types))
}
