package wire

// Tagged fields for object storage, like those in health.go. All times are in Unix milliseconds, and 0 means never.
const (
	// BackupTag in an AlterReplicaLogDirs request holds a BackupCommand. Any node accepts it, and answers with an Outcome
	// under the same tag.
	BackupTag = 10_001
	// ImportTag in an AlterReplicaLogDirs request holds an Import, and ImportDataTag holds its batches as they are. The
	// partition's leader answers with an Outcome under ImportTag, once the batches are committed.
	ImportTag     = 10_002
	ImportDataTag = 10_003
)

// BackupAction is what a BackupCommand asks for.
type BackupAction string

const (
	StartBackup BackupAction = "start" // or change the settings of a running backup
	StopBackup  BackupAction = "stop"
	// BackUpNow is done once everything can be restored that was acknowledged before the first command with its ticket.
	BackUpNow BackupAction = "now"
	// ResumeCluster ends the hold on a restored cluster. It also starts the backup, or else it fails.
	ResumeCluster BackupAction = "resume"
	// AdoptBucket makes a cluster that is behind its bucket the bucket's owner. Outcome.Messages say what that changes.
	AdoptBucket BackupAction = "adopt"
	// ForgetBucket gives up the tiered objects and the backup of a bucket that is lost. Outcome.Messages say what that changes.
	ForgetBucket BackupAction = "forget"
)

// BackupCommand controls the cluster's backup. It is safe to repeat.
type BackupCommand struct {
	Action      BackupAction `json:"action"`
	RetentionMs int64        `json:"retention_ms,omitempty"` // 0 keeps the setting
	IntervalMs  int64        `json:"interval_ms,omitempty"`  // 0 keeps the setting
	Ticket      uint64       `json:"ticket,omitempty"`       // a random number
	// With DryRun, AdoptBucket and ForgetBucket change nothing. With Discard, AdoptBucket gives up the objects that conflict with the logs.
	DryRun  bool `json:"dry_run,omitempty"`
	Discard bool `json:"discard,omitempty"`
	// With NoBackup, ResumeCluster does not start the backup. With IgnoreDifferences, it accepts nodes that keep fewer records
	// than those that were backed up.
	NoBackup          bool `json:"no_backup,omitempty"`
	IgnoreDifferences bool `json:"ignore_differences,omitempty"`
}

// Outcome is the result of a command or an Import. It is a success if Error is empty and Again is not set.
type Outcome struct {
	// Again asks the client to repeat the request after a moment. Error then says why, unless the work is merely under way.
	Again   bool          `json:"again,omitempty"`
	Error   string        `json:"error,omitempty"`
	Refusal Refusal       `json:"refusal,omitempty"`
	Backup  *BackupStatus `json:"backup,omitempty"`
	// Link is the state after a LinkCommand, with the obstacles that concern it. Messages say what was given up.
	Link         *LinkStatus   `json:"link,omitempty"`
	Verification *Verification `json:"verification,omitempty"`
	Messages     []string      `json:"messages,omitempty"`
	// Differences are those between a restored cluster and its backup, after ResumeCluster.
	Differences []Difference `json:"differences,omitempty"`
}

// Refusal is the code of an Outcome's error, for the errors that clients tell apart. Older nodes send none, and drop it
// from an outcome that they relay.
type Refusal string

// The refusals.
const (
	AlreadyExists Refusal = "already_exists"
	NotFound      Refusal = "not_found"
)

// Import adds batches from a backup, at their offsets, to a topic with restore.in.progress=true. It is safe to repeat.
type Import struct {
	Topic     string `json:"topic"`
	TopicID   string `json:"topic_id"`
	Partition int32  `json:"partition"`
	// From is the offset at which the previous Import ended.
	From    int64  `json:"from"`
	Batches []byte `json:"-"`
}

// BucketHealth is the state of a node's bucket.
type BucketHealth struct {
	URL       string `json:"url"` // without secrets
	Encrypted bool   `json:"encrypted"`
	// Error is why the node cannot use the bucket, which has been so since FailingSince.
	Error        string `json:"error,omitempty"`
	FailingSince int64  `json:"failing_since_ms,omitempty"`
	// Damaged has an error message, which names the object, for some of the objects that are missing or damaged.
	Damaged []string `json:"damaged,omitempty"`
	// Behind says why the cluster's metadata counts as older than the bucket.
	Behind string `json:"behind,omitempty"`
	// Gaps names some of the partitions, with the offsets, of which neither tier has all records.
	Gaps []string `json:"gaps,omitempty"`
	// Topics covers the tiered partitions that the node leads, sorted by name.
	Topics []TieredTopic `json:"topics,omitempty"`
}

// TieredTopic sums up some partitions of a tiered topic.
type TieredTopic struct {
	Topic   string `json:"topic"`
	Bytes   int64  `json:"bytes"` // in the bucket
	Objects int64  `json:"objects"`
	// LagBytes and LagSegments are due for upload. The oldest of them have been due since LagSince.
	LagBytes    int64 `json:"lag_bytes"`
	LagSegments int64 `json:"lag_segments"`
	LagSince    int64 `json:"lag_since_ms,omitempty"`
}

// BackupStatus is the state of the cluster's backup.
type BackupStatus struct {
	Running     bool  `json:"running"`
	RetentionMs int64 `json:"retention_ms"`
	IntervalMs  int64 `json:"interval_ms"`
	StartedAt   int64 `json:"started_ms,omitempty"`
	// Oldest and Newest are the first and the last moment that can be restored.
	Oldest int64 `json:"oldest_ms,omitempty"`
	Newest int64 `json:"newest_ms,omitempty"`
	// LastState names the object from which the last moment is restored.
	LastState string `json:"last_state,omitempty"`
	// RestoredAt is the moment to which this cluster was restored. While it is Held, retention and connectors pause.
	RestoredAt int64 `json:"restored_ms,omitempty"`
	Held       bool  `json:"held,omitempty"`

	// Only the active controller's node sets the fields below.
	Controller bool `json:"controller,omitempty"`
	// CopiedBytes and PendingBytes tell how much of the local logs the backup has, and about how much it lacks.
	CopiedBytes  int64  `json:"copied_bytes,omitempty"`
	PendingBytes int64  `json:"pending_bytes,omitempty"`
	Error        string `json:"error,omitempty"` // why the last attempt gave no such moment
	// CheckedAt is when this node last looked for all objects of the newest moment in the bucket, or 0.
	CheckedAt int64 `json:"checked_ms,omitempty"`
	// LacksTiered is set if a tiered object was missing then.
	LacksTiered bool `json:"lacks_tiered,omitempty"`
}
