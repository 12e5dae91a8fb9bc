package mysql

// The log names a table's columns and types, but not its defaults, and it has no rows for what ALTER TABLE does to the values. The
// catalog has the defaults, but only those of today, so a record would depend on how late it is read. The connector therefore keeps
// a description of each table with its position, and applies the log's statements to it. Comparing the descriptions before and after
// a statement also tells whether the table's topic still matches it.
//
// A first description comes from the catalog, which can be ahead of the stream. Until the stream has reached the place at which
// it was read, it says nothing about the past.

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// knownTable describes a table at the stream's position.
type knownTable struct {
	Database string        `json:"database"`
	Columns  []definition  `json:"columns"`
	Primary  []string      `json:"primary,omitempty"` // or the unique index that the server uses instead
	Key      []string      `json:"key,omitempty"`     // of the records
	ReadAt   debezium.Mark `json:"read_at,omitzero"`  // the end of the log when the catalog gave the description

	Treatments debezium.Treatments `json:"treatments"`

	Filled     bool `json:"filled,omitempty"`     // the table has had rows
	Created    bool `json:"created,omitempty"`    // the stream has seen all of its life
	Unfollowed bool `json:"unfollowed,omitempty"` // the filter has excluded it since, or it is gone

	Checked []string `json:"checked,omitempty"` // the columns for which the masks were last checked, if they have changed since
	Dropped []string `json:"dropped,omitempty"` // the last columns that are gone, and that copies may still have
	Pasts   pasts    `json:"pasts,omitempty"`
}

// isAhead reports whether the description can already have the effect of a statement at a mark.
func (t *knownTable) isAhead(of debezium.Mark) bool { return of.Before(t.ReadAt) }

// hasRows reports whether the table or its topic may have rows at a mark.
func (t *knownTable) hasRows(at debezium.Mark) bool { return t.Filled || t.isAhead(at) && !t.Created }

// column returns the index of a column, or -1.
func (t *knownTable) column(name string) int {
	return slices.IndexFunc(t.Columns, func(d definition) bool { return strings.EqualFold(d.name, name) })
}

// checkedColumns returns the columns for which the masks were last checked.
func (t *knownTable) checkedColumns() []string {
	if t.Checked != nil {
		return t.Checked
	}
	return namesOf(t.Columns)
}

func namesOf(columns []definition) (names []string) {
	for _, d := range columns {
		names = append(names, d.name)
	}
	return names
}

// storedColumn is the JSON form of a definition. Its names are short, because a server can have a million columns.
type storedColumn struct {
	Name       string   `json:"n"`
	Kind       string   `json:"k"`
	SQLType    string   `json:"t,omitempty"`
	Unsigned   bool     `json:"u,omitempty"`
	Size       int      `json:"p,omitempty"`
	Scale      int      `json:"s,omitempty"`
	Digits     int      `json:"f,omitempty"`
	Length     int      `json:"l,omitempty"`
	Labels     []string `json:"e,omitempty"`
	Optional   bool     `json:"o,omitempty"`
	Default    *[]byte  `json:"d,omitempty"`
	Unread     bool     `json:"r,omitempty"`
	Unsent     bool     `json:"w,omitempty"`
	Counter    bool     `json:"c,omitempty"`
	EndsPeriod bool     `json:"v,omitempty"`
}

func (d definition) MarshalJSON() ([]byte, error) {
	c := storedColumn{
		Name: d.name, Kind: d.kind, SQLType: d.sqlType, Unsigned: d.unsigned, Size: d.size, Scale: d.scale,
		Digits: d.digits, Length: d.length, Labels: d.labels, Optional: d.optional,
		Unread: d.defaultUnread, Unsent: d.defaultUnsent, Counter: d.counter, EndsPeriod: d.endsPeriod,
	}
	if d.hasDefault {
		c.Default = new([]byte(d.ifUnset))
	}
	return json.Marshal(c)
}

func (d *definition) UnmarshalJSON(text []byte) error {
	var c storedColumn
	err := json.Unmarshal(text, &c)
	*d = definition{
		name: c.Name, kind: c.Kind, sqlType: c.SQLType, unsigned: c.Unsigned, size: c.Size, scale: c.Scale,
		digits: c.Digits, length: c.Length, labels: c.Labels, optional: c.Optional,
		defaultUnread: c.Unread, defaultUnsent: c.Unsent, counter: c.Counter, endsPeriod: c.EndsPeriod,
	}
	if c.Default != nil {
		d.ifUnset, d.hasDefault = string(*c.Default), true
	}
	return err
}

// history has the descriptions of the tables that a source follows.
type history struct {
	*debezium.Ledger[knownTable]
	source   *source
	host     host.Host
	reported bool // a mismatch waits for the next batch

	startedAt debezium.Mark // the end of the log when the task started
	// strangers are the tables that existed then, but had no description. The stream may still get to their creation. The value
	// says whether the table had rows.
	strangers map[tableName]bool
}

func (h *history) report(m host.Mismatch) {
	h.reported = true
	h.host.ReportMismatch(m)
}

// isDue reports whether the source should return a batch, even without changes.
func (h *history) isDue() bool { return h.reported || h.Changed() }

// take returns the records that store the descriptions. The batch must also have the stream's current position.
func (h *history) take() []connect.SourceRecord {
	h.reported = false
	return h.Records()
}

// put stores a description.
func (h *history) put(name tableName, t knownTable) {
	t.Database, t.Key = name.database, h.keyOf(name, t)
	t.Treatments = h.treatments(name, t)
	h.Set(name.String(), t)
	delete(h.strangers, name)
}

func (h *history) treatments(name tableName, t knownTable) debezium.Treatments {
	return h.source.changes.Treatments(h.source.filter, name.database, name.name, namesOf(t.Columns), nil)
}

// keyOf returns the columns of the records' key.
func (h *history) keyOf(name tableName, t knownTable) []string {
	key, err := h.source.filter.Key(name.database, name.name, namesOf(t.Columns), t.Primary)
	if err != nil { // the next record fails with it
		return t.Key
	}
	return key
}

// extentOf returns the extent of a change of columns.
func extentOf(changesKeys bool) host.Extent {
	if changesKeys {
		return host.AnyRows
	}
	return host.ChangedValues
}

// eventAt returns a host.Mismatch.Event for what no transaction has caused.
func eventAt(mark debezium.Mark) string { return fmt.Sprint(mark.File, ":", mark.Offset) }

// end returns the end of the log.
func (h *history) end(ctx context.Context) (debezium.Mark, error) {
	end, err := h.source.catalog.place(ctx, h.source.catalog.db)
	return markAt(end.file, uint64(end.begin)), err
}

// read describes a table as it is now. The description has no columns if the table is gone.
func (h *history) read(ctx context.Context, name tableName) (t knownTable, err error) {
	if t.Columns, t.Primary, err = h.source.catalog.columns(ctx, name); err != nil {
		return t, err
	}
	if t.Filled, err = h.source.catalog.hasRows(ctx, name); err != nil {
		return t, err
	}
	t.ReadAt, err = h.end(ctx)
	return t, err
}

// readAll replaces the descriptions with those of today.
func (h *history) readAll(ctx context.Context) error {
	names, err := h.source.catalog.tables(ctx, h.source.follows)
	if err != nil {
		return err
	}
	gone := map[string]bool{}
	for _, name := range h.Tables() {
		gone[name] = true
	}
	for _, name := range names {
		t, err := h.read(ctx, name)
		if err != nil {
			return err
		}
		if old, isKnown := h.Get(name.String()); isKnown {
			h.recallMasks(name, old)
			t.Filled, t.Pasts = t.Filled || old.Filled, old.pastsAfter(t.Columns, nil)
		}
		h.put(name, t)
		delete(gone, name.String())
	}
	for name := range gone {
		h.Delete(name)
	}
	clear(h.strangers)
	return nil
}

// recallMasks tells the check of the masks which columns a table had, even if that was before a restart.
func (h *history) recallMasks(name tableName, t knownTable) {
	_ = h.source.changes.CheckHidden(name.database, name.name, t.checkedColumns(), nil) // only today's columns can be published
}

// resume prepares the descriptions for a stream that does not follow a snapshot.
func (h *history) resume(ctx context.Context) (err error) {
	if h.startedAt, err = h.end(ctx); err != nil {
		return err
	}
	if h.IsNew {
		return h.readAll(ctx)
	}
	for _, key := range h.Tables() {
		t, _ := h.Get(key)
		name := tableName{t.Database, strings.TrimPrefix(key, t.Database+".")}
		if !h.source.follows(name.database, name.name) {
			t.Unfollowed = true
		}
		treatments := h.treatments(name, t)
		if reason, rebuild := treatments.Since(t.Treatments, namesOf(t.Columns), t.Key); reason != "" && t.Filled && !t.Unfollowed {
			h.report(host.Mismatch{Table: key, Reason: reason, Rebuild: rebuild, Event: fmt.Sprint(eventAt(h.startedAt), treatments),
				Extent: extentOf(rebuild)})
		}
		t.Treatments = treatments
		if h.startedAt.Before(t.ReadAt) { // it is a place in the log of another server
			t.ReadAt = debezium.Mark{}
		}
		h.Set(key, t)
	}
	names, err := h.source.catalog.tables(ctx, h.source.follows)
	if err != nil {
		return err
	}
	for _, name := range names {
		if _, isKnown := h.get(name); !isKnown {
			if h.strangers[name], err = h.source.catalog.hasRows(ctx, name); err != nil {
				return err
			}
		}
	}
	h.startedAt, err = h.end(ctx) // after the creation of each listed table
	return err
}

// get returns the description of a table whose changes the stream has followed.
func (h *history) get(name tableName) (t knownTable, isKnown bool) {
	t, isKnown = h.Get(name.String())
	return t, isKnown && !t.Unfollowed
}

// find returns the description of a table that exists at the stream's position. If there is none, it asks the catalog.
func (h *history) find(ctx context.Context, name tableName, event string) (knownTable, error) {
	old, isKnown := h.get(name)
	if isKnown {
		return old, nil
	}
	t, err := h.read(ctx, name)
	if err != nil {
		return t, err
	}
	wantsRows := h.source.config["snapshot.mode"] != "no_data" && h.source.copies(name.database, name.name)
	if old.Filled {
		h.report(host.Mismatch{Table: name.String(), Reason: "the connector did not follow the table for a while", Event: event})
	} else if h.strangers[name] && wantsRows {
		h.report(debezium.NewlyFollowed(name.String(), event))
	}
	t.Filled = t.Filled || old.Filled
	h.put(name, t)
	t, _ = h.get(name)
	return t, nil
}

// reach concludes that the strangers are newly followed, once the stream has read all that could have created them.
func (h *history) reach(ctx context.Context, mark debezium.Mark) error {
	if len(h.strangers) == 0 || mark.Before(h.startedAt) {
		return nil
	}
	byName := func(a, b tableName) int { return strings.Compare(a.String(), b.String()) }
	for _, name := range slices.SortedFunc(maps.Keys(h.strangers), byName) {
		if _, err := h.find(ctx, name, eventAt(h.startedAt)); err != nil {
			return err
		}
	}
	return nil
}

// noteRecord stores that a table's topic has got a row, with all columns and their defaults.
func (h *history) noteRecord(name tableName) {
	t, _ := h.get(name)
	t.Filled = true
	for i := range t.Columns {
		t.Columns[i].defaultUnsent = false
	}
	h.put(name, t)
}

// compareKeys reports a table whose records get another key.
func (h *history) compareKeys(name tableName, old, next knownTable, event string) bool {
	from, to := old.Key, h.keyOf(name, next)
	if slices.Equal(from, to) {
		return false
	}
	list := func(key []string) string { return "(" + strings.Join(key, ", ") + ")" }
	h.report(host.Mismatch{
		Table: name.String(), Reason: "the key changed from " + list(from) + " to " + list(to), Event: event,
		Rebuild: !slices.Equal(slices.Sorted(slices.Values(from)), slices.Sorted(slices.Values(to))),
	})
	return true
}

// adopt replaces a description with the one that precedes the table's rows in the log. They differ after a change of the unique
// index that serves as the key, and after a statement that ran with sql_log_bin=0.
func (h *history) adopt(name tableName, old knownTable, logged []definition, primary []string, event string) {
	next := old
	next.Primary, next.Checked = primary, nil
	next.Columns = slices.DeleteFunc(slices.Clone(logged), func(d definition) bool { return d.hidden })
	lacks := func(a, b knownTable) bool {
		return slices.ContainsFunc(b.Columns, func(d definition) bool { return a.column(d.name) < 0 })
	}
	if old.Filled && !h.compareKeys(name, old, next, event) && lacks(old, next) && lacks(next, old) {
		h.report(host.Mismatch{Table: name.String(), Reason: "the columns changed without a statement in the binary log", Event: event})
	}
	h.put(name, next)
}

// beginSnapshot describes the tables for a snapshot, and reports those whose topics it cannot make right, since it deletes nothing.
// gap is why the log between an earlier position and the snapshot is gone, or "".
func (h *history) beginSnapshot(ctx context.Context, at place, gap string) error {
	event := eventAt(markAt(at.file, uint64(at.begin)))
	isExact := gap != "" && !h.IsNew // unlike a look at the topics, the descriptions also cover dropped tables and renamed topics
	for _, name := range h.Tables() {
		if t, _ := h.Get(name); isExact && t.Filled && !t.Unfollowed {
			reason := gap + ", and the new snapshot does not remove deleted rows"
			h.report(host.Mismatch{Table: name, Reason: reason, Event: event})
		}
	}
	if err := h.readAll(ctx); err != nil || isExact {
		return err
	}
	var tables []*debezium.Table
	for _, name := range h.source.snapshot.tables {
		known, _ := h.get(name)
		if t, err := h.source.newTable(ctx, name, known.Columns, known.Primary); err == nil { // the snapshot fails with any error
			tables = append(tables, t.Table)
		}
	}
	return debezium.ReportOldTopics(host.With(ctx, h.host), tables, event, h.source.repeatsSnapshot)
}
