package admin

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// These errors mark a refusal whose only reason is that something exists already, or does not exist. Test for them with
// errors.Is.
var (
	ErrExists   = errors.New("already exists")
	ErrNotFound = errors.New("does not exist")
)

// NotFoundError is returned for something that does not exist, such as a topic.
type NotFoundError struct {
	Kind  string // what does not exist, such as "topic" or "transactional id"
	Name  string
	Known []string // the names that exist, for suggestions; nil if they could not be listed
}

func (e *NotFoundError) Error() string { return fmt.Sprintf("%s %q does not exist", e.Kind, e.Name) }

// Is makes a NotFoundError match ErrNotFound.
func (e *NotFoundError) Is(target error) bool { return target == ErrNotFound }

// BrokerError is a broker's error code with an explanation. errors.Is matches a BrokerError against its code.
type BrokerError struct {
	Code        *kerr.Error
	Explanation string // the broker's own message, or the meaning of the code
}

func (e *BrokerError) Error() string { return e.Explanation + " (" + e.Code.Message + ")" }
func (e *BrokerError) Unwrap() error { return e.Code }

// Explain turns an error code into a BrokerError. The explanation is the broker's message if the broker sent one, and
// the code's standard description otherwise. Other errors, and nil, are returned as they are.
func Explain(err error, message string) error {
	var explained *BrokerError
	var code *kerr.Error
	if err == nil || errors.As(err, &explained) || !errors.As(err, &code) {
		return err
	}
	if message == "" || message == code.Message {
		message = code.Description
	}
	return &BrokerError{code, strings.TrimSuffix(message, ".")}
}

// coded wraps an error code and replaces its message. errors.Is still matches the code.
type coded struct {
	text string
	code error
}

func (e *coded) Error() string { return e.text }
func (e *coded) Unwrap() error { return e.code }

func withCode(code error, format string, args ...any) error {
	return &coded{fmt.Sprintf(format, args...), code}
}

// codeError is like Explain, but takes a response's error code and message.
func codeError(code int16, message *string) error {
	text := ""
	if message != nil {
		text = *message
	}
	return Explain(kerr.ErrorForCode(code), text)
}

// ErrIncomplete is returned together with a partial result when some brokers did not respond.
var ErrIncomplete = errors.New("some brokers did not respond, so the result may be incomplete")

// ignorePartialFailure returns nil if err comes from a request that was sharded across several brokers and at least one
// of them responded. The result then omits the entries of the brokers that did not respond.
func ignorePartialFailure(err error) error {
	var shards *kadm.ShardErrors
	if errors.As(err, &shards) && !shards.AllFailed {
		return nil
	}
	return err
}
