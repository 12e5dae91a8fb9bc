package console

import "encoding/json"

// Query is SQL to run.
type Query struct {
	// SQL ends with one statement that has a result, or else changes continuous queries. SET and CREATE TEMPORARY TABLE may precede those.
	SQL string `json:"sql"`
	// Name is as in QueryChange. If a query has it, the preview reads the inputs with that query's columns.
	Name string `json:"name,omitempty"`
	// Format is csv or json to get the result as the text of a file. By default, it comes as rows.
	Format string `json:"format,omitempty"`
}

// QueryLine is a line of the answer to a query. The last one has either done or error.
type QueryLine struct {
	Limits   *QueryLimits   `json:"limits,omitempty"`   // in the first line
	Proposal *QueryProposal `json:"proposal,omitempty"` // one for each change of a continuous query, in order
	Columns  []QueryColumn  `json:"columns,omitempty"`  // once, before any rows
	// Rows has each value as text, so that numbers keep all their digits. NULL is null, bytes are in base64, times are as in
	// ISO 8601, and nested values are JSON.
	Rows     [][]*string    `json:"rows,omitempty"`
	Text     string         `json:"text,omitempty"` // with a format, the next whole rows of the file
	Warnings []string       `json:"warnings,omitempty"`
	Progress *QueryProgress `json:"progress,omitempty"`
	// Done is end if the result is complete. It is rows or bytes if that limit has cut the result.
	Done  string `json:"done,omitempty"`
	Error *Error `json:"error,omitempty"`
}

// RowsQuery is SQL whose whole result a program reads.
type RowsQuery struct {
	// SQL ends with one statement that has a result. SET, declarations and views may precede it.
	SQL string `json:"sql"`
}

// QueryRows is a complete result.
type QueryRows struct {
	Columns []QueryColumn `json:"columns"`
	// Rows has an object for each row. Numbers, booleans and nested values are those of JSON, times are as in ISO 8601, and bytes are in base64.
	Rows     []json.RawMessage `json:"rows"`
	Warnings []string          `json:"warnings"`
}

// QueryLimits are the limits of one query.
type QueryLimits struct {
	Rows    int `json:"rows"`    // of the result
	Bytes   int `json:"bytes"`   // of the result
	Memory  int `json:"memory"`  // the bytes for groups, joins and sorting
	Seconds int `json:"seconds"` // after which the query fails
}

// QueryProgress says how far a query has come.
type QueryProgress struct {
	Read int64 `json:"read"` // offsets
	Of   int64 `json:"of"`
	Rows int   `json:"rows"` // of the result
}

// QueryColumn is a column of a result or of a topic.
type QueryColumn struct {
	Name  string `json:"name"`
	Type  string `json:"type"`            // such as BIGINT or DECIMAL(10, 2)
	Note  string `json:"note,omitempty"`  // only for a topic, such as "masked" or "not in *"
	Group bool   `json:"group,omitempty"` // only for a result: the column comes from GROUP BY
}

// QueryTable is a topic as SQL sees it. Its names are quoted where a statement needs that.
type QueryTable struct {
	Name     string        `json:"name"`
	Reading  string        `json:"reading"` // stream if each record is a row, or table if each key has its current row
	Columns  []QueryColumn `json:"columns"`
	Warnings []string      `json:"warnings"`
}

// Span is a part of a query's text. It counts UTF-16 code units from 0, as JavaScript does, and excludes its end.
type Span struct {
	Start int `json:"start"`
	End   int `json:"end"`
}

// QueryProposal is what a script would do to one query. POST /v1/sql changes nothing; POST /v1/queries does.
type QueryProposal struct {
	Verb   string `json:"verb"` // START, PAUSE, RESUME, RESET, DROP or CANCEL
	Name   string `json:"name"` // of the query
	Effect string `json:"effect"`
	// The fields below are for START.
	NameIsSet bool `json:"name_is_set,omitempty"` // the script sets the name, so a request cannot
	Replaces  bool `json:"replaces,omitempty"`    // the statement has OR REPLACE
	Exists    bool `json:"exists,omitempty"`      // a query or a connector has the name already
	// Previewed means that the answer's rows are this query's results on the existing records.
	Previewed bool `json:"previewed,omitempty"`
	// Differences has a sentence for each way in which the query's results differ from the preview.
	Differences []string `json:"differences,omitempty"`
}

// QueryChange starts continuous queries, or changes them.
type QueryChange struct {
	// SQL has statements such as CREATE TABLE … AS, INSERT INTO and DROP QUERY, and none with a result. The first error ends it.
	SQL  string `json:"sql"`
	Name string `json:"name,omitempty"` // of a new query; by default, that of its output
	// From is earliest or latest. By default, a new query begins with the earliest records, and a replacement keeps its choice.
	From    string `json:"from,omitempty"`
	Replace bool   `json:"replace,omitempty"` // a query with that name
}

// QueryChanged is the outcome of a QueryChange.
type QueryChanged struct {
	DryRun   bool     `json:"dry_run"`
	Name     string   `json:"name"` // of the last query
	Effect   string   `json:"effect"`
	Applied  []string `json:"applied"` // the parts of the effect; none in a dry run
	Warnings []string `json:"warnings"`
}

// QueryTopics are the topics that the statement of a continuous query names.
type QueryTopics struct {
	Inputs      []string `json:"inputs"`
	Output      string   `json:"output"`
	DeadLetters string   `json:"dead_letters,omitempty"`
}
