package kafka

// The headers of records on topics with timed delivery, which only Gregor has. Their values are Unix milliseconds in
// decimal digits, or times in RFC 3339.
const (
	DeliverAt = "deliver-at"
	ExpiresAt = "expires-at"
)

// PendingTimestamp is Gregor's own special timestamp for ListOffsets. The offset in the response is the number of
// delayed records that are pending, and the timestamp is when the first of them is due, or -1.
const PendingTimestamp = -1000
