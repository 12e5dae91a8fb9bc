package host

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// TableSink writes each topic to a table of its own, and stores its position in that table, atomically with the rows. The worker
// gives it whole topics, starts at the stored position, and decides whether that position still fits the topic.
//
// The worker calls the methods one at a time, except for Tables, and for Open or Commit with different topics. They wait out an
// outage, which they show with Host.Wait, and return early only if their context ends. An error that concerns some tables is a
// *TableError.
type TableSink interface {
	connect.Sink
	KeyedSink
	// Open drops what the sink holds of a topic, and loads its table. It changes nothing, and precedes the topic's first Put.
	Open(ctx context.Context, topic string) (TableState, error)
	// Due reports whether a topic should be committed now, if its position has moved. The worker asks after each Put and Tend.
	Due(topic string) bool
	// Commit stores all that Put has accepted of a topic, with the position after it. That ends the state's Doubt.
	Commit(ctx context.Context, topic string, position TablePosition) (TableState, error)
	// Tend does the work that needs no records. The worker calls it about once a second.
	Tend(ctx context.Context) error
	// Drop forgets a topic, and what the sink holds of it. It returns the table's last status, which is zero if it had none.
	Drop(topic string) TableStatus
	// StopAtRejections makes each later Put ignore the records of a topic that follow a rejected one.
	StopAtRejections()
	// Tables describes the tables of the open topics. It does not wait, and can be called concurrently.
	Tables() []TableStatus
}

// TableCache is a TableSink that keeps something for each topic in its Host.StateDir, also after Drop.
type TableCache interface {
	// KeepOnly deletes what it keeps for all other topics.
	KeepOnly(ctx context.Context, topics []string) error
}

// TableError is an error after which a topic must not be committed until it is opened again. If Put returns it, the other topics
// have taken all their records of that batch, except for those in Rejected.
type TableError struct {
	Topics   []string
	Err      error
	Causes   map[string]error // by topic: its part of Err; may be nil
	Rejected connect.Rejected
}

func (e *TableError) Error() string { return e.Err.Error() }
func (e *TableError) Unwrap() error { return e.Err }

// ErrTableChanged means that a table is no longer as the sink has left it. Opening it again tells what has happened.
var ErrTableChanged = errors.New("another writer has changed the table")

// TableState is what a table says about its writer.
type TableState struct {
	Topic    string
	Name     string         // such as "default.orders"
	UUID     string         // empty if the table does not exist; the sink creates it for its first row
	Commit   int64          // counts the stored positions
	Position *TablePosition // nil before the first commit
	Doubt    *TableStop     // what speaks against continuing, such as a rollback; nil if nothing does
	IsEmpty  bool           // the table exists, and has no rows
	// Directory is set for a table in the worker's file system, which other workers may not see.
	Directory string
	// Upserts is set if rows depend on the order of each key's records, and on its tombstones, or if the first record may decide so.
	Upserts bool
}

// TablePosition says whose table it is, and which records it has. It is stored as JSON.
type TablePosition struct {
	Cluster    string          `json:"cluster"`
	Connector  string          `json:"connector"`
	Topic      string          `json:"topic"`
	TopicID    string          `json:"topic_id"`
	Partitions []PartitionMark `json:"partitions"` // by number
	// Gaps are the latest ranges that were deleted before the table got them. Missing counts the offsets of all such ranges.
	Gaps    []TableGap `json:"gaps,omitempty"`
	Missing int64      `json:"missing,omitempty"`
	// Skipped counts the bad records that errors.tolerance has left out.
	Skipped int64 `json:"skipped,omitempty"`
	// WholeAt is when a table of upserts last lacked no tombstone, in Unix milliseconds.
	WholeAt int64 `json:"whole_at,omitempty"`
}

// PartitionMark is the position in one partition.
type PartitionMark struct {
	Next int64 `json:"next"`
	// Checksum is that of the last record before Next, which has the offset Last. It is 0 if no such record is known.
	Last     int64  `json:"last,omitempty"`
	Checksum uint32 `json:"checksum,omitempty"`
	// CutTo is set if the task has seen that the log was cut back. It is where the log may begin to differ from the table.
	CutTo *int64 `json:"cut_to,omitempty"`
	// WholeTo is an offset below which a table of upserts needs no tombstone that compaction has removed.
	WholeTo int64 `json:"whole_to,omitempty"`
	// ThinnedTo is where the log ended when a table of upserts last passed offsets that compaction had removed.
	ThinnedTo int64 `json:"thinned_to,omitempty"`
}

// TableGap is the offsets [From, To) of a partition.
type TableGap struct {
	Partition int32 `json:"partition"`
	From      int64 `json:"from"`
	To        int64 `json:"to"`
}

// TableLabel is the metadata of the offsets in the group of a TableSink, as JSON.
type TableLabel struct {
	Table   string `json:"table"`
	UUID    string `json:"uuid"`
	Commit  int64  `json:"commit"`
	WholeAt int64  `json:"whole_at,omitempty"` // later than the position's if the table is idle
}

// ParseTableLabel returns the zero value for any other metadata.
func ParseTableLabel(metadata string) (label TableLabel) {
	if json.Unmarshal([]byte(metadata), &label) != nil {
		return TableLabel{}
	}
	return label
}

// TableStatus describes a table for its task's status.
type TableStatus struct {
	Topic       string           `json:"topic"`
	Table       string           `json:"table"`
	Location    string           `json:"location,omitempty"`
	Rows        int64            `json:"rows"`
	Files       int64            `json:"files"`
	DeleteFiles int64            `json:"delete_files,omitempty"`
	Bytes       int64            `json:"bytes"`
	Snapshots   int64            `json:"snapshots"`
	IndexBytes  int64            `json:"index_bytes,omitempty"` // what its index of keys takes on the worker's disk
	LastCommit  time.Time        `json:"last_commit,omitzero"`
	Tombstones  int64            `json:"tombstones,omitempty"` // those that appends have left out
	Misfits     map[string]int64 `json:"misfits,omitempty"`    // by column: the values that are in _rest instead
	Query       string           `json:"query,omitempty"`      // reads the table in DuckDB
	Progress    string           `json:"progress,omitempty"`   // of long work
	Warnings    []string         `json:"warnings,omitempty"`   // as for Host.Warn, but each ends with its cause
	Notes       []string         `json:"notes,omitempty"`      // what readers of the table should know, but is no problem
	// Source is what the records of a table of upserts show of their source.
	Source SourceFacts `json:"source,omitzero"`

	// The worker adds these from the position.
	Gaps    []TableGap `json:"gaps,omitempty"`
	Missing int64      `json:"missing,omitempty"`
	Skipped int64      `json:"skipped,omitempty"`
	// Stopped means that the table takes no records until its task restarts. Warnings then has only the cause and the remedies,
	// where nodes of earlier releases find them too.
	Stopped bool `json:"stopped,omitempty"`
}

// SourceOf stands for the connector that writes a topic, in the command of a remedy. The worker puts its name there if it knows it.
func SourceOf(topic string) string { return "SOURCE-OF-" + topic }
