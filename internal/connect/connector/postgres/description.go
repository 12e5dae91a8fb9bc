package postgres

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pglogrepl"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// description is what the ledger keeps of a table. The unexported fields are set only if it comes from the catalog.
type description struct {
	ID       uint32 `json:"id,omitempty"`        // 0 once the table is gone, or no longer followed
	FormerID uint32 `json:"former_id,omitempty"` // the ID before that
	// Member identifies the entries that put the table into the publication. It is empty if there are none.
	Member   string            `json:"member,omitempty"`
	LeftOut  string            `json:"left_out,omitempty"` // the operations that the publication lacks, and the connector wants
	Files    map[uint32]uint32 `json:"files,omitempty"`    // of the table, or of each of its partitions, by id
	Toasts   map[uint32]uint32 `json:"toasts,omitempty"`   // their TOAST tables
	Columns  []attribute       `json:"columns,omitempty"`  // with the dropped ones
	Key      []string          `json:"key,omitempty"`      // of the records
	KeyIndex uint32            `json:"key_index,omitempty"`

	Treatments debezium.Treatments `json:"treatments"`
	Generated  []string            `json:"generated,omitempty"` // the names that generated columns have had, outside column lists

	Seen    int64    `json:"seen,omitempty"` // the oldest transaction that was running when the catalog said this
	Flagged flagged  `json:"flagged,omitzero"`
	Retired []string `json:"retired,omitempty"` // earlier names of columns, which copies may still have
	Empty   bool     `json:"empty,omitempty"`   // the topic has no records

	listed
	since         []stamp                  // the commands after which the database sends changes under this name
	leaves        map[uint32]*catalogTable // as in Files
	hidesTruncate bool                     // the publication does not send TRUNCATE
	silentIDs     []uint32                 // the partitions whose changes are not logged
	silent        string                   // the reason for the mismatch that they cause
}

// flagged is how far the log had got when a table's last mismatch was reported, which covers all changes before that.
type flagged struct {
	Any     pglogrepl.LSN `json:"any,omitempty"`
	Rows    pglogrepl.LSN `json:"rows,omitempty"` // the last one whose repair adds and deletes rows
	Rebuild pglogrepl.LSN `json:"rebuild,omitempty"`
}

// attribute is a column in a description.
type attribute struct {
	Number   int    `json:"n"`
	Name     string `json:"name,omitempty"` // empty for a dropped column whose name the connector has never seen
	Type     uint32 `json:"type,omitempty"`
	Modifier int32  `json:"modifier,omitempty"`
	Xid      uint32 `json:"xid"`                // of the last transaction that altered it
	Default  uint32 `json:"default,omitempty"`  // a hash of the expression
	Labels   string `json:"labels,omitempty"`   // a short hash for each label of an enumeration, the oldest first
	Dropped  bool   `json:"dropped,omitempty"`  // the column keeps its number
	Unsent   bool   `json:"unsent,omitempty"`   // the database leaves it out
	Excluded bool   `json:"excluded,omitempty"` // the connector leaves it out
	// Pending is set for an added column until a record has it. Copies add the column when they get that record, and give
	// their rows the default in its schema.
	Pending bool `json:"pending,omitempty"`
	Filled  bool `json:"filled,omitempty"` // a pending column has a value in the rows that are older than it
	// Nested has the types in the column's values, by id: the labels of an enumeration, or a hash of a composite type's attributes.
	Nested map[uint32]string `json:"nested,omitempty"`

	debezium.Past

	definition definition
	defaulted  stamp   // when it got its default
	computed   bool    // a rewrite of the table may have given it values
	missing    *string // its value in the rows that are older than it, if the catalog has that
}

// inRecords reports whether records have the column.
func (a attribute) inRecords() bool { return !a.Dropped && !a.Unsent && !a.Excluded }

// column returns the column with a number, or nil.
func (d *description) column(number int) *attribute {
	if at := slices.IndexFunc(d.Columns, func(a attribute) bool { return a.Number == number }); at >= 0 {
		return &d.Columns[at]
	}
	return nil
}

// named returns the column that has a name now, or nil.
func (d *description) named(name string) *attribute {
	if at := slices.IndexFunc(d.Columns, func(a attribute) bool { return a.Name == name && !a.Dropped }); at >= 0 {
		return &d.Columns[at]
	}
	return nil
}

// sentNames returns the names of the columns that the database sends.
func (d *description) sentNames() (names []string) {
	for _, a := range d.Columns {
		if !a.Dropped && !a.Unsent {
			names = append(names, a.Name)
		}
	}
	return names
}

// digest returns a hash of what the catalog says.
func (d *description) digest() uint32 {
	text := fmt.Append(nil, d.ID, d.Member, d.LeftOut, d.Files, d.Toasts, d.Key, d.KeyIndex, d.Treatments == nil, d.Treatments)
	for _, a := range d.Columns {
		text = fmt.Append(text, a.Number, a.Xid, a.Default, a.Labels, a.Nested, a.inRecords(), a.Optional)
	}
	return crc32.ChecksumIEEE(text)
}

// stamp is the transaction and the command that wrote a row of the catalog.
type stamp struct{ xid, command int64 }

// catalogTable is any table of the database.
type catalogTable struct {
	listed
	file, toast, keyIndex uint32
	keyColumns            string // their numbers
	identified            bool   // it has a replica identity
	hasFullIdentity       bool
	obstacle              obstacle
	written               stamp // its row in pg_class
	named, attached       stamp
	attachments           []stamp  // of this partition and those above it, up to the table that names its changes
	parent                uint32   // if it is a partition
	parents               []uint32 // also by inheritance
	member                string   // identifies its own entry in the publication
	joined                stamp    // that entry
	publishedColumns      []string // their numbers; nil for all
	publishedChildren     map[uint32]*catalogTable
}

// catalogState is what one snapshot shows of the catalog.
type catalogState struct {
	lsn      pglogrepl.LSN // the end of the log at that time
	snapshot string        // as txid_current_snapshot prints it
	tables   map[uint32]*catalogTable
	followed map[string]*description

	hasPublication, viaRoot, hidesTruncate bool
	sendsWrites                            bool // UPDATE or DELETE
	sendsStored                            bool // stored generated columns
	leftOut, comment                       string
}

// describe reads the catalog. The connection must be in a transaction with one snapshot. Unlike pg_publication_tables, the
// queries lock no table, so a long ALTER TABLE does not hold up the stream.
func (s *source) describe(ctx context.Context) (*catalogState, error) {
	c := &catalogState{tables: map[uint32]*catalogTable{}, followed: map[string]*description{}}
	if err := s.readTables(ctx, c); err != nil {
		return nil, err
	}
	if err := s.readIdentities(ctx, c); err != nil {
		return nil, err
	}
	if err := s.readPublication(ctx, c); err != nil {
		return nil, err
	}
	var all []listed
	parents := map[uint32]uint32{}
	for id, t := range c.tables {
		parents[id] = t.parent
		if sender := c.sender(t); sender != nil {
			sender.published, sender.publishedChildren[id] = true, t
			for below := t; below != sender; below = c.tables[below.parent] {
				t.attachments = append(t.attachments, below.attached)
			}
		}
	}
	for _, t := range c.tables {
		t.published = t.published || c.viaRoot && t.partitioned && c.topMember(t) == t // it has no partitions yet
		if s.follows(t.schema, t.name) {
			all = append(all, t.listed)
		}
	}
	markCovered(all, parents)
	for _, l := range all {
		c.followed[l.String()] = c.newDescription(l)
	}
	if err := s.readSilentPartitions(ctx, c); err != nil {
		return nil, err
	}
	if err := s.readColumns(ctx, c); err != nil {
		return nil, err
	}
	return c, s.readNestedTypes(ctx, c)
}

func (s *source) readTables(ctx context.Context, c *catalogState) error {
	end, err := query(ctx, s.catalog.conn,
		"SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0', "+
			"txid_current_snapshot()")
	if err != nil {
		return err
	}
	c.lsn, c.snapshot = pglogrepl.LSN(number(end[0][0])), end[0][1]
	// Renaming a table also renames its row type, which few other statements touch.
	rows, err := query(ctx, s.catalog.conn, `SELECT c.oid, nspname, relname, relkind, relpersistence, relfilenode, c.xmin, c.cmin,
		t.xmin, t.cmin, indexrelid, indkey[0:indnkeyatts-1], relreplident IN ('f', 'i') OR relreplident = 'd' AND indimmediate,
		reltoastrelid
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_type t ON t.oid = reltype
		LEFT JOIN pg_index ON indrelid = c.oid AND `+s.catalog.isKeyIndex()+`
		WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND nspname NOT IN ('pg_catalog', 'information_schema')`)
	if err != nil {
		return err
	}
	for _, r := range rows {
		t := &catalogTable{
			file: uint32(number(r[5])), written: stampOf(r[6:]), named: stampOf(r[8:]), keyIndex: uint32(number(r[10])), keyColumns: r[11],
			identified: r[12] == "t", toast: uint32(number(r[13])), publishedChildren: map[uint32]*catalogTable{},
		}
		t.relation = relation{id: uint32(number(r[0])), schema: r[1], name: r[2]}
		t.partitioned, t.unlogged = r[3] == "p", r[4] == "u"
		c.tables[t.id] = t
	}
	rows, err = query(ctx, s.catalog.conn,
		"SELECT inhrelid, inhparent, relispartition, i.xmin, i.cmin FROM pg_inherits i JOIN pg_class c ON c.oid = inhrelid")
	for _, r := range rows {
		t, parent := c.tables[uint32(number(r[0]))], uint32(number(r[1]))
		if t == nil || c.tables[parent] == nil {
			continue
		}
		t.parents = append(t.parents, parent)
		if r[2] == "t" {
			t.parent, t.attached = parent, stampOf(r[3:])
		}
	}
	return err
}

func stampOf(columns []string) stamp { return stamp{number(columns[0]), number(columns[1])} }

// numbers splits the text of an array of numbers.
func numbers(array string) []string {
	return strings.FieldsFunc(array, func(r rune) bool { return r < '0' || r > '9' })
}

// readOperations reads which changes the publication sends. It returns the publication's row, or nil if there is none.
func (s *source) readOperations(ctx context.Context, c *catalogState) ([]string, error) {
	found, err := query(ctx, s.catalog.conn, `SELECT oid, puballtables, to_jsonb(p) ->> 'pubviaroot', pubtruncate,
		pubinsert, pubupdate, pubdelete, to_jsonb(p) ->> 'pubgencols', obj_description(oid, 'pg_publication')
		FROM pg_publication p WHERE pubname = `+literal(s.config["publication.name"]))
	if err != nil || len(found) == 0 {
		return nil, err
	}
	p := found[0]
	c.hasPublication, c.viaRoot, c.hidesTruncate = true, p[2] == "true", p[3] != "t"
	c.sendsWrites, c.sendsStored, c.comment = p[5] == "t" || p[6] == "t", p[7] == "s", p[8]
	var leftOut []string
	for i, statement := range []string{"INSERT", "UPDATE", "DELETE"} {
		if p[4+i] != "t" && !s.changes.Skips("cud"[i:i+1]) {
			leftOut = append(leftOut, statement)
		}
	}
	c.leftOut = strings.Join(leftOut, " and ")
	return p, nil
}

// leavesOut returns the reason for the mismatches of a publication that leaves out operations.
func (s *source) leavesOut(operations string) string {
	return fmt.Sprintf("the publication %s leaves out %s; change its option publish, or list that in skipped.operations",
		s.config["publication.name"], operations)
}

func (s *source) readPublication(ctx context.Context, c *catalogState) error {
	p, err := s.readOperations(ctx, c)
	if p == nil {
		return err
	}
	if p[1] == "t" {
		for _, t := range c.tables {
			t.member = "all " + p[0]
		}
		return nil
	}
	sql := "SELECT prrelid, r.oid, xmin, cmin, to_jsonb(r) ->> 'prattrs' FROM pg_publication_rel r WHERE prpubid = " + p[0]
	if s.catalog.major() >= 15 { // a table's schema comes last, because it overrides the table's own entry
		sql += `; SELECT c.oid, n.oid, n.xmin, n.cmin, NULL FROM pg_publication_namespace n JOIN pg_class c ON relnamespace = pnnspid
			WHERE pnpubid = ` + p[0]
	}
	rows, err := query(ctx, s.catalog.conn, sql)
	for _, r := range rows {
		if t := c.tables[uint32(number(r[0]))]; t != nil {
			t.member, t.joined, t.publishedColumns = r[1], stampOf(r[2:]), numbers(r[4])
		}
	}
	return err
}

// topMember returns the highest of a table and the partitioned tables above it that the publication names, or nil.
func (c *catalogState) topMember(t *catalogTable) (top *catalogTable) {
	for ; t != nil; t = c.tables[t.parent] {
		if t.member != "" {
			top = t
		}
	}
	return top
}

// sender returns the table under whose name the database sends the changes of a table's own rows, or nil.
func (c *catalogState) sender(t *catalogTable) *catalogTable {
	top := c.topMember(t)
	switch {
	case top == nil || t.partitioned || t.unlogged:
		return nil
	case c.viaRoot:
		return top
	}
	return t
}

func (c *catalogState) ancestors(t *catalogTable) (names []string) {
	for _, id := range t.parents {
		names = append(append(names, c.tables[id].String()), c.ancestors(c.tables[id])...)
	}
	return names
}

func (c *catalogState) newDescription(l listed) *description {
	t := c.tables[l.id]
	l.ancestors = c.ancestors(t)
	d := &description{ID: l.id, listed: l, Seen: int64(uint32(number(numbers(c.snapshot)[0])))}
	if !l.published {
		return d
	}
	entry := t
	d.since = []stamp{t.named}
	for ; entry.member == ""; entry = c.tables[entry.parent] {
		d.since = append(d.since, entry.attached)
	}
	d.since = append(d.since, entry.joined)
	d.Member, d.LeftOut, d.KeyIndex, d.Files = entry.member, c.leftOut, t.keyIndex, map[uint32]uint32{}
	d.leaves, d.hidesTruncate, d.Toasts = t.publishedChildren, c.hidesTruncate, map[uint32]uint32{}
	for id, leaf := range d.leaves {
		d.Files[id] = leaf.file
		if leaf.toast != 0 {
			d.Toasts[id] = leaf.toast
		}
	}
	return d
}

// readColumns completes the descriptions of the published tables.
func (s *source) readColumns(ctx context.Context, c *catalogState) error {
	owners := map[uint32]*description{} // by the ids of tables and of their partitions
	var ids, partitions []uint32
	for _, d := range c.followed {
		for id := range d.leaves {
			owners[id], partitions = d, append(partitions, id)
		}
		if d.published {
			owners[d.ID], ids = d, append(ids, d.ID)
		}
	}
	generated := "attgenerated <> ''"
	if s.catalog.major() < 12 {
		generated = "false"
	}
	rows, err := query(ctx, s.catalog.conn, fmt.Sprintf(`SELECT attrelid, attnum, attname, atttypid, atttypmod, a.xmin, attisdropped,
		`+isNotNull+`, CASE WHEN NOT %s THEN pg_get_expr(adbin, 0) END, %[1]s, attidentity <> '', atthasmissing,
		array_to_string(attmissingval, ''), labels, f.xmin, f.cmin
		FROM pg_attribute a LEFT JOIN pg_attrdef f ON adrelid = attrelid AND adnum = attnum
		LEFT JOIN (SELECT enumtypid, string_agg(left(md5(enumlabel), 4), '' ORDER BY oid) AS labels FROM pg_enum GROUP BY 1) e
		ON enumtypid = atttypid WHERE attnum > 0 AND (attrelid = ANY (%s) OR atthasmissing AND attrelid = ANY (%s))
		ORDER BY attrelid <> ALL (%[2]s), attnum`, generated, oids(ids), oids(partitions)))
	if err != nil {
		return err
	}
	for _, r := range rows {
		id := uint32(number(r[0]))
		d := owners[id]
		if id == d.ID {
			d.Columns = append(d.Columns, s.newAttribute(c.tables[id], d, r))
		}
		if a := d.named(r[2]); a != nil && r[11] == "t" { // a partitioned table leaves this to its partitions
			a.missing = &r[12]
		}
	}
	for _, id := range ids {
		d := owners[id]
		s.findKey(c.tables[id], d)
		d.Treatments = s.changes.Treatments(s.filter, d.schema, d.name, d.sentNames(), d.ancestors)
	}
	return nil
}

func (s *source) newAttribute(t *catalogTable, d *description, r []string) attribute {
	a := attribute{Number: int(number(r[1])), Xid: uint32(number(r[5])), Dropped: r[6] == "t"}
	if a.Dropped {
		return a
	}
	a.Name, a.Type, a.Modifier, a.Labels = r[2], uint32(number(r[3])), int32(number(r[4])), r[13]
	a.definition = definition{a.Name, a.Type, a.Modifier, r[7] == "t", r[8], r[9] == "t"}
	a.Default, a.computed = crc32.ChecksumIEEE([]byte(r[8])), r[8] != "" || r[9] == "t" || r[10] == "t"
	a.Optional = !a.definition.notNull
	a.defaulted, a.Unsent = stampOf(r[14:]), a.definition.generated
	if len(t.publishedColumns) > 0 {
		a.Unsent = !slices.Contains(t.publishedColumns, r[1])
	}
	if a.definition.generated && a.Unsent {
		d.Generated = append(d.Generated, a.Name)
	}
	a.Excluded = !s.filter.Column(d.schema, d.name, a.Name, d.ancestors...)
	return a
}

func (s *source) findKey(t *catalogTable, d *description) {
	var primary []string
	for _, n := range numbers(t.keyColumns) {
		primary = append(primary, d.column(int(number(n))).Name)
	}
	var sent []definition
	for _, name := range d.sentNames() {
		sent = append(sent, definition{name: name})
	}
	d.Key, _ = s.keyOf(d.relation, sent, primary) // the table's next change gives the error
}

// oids returns an array for SQL.
func oids(ids []uint32) string {
	return "'{" + strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ",") + "}'::oid[]"
}

// names returns the names of the followed tables, sorted.
func (c *catalogState) names() []string { return slices.Sorted(maps.Keys(c.followed)) }
