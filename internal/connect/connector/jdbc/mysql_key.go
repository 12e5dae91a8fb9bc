package jdbc

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// paddedCollation exists in all versions of MariaDB and MySQL, but ignores trailing spaces.
const paddedCollation = "utf8mb4_bin"

// withoutPadding replaces paddedCollation in a column type with the server's collation that tells all strings apart.
func withoutPadding(ctx context.Context, db *database, dataType string) (string, error) {
	start, padded := strings.CutSuffix(dataType, paddedCollation)
	if !padded {
		return dataType, nil
	}
	var collation string
	err := db.scan(ctx, &collation, `SELECT COALESCE(MAX(collation_name), '') FROM information_schema.collations
		WHERE collation_name IN ('utf8mb4_nopad_bin', 'utf8mb4_0900_bin')`)
	if err != nil {
		return "", err
	}
	if collation == "" {
		db.warn("keys that differ only in trailing spaces share a row; upgrade the database, or use a VARBINARY column")
		return dataType, nil
	}
	return start + collation, nil
}

const largestUnsigned = "18446744073709551615"

var errOtherUniqueKey = errors.New("a row with another key has the same value in a unique index; change that row, or drop the index")

// sameKeyGuard returns an assignment to the first key column that fails if the existing row has another key than the new one.
// ON DUPLICATE KEY UPDATE takes the row from any unique index. An expression cannot signal an error, but it can overflow.
// The assignment changes nothing, except that with respell, the column takes the new row's spelling.
func sameKeyGuard(keys []string, respell bool) string {
	var equal []string
	for _, name := range keys {
		equal = append(equal, name+" <=> VALUES("+name+")")
	}
	value := keys[0]
	if respell {
		value = "VALUES(" + value + ")"
	}
	return fmt.Sprintf("%s = IF(%s + IF(%s, 0, 1), %s, NULL)", keys[0], largestUnsigned, strings.Join(equal, " AND "), value)
}

// isGuardError reports whether an error comes from sameKeyGuard.
func isGuardError(err error) bool {
	const outOfRange = 1690
	var refused *mysql.MySQLError
	return errors.As(err, &refused) && refused.Number == outOfRange && strings.Contains(refused.Message, largestUnsigned+" + if(")
}
