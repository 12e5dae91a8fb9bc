// Package postgres implements a connector that copies the changes of a PostgreSQL database to topics.
//
// It accepts the same configuration as Debezium's connector and writes the same records. It first copies all rows, and
// then follows the database's write-ahead log (WAL) with logical replication. A replication slot makes the database
// keep the part of the log that the connector has not read yet.
package postgres

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// Plugin returns the connector.
func Plugin() *connect.Plugin {
	const database = "Database"
	option := func(name, ifUnset, doc string, allowed ...string) connect.Option {
		return connect.Option{Name: name, Default: ifUnset, Group: database, Doc: doc, Allowed: allowed}
	}
	file := func(name, doc string) connect.Option {
		return connect.Option{Name: name, Group: database, Doc: doc, File: connect.FileName}
	}
	return &connect.Plugin{
		Class: "io.debezium.connector.postgresql.PostgresConnector", Version: debezium.Version, Source: newSource,
		Options: append([]connect.Option{
			{Name: "database.hostname", Required: true, Importance: "HIGH", Group: database, Doc: "The address of the database server."},
			{Name: "database.port", Type: connect.IntOption, Default: "5432", Importance: "HIGH", Group: database, Doc: "The port of the database server."},
			{Name: "database.user", Required: true, Importance: "HIGH", Group: database, Doc: "A user with the REPLICATION attribute and permission to read the tables."},
			{Name: "database.password", Type: connect.PasswordOption, Importance: "HIGH", Group: database, Doc: "The user's password."},
			{Name: "database.dbname", Required: true, Importance: "HIGH", Group: database, Doc: "The name of the database."},
			option("database.sslmode", "prefer", "Whether to use TLS.", "disable", "allow", "prefer", "require", "verify-ca", "verify-full"),
			file("database.sslrootcert", "A file with the CA certificates that the connector trusts."),
			file("database.sslcert", "A file with the connector's certificate."),
			file("database.sslkey", "A file with the private key for the connector's certificate."),
			option("plugin.name", "pgoutput", "The logical decoding output plug-in.", "pgoutput"),
			option("slot.name", "debezium", "The name of the replication slot. Each connector needs its own."),
			option("publication.name", "dbz_publication", "The name of the publication."),
			option("publication.autocreate.mode", "all_tables", "Which tables a new publication includes. \"all_tables\" requires a superuser, and \"filtered\" requires the user to own the tables. With \"filtered\", the connector also adds missing tables to an existing publication when it starts.", "all_tables", "filtered", "disabled"),
			option("snapshot.mode", "initial", "When to copy existing rows: at the first start (initial), at each start (always), once, without following changes afterwards (initial_only), or never (no_data).", "initial", "always", "initial_only", "no_data"),
			option("unavailable.value.placeholder", "__debezium_unavailable_value", "The placeholder for a large value that an update left unchanged. The database does not send such values."),
		}, debezium.Options("schema", "public.orders")...),
	}
}

// source follows one database.
type source struct {
	config       connect.Config
	database     string
	changes      *debezium.Changes
	filter       *debezium.Filter
	catalog      *catalog
	replication  *pgconn.PgConn
	batch        *debezium.Batch
	snapshot     *snapshot // nil once the snapshot is complete
	stream       *stream   // nil during the snapshot
	snapshotOnly bool
	slotPosition pglogrepl.LSN // the LSN at which the snapshot was taken
}

func newSource(ctx context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	s := &source{
		config: config, database: config["database.dbname"], changes: debezium.NewChanges(config, "postgresql", originFields...),
		batch: debezium.NewBatch(config), snapshotOnly: config["snapshot.mode"] == "initial_only",
	}
	var err error
	if s.filter, err = debezium.NewFilter(config, "schema"); err != nil {
		return nil, err
	}
	if err := s.connect(ctx, positions(s.changes.Source)); err != nil {
		_ = s.Close()
		return nil, explain(err)
	}
	return s, nil
}

// connect opens the connections for queries and for replication. Then it starts the snapshot, or resumes reading the
// log.
func (s *source) connect(ctx context.Context, position map[string]any) error {
	conn, err := s.dial(ctx, nil)
	if err != nil {
		return err
	}
	s.catalog = &catalog{conn, map[uint32]pgType{}, s.config["decimal.handling.mode"]}
	if s.replication, err = s.dial(ctx, map[string]string{"replication": "database"}); err != nil {
		return err
	}
	level, err := query(ctx, conn, "SHOW wal_level")
	if err != nil {
		return err
	}
	if level[0][0] != "logical" {
		return fmt.Errorf("the database has wal_level=%s; set it to logical, and restart the database", level[0][0])
	}
	if err := s.createPublication(ctx); err != nil {
		return err
	}
	mode, name := s.config["snapshot.mode"], s.config["slot.name"]
	copied, _ := position["snapshot_completed"].(bool)
	resuming := (copied || position["lsn_proc"] != nil) && mode != "always"
	if s.snapshotOnly { // create no permanent slot, because it would make the database keep its log forever
		if resuming {
			return nil
		}
		return s.startSnapshot(ctx)
	}
	slots, err := query(ctx, conn, "SELECT database, active FROM pg_replication_slots WHERE slot_name = "+literal(name))
	switch {
	case err != nil:
		return err
	case len(slots) > 0 && slots[0][0] != s.database:
		return fmt.Errorf("the replication slot %s belongs to the database %q; set slot.name to another name", name, slots[0][0])
	case len(slots) > 0 && slots[0][1] == "t": // the previous task may still be using it
		return &connect.RetryError{Err: fmt.Errorf("the replication slot %s is in use; each connector needs its own slot.name", name)}
	case len(slots) == 0 && resuming:
		return fmt.Errorf("the replication slot %s no longer exists, so some changes are lost; to copy all rows again, reset the connector's offsets", name)
	case len(slots) == 0:
		options := pglogrepl.CreateReplicationSlotOptions{SnapshotAction: "NOEXPORT_SNAPSHOT"}
		if _, err := pglogrepl.CreateReplicationSlot(ctx, s.replication, name, "pgoutput", options); err != nil {
			return err
		}
	}
	if resuming || mode == "no_data" {
		return s.follow(ctx, position)
	}
	return s.startSnapshot(ctx)
}

// startSnapshot starts copying all rows. Only a newly created slot can export a snapshot that corresponds to an exact
// LSN. The permanent slot may not be new, because an interrupted start may have left it behind. startSnapshot therefore
// exports the snapshot with a new, temporary slot, and the connector later skips the transactions before that LSN.
func (s *source) startSnapshot(ctx context.Context) error {
	name := fmt.Sprintf("gregor_snapshot_%d", s.replication.PID())
	slot, err := pglogrepl.CreateReplicationSlot(ctx, s.replication, name, "pgoutput", pglogrepl.CreateReplicationSlotOptions{Temporary: true, SnapshotAction: "EXPORT_SNAPSHOT"})
	if err != nil {
		return err
	}
	if s.slotPosition, err = pglogrepl.ParseLSN(slot.ConsistentPoint); err != nil {
		return err
	}
	if s.snapshot, err = s.newSnapshot(ctx, slot.SnapshotName); err != nil {
		return err
	}
	return pglogrepl.DropReplicationSlot(ctx, s.replication, name, pglogrepl.DropReplicationSlotOptions{})
}

// dial connects to the database. It turns off timeouts that would close the connection or cancel a query.
func (s *source) dial(ctx context.Context, parameters map[string]string) (*pgconn.PgConn, error) {
	options := url.Values{"sslmode": {s.config["database.sslmode"]}, "connect_timeout": {"10"}, "application_name": {"gregor " + s.config["topic.prefix"]}}
	for _, name := range []string{"sslrootcert", "sslcert", "sslkey"} {
		if value := s.config["database."+name]; value != "" {
			options.Set(name, value)
		}
	}
	address := url.URL{
		Scheme: "postgres", User: url.UserPassword(s.config["database.user"], s.config["database.password"]),
		Host: net.JoinHostPort(s.config["database.hostname"], s.config["database.port"]), Path: "/" + s.database, RawQuery: options.Encode(),
	}
	config, err := pgconn.ParseConfig(address.String())
	if err != nil {
		return nil, err
	}
	// All values arrive as text, so their format must not depend on the database's settings.
	for name, value := range map[string]string{
		"DateStyle": "ISO, YMD", "IntervalStyle": "iso_8601", "TimeZone": "UTC", "bytea_output": "hex", "extra_float_digits": "3", "lc_monetary": "C",
	} {
		config.RuntimeParams[name] = value
	}
	for name, value := range parameters {
		config.RuntimeParams[name] = value
	}
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		return pgproto3.NewFrontend(bufio.NewReaderSize(r, 128<<10), w) // by default, the driver reads only 8 KiB at a time
	}
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	// Copying a large table can take a long time, and there can be long pauses between changes. Not every PostgreSQL
	// version has all of these settings.
	if _, err := query(ctx, conn, `SELECT set_config(name, '0', false) FROM pg_settings
		WHERE name IN ('statement_timeout', 'transaction_timeout', 'idle_session_timeout', 'idle_in_transaction_session_timeout')`); err != nil {
		_ = conn.Close(ctx)
		return nil, err
	}
	return conn, nil
}

// createPublication creates the publication if it does not exist. A publication selects the tables whose changes the
// database sends. With publication.autocreate.mode=filtered, createPublication adds missing tables to an existing
// publication, because the connector's filters may have changed.
func (s *source) createPublication(ctx context.Context) error {
	name, mode := s.config["publication.name"], s.config["publication.autocreate.mode"]
	// A publication with publish_via_partition_root (PostgreSQL 13 and later) lists partitioned tables instead of their
	// partitions.
	found, err := query(ctx, s.catalog.conn, `SELECT puballtables OR COALESCE((to_jsonb(p) ->> 'pubviaroot')::boolean, false)
		FROM pg_publication p WHERE pubname = `+literal(name))
	if err != nil || len(found) > 0 && (mode != "filtered" || found[0][0] == "t") {
		return err
	}
	published, err := query(ctx, s.catalog.conn, "SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname = "+literal(name))
	if err != nil {
		return err
	}
	tables := "ALL TABLES"
	switch mode {
	case "disabled":
		return fmt.Errorf("there is no publication %s; create it, or change publication.autocreate.mode", name)
	case "filtered":
		all, err := s.tables(ctx)
		if err != nil {
			return err
		}
		var names []string
		for _, t := range all {
			if !slices.ContainsFunc(published, func(p []string) bool { return p[0] == t.schema && p[1] == t.name }) {
				names = append(names, identifier(t.schema)+"."+identifier(t.name))
			}
		}
		tables = "TABLE " + strings.Join(names, ", ")
		switch {
		case len(names) == 0 && len(found) == 0:
			return errors.New("no table matches the connector's filters")
		case len(names) == 0:
			return nil
		case len(found) > 0:
			_, err = query(ctx, s.catalog.conn, "ALTER PUBLICATION "+identifier(name)+" ADD "+tables)
			return err
		}
	}
	_, err = query(ctx, s.catalog.conn, "CREATE PUBLICATION "+identifier(name)+" FOR "+tables)
	var refused *pgconn.PgError
	if errors.As(err, &refused) && refused.Code == "42501" && mode == "all_tables" {
		return fmt.Errorf("%w; set publication.autocreate.mode=filtered, which only requires the user to own the tables", err)
	}
	return err
}

// listed is a table that the filters allow.
type listed struct {
	id           uint32
	schema, name string
}

// follows reports whether the connector writes the changes of a table to Kafka.
func (s *source) follows(schema, table string) bool {
	return schema != "pg_catalog" && schema != "information_schema" && s.filter.Table(schema, table)
}

func (s *source) tables(ctx context.Context) (all []listed, err error) {
	rows, err := query(ctx, s.catalog.conn, `SELECT c.oid, nspname, relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relkind = 'r' AND relpersistence = 'p' ORDER BY nspname COLLATE "C", relname COLLATE "C"`)
	for _, r := range rows {
		if s.follows(r[1], r[2]) {
			all = append(all, listed{uint32(number(r[0])), r[1], r[2]})
		}
	}
	return all, err
}

func (s *source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	if s.snapshot != nil {
		records, err := s.snapshot.read(ctx)
		if err != nil || len(records) > 0 {
			return records, explain(err)
		}
		if err := s.snapshot.close(ctx); err != nil {
			return nil, explain(err)
		}
		position := s.snapshot.position(true)
		s.snapshot = nil
		if !s.snapshotOnly {
			if err := s.follow(ctx, position); err != nil {
				return nil, explain(err)
			}
		}
	}
	if s.stream == nil { // snapshot.mode=initial_only
		<-ctx.Done()
		return nil, nil
	}
	records, err := s.stream.poll(ctx)
	if ctx.Err() != nil {
		return nil, nil
	}
	return records, explain(err)
}

// Progress implements connect.Reporter.
func (s *source) Progress() string {
	if s.snapshot == nil {
		return ""
	}
	return s.snapshot.copy.Progress()
}

func (s *source) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if s.stream != nil {
		s.stream.stop()
	}
	var errs []error
	if s.replication != nil {
		errs = append(errs, s.replication.Close(ctx))
	}
	if s.catalog != nil {
		errs = append(errs, s.catalog.conn.Close(ctx))
	}
	return errors.Join(errs...)
}

// explain returns a *connect.RetryError for errors that go away when the database is available again. It returns other
// errors unchanged.
func explain(err error) error {
	if err == nil {
		return nil
	}
	var answered *pgconn.PgError
	if errors.As(err, &answered) {
		switch answered.Code {
		case "55006": // the slot is still in use by the previous task
		case "57P01", "57P02", "57P03", "53300": // shut down, crashed, starting; too many connections
		default:
			return err
		}
		return &connect.RetryError{Err: err}
	}
	var network net.Error
	if errors.As(err, &network) || pgconn.Timeout(err) || strings.Contains(err.Error(), "conn closed") || strings.Contains(err.Error(), "unexpected EOF") {
		return &connect.RetryError{Err: err}
	}
	return err
}
