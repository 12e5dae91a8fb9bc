package connect

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Plugin defines a connector class. Either Source or Sink is set.
type Plugin struct {
	Class   string // the value of connector.class
	Version string
	Options []Option // these override worker options that have the same name, such as value.converter
	// Others lists the options that the connector understands or knows of, but that are not in Options: patterns, and the
	// remaining options of a connector that it imitates. The worker warns about any key that is in neither list. Others
	// has no effect if the connector runs as a separate plugin process.
	Others []OtherOptions

	// Source starts a task that reads from another system. The positions function returns the last
	// SourceRecord.Position that the worker has stored for a SourceRecord.Source, or nil if there is none.
	Source func(ctx context.Context, config Config, positions func(source map[string]any) map[string]any) (Source, error)
	// Sink starts a task that writes to another system.
	Sink func(ctx context.Context, config Config) (Sink, error)

	// Tasks divides the work among tasks, and returns the configuration of each. The "max" argument is the maximum
	// number of tasks. If Tasks is nil, a source has one task, and a sink has the maximum number of tasks, which share
	// the partitions of its topics.
	Tasks func(ctx context.Context, config Config, max int) ([]Config, error)
	// Check returns error messages by option name. The worker calls it only if each of the connector's options is valid
	// on its own. Check is nil if there is nothing more to check.
	Check func(ctx context.Context, config Config) (map[string]string, error)
	// Probe connects to the other system with a valid configuration, and changes nothing there. It returns a clause that says what
	// it has checked, such as "the server accepts the login". The worker calls it only when a user asks for that. Probe is nil if
	// there is no such system. It has no effect if the connector runs as a separate plugin process.
	Probe func(ctx context.Context, config Config) (checked string, err error)
	// Lag returns how many records a source has yet to copy from each source partition. The worker calls it when a client
	// asks for the connector's offsets, whether or not tasks are running. The positions function is as for Source. Lag
	// is nil if the source cannot tell. It has no effect if the connector runs as a separate plugin process.
	Lag func(ctx context.Context, config Config, positions func(source map[string]any) map[string]any) ([]Lag, error)
	// Slot names the replication slot that a source leaves in its database, or returns the zero Slot. It must not connect.
	// DropSlot removes the slot if a user asks for that while deleting the connector, whose tasks are then stopping. Both are nil
	// for other connectors, and have no effect if the connector runs as a separate plugin process.
	Slot     func(config Config) Slot
	DropSlot func(ctx context.Context, config Config) error

	// Private is for Gregor's own connectors. Leave it nil.
	Private any
}

// Slot is a replication slot, which makes a database keep its log for a source.
type Slot struct {
	Name     string `json:"name"`
	Database string `json:"database"`
	Server   string `json:"server"` // HOST:PORT
}

// Lag is the number of records that a source has yet to copy from one source partition.
type Lag struct {
	Source  map[string]any // as in SourceRecord
	Records int64
	Delayed int64  // how many of Records cannot be copied until they are due
	UpTo    bool   // Records is an upper bound
	Unknown string // if it is not empty, the number is unknown for this reason
}

// Source is a task that reads from another system. The worker calls its methods one at a time.
type Source interface {
	// Poll waits for records, and returns them. The worker writes them to Kafka, together with their positions, before it
	// calls Poll again. If no records arrive for a while, Poll may return an empty batch. Poll must return when the
	// context is done. After a *RetryError, the worker restarts the task. Any other error fails the task.
	Poll(ctx context.Context) ([]SourceRecord, error)
	Close() error
}

// Committer is a Source that needs to know when its records are safely stored, for example to remove them from a queue.
// The worker calls Commit after it has written all records from a Poll. If the source runs in the worker's process,
// the worker first sets each record's Offset to the offset at which it was written. Records that the worker
// did not write, for example because a transformation dropped them, have no Offset.
type Committer interface {
	Commit(ctx context.Context) error
}

// Reporter is a Source that reports its progress on a long job, such as a snapshot. The worker calls
// Progress between calls to Poll, and shows the text in the task's status. The text is empty if there is no such job.
// Reporter has no effect if the connector runs as a separate plugin process.
type Reporter interface {
	Progress() string
}

// SourceRecord is a record with its position in the external system. If it has no topic, the worker only stores the
// position. In each batch that Poll returns, only the last record from each source needs a position.
type SourceRecord struct {
	Record
	Source   map[string]any // the source partition in Kafka Connect's terms, for example {"filename": "/var/log/x"}
	Position map[string]any // the source offset: where to continue after the record, for example {"position": 17}
	// Provisional marks a record that is not a valid point to resume from, such as a row in an unfinished snapshot. A
	// restarted task would return the record again. If a batch ends with a provisional record, the worker keeps the
	// transaction open for the next batch, so that read_committed consumers see each record once. The worker keeps it
	// open for at most 3/4 of producer.override.transaction.timeout.ms. Provisional has no effect if the connector runs
	// as a separate plugin process.
	Provisional bool
	// Err says why the source could not read or convert this record. It should name the row and the field. The worker
	// does not write such a record. With errors.tolerance=all, it stores the position and continues; otherwise, the task
	// fails. Topic is where the record would have gone. Err has no effect if the connector runs as a separate plugin
	// process.
	Err error
}

// Sink is a task that writes to another system. The worker calls its methods one at a time.
type Sink interface {
	// Put writes records. If it returns a *RetryError, the worker calls Put again with the same records. If it returns
	// Rejected, the errors.tolerance option decides whether the task continues without the rejected records. Any other
	// error fails the task.
	Put(ctx context.Context, records []*Record) error
	Close() error
}

// Flusher is a Sink whose Put can return before all records are written. The worker calls Flush before it commits the
// offsets of records that Put has received. An error stops the task, and those records are redelivered when the task
// restarts. The worker restarts the task automatically after a *RetryError, but not after other errors.
type Flusher interface {
	Flush(ctx context.Context) error
}

// Keeper is a Sink that buffers records until it has enough of them, for example for a large file. The worker does not
// commit the offsets of these records. If the task ends before it has written them, they are redelivered to the next
// task.
type Keeper interface {
	// Kept returns the offset of the first buffered record for each partition that has any. The worker calls it
	// periodically while records are buffered, and then commits up to those offsets. The sink can use the call to write
	// records that are due. The worker handles errors as it does for Flush.
	Kept(ctx context.Context) (map[Partition]int64, error)
	// Full reports whether the sink has buffered too much, so that the worker has to call Kept immediately.
	Full() bool
	// Forget drops the buffered records for partitions that may now be assigned to another task.
	Forget(partitions []Partition)
}

// Partition is a partition of a Kafka topic.
type Partition struct {
	Topic  string
	Number int32
}

// RetryError is a transient error, such as a server being unavailable.
type RetryError struct{ Err error }

func (e *RetryError) Error() string { return e.Err.Error() }
func (e *RetryError) Unwrap() error { return e.Err }

// Rejected contains an error for each record that the external system did not accept, keyed by the record's index in
// the batch. All other records in the batch have been written.
type Rejected map[int]error

func (r Rejected) Error() string {
	for i, err := range r {
		if len(r) == 1 {
			return fmt.Sprintf("record %d was rejected: %v", i, err)
		}
		return fmt.Sprintf("%d records were rejected, one of them with the error: %v", len(r), err)
	}
	return "no record was rejected"
}

// OptionType is the type of an option.
type OptionType string

const (
	TextOption     OptionType = "STRING"
	IntOption      OptionType = "INT"
	LongOption     OptionType = "LONG"
	DoubleOption   OptionType = "DOUBLE"
	BoolOption     OptionType = "BOOLEAN"
	ListOption     OptionType = "LIST"     // separated by commas
	PasswordOption OptionType = "PASSWORD" // user interfaces hide the value
	ClassOption    OptionType = "CLASS"
)

// Option describes an option of a connector. User interfaces use these descriptions to build forms.
type Option struct {
	Name        string
	Type        OptionType // TextOption if it is not set
	Default     string
	Required    bool
	Importance  string // HIGH, MEDIUM or LOW; MEDIUM if it is not set
	DisplayName string
	Group       string
	Doc         string
	Allowed     []string           // if not empty, no other value is valid
	AnyCase     bool               // the values in Allowed are also valid in upper or mixed case
	Check       func(string) error // checks a value that has the right type; can be nil
	// File returns the name of the file that a value refers to, or "" for none. The worker only accepts files in the
	// directory named by the node's connector.files.dir setting. File is nil if values never refer to files on the
	// worker's machine.
	File func(value string) string
	// Parts returns the settings within a value, such as the parameters of a URL. The worker looks their names up in
	// Plugin.Others. It can be nil.
	Parts func(value string) map[string]string
	// Level returns the level that every worker needs to run a value: 0 for any worker. Version 0.9 has level 5, and 0.10 has 6.
	// It can be nil. It has no effect if the connector runs as a separate plugin process.
	Level func(value string) int
	// Former is the value that gives the behaviour of version 0.9, if the default has changed since. The worker adds it to each
	// configuration that 0.9 or Kafka Connect has stored without this option. It has no effect if the connector runs as a
	// separate plugin process.
	Former string
}

// FileName is Option.File for options whose value is a file name.
func FileName(value string) string { return value }

// Config is the configuration of a connector or a task. The worker has validated it and filled in the defaults.
type Config map[string]string

// Int returns the value of a numeric option, or 0 if the option is not set.
func (c Config) Int(name string) int {
	n, _ := strconv.Atoi(strings.TrimSpace(c[name]))
	return n
}

// Bool reports whether the option is true.
func (c Config) Bool(name string) bool { return strings.EqualFold(strings.TrimSpace(c[name]), "true") }

// List returns the items of an option whose value is a list.
func (c Config) List(name string) []string {
	var list []string
	for item := range strings.SplitSeq(c[name], ",") {
		if item = strings.TrimSpace(item); item != "" {
			list = append(list, item)
		}
	}
	return list
}

// Milliseconds returns the value of a millisecond option as a duration.
func (c Config) Milliseconds(name string) time.Duration {
	return time.Duration(c.Int(name)) * time.Millisecond
}
