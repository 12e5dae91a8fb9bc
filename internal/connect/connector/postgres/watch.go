package postgres

// The log has no record of ALTER TABLE. It describes a table only before a change of a row, and nothing in it shows that the
// rows were rewritten, or that another table has taken the name. So the connector keeps a description of each table with its
// positions, and compares that with the catalog at its start and every few seconds. A mismatch may then be reported before
// the stream has reached its cause. That does no harm, because a repair waits for the stream.
//
// A table can also change, get rows, and change again between two looks. logged.go covers that.

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// lookInterval is the shortest time between two regular looks at the catalog.
	lookInterval = 2 * time.Second
	// lookShare limits these looks to one part in so many of the stream's time.
	lookShare = 30
	// remindInterval is how often a mismatch whose cause lasts is reported again, since a verification may have resolved it.
	remindInterval = time.Minute
	// filterField is the field of a position with a hash of the options that select tables.
	filterField = host.PrivateField + "filter"
)

// watch notices when a table no longer matches its topic.
type watch struct {
	source *source
	host   host.Host
	ledger *debezium.Ledger[description]
	tables map[string]*description // as in the ledger

	blockedSince map[string]time.Time     // when warnOfBlocked first found each of its current warnings
	waiting      map[string]*catalogTable // for a table that cannot be published yet: it or its partition with an obstacle
	silent       map[string]string        // description.silent as last reported

	isFirst    bool                  // no earlier task has left a ledger
	refiltered bool                  // the last task selected tables with other options
	lsn        pglogrepl.LSN         // the end of the log at the last look
	hides      func(xid uint32) bool // reports whether that look did not see a transaction
	behind     bool                  // that look has left some tables for the next one
	due        time.Time
	remindAt   time.Time
	reported   bool            // since the last batch
	joining    map[string]bool // the tables that were too busy to be added to the publication at the last look
	refused    map[uint32]bool // the tables that the connector has failed to add to the publication; 0 for the publication
}

func (s *source) newWatch(ctx context.Context, positions func(map[string]any) map[string]any) *watch {
	w := &watch{
		source: s, host: host.Of(ctx), ledger: debezium.OpenLedger[description](s.config, positions),
		tables: map[string]*description{}, refused: map[uint32]bool{},
		silent: map[string]string{},
	}
	for _, name := range w.ledger.Tables() {
		if d, ok := w.ledger.Get(name); ok {
			w.tables[name] = &d
		}
	}
	w.isFirst = w.ledger.IsNew
	stored, known := positions(s.changes.Source)[filterField]
	w.refiltered = known && stored != s.filterHash()
	return w
}

func (s *source) filterHash() int64 {
	c := s.config
	lists := []string{c["schema.include.list"], c["schema.exclude.list"], c["table.include.list"], c["table.exclude.list"]}
	return int64(crc32.ChecksumIEEE([]byte(strings.Join(lists, "\n"))))
}

func (w *watch) report(m host.Mismatch) {
	w.host.ReportMismatch(m)
	w.reported = true
}

// flag reports a finding of the last look. The caller stores the description.
func (w *watch) flag(name string, d *description, f finding) { w.flagAt(w.lsn, name, d, f) }

func (w *watch) flagAt(at pglogrepl.LSN, name string, d *description, f finding) {
	if f.reason == "" {
		return
	}
	w.report(host.Mismatch{Table: name, Reason: f.reason, Rebuild: f.rebuild, Extent: f.extent, Event: at.String()})
	d.Flagged.Any = max(at, w.lsn)
	if f.extent == host.AnyRows {
		d.Flagged.Rows = d.Flagged.Any
	}
	if f.rebuild {
		d.Flagged.Rebuild = d.Flagged.Any
	}
}

func (w *watch) store(name string, d *description) {
	w.tables[name] = d
	w.ledger.Set(name, *d)
}

// hasNews reports whether the worker has something to store.
func (w *watch) hasNews() bool { return w.reported || w.ledger.Changed() }

// appendNews completes a batch whose last record has a position.
func (w *watch) appendNews(batch []connect.SourceRecord) []connect.SourceRecord {
	w.reported = false
	batch[len(batch)-1].Position[filterField] = w.source.filterHash()
	return append(batch, w.ledger.Records()...)
}

// read returns the catalog as it is now.
func (w *watch) read(ctx context.Context) (*catalogState, error) {
	conn := w.source.catalog.conn
	if _, err := query(ctx, conn, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL jit = off"); err != nil {
		return nil, err
	}
	c, err := w.source.describe(ctx)
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok && refused.Code == "XX000" { // a default's type was dropped meanwhile
		return nil, &connect.RetryError{Err: err}
	}
	if err != nil {
		return nil, fmt.Errorf("read the definitions of the tables: %w", err)
	}
	_, err = query(ctx, conn, "COMMIT")
	return c, err
}

// adopt takes the catalog for what the topics have.
func (w *watch) adopt(c *catalogState) {
	for name, d := range c.followed {
		if old := w.tables[name]; d.published && old != nil {
			d.Flagged, d.Retired = old.Flagged, old.Retired
			d.continuePasts(old)
		}
		if d.published {
			w.store(name, d)
		}
	}
	w.ledger.IsNew, w.refiltered = false, false
}

// noteEmpty says that the first snapshot has found no rows in a table.
func (w *watch) noteEmpty(name string) {
	if d := w.tables[name]; d != nil && w.isFirst {
		d.Empty = true
		w.store(name, d)
	}
}

// look compares the catalog with the ledger. It leaves a table that is locked for the next time, unless that is the needed one.
func (w *watch) look(ctx context.Context, needed string) error {
	started := time.Now()
	c, err := w.read(ctx)
	if err != nil {
		return err
	}
	w.due = time.Now().Add(max(lookInterval, lookShare*time.Since(started)))
	if c, err = w.mend(ctx, c, false); err != nil {
		return err
	}
	if w.ledger.IsNew {
		w.adopt(c)
	}
	if err := w.checkRenamedTables(c); err != nil {
		return err
	}
	w.lsn, w.hides, w.behind = c.lsn, hiddenFrom(c.snapshot), false
	for _, name := range c.names() {
		err := w.update(ctx, name, c.followed[name], w.refiltered || name == needed)
		if errors.Is(err, errBusy) {
			w.behind = true
		} else if err != nil {
			return err
		}
	}
	w.refiltered = false
	w.noteAbsent(c)
	w.warnOfBlocked(c, false)
	w.remind(c)
	return nil
}

// prepare brings an existing publication up to date when the task starts.
func (w *watch) prepare(ctx context.Context) error {
	c, err := w.read(ctx)
	if err != nil {
		return err
	}
	if c, err = w.mend(ctx, c, true); err == nil {
		w.warnOfBlocked(c, true)
	}
	return err
}

// mend gives the publication the option and the tables that it lacks, and returns the catalog after that.
func (w *watch) mend(ctx context.Context, c *catalogState, atStart bool) (*catalogState, error) {
	if err := w.sendStored(ctx, c); err != nil {
		return nil, err
	}
	if grown, err := w.growPublication(ctx, c, atStart); !grown {
		return c, err
	}
	return w.read(ctx)
}

// update replaces a table's description, and reports what the difference means.
func (w *watch) update(ctx context.Context, name string, now *description, wait bool) error {
	old := w.tables[name]
	if !now.published {
		w.noteUnpublished(name, old, now)
		return nil
	}
	if old == nil {
		old = &description{Empty: true}
	}
	now.continueFrom(old)
	if now.digest() == old.digest() {
		w.tables[name] = now
		return nil
	}
	if err := w.checkRenamedMasks(old, now); err != nil {
		return err
	}
	d := &drift{source: w.source, old: old, now: now, sample: sample{conn: w.source.catalog.conn, wait: wait}, refiltered: w.refiltered}
	f, err := d.find(ctx)
	if err != nil {
		return err
	}
	now.Empty = now.Empty && f.reason == "" // a repair writes records that the stream does not see
	w.flag(name, now, f)
	w.store(name, now)
	return nil
}

// checkRenamedTables is like checkRenamedMasks, for the names of tables.
func (w *watch) checkRenamedTables(c *catalogState) error {
	for name, old := range w.tables {
		t := c.tables[old.ID]
		if t == nil || t.String() == name || c.followed[t.String()] == nil {
			continue
		}
		if err := w.source.changes.CheckRenamed(name, t.String(), old.sentNames()); err != nil {
			return err
		}
	}
	return nil
}

// checkRenamedMasks returns an error if a hidden column has got a name that is not hidden. The ledger then keeps the old
// name, so a restart finds the same.
func (w *watch) checkRenamedMasks(old, now *description) error {
	isRenamed := func(a attribute) bool {
		later := now.column(a.Number)
		return later != nil && later.Name != a.Name
	}
	if old.ID != now.ID || !slices.ContainsFunc(old.Columns, isRenamed) {
		return nil
	}
	changes := debezium.NewChanges(w.source.config, "postgresql")
	for _, a := range old.Columns {
		if later := now.column(a.Number); isRenamed(a) && !later.Dropped && !later.Unsent {
			if err := changes.CheckRenamedColumn(append([]string{now.String()}, now.ancestors...), a.Name, later.Name); err != nil {
				return err
			}
		}
	}
	_ = changes.CheckHidden(now.schema, now.name, old.sentNames(), now.ancestors) // only to learn the old names
	return changes.CheckHidden(now.schema, now.name, now.sentNames(), now.ancestors)
}

// noteUnpublished handles a followed table whose changes the database does not send. Publications often select among the
// tables that the filters allow, so that is a mismatch only if the table has a topic, or the configuration spells out its name.
func (w *watch) noteUnpublished(name string, old, now *description) {
	isExpected := !now.covered && w.source.spellsOut(name)
	isKnown := old != nil && old.ID == now.ID && old.Member == ""
	if isKnown || old == nil && !isExpected || w.joining[name] || old == nil && w.waiting[name] != nil {
		return
	}
	if old == nil {
		old = &description{Empty: true}
	}
	old.ID, old.Member = now.ID, ""
	if isExpected || !old.Empty {
		cause, remedy := "unpublished", "add it to the publication "+w.source.config["publication.name"]
		if now.unlogged {
			cause, remedy = "unlogged", "make it a logged table"
		}
		w.flag(name, old, because("the database sent no changes while the table was %s; if it still is, first %s", cause, remedy))
	}
	w.store(name, old)
}

// spellsOut reports whether table.include.list has a table's name, rather than a pattern that matches it.
func (s *source) spellsOut(table string) bool {
	plain := strings.NewReplacer(`\`, "", "[.]", ".", "^", "", "$", "").Replace(s.config["table.include.list"])
	isName := func(entry string) bool { return strings.EqualFold(strings.TrimSpace(entry), table) }
	return slices.ContainsFunc(strings.Split(plain, ","), isName)
}

// noteAbsent handles the tables that are gone, or no longer followed. The ledger remembers that they have a topic.
func (w *watch) noteAbsent(c *catalogState) {
	for name, old := range w.tables {
		if c.followed[name] != nil || old.ID == 0 {
			continue
		}
		if old.Empty {
			delete(w.tables, name)
			w.ledger.Delete(name)
			continue
		}
		gone := &description{FormerID: old.ID, Key: old.Key, Flagged: old.Flagged, Retired: old.Retired}
		for _, a := range old.Columns {
			if slices.Contains(old.Key, a.Name) && !a.Dropped {
				gone.Columns = append(gone.Columns, attribute{Number: a.Number, Name: a.Name, Type: a.Type})
			}
		}
		if schema, table, _ := strings.Cut(name, "."); w.source.follows(schema, table) {
			w.flag(name, gone, finding{reason: goneReason})
		}
		w.store(name, gone)
	}
}

// remind reports the tables of a publication that leaves out operations, and those with partitions whose changes are not logged.
func (w *watch) remind(c *catalogState) {
	isDue := !time.Now().Before(w.remindAt)
	for _, name := range c.names() {
		d := c.followed[name]
		leavesOut := isDue && d.published && c.leftOut != ""
		if leavesOut {
			w.report(host.Mismatch{Table: name, Reason: w.source.leavesOut(c.leftOut), Event: "left out at " + c.lsn.String()})
		}
		isSilent := d.silent != "" && (isDue || d.silent != w.silent[name])
		if isSilent {
			w.report(host.Mismatch{Table: name, Reason: d.silent, Event: "not logged at " + c.lsn.String(), NeedsUser: true})
		}
		if w.silent[name] = d.silent; d.silent == "" {
			delete(w.silent, name)
		}
		if isDue && (leavesOut || isSilent) {
			w.remindAt = time.Now().Add(remindInterval)
		}
	}
}

// growPublication adds new tables to a filtered publication. It leaves a table out while UPDATE and DELETE would fail in it. At the
// start, it waits for locks and returns every error, so that a snapshot has all tables.
func (w *watch) growPublication(ctx context.Context, c *catalogState, atStart bool) (grown bool, _ error) {
	s := w.source
	w.joining, w.waiting = map[string]bool{}, map[string]*catalogTable{}
	if !s.growsPublication(c) {
		return false, nil
	}
	for _, name := range c.names() {
		d := c.followed[name]
		t := c.tables[d.ID]
		isMissing := !d.published && !d.covered && !d.unlogged && c.topMember(t) == nil && (c.viaRoot || !d.partitioned)
		isAddedWithParent := c.viaRoot && t.parent != 0 && c.followed[c.tables[t.parent].String()] != nil
		if !isMissing || isAddedWithParent || w.refused[d.ID] {
			continue
		}
		if blocked := c.wouldBlock(func(added *catalogTable) bool { return added == t }); len(blocked) > 0 && !s.mayBlockWrites() {
			w.waiting[name] = blocked[0]
			continue
		}
		isBareRoot := d.partitioned && !t.identified // its next partition may have no replica identity
		if isBareRoot && !atStart {
			continue
		}
		sql := fmt.Sprintf("ALTER PUBLICATION %s ADD TABLE %s", identifier(s.config["publication.name"]), d.rows())
		if !atStart {
			sql = "SET LOCAL synchronous_commit = local; " + briefLock + "; " + sql
		}
		_, err := query(ctx, s.catalog.conn, sql)
		if err != nil && atStart {
			return false, err
		}
		switch _, isRefused := explain(err).(*pgconn.PgError); {
		case err == nil:
			grown = true
		case isBusy(err):
			w.joining[name] = true
		case isRefused:
			w.refused[d.ID] = true
			s.logger.Warn("cannot add a table to the publication", "table", name, "error", err)
		default:
			return false, err
		}
	}
	return grown, nil
}
