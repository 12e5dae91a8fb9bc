package wire

// Tagged fields for single keys, like those in bucket.go.
const (
	// KeyTag in a DescribeProducers request holds a KeyQuery. The leader of kafka.PartitionOf(key) answers with a KeyPage
	// under the same tag, and with its records under KeyRecordsTag, as one uncompressed batch.
	KeyTag        = 10_000
	KeyRecordsTag = 10_001
	// EraseTag in a DeleteRecords request holds an Erase. Any node answers with an Erased under the same tag.
	EraseTag = 10_000
	// EraseBeforeTag is like EraseTag, for an EraseBefore.
	EraseBeforeTag = 10_001
	// ErasuresTag in a DescribeProducers request holds an ErasureQuery. Any node answers with an ErasureList under the same tag.
	ErasuresTag = 10_002
)

// KeyQuery asks for a key's committed records, in a topic with key.index.enable. It needs Read on the topic.
type KeyQuery struct {
	Topic string `json:"topic"`
	Key   []byte `json:"key"`
	From  int64  `json:"from,omitempty"` // the lowest offset
	Last  bool   `json:"last,omitempty"` // only the last record
}

// KeyPage has up to 1,000 records, or about 1 MiB.
type KeyPage struct {
	// Code is a Kafka error code. OFFSET_NOT_AVAILABLE means that the index or the bucket needs a moment, and
	// INVALID_REQUEST that the topic has no index.
	Code      int16  `json:"code,omitempty"`
	Message   string `json:"message,omitempty"`
	Partition int32  `json:"partition"`
	// Version is the offset of the key's last record, or -1 for none. If Next is not -1, more records follow from there, and
	// only the last page's version fits all of them.
	Version int64 `json:"version"`
	Next    int64 `json:"next"`
	// WholeFrom is the offset from which the partition lacks no records but erased ones. Older nodes leave it out.
	WholeFrom *int64 `json:"whole_from,omitempty"`
	// LossEnd is the end of the last offsets that the log declares to be lost. Unlike retention and compaction, a loss can
	// take a key's later records and leave earlier ones.
	LossEnd int64  `json:"loss_end,omitempty"`
	Batch   []byte `json:"-"`
}

// Erase removes a key's records from all partitions of a topic. It needs Delete on the topic. The client repeats it, with
// the same ticket, until the answer is Done or Refused. Once it is Recorded, it goes on without the client.
type Erase struct {
	Topic  string `json:"topic"`
	Key    []byte `json:"key"`
	Ticket uint64 `json:"ticket"` // a random number
}

// EraseBefore repeats an erasure in a copy of its topic, which has the same offsets. The copy's own tombstones give the key.
// Only the key's records before them go, and the tombstones follow at Until, in Unix milliseconds. It is sent like an Erase.
type EraseBefore struct {
	Topic      string          `json:"topic"`
	Ticket     uint64          `json:"ticket"`
	Tombstones map[int32]int64 `json:"tombstones"` // their offsets, by partition
	Until      int64           `json:"until_ms"`
}

// NoTombstone is the refusal of an EraseBefore whose tombstones the topic no longer has.
const NoTombstone = "the topic has no tombstone at that offset"

// UncheckedCopy begins the phrases in Erased.Unreached for the parts of the bucket that could not be searched.
const UncheckedCopy = "any copy in "

// LinkedCopy begins the phrase in Erased.Unreached for a cluster that has fetched the topic through a link.
const LinkedCopy = "the cluster whose link copies this topic"

// MissedErasure begins the reason of an open linked topic whose source has erased a key since.
const MissedErasure = "erase the key here too, unless you have: an open topic does not repeat its source's erasure of "

// ErasureQuery asks for the erasures whose tombstones are left. It needs Read on the topics.
type ErasureQuery struct {
	After map[string]uint64 `json:"after"` // for each topic, the last ticket that the client has, or 0
}

// ErasureList has up to 1,000 erasures, whose tickets rise. It tells nothing that a consumer could not see.
type ErasureList struct {
	Error    string          `json:"error,omitempty"`
	Erasures []ListedErasure `json:"erasures,omitempty"`
	More     bool            `json:"more,omitempty"`
}

// ListedErasure is an erasure as a copy of its topic needs it. The ticket is also the erasure's time in Unix milliseconds.
type ListedErasure struct {
	EraseBefore
	TopicID string `json:"topic_id"`
}

// Erased is the state of an erasure. Times are in Unix milliseconds.
type Erased struct {
	Refused  string `json:"refused,omitempty"`
	Recorded bool   `json:"recorded"`
	Done     bool   `json:"done"`
	First    bool   `json:"first,omitempty"` // this request has recorded it
	// KeyHash is the keyed hash that the audit log has.
	KeyHash string `json:"key_hash,omitempty"`
	// Found lists the partitions that had the key. Their tombstones, which hold it, are removed at TombstonesUntil.
	Found           []int32 `json:"found_in,omitempty"`
	TombstonesUntil int64   `json:"tombstones_until_ms,omitempty"`
	// Waiting has a phrase for each node or step that is not done. Working is set if one of them is making progress.
	Waiting []string `json:"waiting,omitempty"`
	Working bool     `json:"working,omitempty"`
	// Unreached has a phrase for each known copy that the erasure cannot change.
	Unreached []string `json:"unreached,omitempty"`
}

// KeyHealth is the state of a node's key indexes and erasures.
type KeyHealth struct {
	// Indexing lists some of the partitions that this node leads whose index is not ready, with the reason.
	Indexing []string `json:"indexing,omitempty"`
	// Misplaced lists the topics whose index refuses to answer, because they have records in the wrong partitions.
	Misplaced []string `json:"misplaced,omitempty"`
	// Erasures counts those that are pending in the cluster. The oldest was recorded at ErasingSince.
	Erasures     int   `json:"erasures,omitempty"`
	ErasingSince int64 `json:"erasing_since_ms,omitempty"`
	// Waiting is as in Erased. Only the active controller's node sets it.
	Waiting []string `json:"waiting,omitempty"`
}
