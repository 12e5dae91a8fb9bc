package jdbc

// A key column can find different texts equal, such as K3 and k3. If the source changes a key from one to the other, it
// writes a deletion of K3 and a new row k3. These go to different partitions, so the deletion can arrive last, and a
// plain comparison would then remove the new row. For change records, a write therefore gives the row its own spelling
// of the key, and a deletion removes only a row with exactly its spelling.
//
// This is not enough if an older write of K3 also arrives after k3. It takes the row back, and the deletion then hits.
// Only a column that tells the keys apart is right in every order.
//
// Other records keep the database's comparison, because their producers need not spell a key the same way each time.

import (
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// isChange reports whether a record is from a source of change records. A tombstone and a flattened record show that
// only by the name of their key's schema, or by the earlier records of their topic.
func (s *sink) isChange(r *connect.Record) bool {
	if s.changeTopics[r.Topic] {
		return true
	}
	key, isStruct := r.Key.(*connect.Struct)
	if isStruct && strings.HasSuffix(key.Schema.Name, ".Key") || debezium.TableOf(r.Value) != "" {
		s.changeTopics[r.Topic] = true
	}
	return s.changeTopics[r.Topic]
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
