package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pglogrepl"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// timelineField is the field of a position with the timeline of the primary that the connector has read. A promoted standby
// begins a new timeline, and uses the LSNs again that it had not received.
const timelineField = host.PrivateField + "timeline"

// checkFailover returns an error if the server cannot give its standbys the slot, although slot.failover asks for that.
func (s *source) checkFailover(ctx context.Context) error {
	if !s.config.Bool("slot.failover") {
		return nil
	}
	if s.catalog.major() < 17 {
		return fmt.Errorf("slot.failover needs PostgreSQL 17 or later, but the server has version %d; remove the option", s.catalog.major())
	}
	rows, err := query(ctx, s.catalog.conn, "SELECT pg_is_in_recovery(), current_setting('synchronized_standby_slots')")
	switch {
	case err != nil:
		return err
	case rows[0][0] == "t":
		return &connect.RetryError{Err: errors.New("the server is a standby, and slot.failover needs the primary; " +
			"promote the server, or change database.hostname")}
	case rows[0][1] == "":
		s.logger.Warn("the connector can get ahead of the standbys; name their slots in the database's synchronized_standby_slots")
	}
	return nil
}

// createSlot creates the permanent slot, and returns its position.
func (s *source) createSlot(ctx context.Context) (pglogrepl.LSN, error) {
	options := pglogrepl.CreateReplicationSlotOptions{SnapshotAction: "NOEXPORT_SNAPSHOT"}
	if s.config.Bool("slot.failover") {
		options.SnapshotAction = "(SNAPSHOT 'nothing', FAILOVER true)"
	}
	slot, err := pglogrepl.CreateReplicationSlot(ctx, s.replication, s.config["slot.name"], "pgoutput", options)
	if err != nil {
		return 0, err
	}
	return pglogrepl.ParseLSN(slot.ConsistentPoint)
}

// enableFailover makes an existing slot a failover slot.
func (s *source) enableFailover(ctx context.Context) error {
	_, err := query(ctx, s.replication, "ALTER_REPLICATION_SLOT "+identifier(s.config["slot.name"])+" (FAILOVER true)")
	return err
}

// checkTimeline returns an error if the connector has written changes that the server never got from its predecessor.
func (s *source) checkTimeline(ctx context.Context, position map[string]any) error {
	standby, err := query(ctx, s.catalog.conn, "SELECT WHERE pg_is_in_recovery()")
	if err != nil || len(standby) > 0 { // its timeline can change while the connector reads
		return err
	}
	system, err := pglogrepl.IdentifySystem(ctx, s.replication)
	if err != nil {
		return err
	}
	s.timeline = int64(system.Timeline)
	stored, _ := position[timelineField].(int64)
	if !s.resuming || stored == 0 || stored == s.timeline {
		return nil
	}
	var end pglogrepl.LSN // of the stored timeline, on this server
	if system.Timeline > 1 {
		history, err := pglogrepl.TimelineHistory(ctx, s.replication, system.Timeline)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(history.Content)) {
			if fields := strings.Fields(line); len(fields) >= 2 && number(fields[0]) == stored {
				end, _ = pglogrepl.ParseLSN(fields[1])
			}
		}
	}
	if p := progressOf(position); max(p.commit, p.change) >= end {
		return fmt.Errorf("the connector has written changes up to %s, but the database has those of timeline %d only up to %s, "+
			"so it was promoted or restored without them; %s", max(p.commit, p.change), stored, end, copyAgain)
	}
	return nil
}
