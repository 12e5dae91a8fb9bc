package host

// A query that cannot keep its state is rebuilt: a second generation, with an application of its own, takes the place of the previous
// one. The stored configuration has both, and the phase. Package internal/sql/connector has the protocol.

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// The phases of a rebuild. A query that only serves has none.
const (
	PhaseBuild   = "build"               // the previous generation serves, while the new one catches up
	PhaseSwitch  = "switch"              // the previous one has stopped reading, and the new one reaches the same point
	PhasePublish = "publish"             // the output gets the differences; there is no way back
	PhaseFailed  = wire.QueryFailedPhase // the new generation has failed, and the previous one serves
)

// RebuildStatus is what a task knows of a rebuild. Only the first task has Remaining, Wait and the counts of rows.
type RebuildStatus struct {
	Phase string `json:"phase"`
	// Read counts the records that the new generation has read, and Remaining the offsets that it has yet to pass in its current step.
	Read      int64 `json:"read"`
	Remaining int64 `json:"remaining"`
	// Compared counts the records of both generations that the phase publish has looked at. Of those, it has Total.
	Compared int64 `json:"compared"`
	Total    int64 `json:"total"`
	// Written and Deleted count the rows that it has published.
	Written int64 `json:"written"`
	Deleted int64 `json:"deleted"`
	// Wait says what holds the rebuild up, if that is more than its own work.
	Wait  string `json:"wait,omitempty"`
	Error string `json:"error,omitempty"` // in PhaseFailed
}

// AddRebuild adds the status of one task to that of others. Either may be nil.
func AddRebuild(sum, more *RebuildStatus) *RebuildStatus {
	if sum == nil || more == nil || sum.Phase != more.Phase {
		return cmp.Or(sum, more)
	}
	return &RebuildStatus{Phase: sum.Phase, Read: sum.Read + more.Read, Remaining: sum.Remaining + more.Remaining,
		Compared: sum.Compared + more.Compared, Total: sum.Total + more.Total, Written: sum.Written + more.Written,
		Deleted: sum.Deleted + more.Deleted, Wait: cmp.Or(sum.Wait, more.Wait), Error: cmp.Or(sum.Error, more.Error)}
}

// IsRebuilding reports whether a query's configuration has a rebuild that has not ended.
func IsRebuilding(config map[string]string) bool {
	phase := config[wire.QueryPhaseOption]
	return phase != "" && phase != PhaseFailed
}

// PreviousGeneration returns the configuration of the generation that a rebuild replaces, or nil.
func PreviousGeneration(config map[string]string) map[string]string {
	return wire.PreviousGeneration(config)
}

// ServingGeneration returns the configuration of the generation that has written a query's output last.
func ServingGeneration(config map[string]string) map[string]string {
	return wire.ServingGeneration(config)
}

// Applications returns those of all generations of a query that may have state, each once.
func Applications(config map[string]string) []string { return wire.QueryApplications(config) }

// QueryRequest is what a task asks of the workers' leader, which alone changes configurations.
type QueryRequest struct {
	// Phase is the next one, and empty after PhasePublish.
	Phase string `json:"phase,omitempty"`
	Error string `json:"error,omitempty"` // for PhaseFailed
	// Repairs means that the task wants a rebuild to start.
	Repairs bool `json:"repairs,omitempty"`
}

// Advance returns a configuration in the requested phase.
func (r QueryRequest) Advance(config map[string]string) map[string]string {
	next := maps.Clone(config)
	next[wire.QueryPhaseOption], next[wire.QueryFailureOption] = r.Phase, r.Error
	if r.Phase == "" {
		isServing := func(application string) bool { return application == config[wire.QueryApplicationOption] }
		next[wire.QueryRetiredOption] = strings.Join(slices.DeleteFunc(Applications(config), isServing), " ")
		next[wire.QueryPreviousOption], next[wire.QueryForceOption] = "", ""
	}
	maps.DeleteFunc(next, func(key, text string) bool { return text == "" && strings.HasPrefix(key, wire.QueryAssignedPrefix) })
	return next
}
