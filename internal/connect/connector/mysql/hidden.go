package mysql

import (
	"slices"
	"strings"
)

// The binary log has columns and rows that queries do not show. MariaDB adds a hash column for a unique index on long
// values. A table WITH SYSTEM VERSIONING has two columns for each row's period, of which the second extends the primary
// key, and it keeps old versions as rows whose period has ended. Records describe only what queries show.

// markHidden marks the logged columns that queries do not show, and the one at which a row's period ends. present are
// the columns in the catalog. It returns the key without the end of the period.
func markHidden(logged, present []definition, key []string) []string {
	find := func(all []definition, name string) int {
		return slices.IndexFunc(all, func(d definition) bool { return d.name == name })
	}
	implicit := func(name string) bool {
		i := find(logged, name)
		return i >= 0 && logged[i].kind == "timestamp" && logged[i].size == 6 && find(present, name) < 0
	}
	versioned := implicit("row_start") && implicit("row_end") && (len(key) == 0 || slices.Contains(key, "row_end"))
	for i := range logged {
		d := &logged[i]
		if p := find(present, d.name); p >= 0 {
			d.endsPeriod = present[p].endsPeriod
		} else if versioned && (d.name == "row_start" || d.name == "row_end") {
			d.hidden, d.endsPeriod = true, d.name == "row_end"
		} else {
			d.hidden = d.kind == "bigint" && strings.HasPrefix(d.name, "DB_ROW_HASH_") || strings.HasPrefix(d.name, "!hidden!") // the latter is for MySQL's functional indexes
		}
	}
	return withoutPeriod(key, logged)
}

func withoutPeriod(key []string, columns []definition) []string {
	return slices.DeleteFunc(key, func(name string) bool {
		return slices.ContainsFunc(columns, func(d definition) bool { return d.name == name && d.endsPeriod })
	})
}

// current returns a logged row, or nil if it is an old version. The period of a current row ends at the largest
// timestamp, which MariaDB 11.5 raised, or at the largest transaction ID.
func (t *table) current(row []any) []any {
	if row == nil || t.periodEnd < 0 {
		return row
	}
	switch text(row[t.periodEnd]) {
	case "2038-01-19 03:14:07.999999", "2106-02-07 06:28:15.999999", "-1", "18446744073709551615":
		return row
	}
	return nil
}
