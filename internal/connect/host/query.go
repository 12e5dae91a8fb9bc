package host

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Query is the connect.Plugin.Private of a connector that reads and writes topics by itself, as one stream application.
type Query interface {
	// Complete returns the configuration to store. It returns a refusal instead if the user has to change something.
	Complete(ctx context.Context, change QueryChange) (config map[string]string, refusal string, err error)
	// Run runs a task until it fails or the context ends. It reports about once a second.
	Run(ctx context.Context, config connect.Config, report func(QueryStatus)) error
}

// QueryChange is the creation or the replacement of a query.
type QueryChange struct {
	Given  map[string]string
	Stored map[string]string   // nil for a new query
	Others []map[string]string // the configurations of the other queries
	// IsIdle means that no task of the stored query runs, or will by itself.
	IsIdle bool
	// IsTrial means that nothing will be stored.
	IsTrial     bool
	IsOnNode    bool
	Workers     int
	StateTopics []string
	Masks       []string // the rules of the node's console.mask
	// OlderWorkers names those below wire.QueryLevel.
	OlderWorkers []string
	// Sinks and Sources name the other connectors that read and write the stored query's output.
	Sinks, Sources []string
	// Planned has the changes that a trial assumes. The other fields have them already.
	Planned wire.Planned
	// Example asks the sources of change events for a topic's records. Outside a trial, it also creates that topic.
	Example func(ctx context.Context, topic string) wire.Example `json:"-"`
}

// StoredQuery is what one query knows of another.
type StoredQuery struct {
	Name, Application string
	Inputs, Outputs   []string // the latter has any dead letter topic
	State             string   // QueryFailed, "paused" or "stopped"; empty if it runs, or is about to
	// IsRebuilding means that its output will get the results of another generation.
	IsRebuilding bool
}

// QueryFailed is the state of a query with a failed task.
const QueryFailed = "failed"

// NewStoredQuery describes the generation of a query whose results the output has.
func NewStoredQuery(name string, stored connect.Config, state string) StoredQuery {
	config := connect.Config(ServingGeneration(stored))
	outputs := strings.Fields(config[wire.QueryOutputOption] + " " + config[wire.QueryLettersOption])
	return StoredQuery{name, config[wire.QueryApplicationOption], config.List(wire.QueryInputsOption), outputs, state, IsRebuilding(stored)}
}

// TopicsBefore returns some topics, and all whose records reach them through queries.
func TopicsBefore(queries []StoredQuery, topics []string) (all []string) {
	for left := slices.Clone(topics); len(left) > 0; left = left[1:] {
		if slices.Contains(all, left[0]) {
			continue
		}
		all = append(all, left[0])
		for _, q := range queries {
			if slices.Contains(q.Outputs, left[0]) {
				left = append(left, q.Inputs...)
			}
		}
	}
	return all
}

// ChangeSource is what a query knows of a source that follows the log of a database.
type ChangeSource struct {
	Name, State string   // as in StoredQuery
	Topics      []string // those that it has written to
	Prefix      string   // its topic.prefix
	// Reached is a time of the cluster in milliseconds. The source has written all changes that its database had committed by then.
	// It advances only while a lookup depends on one of the topics.
	Reached int64
}

// Writes also knows the topic of a table that has had no row yet, unless a transformation renames it.
func (s ChangeSource) Writes(topic string) bool {
	return slices.Contains(s.Topics, topic) || s.Prefix != "" && strings.HasPrefix(topic, s.Prefix+".")
}

// QueryStatus is what a task of a query has done since it started. The REST API has it in the task's status.
type QueryStatus struct {
	Read        int64 `json:"read"`
	Written     int64 `json:"written"`
	Late        int64 `json:"late"`
	Skipped     int64 `json:"skipped"` // records and results that did not fit
	DeadLetters int64 `json:"dead_letters"`
	Missed      int64 `json:"missed"` // offsets that were deleted unread
	Lookups     int64 `json:"lookups"`
	Misses      int64 `json:"lookup_misses"`
	Cached      int64 `json:"lookups_cached,omitempty"`  // those that a cache has answered, without a repartition
	Waiting     int64 `json:"lookups_waiting,omitempty"` // records that wait for their rows now
	Expired     int64 `json:"expired,omitempty"`         // keys whose state has reached its time to live
	StateBytes  int64 `json:"state_bytes"`               // on disk
	// InternalBytes counts what the task has written to its repartition topics and changelogs, before compression.
	InternalBytes int64       `json:"internal_bytes"`
	Steps         []QueryStep `json:"steps,omitempty"`
	// Rebuild is nil unless one is under way, or has failed. The other fields are then those of the previous generation.
	Rebuild *RebuildStatus `json:"rebuild,omitempty"`

	// Notes say what the task waits for. Warnings say why its results may be incomplete, and those of lost rows last a day.
	Notes    []string `json:"notes,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// QueryStep is a step of a query that has state, or that can drop or multiply rows.
type QueryStep struct {
	Step        string    `json:"step"`        // as EXPLAIN names it
	StateBytes  int64     `json:"state_bytes"` // an estimate, which includes what is still in memory
	IsStateless bool      `json:"stateless,omitempty"`
	Rows        *StepRows `json:"rows,omitempty"` // nil if the step counts none
}

// StepRows counts the rows of a step, without deletions and retractions. The rows into a join are those of its left side.
type StepRows struct {
	In  int64 `json:"in"`
	Out int64 `json:"out"`
}

func (r *StepRows) String() string { return fmt.Sprintf("%d in, %d out", r.In, r.Out) }

// plus changes neither, since statuses share them. Either may be nil.
func (r *StepRows) plus(more *StepRows) *StepRows {
	if r == nil || more == nil {
		return cmp.Or(r, more)
	}
	return &StepRows{In: r.In + more.In, Out: r.Out + more.Out}
}

// HasState reports whether any step has.
func HasState(steps []QueryStep) bool {
	return slices.ContainsFunc(steps, func(s QueryStep) bool { return !s.IsStateless })
}

// AddSteps adds the steps of one task to those of others.
func AddSteps(sum, more []QueryStep) []QueryStep {
	for _, step := range more {
		if i := slices.IndexFunc(sum, func(other QueryStep) bool { return other.Step == step.Step }); i >= 0 {
			sum[i].StateBytes += step.StateBytes
			sum[i].Rows = sum[i].Rows.plus(step.Rows)
		} else {
			sum = append(sum, step)
		}
	}
	return sum
}
