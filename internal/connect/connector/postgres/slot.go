package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// confirmableField is the field of a position that bounds the position of the replication slot. The connector confirms
// an LSN to the database only after the worker has stored it here. A slot beyond it was therefore advanced by another
// client, or dropped and created again. The LSN of the last change would not do as a bound, because the slot also passes
// changes of other tables. Positions from Debezium and from earlier releases lack the field.
const confirmableField = "lsn_confirmable"

const copyAgain = "to copy all rows again, reset the connector's offsets"

// prepareSlot creates the replication slot, or checks that the existing one has all changes after the stored position.
func (s *source) prepareSlot(ctx context.Context, position map[string]any) error {
	name := s.config["slot.name"]
	slots, err := query(ctx, s.catalog.conn, `SELECT database, active, confirmed_flush_lsn - '0/0', CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_insert_lsn() - '0/0' END,
		to_jsonb(s) ->> 'wal_status', to_jsonb(s) ->> 'failover' FROM pg_replication_slots s WHERE slot_name = `+literal(name))
	switch {
	case err != nil:
		return err
	case len(slots) == 0 && s.resuming:
		return fmt.Errorf("the replication slot %s no longer exists, so some changes are lost; %s", name, copyAgain)
	case len(slots) == 0:
		s.confirmable, err = s.createSlot(ctx)
		return err
	case slots[0][0] != s.database:
		return fmt.Errorf("the replication slot %s belongs to the database %q; set slot.name to another name", name, slots[0][0])
	case slots[0][4] == "lost":
		return fmt.Errorf("the database has invalidated the replication slot %s, so some changes are lost; check max_slot_wal_keep_size, "+
			"and run SELECT pg_drop_replication_slot('%[1]s'); then, %s", name, copyAgain)
	case slots[0][1] == "t": // the previous task may still be using it
		return &connect.RetryError{Err: fmt.Errorf("the replication slot %s is in use; each connector needs its own slot.name", name)}
	}
	if s.config.Bool("slot.failover") && slots[0][5] != "true" {
		if err := s.enableFailover(ctx); err != nil {
			return err
		}
	}
	s.confirmable = pglogrepl.LSN(number(slots[0][2]))
	if !s.resuming {
		return nil
	}
	stored, known := position[confirmableField].(int64)
	if end, written := pglogrepl.LSN(number(slots[0][3])), progressOf(position).commit; end != 0 && end < written {
		return fmt.Errorf("the database's log ends at %s, but the connector has written changes up to %s, so the database was restored or replaced; %s", end, written, copyAgain)
	}
	if known && s.confirmable > pglogrepl.LSN(stored) && cmp.Or(debezium.Mode(s.config, "offset.mismatch.strategy"), "trust_offset") == "trust_offset" {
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

// dropSlotInterval is the pause between attempts to drop a slot that a stopping task still uses.
const dropSlotInterval = 200 * time.Millisecond

// dropSlot leaves a slot of another database alone. It has the same name, but cannot be this connector's.
func dropSlot(ctx context.Context, config connect.Config) error {
	s := unconnected(ctx, config)
	defer s.Close()
	if err := s.openCatalog(ctx); err != nil {
		return err
	}
	name := config["slot.name"]
	for isInUse := false; ; isInUse = true {
		_, err := query(ctx, s.catalog.conn, `SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
			WHERE database = current_database() AND slot_name = `+literal(name))
		if err != nil && isInUse && ctx.Err() != nil {
			return fmt.Errorf("the replication slot %s is still in use; stop the client that reads it", name)
		}
		if refusal, ok := errors.AsType[*pgconn.PgError](err); !ok || refusal.Code != "55006" { // object_in_use
			return err
		}
		time.Sleep(dropSlotInterval)
	}
}
