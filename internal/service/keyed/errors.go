package keyed

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

var (
	// ErrNoIndex means that a topic lacks key.index.enable.
	ErrNoIndex = errors.New("no key index")
	// ErrUnsupported means that the broker has no key indexes at all.
	ErrUnsupported = errors.New("the broker cannot read or check single keys: it is Apache Kafka, or a release of Gregor without key.index.enable")
	// ErrUnknownOutcome means that an append has been written, will be, or never will. After any other error, nothing
	// was written. Test for it first, because the error also matches its cause.
	ErrUnknownOutcome = errors.New("the append may or may not have been written")
	// ErrInvalid means that an append's arguments are wrong.
	ErrInvalid = errors.New("invalid append")
)

// Conflict is the error of an append whose key is not at the expected version.
type Conflict struct {
	Version int64 // the key's version, or None
	Open    bool  // the record at Version belongs to a transaction that is still open
	Message string
}

func (e *Conflict) Error() string { return e.Message }

// conflictEnd is anchored, because the key comes before it and may hold any text.
var conflictEnd = regexp.MustCompile(`(?:is at version (\d+|none), not \w+|at offset (\d+) in a transaction that is still open)$`)

// conflictOf returns the conflict that a broker's message describes, or nil.
func conflictOf(message string) *Conflict {
	m := conflictEnd.FindStringSubmatch(message)
	if m == nil || !strings.HasPrefix(message, kafka.ConflictPrefix) {
		return nil
	}
	version, _ := ParseVersion(m[1] + m[2])
	return &Conflict{version, m[2] != "", message}
}

// FormatVersion returns a version in decimal, or "none".
func FormatVersion(version int64) string {
	if version == None {
		return kafka.NoVersion
	}
	return strconv.FormatInt(version, 10)
}

// ParseVersion is the inverse of FormatVersion.
func ParseVersion(text string) (int64, error) {
	if text == kafka.NoVersion {
		return None, nil
	}
	n, err := strconv.ParseUint(text, 10, 62)
	if err != nil {
		return None, fmt.Errorf("invalid version %.40q: use the offset of the key's last record, or %s", text, kafka.NoVersion)
	}
	return int64(n), nil
}

// Refusal is a broker's error code with its message. errors.Is matches it against the code.
type Refusal struct {
	Code    *kerr.Error
	Message string
}

func (e *Refusal) Error() string { return e.Message + " (" + e.Code.Message + ")" }
func (e *Refusal) Unwrap() error { return e.Code }

// refusal returns nil for the code 0.
func refusal(code int16, message string) error {
	typed := kerr.TypedErrorForCode(code)
	if typed == nil {
		return nil
	}
	if message == "" || message == typed.Message {
		message = typed.Description
	}
	return &Refusal{typed, strings.TrimSuffix(message, ".")}
}

type missingTopic string

func (e missingTopic) Error() string { return fmt.Sprintf("topic %q does not exist", string(e)) }
func (e missingTopic) Unwrap() error { return kerr.UnknownTopicOrPartition }

// noAnswer is the error of a request that got no response.
type noAnswer struct{ error }

func (e noAnswer) Unwrap() error { return e.error }

// unanswered marks a request's error as worth a retry, unless it has a code, like a failed login.
func unanswered(err error) error {
	if _, coded := errors.AsType[*kerr.Error](err); err == nil || coded {
		return err
	}
	return noAnswer{err}
}

func unknown(cause error) error { return fmt.Errorf("%w: %w", ErrUnknownOutcome, cause) }
