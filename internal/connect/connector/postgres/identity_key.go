package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pglogrepl"
)

// identityKeyOption lets the index of a replica identity stand in for a missing primary key. It is not the default, because
// existing topics would get other keys.
const identityKeyOption = "message.key.replica.identity"

// isKeyIndex returns the condition for the row of pg_index that counts as a table's primary key.
func (c *catalog) isKeyIndex() string {
	if !c.identityKeys {
		return "indisprimary"
	}
	return "(indisprimary OR indisreplident AND NOT EXISTS (SELECT FROM pg_index p WHERE p.indrelid = pg_index.indrelid AND p.indisprimary))"
}

// flagsKey reports whether the columns that a message flags are those of that index.
func (c *catalog) flagsKey(ctx context.Context, m *pglogrepl.RelationMessage) (bool, error) {
	if m.ReplicaIdentity != 'i' || !c.identityKeys {
		return m.ReplicaIdentity == 'd', nil
	}
	primary, err := query(ctx, c.conn, fmt.Sprintf("SELECT FROM pg_index WHERE indrelid = %d AND indisprimary", m.RelationID))
	return len(primary) == 0, err
}
