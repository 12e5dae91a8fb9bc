package console

import (
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// Topic summarizes a topic.
type Topic struct {
	Name            string `json:"name"`
	Internal        bool   `json:"internal"`
	Partitions      int    `json:"partitions"`
	Replicas        int    `json:"replicas"`
	UnderReplicated int    `json:"under_replicated"`
	Offline         int    `json:"offline"`
	Records         int64  `json:"records"`
	RecordsAccuracy
	Deleted     int64     `json:"deleted"` // the number of offsets below the log start offsets
	Size        int64     `json:"size"`    // bytes on disk, summed over all replicas
	RecordsIn   *float64  `json:"records_in"`
	BytesIn     *float64  `json:"bytes_in"`     // estimated from the average size of a record
	Trend       []float64 `json:"trend"`        // records_in during the last hour; at most 30 values, oldest first
	RetentionMs *int64    `json:"retention_ms"` // -1 if records are never deleted by age
	Compacted   bool      `json:"compacted"`
	Groups      int       `json:"groups"`  // the number of groups that read it
	Slowest     *Reader   `json:"slowest"` // the group that is furthest behind
	Schema      string    `json:"schema"`  // the schema registry subject for its values; empty if there is none
	// KeyIndex is set if the records can be read by key. Like RemoteStorage, it needs DescribeConfigs on the topic.
	KeyIndex      bool `json:"key_index"`
	RemoteStorage bool `json:"remote_storage"` // the topic is tiered
	// Link is the link that is copying the topic. It is empty if there is none, or without Describe on the cluster.
	Link string `json:"link"`
	// Application is the stream application that the topic is internal to, if the user may describe its group.
	Application string `json:"application,omitempty"`
	// Problems are the warnings and critical problems about the topic that are not hidden.
	Problems []diagnose.Problem `json:"problems,omitempty"`
}

// RecordsAccuracy says how accurate the field "records" is.
type RecordsAccuracy struct {
	RecordsUpTo    bool `json:"records_up_to"`   // it is an upper bound
	RecordsUnknown bool `json:"records_unknown"` // it leaves out partitions that could not be examined
}

// LagAccuracy says how accurate the field "lag" is.
type LagAccuracy struct {
	LagUpTo    bool `json:"lag_up_to"`   // it is an upper bound, for example because there is no commit yet
	LagUnknown bool `json:"lag_unknown"` // it leaves out partitions that could not be examined
}

// TopicDetail describes a topic.
type TopicDetail struct {
	Topic
	ID        string `json:"id"`
	Nodes     int    `json:"nodes"` // the number of nodes that have replicas
	KeySchema string `json:"key_schema"`
	// May lists the operations that the user may perform on the topic, out of read, write, alter, delete,
	// describe_configs and alter_configs.
	May []string `json:"may"`
	// Tiered is null unless the topic is tiered and the user may describe the cluster.
	Tiered *diagnose.Tiered `json:"tiered"`
	Coverage
}

// Reader is a group that reads a topic.
type Reader struct {
	Group   string `json:"group"`
	State   string `json:"state"`
	Members int    `json:"members"`
	Lag     int64  `json:"lag"` // in this topic
	LagAccuracy
	LagSeconds *float64 `json:"lag_seconds"`
	Behind     bool     `json:"behind"` // the group's lag is reported as a problem
}

// NewTopic describes a topic to create.
type NewTopic struct {
	Name       string            `json:"name"`
	Partitions int32             `json:"partitions,omitempty"` // the cluster's default if absent
	Replicas   int16             `json:"replicas,omitempty"`   // the cluster's default if absent
	Config     map[string]string `json:"config,omitempty"`
}

// CreatedTopic describes a new topic.
type CreatedTopic struct {
	Change
	Name       string `json:"name"`
	Partitions int32  `json:"partitions"`
	Replicas   int16  `json:"replicas"`
}

// TopicChange adds partitions to a topic.
type TopicChange struct {
	Partitions int `json:"partitions"` // the new total
}

// Setting is one config of a topic, a group or a node.
type Setting struct {
	Key      string  `json:"key"`
	Value    *string `json:"value"`
	Text     string  `json:"text"` // the value in human-readable form, such as "7 days"
	Default  *string `json:"default"`
	Set      bool    `json:"set"`     // the value was set for this topic, group or node
	Source   string  `json:"source"`  // topic, group, broker, broker-defaults, start or default
	Type     string  `json:"type"`    // such as long, boolean or list
	Subject  string  `json:"subject"` // such as Retention, Durability or Other
	Doc      string  `json:"doc"`
	ReadOnly bool    `json:"read_only"` // it cannot change while the node runs
	Secret   bool    `json:"secret"`    // the cluster does not reveal the value
}

// ConfigChange changes configs of a topic, a group, a node or all nodes.
type ConfigChange struct {
	Config map[string]*string `json:"config"` // null restores the default
}

// Partition describes a partition.
type Partition struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"`   // -1 for none
	Replicas  []int32 `json:"replicas"` // the first is the preferred leader
	InSync    []int32 `json:"in_sync"`
	Start     *int64  `json:"start,string"`
	End       *int64  `json:"end,string"`
	Records   int64   `json:"records"`
	RecordsAccuracy
	Size      int64    `json:"size"` // of one replica
	RecordsIn *float64 `json:"records_in"`
}

// Delayed describes the records of a partition that are not due yet.
type Delayed struct {
	Partition int32      `json:"partition"`
	Pending   *int64     `json:"pending"` // null if the leader does not respond or is still counting
	NextDue   *time.Time `json:"next_due"`
}

// Group summarizes a consumer group.
type Group struct {
	Name    string   `json:"name"`
	Type    string   `json:"type"`  // classic, consumer, share, streams or connect; "offsets" if it never had members
	State   string   `json:"state"` // as in Kafka, such as Stable, Empty or PreparingRebalance
	Members int      `json:"members"`
	Topics  []string `json:"topics"`
	Lag     int64    `json:"lag"`
	LagAccuracy
	// LagSeconds is how long the oldest unread record has been waiting.
	LagSeconds *float64  `json:"lag_seconds"`
	Written    *float64  `json:"written"` // records per second that are written to the group's partitions
	Read       *float64  `json:"read"`
	Behind     bool      `json:"behind"` // the lag is reported as a problem
	Trend      []float64 `json:"trend"`  // lag_seconds during the last hour; at most 30 values, oldest first
	// Application is set if the group is that of a stream application; see /v1/applications/{app}.
	Application bool `json:"application,omitempty"`
}

// GroupDetail describes a consumer group.
type GroupDetail struct {
	Group
	Coordinator int32  `json:"coordinator"`
	Assignor    string `json:"assignor"`
	// CaughtUpSeconds is how long the group needs to catch up; null if it is not catching up.
	CaughtUpSeconds *float64 `json:"caught_up_seconds"`
	// Diagnosis says why the group lags; null if it keeps up. Its severity is info if the lag is not a problem.
	Diagnosis *diagnose.Problem `json:"diagnosis"`
	// DeadLetters counts the records that a share group has given up on, and that no redrive has returned. It is null for
	// other groups, and if it is unknown. With DeadLettersUpTo, it is an upper bound.
	DeadLetters     *int64   `json:"dead_letters"`
	DeadLettersUpTo bool     `json:"dead_letters_up_to,omitempty"`
	MemberList      []Member `json:"member_list"`
	// Offsets lists the partitions, furthest behind first; at most 1,000.
	Offsets    []GroupOffset    `json:"offsets"`
	Partitions int              `json:"partitions"`
	Events     []diagnose.Event `json:"events"` // newest first
	// May lists the operations that the user may perform on the group, out of read (needed to move offsets), delete,
	// describe_configs and alter_configs.
	May []string `json:"may"`
	Coverage
}

// Member is a member of a group.
type Member struct {
	ID         string `json:"id"`
	Name       string `json:"name"` // the instance id or client id, made unique within the group
	Client     string `json:"client"`
	Host       string `json:"host"`
	Partitions int    `json:"partitions"`
}

// GroupOffset is the position of a group in a partition.
type GroupOffset struct {
	TopicPartition
	Member    string `json:"member"` // the name of the member that reads it; empty for none
	Host      string `json:"host"`
	Committed *int64 `json:"committed,string"`
	End       *int64 `json:"end,string"`
	Lag       int64  `json:"lag"`
	LagAccuracy
	LagSeconds *float64 `json:"lag_seconds"`
	Written    *float64 `json:"written"`
	Read       *float64 `json:"read"`
}

// OffsetMove moves the offsets of a group in one topic.
type OffsetMove struct {
	Topic      string  `json:"topic"`
	Partitions []int32 `json:"partitions,omitempty"` // all if absent
	// To is beginning, end, an offset, -N for N records before the end, or @TIME, such as @-1h or
	// @2026-12-17T06:45:52Z. Give either To or By.
	To string `json:"to,omitempty"`
	By int64  `json:"by,omitempty"` // how many records to move the committed offset forward; negative to rewind
	// WhenEmpty makes the request wait up to a minute for the group's members to leave. If the group still has members
	// after that, the request fails with the error group_in_use.
	WhenEmpty bool `json:"when_empty,omitempty"`
}

// MovedOffsets is the effect of an OffsetMove.
type MovedOffsets struct {
	Change
	Members    int           `json:"members"` // offsets can move only while this is 0
	ReadAgain  int64         `json:"read_again"`
	Skipped    int64         `json:"skipped"`
	Partitions []MovedOffset `json:"partitions"` // largest change first
}

// MovedOffset is the change of one committed offset.
type MovedOffset struct {
	Partition int32  `json:"partition"`
	From      *int64 `json:"from,string"`
	To        int64  `json:"to,string"`
	Change    int64  `json:"change"`
	Records   int64  `json:"records"` // the number of records between the two offsets
}

// Record is a record, decoded into a human-readable form.
type Record struct {
	Partition int32     `json:"partition"`
	Offset    int64     `json:"offset,string"`
	Time      time.Time `json:"time"`
	Size      int       `json:"size"`
	Key       *Content  `json:"key"`
	Value     *Content  `json:"value"` // null for a tombstone
	Headers   []Header  `json:"headers"`
	// Transaction is "aborted" or "open" if read_committed consumers do not see the record.
	Transaction string `json:"transaction,omitempty"`
	// Columns has the JSON text of each field that the columns parameter names, if the record has the field.
	Columns map[string]string `json:"columns,omitempty"`
	// ReadableColumns has the columns that are different in Content.Readable.
	ReadableColumns map[string]string `json:"readable_columns,omitempty"`
	// Truncated means that a part of the key, value or headers is missing.
	Truncated bool     `json:"truncated,omitempty"`
	Masked    bool     `json:"masked,omitempty"`  // a mask has changed the key, the value or a header
	Reading   *Reading `json:"reading,omitempty"` // an interpretation of the value, if its format is base64
	// Window is set if the key ends with a window. Key still has all of its bytes.
	Window *WindowedKey `json:"window,omitempty"`
}

// Content is a key or a value. It is always text, so that no JSON parser rounds its numbers.
type Content struct {
	// Format is "json", "text", "base64" or "schema". The last means Avro, Protobuf or JSON Schema data, shown as JSON.
	Format    string `json:"format"`
	Text      string `json:"text"`
	Size      int    `json:"size,omitempty"`      // bytes in the record; ignored in requests
	Truncated bool   `json:"truncated,omitempty"` // Text is only the beginning
	// SchemaID identifies the schema. In a request, it defaults to the latest version of the topic's subject.
	SchemaID   int    `json:"schema_id,omitempty"`
	SchemaType string `json:"schema_type,omitempty"` // AVRO, PROTOBUF or JSON; ignored in requests
	// Readable is Text with the times and decimals of Kafka Connect and Debezium written out, if it has any. It is ignored
	// in requests.
	Readable string `json:"readable,omitempty"`
}

// Reading is a best-guess interpretation of a binary value. Searches and downloads use the original value, not this
// interpretation.
type Reading struct {
	// Kind is "gzip" or "zstd" for compressed text, "protobuf" for a Protobuf message without a schema, or "commit" for
	// an offset that a group has committed.
	Kind    string  `json:"kind"`
	Content Content `json:"content"`
}

// Header is a record header.
type Header struct {
	Key    string  `json:"key"`
	Value  *string `json:"value"`
	Base64 bool    `json:"base64,omitempty"` // the value is not text, so it is base64-encoded
}

// RecordsLine is one line of a stream of records. The first line has the field "filter". The last has "done" or
// "error".
type RecordsLine struct {
	Filter   string    `json:"filter,omitempty"` // how the q parameter was parsed: none, text or expression
	Records  []Record  `json:"records,omitempty"`
	Progress *Progress `json:"progress,omitempty"`
	// Notices says what has happened to the topic. A search has them in its last line.
	Notices []TopicNotice `json:"notices,omitempty"`
	// Done is "end" if all records were read, "limit" if enough were found, or "time" if the search ran for too long.
	Done  string `json:"done,omitempty"`
	Next  string `json:"next,omitempty"` // unless done is "end", the cursor that continues the search
	Error *Error `json:"error,omitempty"`
}

// TopicNotice is a change to a topic that is being read.
type TopicNotice struct {
	// Event is topic_deleted, topic_recreated, records_deleted, log_truncated or partitions_added.
	Event     string `json:"event"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`         // -1 for the whole topic
	Records   int64  `json:"records,omitempty"` // at most this many records were deleted unread
	Message   string `json:"message"`
}

// Progress says how far a search has advanced. The counts are totals since the start of the request.
type Progress struct {
	Read    int64      `json:"read"`
	Of      int64      `json:"of"` // the total number of records to read; 0 in a live stream
	Matches int64      `json:"matches"`
	Reached *time.Time `json:"reached,omitempty"` // the record timestamp that the search has reached so far
	Rate    float64    `json:"rate"`              // records read per second; in a live stream, the arrival rate
	// Missing counts, for each field that the search expression refers to, the records that lack that field.
	Missing map[string]int64 `json:"missing,omitempty"`
	// Failures counts the records for which the expression failed for any other reason, grouped by error message.
	Failures map[string]int64 `json:"failures,omitempty"`
	Waiting  bool             `json:"waiting,omitempty"` // other searches have to finish first
	// Hints say why the filter may not mean what the user intends, and how to correct it.
	Hints []string `json:"hints,omitempty"`
}

// FilterCheck says how a search filter is parsed.
type FilterCheck struct {
	Filter string `json:"filter"` // none, text or expression
}

// Range has two positions, in the form of the parameters from and until. A time is in UTC.
type Range struct {
	From  string `json:"from"`
	Until string `json:"until"`
}

// Histogram shows when the records of a topic were written.
type Histogram struct {
	From   *time.Time `json:"from"` // null if the topic is empty
	To     *time.Time `json:"to"`
	Counts []int64    `json:"counts"` // records in intervals of equal length
}

// NewRecord is a record to produce.
type NewRecord struct {
	Partition *int32   `json:"partition,omitempty"` // if absent, the key determines the partition
	Key       *Content `json:"key"`
	Value     *Content `json:"value"`
	Headers   []Header `json:"headers,omitempty"`
}

// Produced says where a record was written. If the record's value does not match its schema, the request fails instead,
// and the error names "value" as the invalid field.
type Produced struct {
	Change
	Partition *int32 `json:"partition"`      // in a dry run, null if the record has no key
	Offset    *int64 `json:"offset,string"`  // null in a dry run
	Fits      string `json:"fits,omitempty"` // the schema that the value matches, such as "payments-value v4"
	// Diverted means that the record has failed the topic's schema validation, and is in its dead letter topic instead.
	Diverted bool `json:"diverted,omitempty"`
}

// Replay is a request to produce copies of the records that match a search.
type Replay struct {
	Q          string  `json:"q,omitempty"`
	From       string  `json:"from,omitempty"`
	Until      string  `json:"until,omitempty"`
	Partitions []int32 `json:"partitions,omitempty"`
	// Key selects one key in a topic with a key index. KeyOf names the key by a record, as PARTITION/OFFSET.
	Key   *string `json:"key,omitempty"`
	KeyOf string  `json:"key_of,omitempty"`
	// Topic is the topic to write the copies to. By default, a dead letter goes to the topic that it originally came
	// from, and any other record goes to the topic that was searched.
	Topic string  `json:"topic,omitempty"`
	Rate  float64 `json:"rate,omitempty"` // at most this many records per second
	// Accept names the risks in spite of which dead letters are returned; see LeftOut.
	Accept []string `json:"accept,omitempty"`
	// Cursor makes the request one step of the replay that a dry run has counted. A step can be repeated, on any node, and
	// sends no record twice. Apart from the rate, the other fields must be those of the dry run.
	Cursor string `json:"cursor,omitempty"`
}

// ReplayLine is one line of the response to a Replay. The last line has the field "done" or "error".
type ReplayLine struct {
	Read    int64    `json:"read"`
	Of      int64    `json:"of"`
	Matches int64    `json:"matches"`
	Sent    int64    `json:"sent"`     // by this request and the steps before it; 0 in a dry run
	Planned int64    `json:"planned"`  // the matches that had no obstacle when they were counted
	Copies  int64    `json:"replayed"` // those of them that are themselves copies from an earlier replay
	Topics  []string `json:"topics"`   // the topics that the copies are written to
	// DeadLetters counts the planned dead letters. They lose the headers about errors and retries.
	DeadLetters int64 `json:"dead_letters,omitempty"`
	// LeftOut has the matches for which this request has found an obstacle.
	LeftOut []LeftOut `json:"left_out,omitempty"`
	// Cursor is for the next step. The last line of a dry run or a step has it, unless nothing is left to send.
	Cursor string `json:"cursor,omitempty"`
	Done   bool   `json:"done,omitempty"`
	Error  *Error `json:"error,omitempty"`
	// Warnings say which records the filter failed for, and why it may not mean what the user intends.
	Warnings []string `json:"warnings,omitempty"`
}

// LeftOut is a reason why a replay does not send some records.
type LeftOut struct {
	Reason  string `json:"reason"`
	Records int64  `json:"records"`
	First   string `json:"first,omitempty"`  // PARTITION/OFFSET; absent for deleted records
	Accept  string `json:"accept,omitempty"` // the risk to accept, so that they are sent anyway
}

// Replication changes the number of a topic's replicas.
type Replication struct {
	Replicas int `json:"replicas"` // of each partition
}

// Assignment moves the replicas of a partition.
type Assignment struct {
	Nodes []int32 `json:"nodes"` // the first is the preferred leader
}

// Move is a partition whose replicas are being moved.
type Move struct {
	Partition int32   `json:"partition"`
	Adding    []int32 `json:"adding"`   // the nodes that are getting a replica
	Removing  []int32 `json:"removing"` // the nodes that lose theirs once the new ones are in sync
	// Copied is the size of the smallest new replica as a share of the leader's, from 0 to 1.
	Copied *float64 `json:"copied"`
	Reason string   `json:"reason,omitempty"` // as in ClusterMove
}
