package pgwire

import (
	"cmp"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// failf returns an error without a position.
func failf(code, format string, args ...any) *syntax.Error {
	return syntax.Errorf(syntax.Span{}, format, args...).WithCode(code)
}

var (
	errCanceled = failf(syntax.QueryCanceled, "canceling statement due to user request")
	errTimeout  = failf(syntax.QueryCanceled, "canceling statement due to statement timeout")
	errTooLong  = failf(syntax.QueryCanceled, "canceling statement after %.0f minutes", maxQueryTime.Minutes()).
			Try("read fewer records, with WHERE _timestamp > …, or use the command gregor sql, which has no such limit")
	errUnread = failf(syntax.QueryCanceled, "canceling a cursor that has not been read for %.0f minutes", maxQueryTime.Minutes())
	errFailed = failf(syntax.InFailedSQLTransaction, "current transaction is aborted, commands ignored until end of transaction block")
	// errReplanned has the text and the routine by which drivers know that they must prepare a statement again.
	errReplanned = failf(syntax.FeatureNotSupported, "cached plan must not change result type").
			Try("the topic's columns have changed, so prepare the statement again")
)

// withCode gives a mistake the code of the step that has failed, unless it has a more exact one.
func withCode(err error, code string) error {
	if mistake, isMistake := errors.AsType[*syntax.Error](err); isMistake && mistake.Code == "" {
		return new(*mistake).WithCode(code)
	}
	return err
}

// located is an error whose position is in the text of an earlier message.
type located struct {
	error
	text string
}

func (l located) Unwrap() error { return l.error }

// responseTo returns the message for an error.
func responseTo(err error, severity string) *pgproto3.ErrorResponse {
	r := &pgproto3.ErrorResponse{Severity: severity, SeverityUnlocalized: severity, Code: syntax.SystemError, Message: err.Error()}
	mistake, isMistake := errors.AsType[*syntax.Error](err)
	if lexical, isLexical := errors.AsType[*pglex.Error](err); isLexical {
		at := syntax.Span{Start: lexical.Start, End: lexical.End}
		mistake, isMistake = &syntax.Error{Span: at, Message: lexical.Message, Code: syntax.SyntaxError}, true
	}
	_, isOfMemory := errors.AsType[*scan.MemoryError](err)
	switch {
	case isMistake:
		r.Code, r.Message, r.Hint = cmp.Or(mistake.Code, syntax.InvalidStatement), mistake.Message, mistake.Remedy
		if in, isLocated := errors.AsType[located](err); isLocated && mistake.End > 0 && mistake.Start <= len(in.text) {
			r.Position = int32(1 + utf8.RuneCountInString(in.text[:mistake.Start]))
		}
	case isOfMemory:
		r.Code = syntax.OutOfMemory
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		r.Code, r.Message = syntax.InsufficientPrivilege, fmt.Sprint("permission denied: ", err)
	case errors.Is(err, scan.ErrChanged):
		r.Code = syntax.SerializationFailure
	}
	if errors.Is(err, errReplanned) {
		r.Routine = "RevalidateCachedQuery"
	}
	r.Message, r.Hint = printable(r.Message), printable(r.Hint)
	return r
}

// Outcome is how a query has ended.
type Outcome string

// Outcomes lists all of them.
var Outcomes = []Outcome{"done", "invalid", "denied", "cancelled", "out_of_memory", "failed"}

func outcomeOf(err error) Outcome {
	if err == nil {
		return "done"
	}
	switch code := responseTo(err, "").Code; code {
	case syntax.InsufficientPrivilege:
		return "denied"
	case syntax.QueryCanceled:
		return "cancelled"
	case syntax.OutOfMemory:
		return "out_of_memory"
	case syntax.SystemError, syntax.NotInPrerequisiteState, syntax.SerializationFailure:
		return "failed"
	}
	return "invalid"
}
