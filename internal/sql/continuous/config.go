package continuous

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// FromOption says where a query's streams begin. Package wire has the options that others read too.
const (
	FromOption = "sql.from"
	Earliest   = "earliest"
	Latest     = "latest"
)

// LossOption says whether a query continues after records that were deleted before it read them.
const (
	LossOption = plan.LossSetting
	Fail       = "fail"
	Continue   = "continue"
)

// ResampleOption asks a replacement to add the columns of a new sample, even if its statement is the same. It is not stored.
const ResampleOption = wire.QueryAssignedPrefix + "resample"

// The other options that the worker assigns.
const (
	VersionOption    = wire.QueryAssignedPrefix + "version"
	PartitionsOption = wire.QueryAssignedPrefix + "partitions" // of the internal topics
	FormatOption     = wire.QueryAssignedPrefix + "format"     // of the output
	RetentionOption  = wire.QueryAssignedPrefix + "retention"  // the first retention.ms of an output that the query has created
	schemaOption     = wire.QueryAssignedPrefix + "schema"     // of the results in the format Avro, from plan version 2
	keySchemaOption  = wire.QueryAssignedPrefix + "key.schema" // the id of the schema of typed keys, unless they are plain JSON
	startOption      = wire.QueryAssignedPrefix + "start"      // the offsets of the streams that skip records; see start.go
	columnsOption    = wire.QueryAssignedPrefix + "columns"    // the frozen table of the output
	droppedOption    = wire.QueryAssignedPrefix + "dropped"    // see Dropped
	floorOption      = wire.QueryAssignedPrefix + "floor"      // see FloorOf
	carriesOption    = wire.QueryAssignedPrefix + "carries"    // see Timing.CarriesSilence
	refilledOption   = wire.QueryAssignedPrefix + "refilled"   // see Layout.Refilled
	storesOption     = wire.QueryAssignedPrefix + "stores"     // how many databases all tasks have together; see Plan.stores
)

// Parse returns the statement of a query's option sql, and what precedes it.
func Parse(text string, version planversion.Version) (*syntax.Create, *plan.Script, error) {
	statements, err := syntax.Parse(text)
	if err != nil {
		return nil, nil, err
	}
	script := plan.NewScript()
	script.Version = version
	for i, statement := range statements {
		switch statement := statement.(type) {
		case *syntax.Set:
			if err := script.Set(statement.Option); err != nil {
				return nil, nil, err
			}
			continue
		case *syntax.Declaration:
			if !statement.IsFlink() {
				script.Declare(statement)
			} else if _, err := script.AddFlinkTable(statement); err != nil {
				return nil, nil, err
			}
			continue
		case *syntax.View:
			script.Views = append(script.Views, statement)
			continue
		case *syntax.Create:
			if i == len(statements)-1 {
				return statement, script, nil
			}
		}
		return nil, nil, syntax.Errorf(statement.At(), "only SET, CREATE TEMPORARY TABLE and CREATE TEMPORARY VIEW can precede a query's one statement").
			Try("end with CREATE TABLE … AS SELECT, or with INSERT INTO")
	}
	return nil, nil, syntax.Errorf(syntax.Span{}, "the query has no statement").Try("end with CREATE TABLE … AS SELECT, or with INSERT INTO")
}

// Load returns the plan of a stored configuration. It asks no cluster.
func Load(ctx context.Context, config map[string]string) (*Plan, error) {
	version, err := planversion.Parse(config[VersionOption])
	if err != nil {
		return nil, err
	}
	create, script, err := Parse(config[wire.QueryOption], version)
	if err != nil {
		return nil, err
	}
	frozen, err := tables.Thaw(config[wire.QueryTablesOption], version)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", wire.QueryTablesOption, err)
	}
	p, err := Bind(ctx, create, script, frozen)
	if err == nil {
		p.useFormat(config)
		p.allowDisorder(config)
		p.carriesSilence = config[carriesOption] != ""
		_, err = p.followLayouts(config[layoutsOption], false)
		if g := p.LastGroup(); p.CanRefill() {
			g.Layout.Refilled, _ = strconv.Atoi(config[refilledOption]) // assigned by Complete
		}
	}
	return p, err
}

// Expected returns the table that some of the stored queries write to a topic, or nil.
func Expected(queries []map[string]string, topic string) (t *tables.Table) {
	for _, config := range queries {
		frozen, err := tables.Thaw(config[columnsOption], planversion.Newest)
		if config[wire.QueryOutputOption] != topic || err != nil || len(frozen) != 1 {
			continue
		}
		if t == nil {
			t = frozen[0]
		} else {
			t.Extend(frozen[0])
		}
	}
	return t
}

// ColumnsOf returns a text that changes with the columns of a stored query's output.
func ColumnsOf(config map[string]string) string { return config[columnsOption] + config[droppedOption] }

// Dropped returns the columns that the output of one of the stored queries has had before its rebuilds, and no longer has.
func Dropped(queries []map[string]string, topic string) (columns []string) {
	for _, config := range queries {
		if serving := wire.ServingGeneration(config); serving[wire.QueryOutputOption] == topic {
			_ = json.Unmarshal([]byte(serving[droppedOption]), &columns) // assigned by Complete, or else empty
		}
	}
	return columns
}

// ViewColumns implements tables.Cluster.ViewColumns for the stored queries.
func ViewColumns(queries []map[string]string, topic string) (present, dropped []string) {
	var serving []map[string]string
	for _, config := range queries {
		if one := wire.ServingGeneration(config); one[wire.QueryOutputOption] == topic {
			serving = append(serving, one)
		}
	}
	if t := Expected(serving, topic); t != nil {
		for _, column := range t.Columns {
			present = append(present, column.Name)
		}
	}
	return present, Dropped(queries, topic)
}

// Identity tells a topic from a later one with its name, in which the same offsets would mean other records.
func Identity(t admin.Topic) string { return t.Name + "@" + t.ID }

// StartOffsets returns where the streams that skip records begin, by the topic's Identity and the partition.
func StartOffsets(config map[string]string) (map[string][]int64, error) {
	starts := map[string][]int64{}
	for entry := range strings.FieldsSeq(config[startOption]) {
		topic, list, _ := strings.Cut(entry, ":")
		for text := range strings.SplitSeq(list, ",") {
			offset, err := strconv.ParseInt(text, 10, 64)
			if err != nil {
				return nil, fmt.Errorf("invalid %s: %w", startOption, err)
			}
			starts[topic] = append(starts[topic], offset)
		}
	}
	return starts, nil
}
