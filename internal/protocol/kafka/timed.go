package kafka

// These record headers apply to topics with timed delivery, a feature that only Gregor has. A header's value is a time,
// either as a decimal number of Unix milliseconds or in RFC 3339 format.
const (
	DeliverAt = "deliver-at"
	ExpiresAt = "expires-at"
)

// PendingTimestamp is Gregor's own special timestamp for ListOffsets. The offset in the response is the number of
// delayed records that are pending, and the timestamp is when the first of them is due, or -1 if there are none.
const PendingTimestamp = -1000
