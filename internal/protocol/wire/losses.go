package wire

// Loss says that one client's records do not reach a topic. It holds no key or value of a record.
type Loss struct {
	// Topic and ClientID are chosen by the client, so they may contain control characters. The topic need not exist.
	Topic    string     `json:"topic"`
	User     string     `json:"user"`
	ClientID string     `json:"client_id"` // the first of those that differ only in numbers
	Host     string     `json:"host"`
	Reason   LossReason `json:"reason"`
	Detail   string     `json:"detail,omitempty"` // of the latest case
	// Bytes is the size of the largest batch that has exceeded max.message.bytes.
	Bytes int32 `json:"bytes,omitempty"`
	// Count is the number of batches, or of requests for the topic, from FirstMs to LastMs.
	Count   int64 `json:"count"`
	FirstMs int64 `json:"first_ms"`
	LastMs  int64 `json:"last_ms"`
	// Crowded is set if the node has recently had no room to track another loss.
	Crowded bool `json:"crowded,omitempty"`
}

// LossReason says why records do not reach a topic. Later versions may add reasons.
type LossReason string

// The reasons for refusing a batch.
const (
	LossTooLarge          LossReason = "too_large"
	LossTimestamp         LossReason = "timestamp"
	LossNoKey             LossReason = "no_key"
	LossPartitioner       LossReason = "partitioner"
	LossContent           LossReason = "content" // a schema or a header
	LossMalformed         LossReason = "malformed"
	LossReadOnly          LossReason = "read_only"
	LossDenied            LossReason = "denied"
	LossTransactionDenied LossReason = "transaction_denied"
)

// The reasons for not creating a topic automatically.
const (
	LossPolicy      LossReason = "policy"
	LossName        LossReason = "name"
	LossCreationOff LossReason = "creation_off"
	LossNotCreated  LossReason = "not_created"
)

// LossFalseRetry means that the node has acknowledged and dropped a batch as a retry, although it has other records.
const LossFalseRetry LossReason = "false_retry"
