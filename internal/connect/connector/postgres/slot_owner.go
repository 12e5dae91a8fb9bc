package postgres

// The database does not record who has created a slot, and a name proves nothing: most connectors have the default one. A dropped
// slot loses changes for good, so the connector drops only a slot that it has read, and that no other connector may need.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// dropSlotInterval is the pause between looks at a slot that a stopping task still uses.
	dropSlotInterval = 200 * time.Millisecond
	// namesakeTimeout limits the wait for the servers of other connectors.
	namesakeTimeout = 4 * time.Second
)

// dropSlot succeeds if there is no such slot.
func dropSlot(ctx context.Context, config connect.Config) error {
	s, err := unconnected(ctx, config)
	if err != nil {
		return err
	}
	defer s.Close()
	if err := s.openCatalog(ctx); err != nil {
		return err
	}
	found, err := s.awaitIdleSlot(ctx)
	if err != nil || found == nil {
		return err
	}
	if err := s.checkOwns(ctx, found); err != nil {
		return fmt.Errorf("%w; delete the connector without its slot; if nothing needs the slot, run SELECT pg_drop_replication_slot(%s)",
			err, literal(found.name))
	}
	_, err = query(ctx, s.catalog.conn, "SELECT pg_drop_replication_slot("+literal(found.name)+")")
	return err
}

// awaitIdleSlot is like findSlot, but waits until the connector's task has left the slot.
func (s *source) awaitIdleSlot(ctx context.Context) (*slot, error) {
	for isInUse := false; ; isInUse = true {
		found, err := s.findSlot(ctx)
		if err != nil && isInUse && ctx.Err() != nil {
			return nil, fmt.Errorf("the replication slot %s is still in use; stop the client that reads it", s.config["slot.name"])
		}
		if found == nil || !found.isReadBy(s.config) {
			return found, err
		}
		time.Sleep(dropSlotInterval)
	}
}

// isReadBy reports whether the session that uses the slot has the name that a connector gives its sessions.
func (l *slot) isReadBy(config connect.Config) bool {
	return l.isActive && l.reader == applicationName(config)
}

// checkOwns returns an error unless the slot is known to be this connector's alone.
func (s *source) checkOwns(ctx context.Context, found *slot) error {
	if err := found.checkKind(s.database); err != nil {
		return err
	}
	sharing, unknown, err := s.compareNamesakes(ctx)
	switch {
	case err != nil:
		return err
	case len(sharing) > 0:
		return sharedError(sharing[0], found.name)
	case len(unknown) > 0:
		return fmt.Errorf("the connector %s names a replication slot %s too, and its server cannot be asked whether that is the same one",
			unknown[0], found.name)
	case found.isActive:
		return fmt.Errorf("another client is reading the replication slot %s", found.name)
	}
	position, err := host.Of(ctx).Slots.Position(s.changes.Source)
	read, isNamed := position[slotField]
	switch {
	case err != nil:
		return err
	case position == nil || isNamed && read != found.name:
		return fmt.Errorf("the connector's offsets do not show that it has read the replication slot %s", found.name)
	case found.isBeyond(position):
		return fmt.Errorf("the replication slot %s is ahead of the connector's offsets, so another client has created or read it",
			found.name)
	}
	return nil
}

func sharedError(connector, slot string) error {
	return fmt.Errorf("the connector %s uses the replication slot %s too", connector, slot)
}

// compareNamesakes asks the servers of the other connectors whose slot and database have the same names. It returns those
// connectors that reach the same database system, and those whose server does not tell.
func (s *source) compareNamesakes(ctx context.Context) (sharing, unknown []string, _ error) {
	others := maps.Clone(host.Of(ctx).Slots.Namesakes)
	delete(others, s.config["name"])
	if len(others) == 0 {
		return nil, nil, nil
	}
	own, err := systemOf(ctx, s.config)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, namesakeTimeout)
	defer cancel()
	names := slices.Sorted(maps.Keys(others))
	systems := make([]string, len(names))
	var asking sync.WaitGroup
	for i, name := range names {
		asking.Go(func() { systems[i], _ = systemOf(ctx, others[name]) }) // the error could reveal the other connector's secrets
	}
	asking.Wait()
	for i, name := range names {
		switch systems[i] {
		case own:
			sharing = append(sharing, name)
		case "":
			unknown = append(unknown, name)
		}
	}
	return sharing, unknown, nil
}

// systemOf returns the identifier of a connector's server. Standbys, which can have copies of its slots, have the same one.
func systemOf(ctx context.Context, config connect.Config) (string, error) {
	s, err := unconnected(ctx, config)
	if err != nil {
		return "", err
	}
	defer s.Close()
	if err := s.openReplication(ctx); err != nil {
		return "", err
	}
	system, err := pglogrepl.IdentifySystem(ctx, s.replication)
	return system.SystemID, err
}
