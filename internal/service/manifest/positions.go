package manifest

// PositionsSuffix follows an application's id in the name of the topic whose records are [Positions]. It looks like a
// changelog for the same reason as the manifest's topic.
const PositionsSuffix = "-gregor-positions-changelog"

// Positions says how far one task has read its inputs. It repeats a commit of the group, whose offsets can expire.
type Positions struct {
	// ManifestID is the id of the manifest's topic. A reset deletes that topic, which makes the record void.
	ManifestID int64      `json:"manifest_id"`
	Partition  int32      `json:"partition"`
	Inputs     []Position `json:"inputs"`
	Changelogs []Extent   `json:"changelogs,omitempty"`
}

// Position is the commit of one input.
type Position struct {
	Topic    string   `json:"topic"`
	TopicID  int64    `json:"topic_id"`
	Offset   int64    `json:"offset"`
	Metadata string   `json:"metadata,omitempty"`
	Feeds    []string `json:"feeds,omitempty"` // the stores that its records reach, also through repartition topics
}

// Extent says where a changelog ended at a commit: it had this many records from that offset on.
type Extent struct {
	Topic   string `json:"topic"`
	TopicID int64  `json:"topic_id"`
	From    int64  `json:"from"`
	Records int64  `json:"records,omitempty"`
}

// PositionsConfig is that of a changelog, by which the reset of an earlier release recognizes the topic. Its segments are
// small, because brokers do not compact the newest one.
func PositionsConfig() map[string]*string {
	return map[string]*string{"cleanup.policy": new("compact"), "message.timestamp.type": new("CreateTime"), "segment.bytes": new("8388608")}
}
