package jdbc

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/tabletopic"
)

func sourcePlugin(version string) *connect.Plugin {
	loss := lossOption
	loss.Default = "warn"
	mode, tables := "Mode", "Tables"
	return &connect.Plugin{
		Class: "io.confluent.connect.jdbc.JdbcSourceConnector", Version: version, Source: newSource, Tasks: divide, Others: sourceOthers,
		Probe: prober(false),
		Options: slices.Concat(connectionOptions, []connect.Option{
			loss,
			{Name: "mode", Required: true, Allowed: []string{"bulk", "incrementing", "timestamp", "timestamp+incrementing"}, Importance: "HIGH", Group: mode, Doc: "How to find rows: bulk copies whole tables each time, incrementing finds new rows by an increasing number, and timestamp finds new and changed rows by the time of their last change. timestamp+incrementing uses both columns."},
			{Name: "incrementing.column.name", Importance: "HIGH", Group: mode, Doc: "The column whose value increases with each new row."},
			{Name: restartOption, Type: connect.ListOption, Importance: "LOW", Group: mode, Check: checkRestarts,
				Doc: "How to continue after a task has stopped because a table's ids started over. TABLE:POSITION, as in the error, " +
					"reads the table from its start, and TABLE:POSITION:ID reads the rows after that id."},
			{Name: "timestamp.column.name", Type: connect.ListOption, Importance: "HIGH", Group: mode, Doc: "The last-modified timestamp columns. The first non-null value is used."},
			{Name: "timestamp.initial", Type: connect.LongOption, Group: mode, Doc: "Begin with rows that changed after this time, in milliseconds since 1970; -1 means now."},
			{Name: "timestamp.delay.interval.ms", Type: connect.LongOption, Default: "0", Importance: "LOW", Group: mode,
				Doc: "Wait this long before reading new or changed rows. The source waits for open transactions anyway. " +
					"Set this if an application chooses timestamps or ids before its transaction begins, or if the database is a replica."},
			{Name: "validate.non.null", Type: connect.BoolOption, Default: "true", Importance: "LOW", Group: mode, Doc: "Whether to reject a table whose incrementing or timestamp columns are nullable. The connector does not find rows without a value in these columns."},
			{Name: "topic.prefix", Required: true, Importance: "HIGH", Group: tables, Doc: "The topic name is this prefix followed by the table name. If query is set, the prefix is the whole name."},
			{Name: "table.whitelist", Type: connect.ListOption, Group: tables, Doc: "The tables to read. By default, the connector reads all tables in the schema."},
			{Name: "table.blacklist", Type: connect.ListOption, Group: tables, Doc: "The tables to exclude."},
			{Name: "table.include.list", Type: connect.ListOption, Group: tables, Doc: "Regular expressions for the tables to read, such as public.orders.*.", Check: checkExpressions},
			{Name: "table.exclude.list", Type: connect.ListOption, Group: tables, Doc: "Regular expressions for the tables to exclude.", Check: checkExpressions},
			{Name: "table.types", Type: connect.ListOption, Default: "TABLE", Importance: "LOW", Group: tables, Doc: "The types of tables to read: " + strings.Join(tableTypes, ", ") + ". TABLE includes partitioned tables."},
			{Name: "schema.pattern", Group: tables, Doc: "The schema that contains the tables. The default is the connection's schema."},
			{Name: "query", Group: tables, Doc: "Read the result of this query instead of tables. It cannot have a WHERE clause, unless mode=bulk."},
			{Name: "poll.interval.ms", Type: connect.IntOption, Default: "5000", Importance: "HIGH", Group: mode, Doc: "How often to look for new rows."},
			{Name: "table.poll.interval.ms", Type: connect.LongOption, Default: "60000", Group: tables, Doc: "How often to look for new tables."},
			{Name: "batch.max.rows", Type: connect.IntOption, Default: "1000", Importance: "LOW", Group: mode, Doc: "The maximum number of rows to write at a time.", Check: atLeastOne},
			{Name: "time.handling.mode", Default: "connect", Allowed: []string{"connect", "string"}, Group: tables,
				Doc: "How to represent dates and times: with Kafka Connect's types, which count milliseconds (connect), or as text, which holds every value exactly (string)."},
			{Name: "numeric.mapping", Default: "none", Importance: "LOW", Group: tables,
				Allowed: []string{"none", "precision_only", "best_fit", "best_fit_eager_double"},
				Doc: "How to convert decimal columns with up to 18 digits: none keeps them as decimals, " +
					"precision_only converts whole numbers to integers, and best_fit also converts the rest to " +
					"floating-point numbers. With best_fit_eager_double, columns with more digits become " +
					"floating-point numbers, too."},
		}, tabletopic.Options(tables, "public.orders")),
	}
}

// These task options determine which tables a task reads.
const taskOption, tasksOption = "gregor.task", "gregor.tasks"

func divide(_ context.Context, config connect.Config, most int) ([]connect.Config, error) {
	if config["query"] != "" {
		most = 1
	} else if tables := config.List("table.whitelist"); len(tables) > 0 {
		most = min(most, len(tables))
	}
	tasks := make([]connect.Config, most)
	for i := range tasks {
		tasks[i] = connect.Config{taskOption: strconv.Itoa(i), tasksOption: strconv.Itoa(most)}
	}
	return tasks, nil
}

// source reads tables in turn.
type source struct {
	db        *database
	host      host.Host
	config    connect.Config
	positions func(map[string]any) map[string]any
	readers   []*reader // one for each table, or a single one for the query; see turn
	listed    time.Time // when the source last looked for tables
	schemas   map[string]*connect.Schema
	selection *selection
	mapped    map[string]string // see tabletopic.Map
	topics    tabletopic.Set
}

func newSource(ctx context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	s := &source{host: host.Of(ctx), config: config, positions: positions, schemas: map[string]*connect.Schema{}}
	if strings.Contains(config["mode"], "timestamp") && len(config.List("timestamp.column.name")) == 0 {
		return nil, fmt.Errorf("mode=%s needs timestamp.column.name", config["mode"])
	}
	if strings.Contains(config["mode"], "incrementing") && config["incrementing.column.name"] == "" {
		return nil, fmt.Errorf("mode=%s needs incrementing.column.name", config["mode"])
	}
	s.mapped = tabletopic.Map(config)
	s.topics = tabletopic.Set{Host: s.host, Config: config, MapOption: tabletopic.MapOption,
		Recopy: "reset their offsets to copy them again"}
	var err error
	if s.selection, err = newSelection(config); err != nil {
		return nil, err
	}
	if s.db, err = open(ctx, config, false); err != nil {
		return nil, err
	}
	if _, ok := s.db.dialect.(sqlite); ok && config["query"] != "" { // a query could open other files
		s.db.Close()
		return nil, errors.New("query is not supported with SQLite; use table.whitelist")
	}
	if config["query"] != "" {
		s.readers = []*reader{s.newReader(nil)}
	} else if err := s.list(ctx); err != nil {
		s.db.Close()
		return nil, s.db.explain(err)
	}
	return s, nil
}

func (s *source) Close() error {
	for _, r := range s.readers {
		r.stop()
		r.await("")
	}
	return s.db.Close()
}

// list looks for tables that the source does not read yet, and adds readers for them.
func (s *source) list(ctx context.Context) error {
	s.listed = time.Now()
	found, err := s.selection.tables(ctx, s.db)
	if err != nil {
		return fmt.Errorf("list the tables: %w", err)
	}
	tables := make([]table, len(found))
	for i, t := range found {
		tables[i] = t.table
	}
	s.noteTopics(tables)
	for i, t := range tables {
		if !s.owns(t) || slices.ContainsFunc(s.readers, func(r *reader) bool { return slices.Equal(r.table, t) }) {
			continue
		}
		r := s.newReader(t)
		r.isTable = found[i].tableType == "TABLE" || found[i].tableType == "PARTITIONED TABLE"
		if err := r.findColumns(ctx); err != nil {
			return err
		}
		s.readers = append([]*reader{r}, s.readers...)
	}
	return nil
}

// owns reports whether this task reads the table.
func (s *source) owns(t table) bool {
	h := fnv.New32a()
	h.Write([]byte(t.String()))
	return int(h.Sum32()%uint32(max(s.config.Int(tasksOption), 1))) == s.config.Int(taskOption)
}

// Poll returns the next rows of the table whose turn it is, if there are any.
func (s *source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	if interval := s.config.Milliseconds("table.poll.interval.ms"); s.config["query"] == "" && interval > 0 && time.Since(s.listed) >= interval {
		if err := s.list(ctx); err != nil {
			return nil, s.db.explain(err)
		}
	}
	if len(s.readers) == 0 {
		return nil, pause(ctx, time.Second)
	}
	r := slices.MinFunc(s.readers, turn)
	if r.rows == nil {
		if wait := time.Until(r.due); wait > 0 {
			return nil, pause(ctx, min(wait, time.Second))
		}
		r.due = time.Now().Add(s.config.Milliseconds("poll.interval.ms"))
		if err := r.start(ctx); err != nil {
			r.stop()
			return nil, s.db.explain(fmt.Errorf("read %s: %w", r, err))
		}
	}
	records, err := r.next(ctx, s.config.Int("batch.max.rows"))
	if err != nil {
		r.stop()
		return nil, s.db.explain(fmt.Errorf("read %s: %w", r, err))
	}
	if len(records) == 0 {
		return nil, nil
	}
	if err := r.admit(); err != nil {
		return nil, err
	}
	return records, nil
}

// turn orders readers by which should read next. A reader that is in the middle of a query result comes first. The
// others are ordered by when their next query is due.
func turn(a, b *reader) int {
	switch {
	case a.rows != nil:
		return -1
	case b.rows != nil:
		return 1
	default:
		return a.due.Compare(b.due)
	}
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return nil
}
