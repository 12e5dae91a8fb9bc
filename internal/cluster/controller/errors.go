package controller

import (
	"errors"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// unknownTopic is Kafka's message for UNKNOWN_TOPIC_OR_PARTITION.
const unknownTopic = "This server does not host this topic-partition."

// errorFrom returns an error with the text of a Go error. As in Kafka, the text begins with a capital letter.
func errorFrom(code kafka.ErrorCode, err error) *kafka.Error {
	text := err.Error()
	return kafka.Errorf(code, "%s%s", strings.ToUpper(text[:1]), text[1:])
}

// toAPIError converts the error from a failed metadata change into an error for the client.
func toAPIError(err error) *kafka.Error {
	var r *kafka.Error
	if errors.As(err, &r) {
		return r
	}
	code := kafka.AsErrorCode(err)
	if code == kafka.NotController {
		return kafka.Errorf(code, "this node is not the active controller; try again")
	}
	return kafka.Errorf(code, "could not write to the metadata log: %v", err)
}
