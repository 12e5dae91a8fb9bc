package postgres

import (
	"cmp"
	"context"
	"fmt"

	"github.com/jackc/pglogrepl"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// confirmableField is the field of a position that bounds the position of the replication slot. The connector confirms
// an LSN to the database only after the worker has stored it here. A slot beyond it was therefore advanced by another
// client, or dropped and created again. The LSN of the last change would not do as a bound, because the slot also passes
// changes of other tables. Positions from Debezium and from earlier releases lack the field.
const confirmableField = "lsn_confirmable"

const copyAgain = "to copy all rows again, reset the connector's offsets"

// slotField is the field of a position with the name of the slot that the connector has read. Older positions lack it.
const slotField = host.PrivateField + "slot"

// slot is a replication slot as the database describes it.
type slot struct {
	name             string
	database, plugin string // both are empty for a physical slot
	isActive         bool
	reader           string // the application_name of the session that uses it
	isLost           bool
	hasFailover      bool
	confirmed        pglogrepl.LSN
	logEnd           pglogrepl.LSN // 0 on a standby
}

// findSlot returns the slot that slot.name names, or nil if there is none.
func (s *source) findSlot(ctx context.Context) (*slot, error) {
	name := s.config["slot.name"]
	rows, err := query(ctx, s.catalog.conn, `SELECT database, plugin, active,
		(SELECT application_name FROM pg_stat_activity WHERE pid = active_pid),
		to_jsonb(s) ->> 'wal_status', to_jsonb(s) ->> 'failover', confirmed_flush_lsn - '0/0',
		CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_insert_lsn() - '0/0' END
		FROM pg_replication_slots s WHERE slot_name = `+literal(name))
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	r := rows[0]
	return &slot{
		name: name, database: r[0], plugin: r[1], isActive: r[2] == "t", reader: r[3], isLost: r[4] == "lost", hasFailover: r[5] == "true",
		confirmed: pglogrepl.LSN(number(r[6])), logEnd: pglogrepl.LSN(number(r[7])),
	}, nil
}

// checkKind returns an error if no connector of a database can have created the slot.
func (l *slot) checkKind(database string) error {
	switch {
	case l.database == "":
		return fmt.Errorf("the replication slot %s is a physical slot, as for a standby or a backup", l.name)
	case l.database != database:
		return fmt.Errorf("the replication slot %s belongs to the database %q", l.name, l.database)
	case l.plugin != "pgoutput":
		return fmt.Errorf("the replication slot %s has the plugin %s, and the connector uses only pgoutput", l.name, l.plugin)
	}
	return nil
}

// checkUsable returns an error if a connector of a database cannot read the slot now.
func (l *slot) checkUsable(database string) error {
	if err := l.checkKind(database); err != nil {
		return fmt.Errorf("%w; set slot.name to another name", err)
	}
	switch {
	case l.isLost:
		return fmt.Errorf("the database has invalidated the replication slot %s, so some changes are lost; check max_slot_wal_keep_size, "+
			"and run SELECT pg_drop_replication_slot('%[1]s'); then, %s", l.name, copyAgain)
	case l.isActive: // the previous task may still be using it
		return &connect.RetryError{Err: fmt.Errorf("the replication slot %s is in use; each connector needs its own slot.name", l.name)}
	}
	return nil
}

// isBeyond reports whether the slot is further than the connector can have moved it with a stored position.
func (l *slot) isBeyond(position map[string]any) bool {
	stored, isKnown := position[confirmableField].(int64)
	return isKnown && l.confirmed > pglogrepl.LSN(stored)
}

// prepareSlot creates the replication slot, or checks that the existing one has all changes after the stored position.
func (s *source) prepareSlot(ctx context.Context, position map[string]any) error {
	name := s.config["slot.name"]
	found, err := s.findSlot(ctx)
	switch {
	case err != nil:
		return err
	case found == nil && s.resuming:
		return fmt.Errorf("the replication slot %s no longer exists, so some changes are lost; %s", name, copyAgain)
	case found == nil:
		s.confirmable, err = s.createSlot(ctx)
		return err
	}
	if err := found.checkUsable(s.database); err != nil {
		return err
	}
	if s.config.Bool("slot.failover") && !found.hasFailover {
		if err := s.enableFailover(ctx); err != nil {
			return err
		}
	}
	s.confirmable = found.confirmed
	if !s.resuming {
		return nil
	}
	stored, _ := position[confirmableField].(int64)
	if end, written := found.logEnd, progressOf(position).commit; end != 0 && end < written {
		return fmt.Errorf("the database's log ends at %s, but the connector has written changes up to %s, so the database was restored or replaced; %s", end, written, copyAgain)
	}
	if found.isBeyond(position) && cmp.Or(debezium.Mode(s.config, "offset.mismatch.strategy"), "trust_offset") == "trust_offset" {
		return fmt.Errorf("the replication slot %s is at %s, but the connector has read only up to %s, so changes may be lost; the slot was created again, or another client has used it; "+
			"%s; to continue without these changes, set offset.mismatch.strategy=trust_slot", name, s.confirmable, pglogrepl.LSN(stored), copyAgain)
	}
	s.confirmable = max(s.confirmable, pglogrepl.LSN(stored))
	return nil
}

func slotOf(config connect.Config) connect.Slot {
	if config["snapshot.mode"] == "initial_only" {
		return connect.Slot{}
	}
	return connect.Slot{Name: config["slot.name"], Database: config["database.dbname"], Server: (&source{config: config}).address()}
}
