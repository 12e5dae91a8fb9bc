package jdbc

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// alteration gives a column another type, or lets it be null if dataType is empty.
type alteration struct{ table, column, dataType string }

var (
	errColumnBusy = errors.New("another task is altering the table")
	errOwnType    = errors.New("the sink has not chosen the column's type")
)

// alter carries out an alteration, if the column still needs it. It holds a lock from its look at the column until the end, because
// a task that is behind must not narrow what another has widened.
func (db *database) alter(ctx context.Context, tx *session, a alteration, isNeeded func(*column) bool) error {
	t := parseTable(a.table)
	if err := db.lockDefinition(ctx, tx, t); err != nil {
		return err
	}
	columns, err := db.columns(ctx, tx, t)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(columns, func(c column) bool { return c.name == a.column && isNeeded(&c) })
	if i < 0 {
		return nil
	}
	statement, err := db.alterStatement(ctx, tx, a)
	if err != nil {
		return err
	}
	statement += db.usingClause(a, &columns[i])
	db.logger.Info("altering a column to follow the source", "statement", statement)
	mayRewrite := a.dataType != "" || db.name() == mysqlName
	return runDefinition(ctx, tx, statement, mayRewrite)
}

// usingClause returns how PostgreSQL converts a column's values, where its own cast would change them.
func (db *database) usingClause(a alteration, c *column) string {
	switch {
	case db.name() != postgresName:
	case a.dataType == "DECIMAL" && c.floatBits() > 0: // the direct cast drops the last digits
		return " USING " + db.quote(a.column) + "::text::numeric"
	case a.dataType == "TIMESTAMPTZ": // see values.moment
		return " USING " + db.quote(a.column) + "::timestamp AT TIME ZONE 'UTC'"
	}
	return ""
}

// lockName returns a name within the 64 characters that MySQL allows.
func lockName(t table) string { return fmt.Sprintf("gregor alters %.40s", t.name()) }

func (db *database) lockDefinition(ctx context.Context, tx *session, t table) error {
	if db.name() == postgresName {
		_, err := tx.ExecContext(ctx, "LOCK TABLE "+t.quoted(db))
		return err
	}
	var isLocked sql.NullBool
	if err := tx.QueryRowContext(ctx, "SELECT GET_LOCK(?, ?)", lockName(t), lockWait.Seconds()).Scan(&isLocked); err != nil {
		return err
	}
	if !isLocked.Bool {
		return errColumnBusy
	}
	return nil
}

// mysqlDefinition splits a column's definition into its type, the character set, NOT NULL, and the rest.
var mysqlDefinition = regexp.MustCompile(`^(\w+(?:\([\d,]+\))?)((?: CHARACTER SET \w+)?(?: COLLATE \w+)?)( NOT NULL)?( [A-Z/].*)?$`)

// alterStatement returns the statement for an alteration. It keeps all else about the column, which MySQL needs repeated.
func (db *database) alterStatement(ctx context.Context, q querier, a alteration) (string, error) {
	table, column := parseTable(a.table).quoted(db), db.quote(a.column)
	if db.name() == postgresName && a.dataType == "" {
		return fmt.Sprintf("ALTER TABLE %s ALTER %s DROP NOT NULL", table, column), nil
	}
	if db.name() == postgresName {
		return fmt.Sprintf("ALTER TABLE %s ALTER %s TYPE %s", table, column, a.dataType), nil
	}
	shown, err := readTables(ctx, q, "SHOW CREATE TABLE "+table)
	if err != nil {
		return "", err
	}
	_, definition, _ := strings.Cut(shown[0].name(), "\n  "+column+" ")
	definition, _, _ = strings.Cut(definition, "\n")
	parts := mysqlDefinition.FindStringSubmatch(strings.TrimSuffix(definition, ","))
	if parts == nil { // such as an unsigned number
		return "", errOwnType
	}
	dataType, required, rest := parts[1]+parts[2], parts[3], parts[4]
	if a.dataType == "" {
		required = " NULL"
	} else {
		dataType = a.dataType
	}
	return fmt.Sprintf("ALTER TABLE %s MODIFY %s %s%s%s", table, column, dataType, required, rest), nil
}
