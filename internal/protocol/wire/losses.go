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
	// Echoed is set if the client has named the topic, and would be refused alike whether it exists or not.
	Echoed bool `json:"echoed,omitempty"`
	// Entry is the trash's entry for records that have expired on arrival. Every node reports it, and Count is that of its offsets.
	Entry string `json:"entry,omitempty"`
	// NotKept says why the trash does not keep such records, as a phrase without a full stop.
	NotKept string `json:"not_kept,omitempty"`
}

// LossViewer is a user who asks for losses.
type LossViewer struct {
	User, Host  string // as in a Loss
	SeesCluster bool
	SeesTopic   func(name string) bool
}

// Sees reports whether the user may see a loss. Anonymous users own only the clients at their address.
func (v LossViewer) Sees(l Loss) bool {
	isOwn := l.User != "" && l.User == v.User && (l.User != "ANONYMOUS" || l.Host == v.Host)
	if isOwn {
		return l.Topic == "" || l.Echoed || v.SeesTopic(l.Topic)
	}
	return v.SeesCluster && (l.Reason == LossAuthentication || v.SeesTopic(l.Topic))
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

// LossAuthentication means that a client fails to authenticate. The loss has no topic, and a user only if that exists.
const LossAuthentication LossReason = "authentication"

// The reasons why retention deletes records soon after their arrival.
const (
	LossExpired LossReason = "expired_on_arrival"
	LossSeconds LossReason = "timestamps_in_seconds"
)

// IsExpiry reports whether the reason is one of these.
func (r LossReason) IsExpiry() bool { return r == LossExpired || r == LossSeconds }
