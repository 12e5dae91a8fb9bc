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

// The SQLSTATEs that sessions use, with PostgreSQL's names.
const (
	protocolViolation          = "08P01"
	featureNotSupported        = "0A000"
	dataException              = "22000"
	characterNotInRepertoire   = "22021"
	invalidParameterValue      = "22023"
	activeSQLTransaction       = "25001"
	readOnlySQLTransaction     = "25006"
	noActiveSQLTransaction     = "25P01"
	inFailedSQLTransaction     = "25P02"
	invalidSQLStatementName    = "26000"
	invalidCursorName          = "34000"
	invalidSavepoint           = "3B001"
	serializationFailure       = "40001"
	invalidStatement           = "42000"
	insufficientPrivilege      = "42501"
	syntaxError                = "42601"
	undefinedObject            = "42704"
	undefinedParameter         = "42P02"
	duplicateCursor            = "42P03"
	duplicatePreparedStatement = "42P05"
	outOfMemory                = "53200"
	programLimitExceeded       = "54000"
	notInPrerequisiteState     = "55000"
	cantChangeRuntimeParam     = "55P02"
	queryCanceled              = "57014"
	systemError                = "58000"
)

// failf returns an error without a position.
func failf(code, format string, args ...any) *syntax.Error {
	return syntax.Errorf(syntax.Span{}, format, args...).As(code)
}

var (
	errCanceled = failf(queryCanceled, "canceling statement due to user request")
	errTimeout  = failf(queryCanceled, "canceling statement due to statement timeout")
	errTooLong  = failf(queryCanceled, "canceling statement after %.0f minutes", maxQueryTime.Minutes()).
			Try("read fewer records, with WHERE _timestamp > …, or use the command gregor sql, which has no such limit")
	errUnread = failf(queryCanceled, "canceling a cursor that has not been read for %.0f minutes", maxQueryTime.Minutes())
	errFailed = failf(inFailedSQLTransaction, "current transaction is aborted, commands ignored until end of transaction block")
	// errReplanned has the text and the routine by which drivers know that they must prepare a statement again.
	errReplanned = failf(featureNotSupported, "cached plan must not change result type").
			Try("the topic's columns have changed, so prepare the statement again")
)

// withCode gives a mistake the code of the step that has failed, unless it has a more exact one.
func withCode(err error, code string) error {
	if mistake, isMistake := errors.AsType[*syntax.Error](err); isMistake && mistake.Code == "" {
		return new(*mistake).As(code)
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
	r := &pgproto3.ErrorResponse{Severity: severity, SeverityUnlocalized: severity, Code: systemError, Message: err.Error()}
	mistake, isMistake := errors.AsType[*syntax.Error](err)
	if lexical, isLexical := errors.AsType[*pglex.Error](err); isLexical {
		mistake, isMistake = &syntax.Error{Span: syntax.Span{Start: lexical.Start, End: lexical.End}, Message: lexical.Message, Code: syntaxError}, true
	}
	_, isOfMemory := errors.AsType[*scan.MemoryError](err)
	switch {
	case isMistake:
		r.Code, r.Message, r.Hint = cmp.Or(mistake.Code, invalidStatement), mistake.Message, mistake.Remedy
		if in, isLocated := errors.AsType[located](err); isLocated && mistake.End > 0 && mistake.Start <= len(in.text) {
			r.Position = int32(1 + utf8.RuneCountInString(in.text[:mistake.Start]))
		}
	case isOfMemory:
		r.Code = outOfMemory
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		r.Code, r.Message = insufficientPrivilege, fmt.Sprint("permission denied: ", err)
	case errors.Is(err, scan.ErrChanged):
		r.Code = serializationFailure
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
	case insufficientPrivilege:
		return "denied"
	case queryCanceled:
		return "cancelled"
	case outOfMemory:
		return "out_of_memory"
	case systemError, notInPrerequisiteState, serializationFailure:
		return "failed"
	}
	return "invalid"
}
