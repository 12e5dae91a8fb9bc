// Package postgres implements a connector that copies the changes of a PostgreSQL database to topics.
//
// It accepts the same configuration as Debezium's connector and writes the same records. It first copies all rows, and
// then follows the database's write-ahead log (WAL) with logical replication. A replication slot makes the database
// keep the part of the log that the connector has not read yet.
package postgres

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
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
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
	"github.com/gregorhq/gregor/internal/connect/tabletopic"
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
		Class: class, Version: debezium.Version, Source: newSource,
		Check: check, Probe: probe, Slot: slotOf, DropSlot: dropSlot, Others: others(),
		Options: slices.Concat([]connect.Option{
			{Name: "database.hostname", Required: true, Importance: "HIGH", Group: database, Doc: "The address of the database server."},
			{Name: "database.port", Type: connect.IntOption, Default: "5432", Importance: "HIGH", Group: database, Doc: "The port of the database server."},
			{Name: "database.user", Required: true, Importance: "HIGH", Group: database, Doc: "A user with the REPLICATION attribute and permission to read the tables."},
			{Name: "database.password", Type: connect.PasswordOption, Importance: "HIGH", Group: database, Doc: "The user's password."},
			{Name: "database.dbname", Required: true, Importance: "HIGH", Group: database, Doc: "The name of the database."},
			option("database.sslmode", "prefer", "Whether to use TLS.", "disable", "allow", "prefer", "require", "verify-ca", "verify-full"),
			file("database.sslrootcert", "A file with the CA certificates that the connector trusts."),
			file("database.sslcert", "A file with the connector's certificate."),
			file("database.sslkey", "A file with the private key for the connector's certificate."),
			{Name: "database.sslpassword", Type: connect.PasswordOption, Group: database, Doc: "The password of database.sslkey."},
			option("plugin.name", "pgoutput", "The logical decoding output plug-in.", "pgoutput"),
			option("slot.name", "debezium", "The name of the replication slot. Each connector needs its own."),
			{Name: "slot.failover", Type: connect.BoolOption, Default: "false", Group: database,
				Doc: "Whether standbys get the slot, so that the connector can continue on a promoted one. Needs PostgreSQL 17."},
			option("publication.name", "dbz_publication", "The name of the publication."),
			{Name: autocreateOption, Group: database, Check: checkAutocreate,
				Doc: "Which tables a new publication includes: the captured ones, which the user must own (filtered), or all, which needs a " +
					"superuser (all_tables). With \"disabled\", the publication must exist. \"filtered\" also adds missing tables to any " +
					"existing publication. If it is not set, the connector does the same, but only to a publication that Gregor has created."},
			{Name: blockedOption, Default: "refuse", Group: database, Check: debezium.OneOf("refuse", "allow"),
				Doc: "Whether the connector may publish a table in which PostgreSQL then rejects UPDATE and DELETE, such as one without a " +
					"primary key that only gets INSERT. Debezium lacks this option."},
			{Name: identityKeyOption, Type: connect.BoolOption, Default: "false", Group: database,
				Doc: "Whether a table without a primary key gets its records' keys from REPLICA IDENTITY USING INDEX. Debezium lacks this option."},
			{Name: "publish.via.partition.root", Type: connect.BoolOption, Default: "false", Group: database, Doc: "Whether a new publication reports the rows of a partitioned table under that table's name, instead of the names of its partitions."},
			{Name: "offset.mismatch.strategy", Default: "trust_offset", Group: database, Check: debezium.OneOf("trust_offset", "trust_slot", "trust_greater_lsn", "no_validation"), Doc: "Whether the task fails (trust_offset) or continues (trust_slot) if the replication slot has passed changes that the connector has not written."},
			{Name: "snapshot.locking.mode", Default: "none", Group: database, Check: debezium.OneOf("none", "shared"), Doc: "When a snapshot locks a table against ALTER TABLE, TRUNCATE and VACUUM FULL: when it starts to read the table (none), or at its own start (shared). With \"none\", such a statement can make the snapshot start over."},
			{Name: "interval.handling.mode", Group: database, Check: debezium.OneOf("numeric", "string"), Doc: "How to represent intervals: as microseconds, counting a month as 30.4375 days (numeric), or in ISO 8601 format (string). If it is not set, intervals are microseconds, and one with months is an error."},
			{Name: "money.fraction.digits", Type: connect.IntOption, Importance: "LOW", Group: database, Doc: "The number of fractional digits of the type money. By default, it follows the database's lc_monetary."},
			option("snapshot.mode", "initial", "When to copy existing rows: at the first start (initial), at each start (always), once, without following changes afterwards (initial_only), or never (no_data).", "initial", "always", "initial_only", "no_data"),
			option(debezium.PlaceholderOption, "", "The placeholder for a large value that an update left unchanged, which the database does "+
				"not send. If it is not set, the connector reads such values from the table."),
			{Name: postProcessorsOption, Type: connect.ListOption, Importance: "LOW", Group: database,
				Doc: "Names for Debezium's ReselectColumnsPostProcessor. The connector then reads unchanged large values even with a placeholder."},
		}, debezium.Options("schema", "public.orders"), tabletopic.Options(database, "public.orders")),
	}
}

func checkAutocreate(mode string) error {
	if !slices.Contains([]string{"", "all_tables", "filtered", "disabled"}, mode) {
		return errors.New("use one of all_tables, filtered, disabled")
	}
	return nil
}

const postProcessorsOption = "post.processors"

func check(ctx context.Context, config connect.Config) (map[string]string, error) {
	problems, err := debezium.Check("schema")(ctx, config)
	for _, name := range config.List(postProcessorsOption) {
		if class := cmp.Or(config[postProcessorsOption+"."+name+".type"], config[name+".type"]); !strings.HasSuffix(class, "ReselectColumnsPostProcessor") {
			problems[postProcessorsOption] = "Gregor loads no Java classes, and knows only ReselectColumnsPostProcessor; use transformations"
		}
	}
	return problems, err
}

// source follows one database.
type source struct {
	config          connect.Config
	database        string
	changes         *debezium.Changes
	filter          *debezium.Filter
	sessions        *sqlwatch.Watch
	catalog         *catalog
	replication     *pgconn.PgConn
	batch           *debezium.Batch
	snapshot        *snapshot // nil once the snapshot is complete
	copied          func()    // tells the host that the snapshot is complete
	stream          *stream   // nil during the snapshot
	streamed        streamed
	watch           *watch
	positions       func(source map[string]any) map[string]any // as committed
	timeline        int64                                      // 0 on a standby
	snapshotOnly    bool
	logger          *slog.Logger
	resuming        bool          // the task continues from a stored position
	repeatsSnapshot bool          // an earlier task has written a part of one
	confirmable     pglogrepl.LSN // the position of the slot at the start, or the stored bound on it if that is later
	slotPosition    pglogrepl.LSN // the LSN at which the snapshot was taken

	// unpublishedRoots is set if a snapshot copies partitioned tables under their own names without publishing them.
	unpublishedRoots bool

	lastOrigin lastOrigin
}

func newSource(ctx context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	ctx = debezium.ExemptSignals(ctx, config)
	s, err := unconnected(ctx, config)
	if err != nil {
		return nil, err
	}
	s.batch = debezium.NewBatch(config)
	s.watch, s.positions = s.newWatch(ctx, positions), positions
	if err := s.connect(ctx, positions(s.changes.Source)); err != nil {
		_ = s.Close()
		return nil, explain(s.sessions.Explain(err))
	}
	return s, nil
}

// openCatalog opens the connection for queries.
func (s *source) openCatalog(ctx context.Context) error {
	conn, err := s.dial(ctx, nil)
	if err != nil {
		return err
	}
	s.catalog = &catalog{conn: conn, types: map[uint32]pgType{}, identityKeys: s.config.Bool(identityKeyOption)}
	s.catalog.modes = modes{decimals: s.config["decimal.handling.mode"], intervals: debezium.Mode(s.config, "interval.handling.mode")}
	return nil
}

// openReplication opens the connection for replication.
func (s *source) openReplication(ctx context.Context) (err error) {
	s.replication, err = s.dial(ctx, map[string]string{"replication": "database"})
	return err
}

// logIn opens the connections for queries and for replication.
func (s *source) logIn(ctx context.Context) error {
	if err := s.openCatalog(ctx); err != nil {
		return err
	}
	conn := s.catalog.conn
	if err := s.openReplication(ctx); err != nil {
		return err
	}
	if err := s.pinSettings(ctx); err != nil {
		return err
	}
	level, err := query(ctx, conn, "SHOW wal_level")
	if err != nil {
		return err
	}
	if level[0][0] != "logical" {
		return &host.Failure{Cause: "the database has wal_level=" + level[0][0], Remedies: []string{
			"set it to logical, and restart the database",
			"on RDS and Aurora, the parameter is rds.logical_replication, and on Cloud SQL, cloudsql.logical_decoding",
		}}
	}
	return nil
}

// connect logs in. Then it starts the snapshot, or resumes reading the log.
func (s *source) connect(ctx context.Context, position map[string]any) error {
	if err := s.logIn(ctx); err != nil {
		return err
	}
	mode := s.config["snapshot.mode"]
	copied, _ := position["snapshot_completed"].(bool)
	s.repeatsSnapshot = position["snapshot_completed"] == false
	s.resuming = (copied || position["lsn_proc"] != nil) && mode != "always"
	if err := s.createPublication(ctx); err != nil {
		return err
	}
	if s.snapshotOnly { // create no permanent slot, because it would make the database keep its log forever
		if s.resuming {
			return nil
		}
		return s.startSnapshot(ctx)
	}
	if err := s.checkPublication(ctx, position == nil); err != nil {
		return err
	}
	if err := s.checkFailover(ctx); err != nil {
		return err
	}
	if err := s.prepareSlot(ctx, position); err != nil {
		return err
	}
	if err := s.checkTimeline(ctx, position); err != nil {
		return err
	}
	if s.resuming || mode == "no_data" {
		return s.follow(ctx, position)
	}
	if !s.watch.ledger.IsNew { // a snapshot does not mend a changed key
		if err := s.watch.look(ctx, ""); err != nil {
			return err
		}
	}
	return s.startSnapshot(ctx)
}

// pinSettings completes the settings of both connections with those that depend on the database.
func (s *source) pinSettings(ctx context.Context) error {
	digits, err := query(ctx, s.catalog.conn, "SELECT scale(0::money::numeric)")
	if err != nil {
		return err
	}
	s.catalog.moneyDigits = int(number(cmp.Or(strings.TrimSpace(s.config["money.fraction.digits"]), digits[0][0])))
	settings := "SET lc_monetary = 'C'"
	// A database without an encoding can hold any bytes. If the server checked them, one value would end the stream.
	if s.catalog.unchecked = s.catalog.conn.ParameterStatus("server_encoding") == "SQL_ASCII"; s.catalog.unchecked {
		settings += "; SET client_encoding = 'SQL_ASCII'"
	}
	if _, err := query(ctx, s.catalog.conn, settings); err != nil || s.replication == nil {
		return err
	}
	_, err = query(ctx, s.replication, settings)
	return err
}

// startSnapshot starts copying all rows. Only a newly created slot can export a snapshot that corresponds to an exact
// LSN. The permanent slot may not be new, because an interrupted start may have left it behind. startSnapshot therefore
// exports the snapshot with a new, temporary slot, and the connector later skips the transactions before that LSN.
func (s *source) startSnapshot(ctx context.Context) error {
	s.copied = host.Of(ctx).Begin("the snapshot of PostgreSQL at " + s.address())
	name := fmt.Sprintf("gregor_snapshot_%d", s.replication.PID())
	slot, err := pglogrepl.CreateReplicationSlot(ctx, s.replication, name, "pgoutput", pglogrepl.CreateReplicationSlotOptions{Temporary: true, SnapshotAction: "EXPORT_SNAPSHOT"})
	if err != nil {
		return err
	}
	if s.slotPosition, err = pglogrepl.ParseLSN(slot.ConsistentPoint); err != nil {
		return err
	}
	s.confirmable = max(s.confirmable, s.slotPosition)
	if s.snapshot, err = s.newSnapshot(ctx, slot.SnapshotName); err != nil {
		return err
	}
	return pglogrepl.DropReplicationSlot(ctx, s.replication, name, pglogrepl.DropReplicationSlotOptions{})
}

func (s *source) address() string {
	return net.JoinHostPort(s.config["database.hostname"], s.config["database.port"])
}

// applicationName returns the name of a connector's sessions. The database keeps only 63 bytes of it.
func applicationName(config connect.Config) string {
	return fmt.Sprintf("%.63s", "gregor "+config["topic.prefix"])
}

// dial connects to the database. It turns off timeouts that would close the connection or cancel a query.
func (s *source) dial(ctx context.Context, parameters map[string]string) (*pgconn.PgConn, error) {
	options := url.Values{
		"sslmode": {s.config["database.sslmode"]}, "connect_timeout": {"10"}, "application_name": {applicationName(s.config)},
	}
	for _, name := range []string{"sslrootcert", "sslcert", "sslkey", "sslpassword"} {
		if value := s.config["database."+name]; value != "" {
			options.Set(name, value)
		}
	}
	address := url.URL{
		Scheme: "postgres", User: url.UserPassword(s.config["database.user"], s.config["database.password"]),
		Host: s.address(), Path: "/" + s.database,
		RawQuery: strings.ReplaceAll(options.Encode(), "+", "%20"), // like libpq, the driver does not take + for a space
	}
	config, err := pgconn.ParseConfig(address.String())
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err) // the outer error quotes the address, including sslpassword
	}
	// All values arrive as text, so their format must not depend on the database's settings. Without row_security, a
	// query fails if a policy would hide rows from it.
	for name, value := range map[string]string{
		"DateStyle": "ISO, YMD", "IntervalStyle": "iso_8601", "TimeZone": "UTC", "bytea_output": "hex", "extra_float_digits": "3",
		"client_encoding": "UTF8", "standard_conforming_strings": "on", "quote_all_identifiers": "off", "row_security": "off",
	} {
		config.RuntimeParams[name] = value
	}
	for name, value := range parameters {
		config.RuntimeParams[name] = value
	}
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		return pgproto3.NewFrontend(bufio.NewReaderSize(r, 128<<10), w) // by default, the driver reads only 8 KiB at a time
	}
	conn, err := s.sessions.ConnectPostgres(ctx, config)
	if err != nil {
		return nil, explainLogin(err)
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

// explainLogin adds a remedy to the refusal of a connection.
func explainLogin(err error) error {
	refused, fromServer := errors.AsType[*pgconn.PgError](err)
	switch {
	case !fromServer:
	case strings.Contains(refused.Message, "unsupported startup parameter"):
		return fmt.Errorf("%w; this is a pool such as PgBouncer, and the connector must connect directly to the database", err)
	case refused.Code == "42501" && refused.Routine == "InitPostgres":
		return fmt.Errorf("%w; give the user the REPLICATION attribute or, on RDS and Aurora, the role rds_replication", err)
	}
	return err
}

func (s *source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	if s.snapshot != nil {
		records, err := s.snapshot.read(ctx)
		if err != nil || len(records) > 0 {
			return records, explain(s.sessions.Explain(err))
		}
		s.copied()
		if err := s.snapshot.close(ctx); err != nil {
			return nil, explain(s.sessions.Explain(err))
		}
		position := s.snapshot.position(true)
		s.snapshot = nil
		if !s.snapshotOnly {
			if err := s.follow(ctx, position); err != nil {
				return nil, explain(s.sessions.Explain(err))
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
	return records, explain(s.sessions.Explain(err))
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
		case "40001", "40P01", "55P03": // a conflict with recovery on a standby, a deadlock, a lock timeout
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
