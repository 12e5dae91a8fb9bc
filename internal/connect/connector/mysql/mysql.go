// Package mysql implements connectors that copy the changes of a MariaDB or MySQL database to topics.
//
// They accept the same configuration as Debezium's connectors and write the same records. They first copy all rows, and
// then follow the database's binary log. The log includes column names and types (binlog_row_metadata=FULL), so the
// connectors can decode changes made before an ALTER TABLE without a schema history topic.
package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
	"github.com/gregorhq/gregor/internal/connect/tabletopic"
)

// Plugins returns the connectors. They differ only in their names, which also appear in the records that they write.
func Plugins() []*connect.Plugin {
	return []*connect.Plugin{
		plugin(mariaDBClass, "mariadb"),
		plugin(mySQLClass, "mysql"),
	}
}

func plugin(class, name string) *connect.Plugin {
	const database = "Database"
	file := func(name, doc string) connect.Option {
		return connect.Option{Name: name, Group: database, Doc: doc, File: connect.FileName}
	}
	return &connect.Plugin{
		Class: class, Version: debezium.Version, Check: debezium.Check("database"), Probe: probe, Others: others(),
		Source: func(ctx context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
			return newSource(ctx, name, config, positions)
		},
		Options: slices.Concat([]connect.Option{
			{Name: "database.hostname", Required: true, Importance: "HIGH", Group: database, Doc: "The address of the database server."},
			{Name: "database.port", Type: connect.IntOption, Default: "3306", Importance: "HIGH", Group: database, Doc: "The port of the database server."},
			{Name: "database.user", Required: true, Importance: "HIGH", Group: database, Doc: "A user with permission to read the tables and the binary log."},
			{Name: "database.password", Type: connect.PasswordOption, Importance: "HIGH", Group: database, Doc: "The user's password."},
			{Name: "database.server.id", Type: connect.LongOption, Group: database, Doc: "An ID that is unique among all servers and binary log clients. By default, it is derived from topic.prefix."},
			{Name: "database.ssl.mode", Default: "preferred", Allowed: []string{"disabled", "preferred", "required", "verify_ca", "verify_identity", "disable", "trust", "verify-ca", "verify-full"}, Group: database, Doc: "Whether to use TLS, and how to verify the server's certificate. The last four values are MariaDB's names for disabled, required, verify_ca and verify_identity."},
			file("database.ssl.truststore", "A PEM, PKCS#12 or JKS file with the CA certificates that the connector trusts."),
			{Name: "database.ssl.truststore.password", Type: connect.PasswordOption, Group: database, Doc: "The password of database.ssl.truststore."},
			file("database.ssl.keystore", "A PEM, PKCS#12 or JKS file with the connector's certificate and its key."),
			{Name: "database.ssl.keystore.password", Type: connect.PasswordOption, Group: database, Doc: "The password of database.ssl.keystore."},
			{Name: "snapshot.mode", Default: "initial", Allowed: []string{"initial", "always", "initial_only", "no_data", "when_needed"}, Group: database, Doc: "When to copy existing rows: at the first start (initial), at each start (always), once, without following changes afterwards (initial_only), never (no_data), or at the first start and when the database has deleted changes that the connector still needs (when_needed)."},
			{Name: incompleteOption, Default: "fail", Check: debezium.OneOf("fail", "ignore"), Group: database,
				Doc: "Whether a new connector fails, and a running one reports its tables, if the server leaves replicated changes or " +
					"followed databases out of its binary log (fail), or not (ignore). Debezium lacks this option."},
			{Name: acceptOption, Importance: "LOW", Group: database,
				Doc: "The server_uuid (in MariaDB, the server_id) of a server on which the connector may continue from another server's " +
					"position without GTIDs. Both must have the same log files. Debezium lacks this option."},
			{Name: "bigint.unsigned.handling.mode", Check: debezium.OneOf("long", "precise"), Group: database, Doc: "How to represent BIGINT UNSIGNED. With \"long\", values of 2^63 and above become negative. If it is not set, they are errors."},
		}, debezium.Options("database", "shop.orders"), tabletopic.Options(database, "shop.orders")),
	}
}

// source follows one database server.
type source struct {
	config   connect.Config
	changes  *debezium.Changes
	filter   *debezium.Filter
	batch    *debezium.Batch
	host     host.Host
	sessions *sqlwatch.Watch
	catalog  *catalog
	history  *history
	coverage *coverage
	logger   *slog.Logger
	snapshot *snapshot // nil once the snapshot is complete
	copied   func()    // tells the host that the snapshot is complete; nil if this run has begun none
	stream   *stream   // nil during the snapshot

	transactions *debezium.Transactions // nil without provide.transaction.metadata

	positions func(source map[string]any) map[string]any // as committed

	isFirstSnapshot bool // no earlier task has stored a place in the log
	repeatsSnapshot bool // an earlier task has written a part of one

	connector string                      // mariadb or mysql
	streamed  atomic.Pointer[transaction] // the last one that the stream has begun
}

func newSource(ctx context.Context, connector string, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	ctx = debezium.ExemptSignals(ctx, config)
	s := &source{config: config, changes: debezium.NewChanges(config, connector, originFields...), batch: debezium.NewBatch(config)}
	s.host = host.Of(ctx)
	s.logger = cmp.Or(s.host.Logger, slog.Default())
	s.sessions = sqlwatch.New(s.host, debezium.SocketTimeout(config, time.Millisecond, s.logger))
	s.connector, s.changes.Placeholder = connector, ""
	if debezium.Mode(config, "include.schema.changes") == "true" { // Debezium's examples have it, so it is not refused
		s.logger.Warn("include.schema.changes has no effect, because Gregor writes no schema change topic")
	}
	var err error
	if s.filter, err = debezium.NewFilter(config, "database"); err != nil {
		return nil, err
	}
	s.positions = positions
	position := positions(s.changes.Source)
	s.transactions, s.repeatsSnapshot = s.changes.Transactions(position), position["snapshot_completed"] == false
	s.history = &history{Ledger: debezium.OpenLedger[knownTable](config, positions), source: s, host: host.Of(ctx), strangers: map[tableName]bool{}}
	if err := s.connect(ctx, placeOf(position)); err != nil {
		_ = s.Close()
		return nil, explain(s.sessions.Explain(err))
	}
	return s, nil
}

// connect opens the catalog. Then it starts the snapshot, or resumes reading the binary log at the given position.
// After a complete snapshot with snapshot.mode=initial_only, it does neither.
func (s *source) connect(ctx context.Context, position place) error {
	var err error
	if s.catalog, err = s.openCatalog(ctx); err != nil {
		return err
	}
	if err := s.warnOfIdleIncludes(ctx); err != nil {
		return err
	}
	mode := s.config["snapshot.mode"]
	s.coverage = &coverage{source: s}
	if position.file == "" && mode != "initial_only" {
		if err := s.coverage.check(ctx); err != nil {
			return err
		}
	}
	switch {
	case position.file != "" && mode == "initial_only":
		return nil
	case position.file != "" && mode != "always":
	case mode == "no_data":
		if position, err = s.catalog.place(ctx, s.catalog.db); err != nil {
			return err
		}
	default:
		s.isFirstSnapshot = position.file == ""
		return s.copyAll(ctx, "")
	}
	if err := s.history.resume(ctx); err != nil {
		return err
	}
	return s.copyIfNeeded(ctx, s.follow(position))
}

func (s *source) warnOfIdleIncludes(ctx context.Context) error {
	tables, err := s.catalog.tables(ctx, s.follows)
	if err != nil {
		return err
	}
	var names []string
	for _, t := range tables {
		names = append(names, t.String())
	}
	for _, expression := range s.filter.IdleIncludes(names) {
		if t, isPlain := namedTable(expression); isPlain {
			if denied, err := denies(ctx, s.catalog.db, t, "1"); err == nil && denied {
				s.logger.Warn("a table in table.include.list cannot be copied", "error", deniedTable(t))
				continue
			}
		}
		s.logger.Warn("an expression in table.include.list matches no table; use the form database.table", "expression", expression)
	}
	return nil
}

// copyAll starts a snapshot. gap is as for history.beginSnapshot.
func (s *source) copyAll(ctx context.Context, gap string) error {
	s.copied = s.host.Begin("the snapshot of MySQL at " + s.address())
	if err := s.startSnapshot(ctx); err != nil {
		return err
	}
	s.transactions = s.changes.Transactions(nil)
	return s.history.beginSnapshot(ctx, s.snapshot.place, gap)
}

// check returns an error if the database lacks a setting that the connector needs. The error says how to change it.
func (c *catalog) check(ctx context.Context) error {
	for _, setting := range [][2]string{{"log_bin", "1"}, {"binlog_format", "ROW"}, {"binlog_row_image", "FULL"}, {"binlog_row_metadata", "FULL"}} {
		name, want, value := setting[0], setting[1], ""
		err := c.db.QueryRowContext(ctx, "SELECT @@GLOBAL."+name).Scan(&value)
		switch {
		case hasNumber(err, unknownVariable):
			return errors.New("the database is too old; the connector needs MariaDB 10.5, MySQL 8.0, or a later version")
		case err != nil:
			return err
		case value != want && name == "log_bin":
			return errors.New("the database has no binary log; set log_bin in its configuration file, and restart it; " +
				"on a managed service, turn on backups (RDS), binlog_format (Aurora) or point-in-time recovery (Cloud SQL)")
		case value != want:
			return fmt.Errorf("the database has %s=%s; run SET GLOBAL %[1]s = %[3]s, and add %[1]s=%[3]s to its configuration file; "+
				"on a managed service, set it in the parameter group or as a flag", name, value, want)
		}
	}
	return nil
}

// follows reports whether the connector writes the changes of a table to Kafka.
func (s *source) follows(database, table string) bool {
	return !slices.Contains([]string{"mysql", "information_schema", "performance_schema", "sys"}, database) && s.filter.Table(database, table)
}

func (s *source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	records, err := s.read(ctx)
	if ctx.Err() != nil {
		return nil, nil
	}
	return records, explain(s.copyIfNeeded(ctx, s.sessions.Explain(err)))
}

// copyIfNeeded starts a snapshot if the stream's error means a gap, and snapshot.mode is when_needed. Otherwise, it returns err.
func (s *source) copyIfNeeded(ctx context.Context, err error) error {
	if err == nil || s.stream == nil || s.config["snapshot.mode"] != "when_needed" {
		return err
	}
	var gap string
	switch {
	case errors.Is(err, errOtherServer):
		gap = errOtherServer.Error()
	case errors.Is(explain(err), errPurged):
		gap = "the binary log was purged"
		if followsSnapshot := s.copied != nil && !s.stream.begun; followsSnapshot {
			s.host.Warn("MySQL at " + s.address() + " has purged its binary log faster than a snapshot takes, so that starts over; " + keepLonger)
		}
	default:
		return err
	}
	s.stream.close()
	s.stream = nil
	s.logger.Warn("copying all rows again, because the database lacks changes that the connector had not read", "reason", gap)
	return s.copyAll(ctx, gap)
}

func (s *source) read(ctx context.Context) ([]connect.SourceRecord, error) {
	if s.snapshot != nil {
		records, err := s.snapshot.read(ctx)
		if err != nil || len(records) > 0 {
			return records, err
		}
		s.copied()
		position := s.snapshot.place
		s.snapshot.close()
		s.snapshot = nil
		if s.config["snapshot.mode"] != "initial_only" {
			if err := s.follow(position); err != nil {
				return nil, err
			}
		}
	}
	if s.stream == nil { // snapshot.mode=initial_only
		<-ctx.Done()
		return nil, nil
	}
	return s.stream.read(ctx)
}

// Progress implements connect.Reporter.
func (s *source) Progress() string {
	if s.snapshot == nil {
		return ""
	}
	return s.snapshot.copy.Progress()
}

func (s *source) Close() error {
	if s.stream != nil {
		s.stream.close()
	}
	if s.snapshot != nil {
		s.snapshot.close()
	}
	if s.catalog != nil {
		return s.catalog.db.Close()
	}
	return nil
}
