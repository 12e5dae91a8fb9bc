package postgres

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	goneReason     = "the table was dropped or renamed"
	replacedReason = "another table has taken the table's name"
	// maxRetired limits description.Retired.
	maxRetired = 200
)

// finding is why a table no longer matches its topic. The reason is empty if it does match.
type finding struct {
	reason  string
	rebuild bool
	extent  host.Extent
}

func because(format string, args ...any) finding {
	return finding{reason: fmt.Sprintf(format, args...)}
}

// ofValues says that a finding has left the table's keys as they are.
func ofValues(f finding) finding {
	f.extent = host.ChangedValues
	return f
}

func keyChanged(old, now []string) finding {
	return finding{reason: fmt.Sprintf("the key has changed from (%s) to (%s)", strings.Join(old, ", "), strings.Join(now, ", ")), rebuild: true}
}

func retyped(column string, inKey bool) finding {
	return finding{reason: fmt.Sprintf("the type of the column %s has changed", column), rebuild: inKey}
}

// isSameType reports whether two types have the same values in records.
func isSameType(a, b uint32) bool {
	isText := func(id uint32) bool { return id == pgtype.TextOID || id == pgtype.VarcharOID }
	return a == b || isText(a) && isText(b)
}

// continueFrom adds to a description from the catalog what only the earlier one knows.
func (d *description) continueFrom(old *description) {
	d.Flagged, d.Empty, d.Retired = old.Flagged, old.Empty, slices.Clone(old.Retired)
	for _, name := range old.Generated[max(0, len(old.Generated)-maxRetired):] {
		if d.named(name) == nil {
			d.Generated = append(d.Generated, name)
		}
	}
	d.continuePasts(old)
	isSameTable := d.ID == old.ID
	keepsColumns := !slices.ContainsFunc(old.Key, func(name string) bool { return d.named(name) == nil })
	if isSameTable && d.Key == nil && keepsColumns { // the key may be back before a row changes
		d.Key = old.Key
	}
	for i := range d.Columns {
		a := &d.Columns[i]
		switch earlier := old.column(a.Number); {
		case !isSameTable:
		case earlier == nil:
			a.Pending, a.Filled = !a.Dropped && !old.Empty, a.missing != nil || a.computed && !maps.Equal(old.Files, d.Files)
		case a.Dropped:
			a.Name = earlier.Name
		default:
			a.Pending, a.Filled = earlier.Pending, earlier.Filled
		}
	}
	for _, a := range old.Columns {
		if later := d.named(a.Name); a.inRecords() && (later == nil || later.Number != a.Number && isSameTable) {
			d.retire(a.Name)
		}
	}
}

func (d *description) retire(column string) {
	if !slices.Contains(d.Retired, column) {
		d.Retired = append(d.Retired[max(0, len(d.Retired)+1-maxRetired):], column)
	}
}

// drift is the difference between two descriptions of a published table.
type drift struct {
	source     *source
	old, now   *description
	sample     sample
	refiltered bool
}

// find returns the gravest consequence for the table's copies.
func (d *drift) find(ctx context.Context) (finding, error) {
	if f, err := d.key(ctx); f.reason != "" && !d.old.Empty || err != nil {
		return f, err
	}
	if d.old.ID != d.now.ID || d.old.Member != d.now.Member {
		return d.arrival(ctx)
	}
	if d.old.LeftOut != "" && d.now.LeftOut == "" && !d.skipsLeftOut() {
		return because("the publication left out %s for a while", d.old.LeftOut), nil
	}
	if f, err := d.files(ctx); f.reason != "" || err != nil {
		return f, err
	}
	if index := d.now.KeyIndex; index != 0 && index != d.old.KeyIndex && !d.old.Empty && len(d.rewritten()) == 0 {
		return because("the primary key has a new index, so rows may have shared a key for a while"), nil
	}
	unlogged, err := d.unloggedWrites(ctx)
	if err != nil {
		return unlogged, err
	}
	f, err := d.columns(ctx)
	if f.reason == "" || unlogged.reason != "" {
		f.reason, f.extent = cmp.Or(f.reason, unlogged.reason), host.AnyRows
	}
	return f, err
}

// columns looks for changes of the values in existing rows.
func (d *drift) columns(ctx context.Context) (finding, error) {
	if f := d.treatments(); f.reason != "" {
		return f, nil
	}
	var reasons []string // each names a column whose values a query may get wrong
	extent := host.ChangedValues
	for _, a := range d.now.Columns {
		if !a.inRecords() {
			continue
		}
		f, err := d.column(ctx, a)
		if err != nil {
			return f, err
		}
		if f.reason != "" && slices.Contains(d.now.Key, a.Name) {
			extent = host.AnyRows
		}
		switch {
		case f.reason == "":
		case !d.old.Empty:
			reasons = append(reasons, f.reason)
		case len(d.rewritten()) > 0: // the log shows the other changes of a table whose rows it has yet to bring
			return d.ifAny(ctx, d.now.listed, fromRewrite(d.rewritten(), []uint32{a.Xid}), finding{reason: f.reason})
		}
	}
	if reasons != nil {
		return d.ifAny(ctx, d.now.listed, "true", finding{reason: host.JoinReasons(reasons), extent: extent})
	}
	return finding{}, nil
}

// treatments looks for a column that the connector's options now hide in another way.
func (d *drift) treatments() finding {
	if d.old.Empty {
		return finding{}
	}
	isNew := func(name string) bool { return d.old.named(name) == nil || d.old.named(name).Unsent }
	reason, rebuild := d.now.Treatments.Since(d.old.Treatments, slices.DeleteFunc(d.now.sentNames(), isNew), d.now.Key)
	if rebuild {
		return finding{reason: reason, rebuild: true}
	}
	return ofValues(finding{reason: reason})
}

// unloggedWrites looks for a rewrite that no change of a column explains. That is all that SET UNLOGGED and SET LOGGED leave
// behind, and the log lacks what was written in between.
func (d *drift) unloggedWrites(ctx context.Context) (finding, error) {
	unexplained, keepsColumns := "true", true
	for _, a := range d.now.Columns {
		if old := d.old.column(a.Number); old == nil || old.Xid != a.Xid {
			unexplained += fmt.Sprintf(" AND NOT xmin = '%d'::xid", a.Xid)
			keepsColumns = false
		}
	}
	for _, id := range slices.Sorted(maps.Keys(d.now.Files)) {
		if file := cmp.Or(d.old.Files[id], id); file == d.now.Files[id] { // a table's first file has its number
			continue
		}
		leaf := d.now.leaves[id]
		rewritten := because("ALTER TABLE has rewritten %s, and the log lacks the changes if it was unlogged before", leaf.relation)
		// Unlike TRUNCATE and VACUUM FULL, a rewrite replaces the TOAST table. That shows even if no row does.
		from, to := d.old.Toasts[id], d.now.Toasts[id]
		if hasNewToast := from != 0 && to != 0 && from != to; hasNewToast && keepsColumns && !d.old.Empty {
			return rewritten, nil
		}
		if f, err := d.ifAny(ctx, leaf.listed, unexplained+" AND "+copiedByRewrite(id), rewritten); f.reason != "" || err != nil {
			return f, err
		}
	}
	return finding{}, nil
}

// skipsLeftOut reports whether skipped.operations now lists the operations that the publication left out.
func (d *drift) skipsLeftOut() bool {
	ops := map[string]string{"INSERT": "c", "UPDATE": "u", "DELETE": "d"}
	isWanted := func(statement string) bool { return !d.source.changes.Skips(ops[statement]) }
	return !slices.ContainsFunc(strings.Split(d.old.LeftOut, " and "), isWanted)
}

// ifAny returns f if a row meets a condition.
func (d *drift) ifAny(ctx context.Context, l listed, condition string, f finding) (finding, error) {
	if found, err := d.sample.any(ctx, l, condition); !found {
		return finding{}, err
	}
	return f, nil
}

// key looks for a change after which the records of a row have another key, and so may go to another partition.
func (d *drift) key(ctx context.Context) (finding, error) {
	if !slices.Equal(d.old.Key, d.now.Key) {
		return keyChanged(d.old.Key, d.now.Key), nil
	}
	for _, name := range d.now.Key {
		old := d.old.named(name)
		if old == nil {
			continue
		}
		if f, err := d.source.retypedKey(ctx, old.Type, old.Modifier, d.now.named(name)); f.reason != "" || err != nil {
			return f, err
		}
	}
	return finding{}, nil
}

// retypedKey compares a column with its earlier type, as if it were in the key. A modifier alone can change its values in records,
// without a rewrite of the table: timestamp(3) has milliseconds there, and timestamp(6) microseconds.
func (s *source) retypedKey(ctx context.Context, typeID uint32, modifier int32, now *attribute) (finding, error) {
	if !isSameType(typeID, now.Type) {
		integers := []uint32{pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID} // only the task knows whether their bytes differ
		return retyped(now.Name, !slices.Contains(integers, typeID) || !slices.Contains(integers, now.Type)), nil
	}
	if modifier == now.Modifier {
		return finding{}, nil
	}
	before, err := s.catalog.typeByID(ctx, typeID, modifier)
	if err != nil {
		return finding{}, err
	}
	after, err := s.catalog.typeByID(ctx, now.Type, now.Modifier)
	if err != nil {
		return finding{}, err
	}
	if cmp.Or(before.schema.Items, before.schema).Name != cmp.Or(after.schema.Items, after.schema).Name {
		return retyped(now.Name, true), nil
	}
	return finding{}, nil
}

// arrival judges a table whose changes the database has not always sent under its name.
func (d *drift) arrival(ctx context.Context) (finding, error) {
	switch old := d.old; {
	case !old.Empty && old.ID == d.now.ID:
		return because("the publication has not sent all of the table's changes, or has another row filter or column list"), nil
	case !old.Empty && old.ID == 0 && d.refiltered:
		return because("the connector did not follow the table for a while"), nil
	case !old.Empty:
		return finding{reason: replacedReason}, nil
	case !d.source.filter.Copies(d.now.schema, d.now.name):
		return finding{}, nil
	}
	condition := before(d.now.since...)
	for id, file := range d.now.Files {
		if file != id { // a table's first file has its number
			condition += " OR " + fromRewrite(slices.Collect(maps.Keys(d.now.Files)), nil)
			break
		}
	}
	if d.refiltered {
		condition = "true"
	}
	return d.ifAny(ctx, d.now.listed, condition, finding{reason: debezium.NewlyFollowed("", "").Reason})
}

// rewritten returns the table, or those of its partitions, if they have new files.
func (d *drift) rewritten() (ids []uint32) {
	for _, id := range slices.Sorted(maps.Keys(d.now.Files)) {
		if file, ok := d.old.Files[id]; ok && file != d.now.Files[id] {
			ids = append(ids, id)
		}
	}
	return ids
}

// files looks for rows that came or went with a partition, and for truncations that the database does not send.
func (d *drift) files(ctx context.Context) (finding, error) {
	for id := range d.old.Files {
		if d.now.leaves[id] == nil && !d.old.Empty && !slices.Contains(d.now.silentIDs, id) {
			return because("a partition was detached or dropped"), nil
		}
	}
	for id, leaf := range d.now.leaves {
		if _, isKnown := d.old.Files[id]; !isKnown {
			attached := because("the partition %s was attached with rows", leaf.relation)
			f, err := d.ifAny(ctx, leaf.listed, before(leaf.attachments...), attached)
			if f.reason != "" || err != nil {
				return f, err
			}
		}
	}
	rewritten := d.rewritten()
	isWhole := len(rewritten) == len(d.now.Files) // the database sends no TRUNCATE of a single partition
	if d.old.Empty || isWhole && !d.now.hidesTruncate {
		return finding{}, nil
	}
	for _, id := range rewritten {
		leaf := d.now.leaves[id]
		if hasOldRows, err := d.sample.any(ctx, leaf.listed, before(leaf.written)+" OR "+copiedByRewrite(id)); !hasOldRows {
			return because("%s was truncated, and the publication does not send that", leaf.relation), err
		}
	}
	return finding{}, nil
}

// column looks for a change of a column's values in the existing rows.
func (d *drift) column(ctx context.Context, a attribute) (finding, error) {
	old, rewritten := d.old.column(a.Number), d.rewritten()
	switch {
	case old == nil:
		return d.added(ctx, a)
	case old.Name != a.Name:
		return because("the column %s was renamed to %s", old.Name, a.Name), nil
	case !old.inRecords():
		return because("the earlier records lack the column %s", a.Name), nil
	case !isSameType(old.Type, a.Type) || len(rewritten) > 0 && (old.Type != a.Type || old.Modifier != a.Modifier):
		return retyped(a.Name, false), nil
	case !strings.HasPrefix(a.Labels, old.Labels):
		return because("a label of the type of the column %s was renamed", a.Name), nil
	case !a.keepsNested(old):
		return because("ALTER TYPE has changed the attributes or labels of a type in the column %s", a.Name), nil
	}
	if f, err := d.source.retypedKey(ctx, old.Type, old.Modifier, &a); f.reason != "" || err != nil {
		return retyped(a.Name, false), err
	}
	if len(rewritten) > 0 && old.Xid != a.Xid {
		f := because("ALTER TABLE has rewritten the values of the column %s", a.Name)
		return d.ifAny(ctx, d.now.listed, fromRewrite(rewritten, []uint32{a.Xid}), f)
	}
	return finding{}, nil
}

func unsentDefault(column string) finding {
	return ofValues(because("the column %s was added with values that the records do not have", column))
}

func reusedName(column string) finding {
	return ofValues(because("the column %s was added, and copies may have the values of an earlier one with that name", column))
}

// added judges a new column.
func (d *drift) added(ctx context.Context, a attribute) (finding, error) {
	if slices.Contains(d.now.Retired, a.Name) && !d.old.Empty {
		return reusedName(a.Name), nil
	}
	if !a.Filled && !d.old.Empty && d.source.changes.MasksNull(d.now.String(), a.Name, d.now.ancestors...) {
		converted, err := d.source.columnType(ctx, d.now.relation, a.definition)
		if err != nil || converted.schema.Items == nil {
			return because(debezium.MaskedNullReason, a.Name), err
		}
	}
	if a.missing == nil && len(d.rewritten()) > 0 {
		return d.addedToNewFiles(ctx, a)
	}
	if a.Filling != nil && !d.old.Empty {
		return unsentDefault(a.Name), nil
	}
	return finding{}, nil
}

// addedToNewFiles judges a new column by the rows that are older than it, because a rewrite has moved their values from the
// catalog into them.
func (d *drift) addedToNewFiles(ctx context.Context, a attribute) (finding, error) {
	if text, isConstant := constantDefault(a.definition); isConstant {
		d.now.column(a.Number).fill(text)
	}
	isOlder := before(stamp{xid: d.old.Seen}, a.defaulted) + " OR " + fromRewrite(d.rewritten(), []uint32{a.Xid})
	values := d.sample
	values.column = a.Name
	if found, err := values.any(ctx, d.now.listed, "("+isOlder+") AND value IS NOT NULL"); !found {
		return finding{}, err
	}
	return unsentDefault(a.Name), nil
}
