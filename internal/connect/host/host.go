// Package host is what a built-in connector knows of the worker that runs it.
package host

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Host gives a connector access to its worker's cluster, for example to create topics.
type Host struct {
	Client   kit.Connect
	Access   kit.Access // for libraries that make their own clients
	Registry convert.Registry
	Logger   *slog.Logger
	Files    kit.Files // for files that connect.Option.File does not name
	// StateDir is a directory for a task's caches, which may not exist yet. It is empty if the worker has none. The worker
	// deletes it once the task has left, and nobody holds the file StateLock in it.
	StateDir string

	Slots SlotUsers // only for connect.Plugin.Probe and DropSlot

	ExactlyOnce  bool                             // the worker writes a source's records in transactions
	StateTopics  []string                         // see HasState
	OnSkip       func(topic string, reason error) // see Skip; nil outside a task
	OnMismatch   func(Mismatch)                   // see ReportMismatch; nil outside a task
	OnWarning    func(text string)                // see Warn; nil outside a task
	OnAlarm      func(text string)                // see Alarm; nil outside a task
	OnCautions   func(texts []string)             // see SetCautions; nil outside a task
	OnReach      func(ms int64) bool              // see Reach; nil outside a task
	OnRoute      func(topic string) string        // see Route; nil outside a source's task
	OnAddsKeys   func(topic string) bool          // see AddsKeys; nil outside a source's task
	UsedTopics   []string                         // those that a source had written to when its task started
	OnWait       func(what string) func()         // see Wait; nil outside a task
	OnBegin      func(work string) func()         // see Begin; nil outside a task
	Now          func() time.Time                 // the time of the cluster; nil outside a task
	SilenceLimit time.Duration                    // see Silence; 0 for the default
	// Queries returns the queries of the workers, sorted by name. It is nil outside a query's task.
	Queries func() ([]StoredQuery, error)
	// IsOutdated reports whether the stored configuration has changed since the task started. It reads all changes so far.
	// Request asks for such a change, which then stops the task. Both are nil outside a query's task.
	IsOutdated  func() (bool, error)
	Request     func(QueryRequest)
	IsFirstTask bool // only for a query
	// ChangeSources returns the workers' sources of change events. It is nil outside a query's task.
	ChangeSources func() ([]ChangeSource, error)
	// Routes returns the name that the transformations give to each topic of a sink, as far as the name alone tells. It
	// includes the topics of the connector's other tasks. Only Put may call it. It is nil outside a sink's task.
	Routes func() map[string]string
	// FollowsHole reports whether compaction may have removed an unread record with the same key as this one. Only Put may call
	// it. It is nil outside a sink's task, and knows only of tables with upserts.
	FollowsHole func(topic string, partition int32, offset int64) bool
	// RecordsAt returns the records of a partition at some ascending offsets, as the sink would get them, with nil where it would get
	// none. It reads only a few megabytes, and leaves out the other offsets, and those that compaction may have emptied. Only Put
	// of a KeyedSink may call it, and returns any error as it is. It is nil outside a sink's task.
	RecordsAt func(ctx context.Context, p connect.Partition, offsets []int64) (map[int64]*connect.Record, error)
	// Databases returns where the workers' sources capture a topic, as HOST:PORT/DATABASE. The port and the database can be empty.
	// It is nil outside a sink's task.
	Databases func(topic string) ([]string, error)
	// Notes is nil outside a sink's task.
	Notes Notes
}

const (
	// StateSetting is the setting from which a standalone worker derives Host.StateDir.
	StateSetting = "connector.state.dir"
	// StateLock is the file that the user of a Host.StateDir locks.
	StateLock = "lock"
)

type hostKey struct{}

// With returns a context that carries h.
func With(ctx context.Context, h Host) context.Context { return context.WithValue(ctx, hostKey{}, h) }

// Of returns the Host for a connector. ctx must be the context that the worker passed to one of the connect.Plugin
// functions.
func Of(ctx context.Context) Host {
	host, _ := ctx.Value(hostKey{}).(Host)
	return host
}

// HasState reports whether a topic contains the worker's state. Connectors must not write to such a topic.
func (h Host) HasState(topic string) bool { return slices.Contains(h.StateTopics, topic) }

// Skip counts and logs a record that a task leaves out because one of the connector's own options says so, such as
// behavior.on.malformed.documents. The reason should name the record. Skip can be called concurrently. Outside a task,
// it does nothing.
func (h Host) Skip(topic string, reason error) {
	if h.OnSkip != nil {
		h.OnSkip(topic, reason)
	}
}

// SkipRecord is Skip for a record that a sink has received. It adds the record's place to the reason.
func (h Host) SkipRecord(r *connect.Record, reason error) {
	if r.Partition != nil && r.Offset != nil {
		reason = fmt.Errorf("the record at offset %d of partition %d: %w", *r.Offset, *r.Partition, reason)
	}
	h.Skip(cmp.Or(r.Origin, r.Topic), reason)
}

// Warn logs a warning, and shows it in the task's status until the task is stopped. The text is a clause that says how data
// can go wrong, and a remedy. Warn ignores repeats, and can be called concurrently. Outside a task, it does nothing.
func (h Host) Warn(text string) {
	if h.OnWarning != nil {
		h.OnWarning(text)
	}
}

// Alarm is like Warn, for a task that is losing or overwriting data now. That is a critical problem of the cluster.
func (h Host) Alarm(text string) {
	if h.OnAlarm != nil {
		h.OnAlarm(text)
	}
}

// SetCautions is like Warn, for conditions that end by themselves. The texts replace those of the last call, and outlast the task's
// own restarts. It can be called concurrently. Outside a task, it does nothing.
func (h Host) SetCautions(texts []string) {
	if h.OnCautions != nil {
		h.OnCautions(texts)
	}
}

// Route returns the name that a source's transformations give to a topic, as far as the name alone tells. Only the functions
// that the worker calls may use it, and not the connector's own goroutines.
func (h Host) Route(topic string) string {
	if h.OnRoute == nil {
		return topic
	}
	return h.OnRoute(topic)
}

// AddsKeys reports whether a source's transformations may give keys to the records of a topic. It is restricted like Route.
func (h Host) AddsKeys(topic string) bool { return h.OnAddsKeys != nil && h.OnAddsKeys(topic) }

// Guard calls f and turns a panic into an error. Connectors use it on the goroutines that they start, so that a panic
// fails one task and does not end the process that runs the other connectors.
func Guard(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the connector panicked: %v\n%s", p, debug.Stack())
		}
	}()
	return f()
}

// PrivateField begins the name of a position's field that the REST API does not show, so that the offsets of a
// connector look like those of the connector that it imitates.
const PrivateField = "gregor."

// Stored returns a record that only stores a value, which must be a JSON object. Its source partition has one field, whose
// name begins with PrivateField.
func Stored(field, id string, value any) connect.SourceRecord {
	r := connect.SourceRecord{Source: map[string]any{field: id}}
	text, _ := json.Marshal(value) // callers have only plain fields
	_ = json.Unmarshal(text, &r.Position)
	return r
}
