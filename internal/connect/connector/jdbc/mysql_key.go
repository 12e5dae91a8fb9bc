package jdbc

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
		db.warn("keys that differ only in trailing spaces collide; upgrade the database, or use a VARBINARY column")
		return dataType, nil
	}
	return start + collation, nil
}

// The guards overflow different sums, so that the error tells them apart.
const keyGuardSum, spellingGuardSum = "18446744073709551615", "18446744073709551614"

var errOtherUniqueKey = errors.New("a row with another key has the same value in a unique index; change that row, or drop the index")

// sameKeyGuard returns an assignment to the first key column that fails if the existing row has another key than the new one.
// ON DUPLICATE KEY UPDATE takes the row from any unique index. An expression cannot signal an error, but it can overflow.
// The assignment changes nothing, except that a column of batch.spelled takes the new row's spelling.
func sameKeyGuard(b *batch, keys []string) string {
	var equal, spelledAlike []string
	for _, name := range keys {
		equal = append(equal, name+" <=> VALUES("+name+")")
	}
	value := keys[0]
	if slices.Contains(b.spelled, 0) {
		value = "VALUES(" + value + ")"
	}
	if b.guardsSpelling() {
		for _, i := range b.spelled {
			spelledAlike = append(spelledAlike, fmt.Sprintf("CAST(%s AS BINARY) = CAST(VALUES(%[1]s) AS BINARY)", keys[i]))
		}
		value = fmt.Sprintf("IF(%s + IF(%s, 0, 2), %s, NULL)", spellingGuardSum, strings.Join(spelledAlike, " AND "), value)
	}
	return fmt.Sprintf("%s = IF(%s + IF(%s, 0, 1), %s, NULL)", keys[0], keyGuardSum, strings.Join(equal, " AND "), value)
}

// explainGuard replaces an error that comes from sameKeyGuard, and returns others unchanged.
func explainGuard(err error) error {
	const outOfRange = 1690
	switch refused, fromMySQL := errors.AsType[*mysql.MySQLError](err); {
	case !fromMySQL || refused.Number != outOfRange:
	case strings.Contains(refused.Message, keyGuardSum+" + if("):
		return errOtherUniqueKey
	case strings.Contains(refused.Message, spellingGuardSum+" + if("):
		return errMergedKeys
	}
	return err
}
