package console

import "time"

// Trash holds the deleted records that can still be restored.
type Trash struct {
	// RetentionSeconds is how long it keeps the records of topics without a setting of their own. 0 means that it is off.
	RetentionSeconds float64      `json:"retention_seconds"`
	Items            []TrashEntry `json:"items"` // the newest first
}

// TrashEntry holds the records that one deletion, trim or change of retention has removed from a topic.
type TrashEntry struct {
	ID      string    `json:"id"`
	Topic   string    `json:"topic"`
	Cause   string    `json:"cause"` // deleted, trimmed or retention
	User    string    `json:"user"`  // empty if no request has caused it
	At      time.Time `json:"at"`
	Until   time.Time `json:"until"`
	Records int64     `json:"records"` // counts offsets, so it is an upper bound
	Size    int64     `json:"size"`    // of one copy, in bytes
	Gone    bool      `json:"gone"`    // it has left the trash before its time
	Partial bool      `json:"partial"` // it lacks partitions
	Note    string    `json:"note"`    // why it is gone or partial, and the state of its restore

	Restore *TrashProgress `json:"restore"` // the restore that is running, or else the last one
}

// TrashProgress is the state of a restore. Clients see its topic once it is done.
type TrashProgress struct {
	Topic  string   `json:"topic"`
	Stage  string   `json:"stage"` // running, done or failed
	Copied int64    `json:"copied"`
	Size   int64    `json:"size"`
	Notes  []string `json:"notes"` // what the restore does not cover
}

// TrashRestore asks to restore an entry of the trash.
type TrashRestore struct {
	// As names the new topic. The default is the name of a deleted topic, and otherwise that name with "-restored-" and the id.
	As      string `json:"as,omitempty"`
	Replace bool   `json:"replace,omitempty"` // delete the topic that has the name, into the trash
	Partial bool   `json:"partial,omitempty"` // restore what is left of an entry that lacks partitions
	// KeepForever gives the topic retention.ms=-1.
	KeepForever bool `json:"keep_forever,omitempty"`
}
