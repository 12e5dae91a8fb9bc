package postgres

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
)

// unconnected returns a source that has only what it needs to log in, and to select tables.
func unconnected(ctx context.Context, config connect.Config) (s *source, err error) {
	s = &source{config: config, database: config["database.dbname"], logger: cmp.Or(host.Of(ctx).Logger, slog.Default())}
	s.sessions = sqlwatch.New(host.Of(ctx), debezium.SocketTimeout(config, time.Second, s.logger))
	s.changes = debezium.NewChanges(config, "postgresql", originFields...)
	s.snapshotOnly = config["snapshot.mode"] == "initial_only"
	s.filter, err = debezium.NewFilter(config, "schema")
	return s, err
}

func probe(ctx context.Context, config connect.Config) (string, error) {
	s, err := unconnected(ctx, config)
	if err != nil {
		return "", err
	}
	defer s.Close()
	s.watch = s.newWatch(ctx, func(map[string]any) map[string]any { return nil })
	for _, step := range []func(context.Context) error{s.logIn, s.probeSlot, s.probeTables} {
		if err := step(ctx); err != nil {
			return "", s.sessions.Explain(err)
		}
	}
	return "PostgreSQL at " + s.address() + " accepts the login, also for replication, and has wal_level=logical", nil
}

// probeSlot returns an error if the connector cannot have its slot to itself.
func (s *source) probeSlot(ctx context.Context) error {
	if s.snapshotOnly {
		return nil
	}
	sharing, _, err := s.compareNamesakes(ctx)
	if err != nil {
		return err
	} else if len(sharing) > 0 {
		return fmt.Errorf("%w; set slot.name to another name", sharedError(sharing[0], s.config["slot.name"]))
	}
	found, err := s.findSlot(ctx)
	if err != nil || found == nil {
		return err
	}
	if stored := host.Of(ctx).Slots.Namesakes[s.config["name"]]; stored != nil && found.isReadBy(stored) {
		found.isActive = false // its task stops when the settings change
	}
	return found.checkUsable(s.database)
}

// probeTables returns an error if table.include.list selects nothing, or a snapshot could not read a table.
func (s *source) probeTables(ctx context.Context) error {
	c, err := s.watch.read(ctx)
	if err != nil {
		return err
	}
	s.unpublishedRoots = !c.hasPublication && s.config.Bool("publish.via.partition.root")
	all, err := s.tables(ctx)
	if err != nil {
		return err
	}
	hasData := func(l listed) bool { return !strings.EqualFold(l.String(), debezium.SignalTable(s.config)) }
	if s.config["table.include.list"] != "" && !slices.ContainsFunc(all, hasData) {
		return fmt.Errorf("table.include.list matches no table in the database %s; use the form schema.table, or create the tables",
			s.database)
	}
	if s.config["snapshot.mode"] == "no_data" {
		return nil
	}
	takesUnpublished := s.snapshotOnly || !c.hasPublication || s.growsPublication(c)
	return s.probeReading(ctx, slices.DeleteFunc(all, func(l listed) bool { return !s.copies(l, takesUnpublished) }))
}

// probeReading runs the snapshot's queries without fetching rows. To save time, it skips the tables that the user may read in full.
func (s *source) probeReading(ctx context.Context, tables []listed) error {
	rows, err := query(ctx, s.catalog.conn, `SELECT oid FROM pg_class WHERE relkind IN ('r', 'p')
		AND has_schema_privilege(relnamespace, 'USAGE') AND has_table_privilege(oid, 'SELECT') AND NOT row_security_active(oid)`)
	if err != nil {
		return err
	}
	isReadable := map[uint32]bool{}
	for _, r := range rows {
		isReadable[uint32(number(r[0]))] = true
	}
	for _, l := range tables {
		if isReadable[l.id] {
			continue
		}
		t, err := s.newCopied(ctx, l)
		if err != nil {
			return err
		}
		if _, err := query(ctx, s.catalog.conn, t.selection()+" LIMIT 0"); err != nil {
			return fmt.Errorf("read the table %s: %w", l.relation, restart(err))
		}
	}
	return nil
}
