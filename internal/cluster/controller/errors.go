package controller

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// apiError is an error for a client: a code, and a message for the user. If Kafka has a message for the same error,
// Gregor uses the same wording, because client test suites match on it.
type apiError struct {
	code    kafka.ErrorCode
	message string
}

// unknownTopic is Kafka's message for UNKNOWN_TOPIC_OR_PARTITION.
const unknownTopic = "This server does not host this topic-partition."

func errorf(code kafka.ErrorCode, format string, args ...any) *apiError {
	return &apiError{code, fmt.Sprintf(format, args...)}
}

// errorFrom returns an error with the text of a Go error. As in Kafka, the text begins with a capital letter.
func errorFrom(code kafka.ErrorCode, err error) *apiError {
	text := err.Error()
	return errorf(code, "%s%s", strings.ToUpper(text[:1]), text[1:])
}

func (r *apiError) Error() string { return r.code.Error() + ": " + r.message }

func (r *apiError) Unwrap() error { return r.code }

// toAPIError converts the error from a failed metadata change into an error for the client.
func toAPIError(err error) *apiError {
	var r *apiError
	if errors.As(err, &r) {
		return r
	}
	code := kafka.AsErrorCode(err)
	if code == kafka.NotController {
		return errorf(code, "this node is not the active controller; try again")
	}
	return errorf(code, "could not write to the metadata log: %v", err)
}

// setOn stores the error in the fields of a response. If r is nil, it stores error code 0, which means success.
func (r *apiError) setOn(code *int16, message **string) {
	if r == nil {
		*code = 0
		return
	}
	*code = r.code.Code()
	*message = kmsg.StringPtr(r.message)
}
