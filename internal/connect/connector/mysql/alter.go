package mysql

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// maxDropped limits knownTable.Dropped.
const maxDropped = 50

// alteration applies the clauses of ALTER TABLE, or of CREATE TABLE, to a description.
type alteration struct {
	*statement
	name  tableName
	old   knownTable
	ahead bool // old is not the description before the statement

	columns     []definition // at first as in old; a dropped one has no name
	primary     []string     // by the new names
	keyGone     bool         // a clause drops the primary key, or one of its columns
	keyNew      bool         // a clause adds a primary key
	added       pasts
	renamed     *tableName
	reasons     []string // why the topic no longer matches
	removesRows bool     // or may have
	changesKeys bool     // their values
	exposure    error    // a hidden column has got a name that is not hidden
}

func (q *statement) alter(ctx context.Context, s tokens) error {
	s.take("ONLINE")
	ignores := s.take("IGNORE") // only in MariaDB
	if !s.take("TABLE") {
		return nil
	}
	s.take("IF EXISTS")
	name := q.table(&s)
	if s.take("WAIT") {
		s.next()
	}
	s.take("NOWAIT")
	if ignores {
		q.mode &^= strictModes
	}
	// IGNORE drops the rows that break a constraint, that fit no partition, or that become duplicates as a column changes.
	if ignores && s.has("UNIQUE", "PRIMARY", "CHECK", "FOREIGN", "PARTITION", "MODIFY", "CHANGE", "CONVERT") {
		if err := q.fill(ctx, name, "ALTER IGNORE TABLE may have deleted rows"); err != nil {
			return err
		}
	}
	if moved, err := q.movePartition(ctx, name, s); moved || err != nil {
		return err
	}
	return q.alterTable(ctx, name, s)
}

// movePartition handles the clauses that move rows between a partition and another table.
func (q *statement) movePartition(ctx context.Context, name tableName, s tokens) (moved bool, err error) {
	if !s.peek().is("EXCHANGE", "CONVERT") || !s.has("PARTITION") || !s.has("TABLE") {
		return false, nil
	}
	createsOther, dropsOther := s.take("CONVERT PARTITION"), s.take("CONVERT TABLE")
	if !dropsOther {
		s.until("TABLE")
		s.next()
	}
	other := q.table(&s)
	a, isKnown := q.get(name)
	b, isOtherKnown := q.get(other)
	if createsOther {
		delete(q.strangers, other)
	}
	if dropsOther {
		q.drop(other, fmt.Sprintf("the table became a partition of %s", name))
	}
	if areEmpty := isKnown && isOtherKnown && !a.hasRows(q.at) && !b.hasRows(q.at); areEmpty {
		return true, nil
	}
	if err := q.fill(ctx, name, fmt.Sprintf("rows moved between a partition and %s", other)); err != nil || dropsOther {
		return true, err
	}
	return true, q.fill(ctx, other, fmt.Sprintf("rows moved between the table and a partition of %s", name))
}

func (q *statement) alterTable(ctx context.Context, name tableName, s tokens) (err error) {
	a := alteration{statement: q, name: name}
	if q.follows(name) {
		if a.old, err = q.find(ctx, name, q.event); err != nil {
			return err
		}
		a.ahead, a.columns, a.primary = a.old.isAhead(q.at), slices.Clone(a.old.Columns), slices.Clone(a.old.Primary)
	}
	for _, clause := range s.list() {
		a.apply(clause)
	}
	if q.follows(name) {
		if err := a.finish(ctx); err != nil {
			return err
		}
	}
	if s.take("IMPORT TABLESPACE", "IMPORT PARTITION") {
		return q.fill(ctx, name, "a tablespace was imported")
	}
	if a.renamed != nil {
		return q.rename(ctx, move{name, *a.renamed})
	}
	return nil
}

func (a *alteration) apply(s tokens) {
	column := func() string {
		s.take("COLUMN")
		s.take("IF EXISTS")
		return s.peek().text
	}
	switch {
	case s.take("DROP PARTITION"):
		a.lostRows("a partition was dropped")
	case s.take("TRUNCATE PARTITION"):
		a.lostRows("a partition was truncated")
	case s.take("DISCARD"):
		a.lostRows("a tablespace was discarded")
	case s.take("ENGINE") && s.has("BLACKHOLE"):
		a.lostRows("the table got the engine BLACKHOLE")
	case s.take("DROP FOREIGN KEY"):
		a.lostRows("a foreign key was dropped, through which changes may have cascaded")
	case s.take("CONVERT TO CHARACTER SET", "CONVERT TO CHARSET"):
		if !keepsCharacters(strings.ToLower(s.next().text), a.isStrict()) {
			a.because("its strings were converted to a character set that can change them")
			a.changesKeys = true
		}
	case s.take("ADD"):
		a.add(s)
	case s.take("DROP PRIMARY KEY"), s.take("DROP INDEX", "DROP KEY") && strings.EqualFold(s.peek().text, "PRIMARY"):
		a.keyGone = true
	case s.take("RENAME COLUMN"):
		a.rename(column(), s[min(2, len(s)):].peek().text)
	case s.take("RENAME INDEX", "RENAME KEY", "ALTER INDEX", "ALTER KEY", "ALTER CHECK", "ALTER CONSTRAINT"):
	case s.take("RENAME"):
		s.take("TO", "AS")
		to := a.table(&s)
		a.renamed = &to
	case s.take("DROP"):
		if !beginsNoColumn(s) {
			a.drop(column())
		}
	case s.take("MODIFY"):
		name := column()
		a.change(name, a.declare(s))
	case s.take("CHANGE"):
		name := column()
		s.next()
		a.change(name, a.declare(s))
	case s.take("ALTER"):
		name := column()
		s.next()
		a.changeDefault(name, s)
	}
}

// beginsNoColumn reports whether what follows ADD or DROP is an index, a constraint or the like.
func beginsNoColumn(s tokens) bool {
	isVectorIndex := len(s) > 1 && s[0].is("VECTOR") && (s[1].is("INDEX", "KEY") || s[1].kind == groupToken)
	return isVectorIndex || s.take("PERIOD FOR", "PERIOD IF", "SYSTEM VERSIONING") ||
		s.peek().is("CONSTRAINT", "PRIMARY", "UNIQUE", "KEY", "INDEX", "FULLTEXT", "SPATIAL", "FOREIGN", "CHECK", "PARTITION")
}

func (a *alteration) isStrict() bool { return a.mode&strictModes != 0 }

func (a *alteration) because(format string, args ...any) {
	a.reasons = append(a.reasons, fmt.Sprintf(format, args...))
}

func (a *alteration) lostRows(reason string) {
	a.because("%s", reason)
	a.removesRows = true
}

// carries reports whether records have a column.
func (a *alteration) carries(column string) bool {
	return a.source.filter.Column(a.name.database, a.name.name, column)
}

func (a *alteration) add(s tokens) {
	if beginsNoColumn(s) {
		if s.until("PRIMARY"); s.take("PRIMARY KEY") {
			a.addPrimary(s)
		}
		return
	}
	s.take("COLUMN")
	mayExist := s.take("IF NOT EXISTS")
	if s.peek().kind == groupToken {
		for _, item := range s.peek().inner.list() {
			a.add(item)
		}
		return
	}
	d := a.declare(s)
	sameName := func(name string) bool { return strings.EqualFold(name, d.name) }
	if mayExist && !a.ahead && slices.ContainsFunc(namesOf(a.columns), sameName) {
		return
	}
	switch {
	case !a.carries(d.name):
	case d.computed || !d.optional || d.filling() != nil || d.defaultUnread:
		a.because("the new column %s has values that no record carries", d.name)
	case !a.ahead && (a.old.column(d.name) >= 0 || slices.ContainsFunc(a.old.Dropped, sameName)):
		a.because("the column %s was dropped and added again", d.name)
	case a.source.changes.MasksNull(a.name.String(), d.name):
		a.because(debezium.MaskedNullReason, d.name)
	}
	d.defaultUnsent = a.old.Filled
	a.noteAdded(d)
	a.columns = append(a.columns, d.definition)
	if d.primary {
		a.primary, a.keyNew = []string{d.name}, true
	}
}

func (a *alteration) addPrimary(s tokens) {
	for len(s) > 0 && s.peek().kind != groupToken {
		s.next()
	}
	a.primary, a.keyNew = nil, true
	for _, part := range s.peek().inner.list() {
		a.primary = append(a.primary, part.peek().text)
	}
}

func (a *alteration) drop(name string) {
	if at := a.old.column(name); at >= 0 {
		a.columns[at].name = ""
	}
}

func (a *alteration) rename(from, to string) {
	at := a.old.column(from)
	if at >= 0 && !a.ahead {
		from, a.columns[at].name = a.old.Columns[at].name, to
		if inKey := slices.Index(a.old.Primary, from); inKey >= 0 && !a.keyNew {
			a.primary[inKey] = to
		}
	}
	if from == to || at < 0 && !a.ahead { // MariaDB has IF EXISTS
		return
	}
	a.exposure = cmp.Or(a.exposure, a.source.changes.CheckRenamedColumn([]string{a.name.String()}, from, to))
	if a.carries(from) || a.carries(to) {
		a.because("the column %s was renamed to %s", from, to)
	}
	a.keyGone = a.keyGone || a.ahead && slices.Contains(a.old.Key, to)
}

func (a *alteration) change(name string, d declaration) {
	a.rename(name, d.name)
	if d.primary {
		a.primary, a.keyNew = []string{d.name}, true
	}
	at := a.old.column(name)
	a.changesKeys = a.changesKeys || slices.ContainsFunc(a.old.Key, func(key string) bool { return strings.EqualFold(key, name) })
	if a.ahead && a.carries(d.name) {
		a.because("the column %s was redefined, and its earlier type is not known", d.name)
	}
	if a.ahead || at < 0 {
		return
	}
	old := a.old.Columns[at]
	if a.carries(d.name) && (d.generated || !keepsValues(old, d, a.isStrict())) {
		a.because("the column %s was redefined in a way that can change its values", d.name)
	}
	d.defaultUnsent = old.defaultUnsent
	a.columns[at] = d.definition
}

func (a *alteration) changeDefault(name string, s tokens) {
	at := slices.IndexFunc(a.columns, func(d definition) bool { return strings.EqualFold(d.name, name) })
	switch {
	case at < 0:
	case s.take("SET DEFAULT"):
		a.columns[at].setDefault(s, a.mariadb)
	case s.take("DROP DEFAULT"):
		a.columns[at].setDefault(tokenize("NULL", 0), a.mariadb)
	}
}

// result returns the description after the statement.
func (a *alteration) result() knownTable {
	t := a.old
	t.Columns, t.Primary = nil, nil
	for i, d := range a.columns {
		if d.name != "" {
			t.Columns = append(t.Columns, d)
		}
		if i < len(a.old.Columns) && d.name != a.old.Columns[i].name {
			t.Dropped = append(t.Dropped[max(len(t.Dropped)+1-maxDropped, 0):], a.old.Columns[i].name)
		}
	}
	for _, name := range a.primary {
		if at := t.column(name); at >= 0 && (a.keyNew || !a.keyGone) && !t.Columns[at].endsPeriod {
			t.Primary, t.Columns[at].optional = append(t.Primary, t.Columns[at].name), false
		}
	}
	if checked := a.old.checkedColumns(); !slices.Equal(checked, namesOf(t.Columns)) {
		t.Checked = checked
	}
	return t
}

// finish stores the new description, and reports the table if its topic no longer matches.
func (a *alteration) finish(ctx context.Context) (err error) {
	if a.exposure != nil {
		return a.exposure
	}
	next, rebuild := a.result(), false
	if a.ahead {
		if next, err = a.read(ctx, a.name); err != nil {
			return err
		}
		next.Filled, next.Created = a.old.Filled, a.old.Created
		if rebuild = a.keyGone || a.keyNew; rebuild {
			a.because("the primary key was redefined")
		}
	} else {
		a.compareDefaults()
		rebuild = a.compareKeyTypes(ctx, next)
	}
	next.Pasts = a.old.pastsAfter(next.Columns, a.added)
	hasRows := a.old.hasRows(a.at)
	if hasNewKey := hasRows && !a.ahead && a.compareKeys(a.name, a.old, next, a.event); hasRows && !hasNewKey && len(a.reasons) > 0 {
		extent := extentOf(rebuild || a.changesKeys)
		if a.removesRows {
			extent = host.AnyRows
		}
		if a.removesRows && len(a.reasons) == 1 {
			extent = host.RemovedRows
		}
		a.report(host.Mismatch{Table: a.name.String(), Reason: a.reasons[0], Rebuild: rebuild, Event: a.event, Extent: extent})
	}
	a.put(a.name, next)
	return nil
}

// compareDefaults looks for a new column whose default changes before a record has carried it. Copies would give the old rows
// the wrong one.
func (a *alteration) compareDefaults() {
	for i, old := range a.old.Columns {
		d := a.columns[i]
		isSame := old.hasDefault == d.hasDefault && old.ifUnset == d.ifUnset && old.defaultUnread == d.defaultUnread
		isRemembered := !d.hasDefault && !d.defaultUnread && a.old.Pasts.of(d.name).Filling != nil
		if old.defaultUnsent && d.name != "" && !isSame && !isRemembered && a.carries(d.name) {
			a.because("the default of the new column %s changed before a record carried it", d.name)
		}
	}
}

// compareKeyTypes looks for a change that gives the same key other bytes, and so another partition.
func (a *alteration) compareKeyTypes(ctx context.Context, next knownTable) (changed bool) {
	for _, name := range a.old.Key {
		from, to := a.old.column(name), next.column(name)
		if from < 0 || to < 0 {
			continue
		}
		asText := a.source.filter.AsText(a.name.database, a.name.name, name)
		old, _ := a.source.catalog.column(ctx, a.old.Columns[from], asText) // only a collation can fail, and descriptions have none
		d, _ := a.source.catalog.column(ctx, next.Columns[to], asText)
		isSameValue := old.scale == d.scale && old.schema.Name == d.schema.Name
		if !reflect.DeepEqual(old.schema, d.schema) && (!isSameValue || keysHaveSchemas(a.source.config)) {
			a.because("the type of the key's column %s changed, so the records of a row can be in two partitions", name)
			changed = true
		}
	}
	return changed
}

// keysHaveSchemas reports whether the bytes of a key can depend on its type.
func keysHaveSchemas(config connect.Config) bool {
	class := config["key.converter"]
	isPlainJSON := strings.HasSuffix(class, "JsonConverter") && strings.EqualFold(config["key.converter.schemas.enable"], "false")
	return !isPlainJSON && !strings.HasSuffix(class, "StringConverter")
}
