// Package flow works out how data moves through a cluster: who writes each topic, and who reads it.
package flow

import (
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// Map is a directed graph, which can have cycles. Its arrows point the way that records go.
type Map struct {
	Boxes  []Box   `json:"boxes"`  // sorted by id
	Arrows []Arrow `json:"arrows"` // sorted by their ends
	// Incomplete has a sentence for each reason why boxes or arrows may be missing, or rates too low.
	Incomplete []string `json:"incomplete"`
}

// Kind says what a box stands for.
type Kind string

// The kinds of boxes.
const (
	External    Kind = "external" // a database, a bucket or another cluster
	Source      Kind = "source"   // a connector
	Sink        Kind = "sink"
	Query       Kind = "query" // a continuous query
	Link        Kind = "link"
	Producer    Kind = "producer"
	Topic       Kind = "topic"
	DeadLetters Kind = "dead_letters" // a topic that takes them
	Retries     Kind = "retries"      // a retry topic in a chain
	Application Kind = "application"  // a stream application
	Queue       Kind = "queue"        // a share group
	Group       Kind = "group"
	Consumer    Kind = "consumer" // without a group
)

// Box is a thing that holds, writes or reads records.
type Box struct {
	// ID is unique in a map. It is "topic:NAME" for all topics, "group:NAME" for groups, queues and applications,
	// "connector:NAME" for connectors and queries, and "link:NAME". Other ids are opaque.
	ID   string `json:"id"`
	Kind Kind   `json:"kind"`
	// Name is the client id of a producer or a consumer. A * stands for the numbers or UUIDs in which several ids differ.
	Name string `json:"name"`
	// Detail is a few words, such as "PostgreSQL", "Java" or "3 members".
	Detail string `json:"detail,omitempty"`
	User   string `json:"user,omitempty"` // of a producer or a consumer
	// DefaultID is set if the client id is a library's or a tool's, which unrelated programs can share.
	DefaultID bool `json:"default_id,omitempty"`
	// Command is set if it is that of a tool that people run by hand, unless the tool is losing records.
	Command bool `json:"command,omitempty"`
	// Folded lists the internal topics of an application or a query, which have no boxes.
	Folded []string `json:"folded,omitempty"`
	// Problems are those of "gregor status" that arise here, the worst first.
	Problems []BoxProblem `json:"problems,omitempty"`
	// LastWrite and LastRead are those of a topic. They are absent if it has had none since it is watched.
	LastWrite *time.Time `json:"last_write,omitempty"`
	LastRead  *time.Time `json:"last_read,omitempty"`
}

// BoxProblem is the short form of a diagnose.Problem.
type BoxProblem struct {
	Severity diagnose.Severity `json:"severity"`
	Summary  string            `json:"summary"`
}

// Arrow says that records go from one box to another.
type Arrow struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Records and Bytes are per second, over the last half minute. They are null if they are unknown.
	Records *float64 `json:"records"`
	Bytes   *float64 `json:"bytes"`
	// LastUsed is absent if no record has been seen on the arrow: a config or a committed offset is its only sign.
	LastUsed *time.Time `json:"last_used,omitempty"`
	// Lag is the number of records that a reader has yet to get, and LagSeconds how long the oldest has waited.
	Lag        *int64   `json:"lag,omitempty"`
	LagUpTo    bool     `json:"lag_up_to,omitempty"` // the lag may be lower
	LagSeconds *float64 `json:"lag_seconds,omitempty"`
	Behind     bool     `json:"behind,omitempty"` // the lag is a problem
	// Loss is "refused", "dropped" or "expiring" while "gregor status" warns that records on the arrow are lost.
	Loss string `json:"loss,omitempty"`
	// Guessed is set if only a client id suggests that the traffic is that of the program in the box.
	Guessed bool `json:"guessed,omitempty"`
	// Retry is set if a Spring service reads its own failed records, and on the arrows of a chain of its retry topics.
	Retry bool `json:"retry,omitempty"`
	// Clients are those whose traffic the arrow has, the busiest first.
	Clients []Client `json:"clients,omitempty"`
}

// Client is a user with a client id, or with several that differ only in numbers or UUIDs.
type Client struct {
	User     string `json:"user"`
	ClientID string `json:"client_id"`
}
