package jdbc

// A key column can find different texts equal, such as K3 and k3. If the source changes a key from one to the other, it
// writes a deletion of K3 and a new row k3. These go to different partitions, so the deletion can arrive last, and a
// plain comparison would then remove the new row. For change records, a write therefore gives the row its own spelling
// of the key, and a deletion removes only a row with exactly its spelling.
//
// But the source may tell the two keys apart, and have both rows. So unless precision.loss accepts losses, only the event of a changed
// key may replace a row with another spelling. Only a column that tells the keys apart is right in every order.
//
// Other records keep the database's comparison, because their producers need not spell a key the same way each time.

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// errMergedKeys means that an upsert has found a row whose key has another spelling.
var errMergedKeys = errors.New("the key's collation takes the record's key for that of another row, so two rows would become one")

// guardsSpelling reports whether a batch fails with errMergedKeys, instead of replacing a row whose key has another spelling.
func (b *batch) guardsSpelling() bool {
	return b.upsert && !b.deleted && b.spelled != nil && b.policy.exact && !b.isMoved
}

// collationRemedy names the statements that make the key of a batch's table tell all texts apart.
func (s *sink) collationRemedy(ctx context.Context, b *batch) string {
	const anyCollation = "give the key's text columns a binary collation"
	if s.db.name() == sqliteName {
		return anyCollation
	}
	var statements []string
	for _, i := range b.spelled {
		c, dataType := b.columns[i], "TEXT"
		if s.db.name() == mysqlName {
			dataType = fmt.Sprintf("VARCHAR(%d) CHARACTER SET utf8mb4 COLLATE %s", c.length, paddedCollation)
		}
		dataType, err := withoutPadding(ctx, s.db, dataType)
		if err != nil {
			return anyCollation
		}
		statement, err := ask(ctx, s.db, func(tx *session) (string, error) {
			return s.db.alterStatement(ctx, tx, alteration{c.table, c.name, dataType})
		})
		if err != nil {
			return anyCollation
		}
		statements = append(statements, statement)
	}
	return "run " + strings.Join(statements, "; ")
}

// spelledKeys returns the indexes of the key columns whose spelling matters for a row.
func spelledKeys(r *row, columns []*column) (indexes []int) {
	for i, c := range r.columns[:r.keys] {
		if _, isText := c.value.(string); isText && r.change && columns[i].loose && !columns[i].generated {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// sameSpelling returns a condition for MySQL or SQLite: the column has exactly the text that it would store for a parameter.
func sameSpelling(d dialect, c *column) string {
	if d.name() == sqliteName {
		return d.quote(c.name) + " = ? COLLATE BINARY"
	}
	stored := fmt.Sprintf("LEFT(?, %d)", c.length) // even strict mode drops the spaces that do not fit
	if c.dataType == "char" {
		stored = "RTRIM(?)"
	}
	return fmt.Sprintf("CAST(CONVERT(%s USING utf8mb4) AS BINARY) = CAST(%s AS BINARY)", d.quote(c.name), stored)
}
