package wire

import "slices"

// Tagged fields for the trash, like those in health.go. All times are in Unix milliseconds.
const (
	// TrashTag in an AlterReplicaLogDirs request holds a TrashCommand. Any node answers with a TrashOutcome.
	TrashTag = 10_007
	// ListTrashTag in a DescribeLogDirs request holds a TrashQuery. Any node answers with a TrashList.
	ListTrashTag = 10_023
	// PermanentTag in a DeleteTopics or DeleteRecords request holds true, and passes the trash by.
	PermanentTag = 10_024
)

// TrashCause says how records came into the trash.
type TrashCause string

const (
	TopicDeleted       TrashCause = "deleted"
	RecordsTrimmed     TrashCause = "trimmed"
	RetentionShortened TrashCause = "retention"
	ExpiredOnArrival   TrashCause = "expired"
)

// TrashQuery asks for the entries of the trash, and for what it would do with the records of some topics.
type TrashQuery struct {
	ID     string   `json:"id,omitempty"`     // only this entry
	Topics []string `json:"topics,omitempty"` // only the entries of these names, each of which gets a forecast if it exists
}

// TrashList answers a TrashQuery. Again and Error are as in an Outcome.
type TrashList struct {
	Again bool   `json:"again,omitempty"`
	Error string `json:"error,omitempty"`
	// RetentionMs is how long the trash keeps the records of topics without a setting of their own. 0 means that it is off.
	RetentionMs int64           `json:"retention_ms"`
	Entries     []TrashEntry    `json:"entries"` // the newest first
	Forecasts   []TrashForecast `json:"forecasts,omitempty"`
	// PushedOut has the entries that would give way if all the topics were deleted. Those that the user may not see are empty.
	PushedOut []TrashEntry `json:"pushed_out,omitempty"`
}

// TrashEntry describes records that can be restored, or that have left the trash before their time.
type TrashEntry struct {
	ID      string     `json:"id"`
	Topic   string     `json:"topic"`
	TopicID string     `json:"topic_id,omitempty"`
	Cause   TrashCause `json:"cause"`
	User    string     `json:"user,omitempty"` // empty if no request has caused it
	At      int64      `json:"at_ms"`
	Until   int64      `json:"until_ms"`
	// Gone says why nothing of it is left. The fields below are then empty.
	Gone string `json:"gone,omitempty"`

	Partitions int `json:"partitions"`
	// Records counts offsets, so it includes transaction markers and what compaction has removed.
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"` // of one copy
	// Lacking lists the partitions of which no running node has a whole copy, and Why says what is known about the first.
	Lacking []int32 `json:"lacking,omitempty"`
	Why     string  `json:"why,omitempty"`
	// Holders has each distinct set of nodes with whole copies of a partition. The entry is spoilt once all of one set are gone.
	Holders [][]int32 `json:"holders,omitempty"`
	// UnknownHolders may have a lacking partition: they do not answer, or have a log directory that has failed.
	UnknownHolders []int32 `json:"unknown_holders,omitempty"`
	// RestoredAs has the names under which it has been restored. An erasure in such a topic discards it, too.
	RestoredAs []string `json:"restored_as,omitempty"`
	// Restore is the restore that is running, or else the last one. It may be nil.
	Restore *TrashRestore `json:"restore,omitempty"`
}

// Needs reports whether the entry may lose the last whole copy of a partition with the copies on some nodes.
func (e TrashEntry) Needs(nodes []int32) bool {
	goes := func(id int32) bool { return slices.Contains(nodes, id) }
	stays := func(id int32) bool { return !goes(id) }
	allGo := func(holders []int32) bool { return len(holders) > 0 && !slices.ContainsFunc(holders, stays) }
	return slices.ContainsFunc(e.Holders, allGo) || slices.ContainsFunc(e.UnknownHolders, goes)
}

// TrashForecast says what the trash would do if a topic were deleted, trimmed, or given a shorter retention now.
type TrashForecast struct {
	Topic string `json:"topic"`
	// KeptMs is for how long it would keep the records. If it is 0, NotKept says why, as a phrase without a full stop.
	KeptMs  int64  `json:"kept_ms"`
	NotKept string `json:"not_kept,omitempty"`
	// Unchecked says why the trash may not keep all of them after all, as a phrase without a full stop.
	Unchecked string `json:"unchecked,omitempty"`
	// TrimsNotKept is set if the topic's trims count as routine.
	TrimsNotKept string `json:"trims_not_kept,omitempty"`
	// Shortage is set if the trash would keep the records, but a restore of all the query's topics would lack the room.
	Shortage *TrashShortage `json:"shortage,omitempty"`
}

// TrashShortage says how many bytes a restore needs on a node that has room for fewer.
type TrashShortage struct {
	Node   int32 `json:"node"`
	Needed int64 `json:"needed"`
	Room   int64 `json:"room"`
}

// TrashAction is what a TrashCommand asks for.
type TrashAction string

const (
	RestoreTrash TrashAction = "restore"
	EmptyTrash   TrashAction = "empty"
)

// TrashCommand restores or discards an entry. It is safe to repeat with the same ticket. A restore goes on without its client.
type TrashCommand struct {
	Action TrashAction `json:"action"`
	ID     string      `json:"id,omitempty"`     // EmptyTrash takes none for all entries
	Ticket uint64      `json:"ticket,omitempty"` // a random number
	DryRun bool        `json:"dry_run,omitempty"`

	// As names the new topic. The default is the name of a deleted topic, and otherwise that name with "-restored-" and the id.
	As string `json:"as,omitempty"`
	// Replace deletes the topic that has the name, into the trash, in the same step that takes the name.
	Replace bool `json:"replace,omitempty"`
	// Partial restores what is left of an entry that lacks partitions.
	Partial bool              `json:"partial,omitempty"`
	Set     map[string]string `json:"set,omitempty"` // configs for the new topic
}

// TrashOutcome answers a TrashCommand. Again, Error and Refusal are as in an Outcome. AlreadyExists means that the name is in use.
type TrashOutcome struct {
	Again   bool    `json:"again,omitempty"`
	Error   string  `json:"error,omitempty"`
	Refusal Refusal `json:"refusal,omitempty"`
	// First is set in the one answer whose command has begun the restore, or discarded the entries.
	First   bool          `json:"first,omitempty"`
	Restore *TrashRestore `json:"restore,omitempty"`
	Emptied []string      `json:"emptied,omitempty"` // ids
}

// RestoreStage is how far a restore from the trash is.
type RestoreStage string

const (
	RestorePlanned RestoreStage = "planned" // in a dry run
	RestoreRunning RestoreStage = "running"
	RestoreDone    RestoreStage = "done"
	RestoreFailed  RestoreStage = "failed"
)

// TrashRestore is the state of a restore. Clients do not see its topic until it is done.
type TrashRestore struct {
	Topic   string       `json:"topic"`
	TopicID string       `json:"topic_id,omitempty"`
	Stage   RestoreStage `json:"stage"`
	// CopiedBytes is an estimate, which reaches Bytes.
	CopiedBytes int64 `json:"copied_bytes"`
	Bytes       int64 `json:"bytes"`
	// Problem is what a running restore waits for, or why it has failed.
	Problem string `json:"problem,omitempty"`
	// Groups counts the groups that have got their positions back.
	Groups int `json:"groups"`
	// Repeats is set in a dry run that would replace a topic that was restored from the same entry.
	Repeats bool `json:"repeats,omitempty"`
	// DroppedPartitions says in a dry run how many more partitions the replaced topic has.
	DroppedPartitions int `json:"dropped_partitions,omitempty"`
	// Replaced is the entry that keeps the topic that the restore has replaced, if there is one.
	Replaced string `json:"replaced,omitempty"`
	// Incomplete is set if some partitions had no whole copy.
	Incomplete bool `json:"incomplete,omitempty"`
	// Notes are sentences about what the restore does not cover.
	Notes []string `json:"notes,omitempty"`
}

// StalledRestore is a restore from the trash that has made no progress for minutes.
type StalledRestore struct {
	Entry    string `json:"entry"`
	Topic    string `json:"topic"` // the new one
	WaitedMs int64  `json:"waited_ms"`
	Problem  string `json:"problem"`
}
