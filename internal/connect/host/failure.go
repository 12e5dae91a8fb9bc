package host

import (
	"errors"
	"slices"
	"strings"
)

// Failure is an error in the parts that a user interface shows. Its text is "place: cause; remedy; remedy".
type Failure struct {
	Cause    string   `json:"cause"`
	Place    string   `json:"place,omitempty"` // such as a server or a record
	Record   *Record  `json:"record,omitempty"`
	Remedies []string `json:"remedies,omitempty"`
	Fixes    []Fix    `json:"fixes,omitempty"`
	// Recurs means that a restart alone fails in the same way.
	Recurs bool  `json:"recurs,omitempty"`
	Err    error `json:"-"` // may be nil
}

// Record is the position of the record that a task has failed on.
type Record struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset,string"` // JavaScript would round a large number
}

// Fix is a remedy of a query that needs no further input. It has either a Setting or SQL.
type Fix struct {
	Label   string `json:"label"`             // for a button
	Setting string `json:"setting,omitempty"` // the query is replaced by one that has this setting
	Value   string `json:"value,omitempty"`
	SQL     string `json:"sql,omitempty"` // a script that starts the query over
}

func (f *Failure) Error() string {
	text := strings.Join(append([]string{f.Cause}, f.Remedies...), "; ")
	if f.Place == "" {
		return text
	}
	return f.Place + ": " + text
}

func (f *Failure) Unwrap() error { return f.Err }

// FailureAt adds a place to an error.
func FailureAt(place string, err error) *Failure {
	f := FailureOf(err)
	if f.Place != "" {
		place += ": " + f.Place
	}
	f.Place = place
	return f
}

// FailureOf returns the parts of an error. It follows the chain of wrapped errors: what a wrapper appends, as in "%w; restart it", is a
// remedy. It does not look into the text of the innermost error, which may be that of another system or quote a record.
func FailureOf(err error) *Failure {
	if known, ok := err.(*Failure); ok { // not errors.As, because the texts of wrappers count too
		f := *known
		f.Err = err
		return &f
	}
	whole, inner := &Failure{Cause: err.Error(), Err: err}, errors.Unwrap(err)
	if inner == nil {
		return whole
	}
	before, after, isQuoted := strings.Cut(whole.Cause, inner.Error())
	remedy, hasRemedy := strings.CutPrefix(after, "; ")
	if !isQuoted || after != "" && !hasRemedy {
		return whole
	}
	f := FailureOf(inner)
	f.Err = err
	if f.Place == "" {
		f.Cause = before + f.Cause
	} else {
		f.Place = before + f.Place
	}
	if hasRemedy {
		f.Remedies = append(slices.Clip(f.Remedies), remedy)
	}
	return f
}
