package wire

// Tagged fields for links, like those in bucket.go.
const (
	// LinkTag in an AlterReplicaLogDirs request holds a LinkCommand. Any node accepts it, and answers with an Outcome under
	// the same tag.
	LinkTag = 10_004
	// StoredTag in a Fetch request asks for the batches as they are stored, also on topics that hide some from consumers. A
	// node that knows the tag repeats it in its answer to a ListGroups request that has it.
	StoredTag = 10_000
)

// LinkAction is what a LinkCommand asks for.
type LinkAction string

const (
	CreateLink   LinkAction = "create"
	UpdateLink   LinkAction = "update" // its From and Settings, where they are set
	PauseLink    LinkAction = "pause"
	ResumeLink   LinkAction = "resume"
	VerifyLink   LinkAction = "verify"
	PromoteLink  LinkAction = "promote"
	FailOverLink LinkAction = "failover"
	DeleteLink   LinkAction = "delete"
)

// LinkCommand controls a link. The client repeats it, with the same ticket, while the outcome says Again. A promotion that
// has not begun is dropped a few seconds after the last repetition.
type LinkCommand struct {
	Action LinkAction `json:"action"`
	Name   string     `json:"name"`
	Ticket uint64     `json:"ticket"` // a random number
	Spec   LinkSpec   `json:"spec,omitzero"`
	Topics []string   `json:"topics,omitempty"` // names; empty for the whole link

	DryRun      bool `json:"dry_run,omitempty"`      // promote: only find the obstacles
	IgnoreUsers bool `json:"ignore_users,omitempty"` // promote: although users have no password here
	SkipGap     bool `json:"skip_gap,omitempty"`     // resume: go on without what the source has deleted
	Discard     bool `json:"discard,omitempty"`      // resume and delete: delete the copies that are not open

	IgnoreDifferences bool `json:"ignore_differences,omitempty"` // promote: although records would be skipped, misread or deleted
}

// LinkSpec says what a link copies, and from where.
type LinkSpec struct {
	From string `json:"from"` // HOST:PORT, separated by commas
	// Settings are a Java client's properties. They can hold secrets, and no response contains them.
	Settings map[string]string `json:"settings,omitempty"`
	// The filters are regular expressions that match whole names. Empty lists select everything, and exclude nothing.
	Topics        []string `json:"topics,omitempty"`
	ExcludeTopics []string `json:"exclude_topics,omitempty"`
	Groups        []string `json:"groups,omitempty"`
	ExcludeGroups []string `json:"exclude_groups,omitempty"`
	// Configs are set on the copies, in place of the source's. Compacted topics do not get remote.storage.enable.
	Configs map[string]string `json:"configs,omitempty"`
	NoACLs  bool              `json:"no_acls,omitempty"`
}

// LinkState is the state of a linked topic. A link itself is Copying, Paused, Promoted or FailedOver.
type LinkState string

const (
	Copying     LinkState = "copying"
	Paused      LinkState = "paused"
	Failed      LinkState = "failed"
	Promoting   LinkState = "promoting"
	Promoted    LinkState = "promoted"
	FailingOver LinkState = "failing_over"
	FailedOver  LinkState = "failed_over"
	// Unlinked is shown for a topic of the source that cannot be copied, for example because its name is taken.
	Unlinked LinkState = "unlinked"
)

// Open reports whether producers may write.
func (s LinkState) Open() bool { return s == Promoted || s == FailedOver }

// Sealed reports whether the topic is about to open.
func (s LinkState) Sealed() bool { return s == Promoting || s == FailingOver }

// LinkStatus is the state of a link. Times are in Unix milliseconds, and 0 means never.
type LinkStatus struct {
	Name    string    `json:"name"`
	From    string    `json:"from"`
	Cluster string    `json:"source_cluster"`
	State   LinkState `json:"state"`
	// ContactAt is when this controller last got the source's offsets. Error is why it has not, since FailingSince.
	ContactAt    int64  `json:"contact_ms"`
	Error        string `json:"error,omitempty"`
	FailingSince int64  `json:"failing_since_ms,omitempty"`
	// GroupOffsetsAt is when this controller began its last complete copy of the groups' offsets. Later commits may be missing.
	GroupOffsetsAt int64 `json:"group_offsets_ms"`
	// GroupsError says why each copy of the offsets since GroupsFailingSince was incomplete.
	GroupsError        string `json:"groups_error,omitempty"`
	GroupsFailingSince int64  `json:"groups_failing_since_ms,omitempty"`

	Topics      []LinkedTopic `json:"topics"`
	Groups      int           `json:"groups"`       // whose offsets are copied
	MovedGroups []string      `json:"moved_groups"` // which are used here, and left alone
	ACLs        int           `json:"acls"`
	NoACLs      bool          `json:"no_acls,omitempty"`
	// Obstacles are in the way of a promotion. Notes are sentences about what else is left to do.
	Obstacles []Obstacle `json:"obstacles"`
	Notes     []string   `json:"notes"`
	// Differences concern the topics that are not open. In the outcome of a promotion or a failover, they are those with
	// which the topics were opened.
	Differences []Difference `json:"differences"`
}

// RefusedState is part of the reason of a linked topic, and of the error of a group, if the link's user needs a grant on the source.
const RefusedState = "the link's user may not read Gregor's own state"

// LinkedTopic is the state of one topic of a link.
type LinkedTopic struct {
	Topic      string    `json:"topic"`
	State      LinkState `json:"state"`
	Partitions int       `json:"partitions"`
	// Lag is how many offsets the source had at the last contact that the copy lacks, or -1 if that is unknown. Once the topic
	// is open, they were lost in the failover, or written to the old cluster afterwards.
	Lag int64 `json:"lag"`
	// Reason is why the topic is Failed or Unlinked, or else what holds it up.
	Reason string `json:"reason,omitempty"`
	// IncompleteState names the stream application whose state is incomplete here, because the copy has passed one of its trims.
	IncompleteState string `json:"incomplete_state,omitempty"`
	// AtRisk is set if a compacted topic has been behind for half of its delete.retention.ms.
	AtRisk  bool     `json:"at_risk,omitempty"`
	Aborted int64    `json:"aborted,omitempty"`          // the abort markers that a failover has added
	LeftOut []string `json:"configs_left_out,omitempty"` // as KEY=VALUE
	Opened  *Opening `json:"opened,omitempty"`
}

// Opening says up to where an open topic is a copy of its source.
type Opening struct {
	ID       string  `json:"id"`
	SourceID string  `json:"source_id"`
	Ends     []int64 `json:"ends"` // by partition
	// CaughtUp is a time in Unix milliseconds before the topic was opened. For a compacted topic, it is shortly before.
	CaughtUp int64 `json:"caught_up_ms,omitempty"`
}

// DifferenceObstacle is the kind of obstacle that LinkCommand.IgnoreDifferences overrides.
const DifferenceObstacle = "differences"

// Obstacle is in the way of a promotion.
type Obstacle struct {
	// Kind is lag, transactions, producers or source, which may pass; or state, users or differences, which need the operator.
	Kind  string `json:"kind"`
	Topic string `json:"topic,omitempty"` // empty if it concerns all topics
	Text  string `json:"text"`            // a phrase without the topic's name
}

// Verification is the result of comparing both clusters, or its progress.
type Verification struct {
	Partitions int   `json:"partitions"`
	Done       int   `json:"done"` // partitions
	Batches    int64 `json:"batches"`
	Bytes      int64 `json:"bytes"`
	Behind     int64 `json:"behind"` // offsets that are not copied yet, and so were not compared
	// Differences has a sentence for each topic or partition that differs, or could not be compared.
	Differences []string `json:"differences"`
	// Others are the differences in what belongs to the topics besides their records.
	Others []Difference `json:"other_differences"`
}
