//go:build integration

package serdes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/test/harness"
)

// column is a column of the table t. Its values are also the literals of the filters. The database rounds them to the
// column's type, so some literals lie between the values that the column can hold.
type column struct {
	sqlType string
	literal string // the format of a literal in a condition
	values  []string
}

const tableRows = 14 // the rows after a column's values are null

var (
	recent = []string{"2026-05-01", "2026-05-01T12:00:00", "2026-05-01T12:00:00.001", "2026-05-01T12:00:00.000001", "2030-01-01"}
	dates  = slices.Concat(recent, []string{"1970-01-01", "1969-12-31T23:59:59.25", "1000-01-01", "9999-12-31"})
	clocks = []string{"00:00:00", "00:00:00.000001", "08:30:00", "08:30:00.25", "23:59:59", "24:00:00"}
	small  = []string{"0", "12.345", "12.35", "-12.35", "100", "0.1", "-0.001", "9"}
	large  = slices.Concat(small, []string{"12345678901234567.000000001", "12345678901234567.000000002", "-0.10000000000000000001"})

	sqlSpelling = strings.NewReplacer("-0043-03-15", "0044-03-15 BC", "+10000", "10000")
)

func TestFiltersSelectWhatPostgresSelects(t *testing.T) {
	t.Parallel()
	far := slices.Concat(dates, []string{"infinity", "-infinity", "-0043-03-15", "+10000-01-01"})
	spans := []string{"PT0S", "P1D", "PT24H", "PT-0.5S", "P9DT1H", "P30D", "36:00:00", "P200000D"}
	for mode, columns := range map[string][]column{
		"numeric": {
			{"date", "timestamp '%s'", far}, {"timestamp", "timestamp '%s'", far}, {"timestamp(3)", "timestamp '%s'", far},
			{"timestamptz", "'%s'", far}, {"timestamptz(0)", "'%s'", slices.Concat(recent, []string{"2026-05-01T14:00+02:00"})},
			{"time", "'%s'", clocks}, {"time(3)", "'%s'", clocks},
			{"timetz", "'%s'", slices.Concat(clocks, []string{"10:30:00+02:00", "23:00:00-05:30", "01:00:00+09:00", "24:00:00+01:00"})},
			{"interval", "'%s'", spans},
			{"numeric", "%s", large}, {"numeric(9,2)", "%s", small}, {"numeric(40,20)", "%s", large}, {"numeric(20)", "%s", large},
			{"money", "(%s)::money", []string{"0", "12.35", "-12.35", "100"}},
		},
		"string": {{"interval", "'%s'", slices.Concat(spans, []string{"P1M", "P10M", "P1Y", "P361D", "P-1M2D"})}},
	} {
		t.Run("intervals as "+mode, func(t *testing.T) {
			database := connecttest.StartPostgres(t)
			database.Run("CREATE PUBLICATION dbz_publication FOR ALL TABLES")
			database.Run("SET TIME ZONE 'UTC'")
			database.Run("ALTER DATABASE postgres SET TIME ZONE 'UTC'")
			compareFilters(startNode(t), database, "public.t", columns, map[string]string{
				"connector.class": "PostgresConnector", "database.port": strconv.Itoa(database.Port), "interval.handling.mode": mode,
				"database.user": "postgres", "database.password": "x", "database.dbname": "postgres",
			})
		})
	}
}

func TestFiltersSelectWhatMySQLSelects(t *testing.T) {
	t.Parallel()
	const moment, clock = "CAST('%s' AS datetime(6))", "CAST('%s' AS time(6))"
	long := slices.Concat(clocks, []string{"-838:59:59", "838:59:59", "-00:00:00.25", "100:00:00"})
	columns := []column{
		{"date", moment, dates}, {"datetime", moment, dates}, {"datetime(3)", moment, dates}, {"datetime(6)", moment, dates},
		{"timestamp", moment, recent}, {"timestamp(6)", moment, recent}, {"time", clock, long}, {"time(6)", clock, long},
		{"year", "%s", []string{"1901", "2026", "2155"}}, {"decimal(9,2)", "%s", small}, {"decimal(65,30)", "%s", large},
	}
	for class, start := range map[string]func(testing.TB) *connecttest.MariaDB{
		"MariaDbConnector": connecttest.StartMariaDB, "MySqlConnector": connecttest.StartMySQL,
	} {
		t.Run(class, func(t *testing.T) {
			database := start(t)
			database.Run("SET GLOBAL time_zone = '+00:00', SESSION time_zone = '+00:00'")
			compareFilters(startNode(t), database, "test.t", columns, map[string]string{
				"connector.class": class, "database.port": strconv.Itoa(database.Port), "database.user": "root",
			})
		})
	}
}

type database interface {
	Run(sql string)
	Query(sql string) ([]string, error)
}

func fillTable(db database, table string, columns []column) {
	definition := "id int PRIMARY KEY"
	for i, c := range columns {
		definition += fmt.Sprintf(", c%d %s NULL", i, c.sqlType)
	}
	db.Run(fmt.Sprintf("CREATE TABLE %s (%s)", table, definition))
	for row := range tableRows {
		cells := strconv.Itoa(row + 1)
		for _, c := range columns {
			if row < len(c.values) {
				cells += ", '" + sqlSpelling.Replace(c.values[row]) + "'"
			} else {
				cells += ", NULL"
			}
		}
		db.Run(fmt.Sprintf("INSERT INTO %s VALUES (%s)", table, cells))
	}
}

func compareFilters(n node, db database, table string, columns []column, config map[string]string) {
	fillTable(db, table, columns)
	var topics []*captured
	for i, c := range converters {
		topics = append(topics, capture(n, c, i, table, config))
	}
	for i, c := range columns {
		field := fmt.Sprint("c", i)
		for condition, want := range askDatabase(n, db, table, field, c) {
			for _, topic := range topics {
				topic.expect(c, field, condition, want)
			}
		}
		for _, topic := range topics {
			topic.expectShownValuesAreFound(field)
		}
	}
	for _, topic := range topics {
		n.Logf("%s: %d filters agree, %d are refused", topic.name, topic.agreed, topic.refused)
	}
}

// askDatabase generates conditions for a column, and returns the ids of the rows that the database selects with each.
func askDatabase(n node, db database, table, field string, c column) map[string][]string {
	// Without COALESCE, MySQL rounds the literal to the column's type, and finds that 0.00 is less than -0.001.
	const query = "SELECT CONCAT(id, ' %s') AS hit, id FROM %s WHERE COALESCE(%s) %s %s"
	selected := map[string][]string{}
	var queries []string
	for _, value := range c.values {
		inSQL := fmt.Sprintf(c.literal, sqlSpelling.Replace(value))
		if strings.Contains(c.literal, "'") {
			value = strconv.Quote(value)
		}
		for operator, sql := range map[string]string{"<": "<", "<=": "<=", "==": "=", "!=": "<>", ">=": ">=", ">": ">"} {
			condition := operator + " " + value
			selected[condition] = nil
			queries = append(queries, fmt.Sprintf(query, condition, table, field, sql, inSQL))
		}
	}
	lines, err := db.Query("SELECT hit FROM (" + strings.Join(queries, " UNION ALL ") + ") hits ORDER BY id")
	n.Check(err)
	for _, line := range lines {
		id, condition, _ := strings.Cut(line, " ")
		selected[condition] = append(selected[condition], id)
	}
	return selected
}

type converter struct {
	name, class string
	format      schema.Format // empty if the record contains the schema
	metadata    string        // the option connect.meta.data; without it, the schema lacks Debezium's names
}

var converters = []converter{
	{"avro", "io.confluent.connect.avro.AvroConverter", schema.Avro, ""},
	{"protobuf", "io.confluent.connect.protobuf.ProtobufConverter", schema.Protobuf, "true"},
	{"nameless", "io.confluent.connect.protobuf.ProtobufConverter", schema.Protobuf, "false"},
	{"jsonschema", "io.confluent.connect.json.JsonSchemaConverter", schema.JSON, ""},
	{"json", "org.apache.kafka.connect.json.JsonConverter", "", ""},
}

// captured is the table as one converter has written it.
type captured struct {
	node
	converter
	schema          *schema.Schema
	row             string        // the path to the row in a value
	records         []*kgo.Record // in the order of the ids
	agreed, refused int
}

func capture(n node, with converter, number int, table string, config map[string]string) *captured {
	config = maps.Clone(config)
	config["database.hostname"], config["topic.prefix"], config["value.converter"] = "127.0.0.1", with.name, with.class
	if config["connector.class"] == "PostgresConnector" {
		config["slot.name"] = with.name
	} else {
		config["database.server.id"] = strconv.Itoa(100 + number)
	}
	if with.metadata != "" {
		config["value.converter.connect.meta.data"] = with.metadata
	}
	c := &captured{node: n, converter: with, row: "after."}
	if with.format == "" {
		config["value.converter.schemas.enable"], c.row = "true", "payload.after."
	}
	topic := with.name + "." + table
	n.Run("gregor topic create %s -p 1", topic)
	connecttest.Create(n.T, n.url+"/connect", with.name, config)
	consumer := n.Client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(n.Context(), harness.Patience)
	defer cancel()
	for len(c.records) < tableRows {
		c.records = append(c.records, consumer.PollFetches(ctx).Records()...)
		n.Check(ctx.Err())
	}
	if with.format != "" {
		text := n.Run("gregor schema show %s-value --registry %s/registry", topic, n.url)
		var err error
		c.schema, err = schema.Parse(schema.Source{Format: with.format, Text: text})
		n.Check(err)
	}
	return c
}

func (c *captured) lookUp(context.Context, schema.Identity) (*schema.Schema, error) {
	return c.schema, nil
}

// selected returns the ids of the rows whose field meets a condition. As in SQL, null meets none.
func (c *captured) selected(field, condition string) (ids []string, err error) {
	filter, err := browse.ParseFilter(fmt.Sprintf("has(%s) && %[1]s != null && %[1]s %s", "value."+c.row+field, condition), c.lookUp)
	c.Check(err)
	for i, r := range c.records {
		matches, err := filter.MatchKafka(c.Context(), &kgo.Record{Value: r.Value})
		if err != nil {
			return nil, err
		} else if matches {
			ids = append(ids, strconv.Itoa(i+1))
		}
	}
	if missing, failures := filter.Failures(); len(missing)+len(failures) > 0 {
		return nil, fmt.Errorf("missing: %v; failures: %v", missing, failures)
	}
	return ids, nil
}

func (c *captured) expect(of column, field, condition string, want []string) {
	got, err := c.selected(field, condition)
	switch {
	case c.metadata == "false" && errors.As(err, new(*browse.FilterError)):
		c.refused++
	case err != nil || !slices.Equal(got, want):
		c.Errorf("%s: %s %s: got %v, %v; want %v", c.name, of.sqlType, condition, got, err, want)
	default:
		c.agreed++
	}
}

// expectShownValuesAreFound searches for each value as the console shows it.
func (c *captured) expectShownValuesAreFound(field string) {
	decoder := browse.Decoder{Format: browse.Schema, Schemas: c.lookUp}
	for i, r := range c.records {
		var record browse.Record
		record.Value = r.Value
		decoded, _, err := decoder.Decode(c.Context(), browse.ValuesOf(""), r.Value)
		c.Check(err)
		shown := string(browse.Field(decoder.Readable(&record, false, decoded), c.row+field))
		if shown == "" || shown == "null" {
			continue
		}
		ids, err := c.selected(field, "== "+shown)
		if refused := err != nil && c.metadata == "false"; !refused && !slices.Contains(ids, strconv.Itoa(i+1)) {
			c.Errorf("%s: %s == %s does not find row %d: %v", c.name, field, shown, i+1, err)
		}
	}
}
