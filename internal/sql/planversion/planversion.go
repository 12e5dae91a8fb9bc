// Package planversion has the versions of a continuous query's plan, and the differences between them that affect a stored query.
//
// A stored query is parsed and bound anew at each start. So its version fixes all that decides its results and its state: what the
// statement means and whether it is accepted, its functions and extra columns, how records are decoded and encoded, and its topology.
// Every release runs every earlier version. Code never compares versions, but asks whether one has a Change.
//
// New queries get the newest version. A replacement that keeps a query's state keeps its version, and so does an export. The first version
// is closed: it binds only statements that it has accepted before, with their stored columns. New syntax needs no Change, unless it gives
// an accepted statement another meaning.
//
// If a version lacks the change that would correct a query's results, the query keeps running, and says so.
package planversion

import (
	"fmt"
	"strconv"
)

// Version is that of a plan. The zero value is the newest one, which one-off queries have.
type Version int

// The oldest and the newest version that this release runs.
const First, Newest Version = 1, 3

// Change is a difference between versions. Its value is the first version that has it.
type Change Version

// The differences between the versions.
const (
	// JoinWords: ANTI, SEMI and their like before JOIN are no aliases, nor are ISNULL and NOTNULL.
	JoinWords Change = 2
	// TimePrecision: a cast to TIMESTAMP(p) truncates, and EXTRACT(EPOCH …) keeps fractions.
	TimePrecision Change = 2
	// TimeChecks: a day of the week is not compared with 0, and a pattern does not mix up minutes and months.
	TimeChecks Change = 2
	// SchemaResolution: a record is read with the table's schema, by the rules of its format, at every depth. A column that an
	// old change event lacks has the value that the database gave that row, or is NULL.
	SchemaResolution Change = 2
	// ChangeTypes: the intervals of change events are seconds, and not text.
	ChangeTypes Change = 2
	// CommitTimes: for AS OF, a change event's time is that of its commit.
	CommitTimes Change = 2
	// TypeColumn: an extra column has the name of a record's type.
	TypeColumn Change = 2
	// KeysByValue: keys compare by value, and a tombstone has the key bytes of its row.
	KeysByValue Change = 2
	// SteadyDeclarations: a declaration means the same on an empty topic as on a full one.
	SteadyDeclarations Change = 2
	// FaithfulCopies: a bare SELECT * passes on unknown fields, and outputs keep schemas and logical types.
	FaithfulCopies Change = 2
	// DerivedScales: arithmetic derives the scale of a decimal for Avro.
	DerivedScales Change = 2
	// DeclaredOutputs: results follow the declaration of their topic.
	DeclaredOutputs Change = 2
	// WindowTime: a window has the column window_time, and grouping by that time is grouping by the window's end.
	WindowTime Change = 2
	// ClockLookups: AS OF PROCTIME() is a plain lookup. The binder looks at the time first, which changes the order of the slots.
	ClockLookups Change = 2
	// Batches: the query runs as a tree of operators, which combine rows before a repartition and write state once for each commit.
	Batches Change = 2
	// Revisions: updates and deletes flow through joins, groupings and ROW_NUMBER(). Two tables revise each other, instead of a lookup.
	Revisions Change = 2
	// SpelledTimes: a cast reads text such as 'Jun 12 1998'.
	SpelledTimes Change = 2

	// Corrections: only a WATERMARK makes a record late. Earlier versions read each stream as if it had one.
	Corrections Change = 3
	// RevisedStreams: under a GROUP BY without a window, a stream and a table revise each other. Earlier versions look the table up.
	RevisedStreams Change = 3
	// WaitingLookups: a lookup parks its misses, and AS OF waits for the versions that the table's writers have yet to deliver.
	WaitingLookups Change = 3
	// CopiedCommits: a result for a row of change events has the time of its commit as its timestamp.
	CopiedCommits Change = 3
	// OpenStars: * passes on the fields that the sample has missed, or stops the query, and a union matches its columns by name.
	OpenStars Change = 3
	// EmptyValues: an empty value is no row, unless the values are text or bytes.
	EmptyValues Change = 3
	// SingleInserts: a table that is read as inserts leaves out the rows that a later snapshot repeats.
	SingleInserts Change = 3
	// RenameChains: a column follows an Avro field through the versions of its subject that no record has shown.
	RenameChains Change = 3
	// QuotedKeys: the key of an updated row has quotes if it is text that could be read as a JSON object or array.
	QuotedKeys Change = 3
	// TopicChecks: the query stops if a change of its topics, or tombstones that it may have missed, would make its results wrong.
	TopicChecks Change = 3
	// MatchPlaces: the rows of a pattern are stored with the places of their records.
	MatchPlaces Change = 3
	// EmptyTotals: totals without GROUP BY have their row before the first input.
	EmptyTotals Change = 3
	// Unambiguous: EXTRACT(DOW …), LOG(x) and \_ in LIKE are rejected outside Flink's scripts, as are the order of text that looks like
	// numbers or times, and the fields of a computed ROW.
	Unambiguous Change = 3
	// FlinkResults: in Flink's scripts, casts, REGEXP_REPLACE, variances and weeks have Flink's results, or are rejected.
	FlinkResults Change = 3
	// FlinkPrecisions: in Flink's scripts, FLOAT has 32 bits, doubles can become infinite or NaN, and declared precisions take effect.
	FlinkPrecisions Change = 3
	// FlinkFormats: Flink's tables convert records as its formats do, and a raw NULL is a tombstone. In earlier versions, values must fit
	// their types, and 'ignore-parse-errors' skips each record that the query cannot process.
	FlinkFormats Change = 3
	// FlinkKeys: Flink's upserts are identified by their declared columns, and its change events by their keys only if those are unique.
	FlinkKeys Change = 3
	// UnshadowedKeys: a view of a table does not keep the records' keys if a column has the name of their field, and other values.
	UnshadowedKeys Change = 3
	// UntimedTasks: the tasks of a query that ignores time do not tell each other theirs. Those of release 0.9 would wait for it.
	UntimedTasks Change = 3
)

// Has reports whether a version has a change.
func (v Version) Has(c Change) bool { return v.number() >= Version(c) }

func (v Version) number() Version {
	if v == 0 {
		return Newest
	}
	return v
}

// IsOutdated reports whether there is a newer version.
func (v Version) IsOutdated() bool { return v.number() < Newest }

// IsClosed reports whether no query can be created or changed in a version.
func (v Version) IsClosed() bool { return v == First }

// String returns the number.
func (v Version) String() string { return strconv.Itoa(int(v.number())) }

// storedTexts has what a query's configuration calls each version. They never change. Version 2 was released as "2-draft.6". Other
// drafts come from development builds, and fail.
var storedTexts = [Newest + 1]string{1: "1", 2: "2-draft.6", 3: "3"}

// Stored returns the text that a query's configuration has.
func (v Version) Stored() string { return storedTexts[v.number()] }

// Parse is the inverse of Stored.
func Parse(text string) (Version, error) {
	for v := First; v <= Newest; v++ {
		if text == v.Stored() {
			return v, nil
		}
	}
	var number, draft Version
	if fields, _ := fmt.Sscanf(text, "%d-draft.%d", &number, &draft); fields == 2 && number <= Newest {
		return 0, fmt.Errorf("the query has the plan version %q of a development build, which this worker would misread; "+
			"run that build, or drop the query and create it again", text)
	}
	return 0, fmt.Errorf("the query has the plan version %q, but this worker runs only those up to %q; upgrade it", text, Newest.Stored())
}
