// Package icebergsink implements a connector that writes topics to Apache Iceberg tables.
//
// One topic makes one table, one task writes it, and the table holds all durable state. There is therefore no coordinator, and no
// topic for control messages. commit.go explains why each record reaches its table once.
package icebergsink

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

const (
	tablesOption      = "iceberg.tables"
	partitionByOption = "iceberg.tables.default-partition-by"
	createOption      = "iceberg.tables.auto-create-enabled"
	evolveOption      = "iceberg.tables.evolve-schema-enabled"
	typesOption       = "iceberg.tables.column-types"
	upsertOption      = "iceberg.tables.upsert-mode-enabled"
	misfitOption      = "iceberg.tables.misfit-policy"
	truncateOption    = "truncate.enabled"
	placeholderOption = "unavailable.value.placeholder"
	intervalOption    = "iceberg.control.commit.interval-ms"
	maintenanceOption = "iceberg.maintenance.enabled"
	snapshotAgeOption = "iceberg.maintenance.snapshot-age-ms"

	// These begin the options that name a table's property.
	createPrefix, writePrefix = "iceberg.tables.auto-create-props.", "iceberg.tables.write-props."
	codecProperty             = "write.parquet.compression-codec"
	fileSizeProperty          = "write.target-file-size-bytes"

	topicPlaceholder = "${topic}"
	unpartitioned    = "none"
	keepMisfits      = "rest"
	rawKeys          = "org.apache.kafka.connect.converters.ByteArrayConverter"
)

var codecs = []string{"zstd", "snappy", "gzip", "uncompressed"}

// Plugin returns the connector. Its tasks charge their buffers to the pool.
func Plugin(version string, pool *memory.Pool) *connect.Plugin {
	indexes := keyindex.NewMemory(min(pool.Limit()/4, 24<<20))
	return &connect.Plugin{
		Class: "org.apache.iceberg.connect.IcebergSinkConnector", Version: version,
		Options: slices.Concat(iceberg.Options, options), Others: slices.Concat(iceberg.Others, others),
		Check: check, Probe: probe,
		Sink: func(ctx context.Context, config connect.Config) (connect.Sink, error) {
			return newSink(ctx, config, pool, indexes)
		},
	}
}

var options = []connect.Option{
	{Name: tablesOption, Default: "default." + topicPlaceholder, Importance: "HIGH", Group: "Tables", Check: checkTables,
		Doc: "The namespace and name of a topic's table. ${topic} stands for the topic in lower case, with _ for dots and dashes. " +
			"Further dots make a nested namespace. iceberg.topic.TOPIC.table sets it for one topic."},
	{Name: partitionByOption, Group: "Tables", Check: checkPartitionBy,
		Doc: "The partitions of a new table, such as month(created),bucket(id,16), or none. The default is day(_timestamp), and none " +
			"for upserts. " +
			"iceberg.table.TABLE.partition-by sets it for one table."},
	{Name: upsertOption, Type: connect.BoolOption, Former: "false", Importance: "HIGH", Group: "Tables",
		Doc: "Whether a record replaces the row with its key, and a tombstone deletes it. Change events are unwrapped. " +
			"By default, a table keeps its mode, and a new one has upserts if its first record is a change event with a key, " +
			"or a view's result whose key is a struct."},
	{Name: misfitOption, Default: "fail", Former: keepMisfits, Allowed: []string{"fail", keepMisfits}, Group: "Tables",
		Doc: "What becomes of a value that its column cannot hold exactly. With fail, its record is a bad record. " +
			"With rest, the column is null, and the value is in the column _rest."},
	{Name: truncateOption, Type: connect.BoolOption, Default: "false", Group: "Tables",
		Doc: "Whether the change event for a TRUNCATE deletes all rows. Requires upserts, and a topic with one partition."},
	{Name: placeholderOption, Default: string(debezium.DefaultPlaceholder), Importance: "LOW", Group: "Tables",
		Doc: "The placeholder for a large value that a change event lacks. An upsert keeps the earlier value."},
	{Name: typesOption, Group: "Tables", Check: func(text string) error { _, err := rows.ParseTypes(text); return err },
		Doc: "The types of new columns, such as id:long,price:decimal(10,2),address.zip:string. " +
			"iceberg.topic.TOPIC.column-types adds to it for one topic's table."},
	{Name: createOption, Type: connect.BoolOption, Default: "true", Group: "Tables", Doc: "Whether to create missing tables."},
	{Name: evolveOption, Type: connect.BoolOption, Default: "true", Group: "Tables", Doc: "Whether to add and widen columns."},
	{Name: intervalOption, Type: connect.IntOption, Default: "60000", Importance: "HIGH", Group: "Tables", Check: atLeast(time.Second),
		Doc: "How often a table with new rows is committed. Readers see only committed rows."},
	{Name: writePrefix + codecProperty, Importance: "LOW", Group: "Tables", Allowed: codecs, AnyCase: true,
		Doc: "The compression of files. The default is the table's property, or zstd."},
	{Name: writePrefix + fileSizeProperty, Type: connect.LongOption, Importance: "LOW", Group: "Tables", Check: checkFileSize,
		Doc: "The size of a full file. The default is the table's property, or 128 MiB."},
	{Name: maintenanceOption, Type: connect.BoolOption, Importance: "LOW", Group: "Maintenance",
		Doc: "Whether the sink merges files and expires snapshots. It does by default, unless the catalog is known to do that itself."},
	{Name: snapshotAgeOption, Type: connect.LongOption, Importance: "LOW", Group: "Maintenance", Check: atLeast(time.Hour),
		Doc: "How long all snapshots are kept. By default, the newest 500 are kept for a day, and others for an hour. The newest " +
			"100 always stay. The table's history.expire properties can keep more."},
	host.AcceptOption,
	{Name: "key.converter", Type: connect.ClassOption, Default: rawKeys,
		Importance: "LOW", Group: "Common", DisplayName: "Key converter class",
		Doc: "The converter for the column _key. If it is not set, upserts decode the keys that have a schema as they do the values."},
	exactOption("key"), exactOption("value"),
	host.TypesOption("value"), // a key's text identifies its row, so it must not depend on a header
}

func exactOption(part string) connect.Option {
	return connect.Option{
		Name: part + ".converter." + convert.ExactOption, Type: connect.BoolOption, Default: "true", Importance: "LOW", Group: "Common",
		Doc: "Whether a " + part + " keeps all digits of its numbers and times, and a null that has a default.",
	}
}

// others are the remaining options of Apache's connector.
var others = []connect.OtherOptions{
	{Treatment: connect.Refused, Reason: "Gregor writes Parquet files to tables of format version 2", Names: []string{
		createPrefix + "format-version=2", "iceberg.tables.*-props.write.format.default=parquet",
	}},
	{Treatment: connect.Implemented, Names: []string{
		createPrefix + "*", "iceberg.topic.*.table", "iceberg.topic.*.column-types", "iceberg.table.*.partition-by",
	}},
	{Treatment: connect.Refused, Reason: "only the codec and the size of files can be chosen", Names: []string{writePrefix + "*"}},
	{Treatment: connect.Refused, Reason: "each topic has one table; put ${topic} into iceberg.tables", Names: []string{
		"iceberg.tables.dynamic-enabled=false", "iceberg.tables.route-field", "iceberg.table.*.route-regex",
	}},
	{Treatment: connect.Refused, Reason: "a new table begins with its topic's oldest record", Names: []string{
		"consumer.override.auto.offset.reset=earliest",
	}},
	{Treatment: connect.Refused, Reason: "Gregor commits to the branch main", Names: []string{
		"iceberg.tables.default-commit-branch=main", "iceberg.table.*.commit-branch=main",
	}},
	{Treatment: connect.Refused, Reason: "upserts go by the record's key; see " + upsertOption, Names: []string{
		"iceberg.tables.default-id-columns", "iceberg.table.*.id-columns", "iceberg.tables.cdc-field",
	}},
	{Treatment: connect.Refused, Reason: "new columns are optional, and their names match fields exactly", Names: []string{
		"iceberg.tables.schema-force-optional=true", "iceberg.tables.schema-case-insensitive=false",
	}},
	{Treatment: connect.Refused, Reason: "each task commits its own tables, without a coordinator or a control topic", Names: []string{
		"iceberg.control.*", "iceberg.coordinator.*", "iceberg.kafka.*", "iceberg.connect.group-id",
	}},
}

func atLeast(least time.Duration) func(string) error {
	return func(text string) error {
		if milliseconds(text) < least {
			return fmt.Errorf("it is in milliseconds, and must be at least %d", least.Milliseconds())
		}
		return nil
	}
}

// milliseconds returns 0 for text that is no positive number. It does not overflow.
func milliseconds(text string) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return time.Duration(min(max(n, 0), century.Milliseconds())) * time.Millisecond
}

func checkFileSize(text string) error {
	const least = 64 << 10
	if n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64); n < least {
		return fmt.Errorf("it is in bytes, and must be at least %d", least)
	}
	return nil
}

func checkTables(text string) error {
	if strings.Contains(text, ",") {
		return fmt.Errorf("each topic has one table; use one name, such as sales.%s", topicPlaceholder)
	}
	if strings.Contains(strings.ReplaceAll(text, topicPlaceholder, ""), "$") {
		return fmt.Errorf("the only placeholder is %s", topicPlaceholder)
	}
	_, err := tableName(connect.Config{tablesOption: text}, "topic")
	return err
}

func checkPartitionBy(text string) error {
	if text == unpartitioned {
		return nil
	}
	return iceberg.CheckPartitionBy(text)
}

func check(ctx context.Context, config connect.Config) (map[string]string, error) {
	problems := map[string]string{}
	maps.Copy(problems, iceberg.Check(config))
	if isDirectory := config[iceberg.URIOption] == ""; isDirectory && len(problems) == 0 {
		if catalog, err := iceberg.Connect(ctx, host.Of(ctx), config); err != nil {
			problems[iceberg.WarehouseOption] = strings.TrimPrefix(err.Error(), iceberg.WarehouseOption+": ")
		} else {
			catalog.Close()
		}
	}
	if config["topics.regex"] != "" && !strings.Contains(config[tablesOption], topicPlaceholder) {
		problems[tablesOption] = "each topic needs its own table; with topics.regex, put " + topicPlaceholder + " into the name"
	}
	if config.Bool(truncateOption) && configuredMode(config) == appendMode {
		problems[truncateOption] = "it needs " + upsertOption + "=true"
	}
	owners := map[iceberg.Name]string{}
	for _, topic := range config.List("topics") {
		name, err := tableName(config, topic)
		if other := cmp.Or(owners[name], topic); err == nil && other != topic {
			problems[tablesOption] = sharedTable(name, other, topic).Error()
		}
		owners[name] = topic
	}
	for option := range config {
		if err := checkOverride(config, option, owners); err != nil {
			problems[option] = err.Error()
		}
	}
	return problems, nil
}

// checkOverride checks an option for one topic or table. owners is empty if the topics are chosen by a pattern.
func checkOverride(config connect.Config, option string, owners map[iceberg.Name]string) error {
	between := func(prefix, suffix string) (string, bool) {
		rest, hasPrefix := strings.CutPrefix(option, prefix)
		name, hasSuffix := strings.CutSuffix(rest, suffix)
		return name, hasPrefix && hasSuffix
	}
	checkTopic := func(topic string) error {
		if len(owners) > 0 && !slices.Contains(config.List("topics"), topic) {
			return fmt.Errorf("the connector does not read the topic %s", topic)
		}
		return nil
	}
	if topic, ok := between("iceberg.topic.", ".table"); ok {
		return cmp.Or(checkTopic(topic), checkTables(config[option]))
	}
	if topic, ok := between("iceberg.topic.", ".column-types"); ok {
		_, err := rows.ParseTypes(config[option])
		return cmp.Or(checkTopic(topic), err)
	}
	if table, ok := between("iceberg.table.", ".partition-by"); ok {
		name, err := iceberg.ParseName(table)
		if err == nil && len(owners) > 0 && owners[name] == "" {
			err = fmt.Errorf("the connector writes no table %s; name the table that it writes", name)
		}
		return cmp.Or(err, checkPartitionBy(config[option]))
	}
	return nil
}

func sharedTable(name iceberg.Name, first, second string) error {
	return fmt.Errorf("the topics %s and %s cannot share the table %s; set %s", first, second, name, host.TableOption(second))
}

// tableName returns a name that needs no quotes in SQL, and that catalogs do not change, unless the user has chosen another.
func tableName(config connect.Config, topic string) (iceberg.Name, error) {
	plain := strings.NewReplacer(".", "_", "-", "_").Replace(strings.ToLower(topic))
	pattern := strings.TrimSpace(cmp.Or(config[host.TableOption(topic)], config[tablesOption]))
	return iceberg.ParseName(strings.ReplaceAll(pattern, topicPlaceholder, plain))
}
