//go:build integration

package roundtrip

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// history generates the statements for one table. Its first column is unique, and its first two can form the key.
type history struct {
	name     string
	random   *rand.Rand
	postgres bool
	gravest  gravity // of the changes that it may make

	columns    []historyColumn
	retired    []string        // the names of dropped and renamed columns
	wasText    map[string]bool // by the name of a column
	wideKey    bool            // the second column is in the key
	constraint string          // the name of the primary key
	counter    int
	made       gravity // the gravest change so far
	// hidesDeletions is set if a key can be created again before a repair has deleted it.
	hidesDeletions bool
	statements     []string
}

// gravity is what a change of a table can mean for its copies.
type gravity int

const (
	harmless   gravity = iota // their rows stay as they are, or get a new column
	repairable                // records can mend them
	rekeying
)

type historyColumn struct {
	name, dataType, constraints string
}

const (
	textType = "varchar(40)"
	// fixedColumns is the number of the first columns, which no change drops. Only the first of them is altered.
	fixedColumns = 5
)

func (h *history) columnNames() (names []string) {
	for _, c := range h.columns {
		names = append(names, c.name)
	}
	return names
}

func (h *history) next() int { h.counter++; return h.counter }

func (h *history) create() []string {
	h.columns = []historyColumn{
		{"id", "int", "NOT NULL"}, {"part", "int", "NOT NULL"}, {"flag", "boolean", "DEFAULT true"}, {"price", "decimal(10,2)", ""}, {"doc", "text", ""},
		{"v", textType, ""}, {"n", "int", ""}, {"m", "int", "NOT NULL DEFAULT 5"},
	}
	if h.gravest > harmless && h.random.IntN(4) == 0 { // a copy must not keep this constraint when the column goes
		h.columns[fixedColumns+1].constraints = "NOT NULL"
	}
	h.wasText, h.constraint = map[string]bool{"v": true}, h.name+"_pkey"
	var parts []string
	for _, c := range h.columns {
		parts = append(parts, c.String())
	}
	if h.gravest == repairable && h.random.IntN(2) == 0 {
		parts = append(parts, "FOREIGN KEY (part) REFERENCES off_parent (id) ON DELETE CASCADE")
	}
	statements := []string{fmt.Sprintf("CREATE TABLE %s (%s, PRIMARY KEY (id))", h.name, strings.Join(parts, ", "))}
	if h.random.IntN(8) > 0 {
		statements = append(statements, h.insert(6))
	}
	return h.note(statements...)
}

func (c historyColumn) String() string { return c.name + " " + c.dataType + " " + c.constraints }

func (h *history) note(statements ...string) []string {
	h.statements = append(h.statements, statements...)
	return statements
}

func (h *history) value(c historyColumn) string {
	switch {
	case !strings.Contains(c.constraints, "NOT NULL") && h.random.IntN(5) == 0:
		return "NULL"
	case c.dataType == textType:
		return fmt.Sprintf("'x%d'", h.next())
	case c.name == "flag":
		return fmt.Sprint(h.random.IntN(2) == 0)
	case c.name == "price":
		return fmt.Sprintf("%d.%02d", h.next(), h.random.IntN(100))
	case c.name == "doc" && h.postgres && h.random.IntN(2) == 0: // an update does not log it
		return fmt.Sprintf("(SELECT string_agg(md5((i * %d)::text), '') FROM generate_series(1, 150) i)", h.next())
	case c.dataType == "bigint" && h.random.IntN(10) == 0:
		return fmt.Sprint(1<<40 + h.next())
	}
	return fmt.Sprint(h.next())
}

func (h *history) insert(count int) string {
	var rows []string
	for range count {
		values := []string{fmt.Sprint(h.next()), fmt.Sprint(h.random.IntN(3))}
		for _, c := range h.columns[2:] {
			values = append(values, h.value(c))
		}
		rows = append(rows, "("+strings.Join(values, ", ")+")")
	}
	return "INSERT INTO " + h.name + " VALUES " + strings.Join(rows, ", ")
}

func (h *history) someRows() string {
	return fmt.Sprintf(" WHERE %s %% 4 = %d", h.columns[0].name, h.random.IntN(4))
}

// someColumn returns a column that can be altered, and cannot be in the key.
func (h *history) someColumn() *historyColumn {
	return &h.columns[fixedColumns+h.random.IntN(len(h.columns)-fixedColumns)]
}

// step returns the statements for a change of rows, or of the table.
func (h *history) step() []string {
	if h.random.IntN(10) >= 3 {
		return h.note(h.write())
	}
	changes := [][]func() []string{
		harmless:   {h.addColumn, h.addColumn, h.dropColumn, h.maintain},
		repairable: {h.renameColumn, h.retypeColumn, h.addFilledColumn, h.reuseName, h.changeDefault, h.swap, h.truncate, h.truncate, h.renameAndBack},
		rekeying:   {h.widenKey, h.renameKey, h.retypeKey},
	}
	kind := gravity(h.random.IntN(int(h.gravest) + 1))
	if kind == harmless && h.random.IntN(2) == 0 {
		kind = h.gravest
	}
	h.made = max(h.made, kind)
	return h.note(changes[kind][h.random.IntN(len(changes[kind]))]()...)
}

func (h *history) write() string {
	switch c := &h.columns[2+h.random.IntN(len(h.columns)-2)]; h.random.IntN(6) {
	case 0:
		return "DELETE FROM " + h.name + h.someRows()
	case 1: // no other row can have the new key
		id := h.columns[0].name
		return fmt.Sprintf("UPDATE %s SET %s = %[2]s + %d%s AND %[2]s < 1000", h.name, id, 1000*h.next(), h.someRows())
	case 2, 3:
		return fmt.Sprintf("UPDATE %s SET %s = %s%s", h.name, c.name, h.value(*c), h.someRows())
	}
	return h.insert(1 + h.random.IntN(3))
}

func (h *history) alter(format string, args ...any) []string {
	return []string{"ALTER TABLE " + h.name + " " + fmt.Sprintf(format, args...)}
}

func (h *history) newName() string { return fmt.Sprint("c", h.next()) }

func (h *history) add(c historyColumn) []string {
	h.columns = append(h.columns, c)
	h.wasText[c.name] = h.wasText[c.name] || c.dataType == textType
	return h.alter("ADD %s", c)
}

func (h *history) addColumn() []string {
	kinds := [][2]string{{"int", ""}, {textType, ""}, {"int", "DEFAULT 7"}, {textType, "NOT NULL DEFAULT 'open'"}}
	kind := kinds[h.random.IntN(len(kinds))]
	return h.add(historyColumn{h.newName(), kind[0], kind[1]})
}

// addFilledColumn adds a column whose values no record has.
func (h *history) addFilledColumn() []string {
	if h.postgres {
		return h.add(historyColumn{h.newName(), "int", "NOT NULL DEFAULT (random() * 100)::int"})
	}
	return h.add(historyColumn{h.newName(), "int", "NOT NULL"})
}

func (h *history) dropColumn() []string {
	if len(h.columns) == fixedColumns+1 {
		return nil
	}
	name := h.someColumn().name
	h.columns = slices.DeleteFunc(h.columns, func(c historyColumn) bool { return c.name == name })
	h.retired = append(h.retired, name)
	return h.alter("DROP COLUMN %s", name)
}

func (h *history) reuseName() []string {
	statements := h.dropColumn()
	if len(h.retired) == 0 {
		return statements
	}
	name := h.retired[0]
	h.retired = h.retired[1:]
	return append(statements, h.add(historyColumn{name, map[bool]string{false: "bigint", true: textType}[h.wasText[name]], ""})...)
}

func (h *history) maintain() []string {
	if h.postgres && h.random.IntN(2) == 0 {
		return []string{"VACUUM FULL " + h.name}
	}
	return []string{fmt.Sprintf("CREATE INDEX %s_%d ON %[1]s (%[3]s)", h.name, h.next(), h.columns[1].name)}
}

func (h *history) rename(c *historyColumn, name string) []string {
	old := c.name
	c.name, h.wasText[name] = name, h.wasText[name] || c.dataType == textType
	return h.alter("RENAME COLUMN %s TO %s", old, name)
}

func (h *history) renameColumn() []string {
	c := h.someColumn()
	h.retired = append(h.retired, c.name)
	return h.rename(c, h.newName())
}

func (h *history) renameAndBack() []string {
	c := h.someColumn()
	old := c.name
	return slices.Concat(h.rename(c, h.newName()), []string{h.write()}, h.rename(c, old))
}

func (h *history) retype(c *historyColumn, dataType, values string) []string {
	c.dataType, h.wasText[c.name] = dataType, h.wasText[c.name] || dataType == textType
	if h.postgres {
		return h.alter("ALTER %s TYPE %s USING %s", c.name, dataType, values)
	}
	return h.alter("MODIFY %s", c)
}

func (h *history) retypeColumn() []string {
	c := h.someColumn()
	if c.dataType == textType {
		return h.retype(c, textType, "upper("+c.name+")")
	}
	return h.retype(c, []string{c.dataType, "bigint", textType}[h.random.IntN(3)], c.name+" + 1")
}

func (h *history) changeDefault() []string {
	c := h.someColumn()
	value := map[bool]string{false: "9", true: "'other'"}[c.dataType == textType]
	constraints, _, _ := strings.Cut(c.constraints, "DEFAULT")
	c.constraints = constraints + " DEFAULT " + value
	return h.alter("ALTER %s SET DEFAULT %s", c.name, value)
}

// truncate may load a key again.
func (h *history) truncate() []string {
	if h.random.IntN(2) == 0 {
		return []string{"TRUNCATE TABLE " + h.name}
	}
	return []string{"TRUNCATE TABLE " + h.name, regexp.MustCompile(`VALUES \(\d+`).ReplaceAllString(h.insert(1), "VALUES (1")}
}

// swap replaces the table with one that has some of its rows.
func (h *history) swap() []string {
	fresh := fmt.Sprintf("off_%s_%d", h.name, h.next())
	h.hidesDeletions = true
	fill := "INSERT INTO " + fresh + " SELECT * FROM " + h.name + h.someRows()
	if !h.postgres {
		return []string{
			"CREATE TABLE " + fresh + " LIKE " + h.name, fill,
			fmt.Sprintf("RENAME TABLE %s TO %s_old, %[2]s TO %[1]s", h.name, fresh), "DROP TABLE " + fresh + "_old",
		}
	}
	h.constraint = fresh + "_pkey"
	return []string{
		"CREATE TABLE " + fresh + " (LIKE " + h.name + " INCLUDING ALL)", fill,
		"DROP TABLE " + h.name, "ALTER TABLE " + fresh + " RENAME TO " + h.name,
	}
}

// widenKey adds the second column to the key, or takes it out again.
func (h *history) widenKey() []string {
	key := h.columns[0].name
	if h.wideKey = !h.wideKey; h.wideKey {
		key += ", " + h.columns[1].name
	}
	if h.postgres {
		return h.alter("DROP CONSTRAINT %s, ADD CONSTRAINT %[1]s PRIMARY KEY (%s)", h.constraint, key)
	}
	return h.alter("DROP PRIMARY KEY, ADD PRIMARY KEY (%s)", key)
}

func (h *history) renameKey() []string { return h.rename(&h.columns[0], h.newName()) }

func (h *history) retypeKey() []string { return h.retype(&h.columns[0], "bigint", h.columns[0].name) }
