package console

import (
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// Application describes a stream application. It leaves out the topics that the user may not describe, and their stores.
type Application struct {
	Name     string `json:"name"`
	Language string `json:"language"` // Go or Java; empty if it has stopped, and has left nothing that tells
	// Group is null if the application's group has expired or was deleted.
	Group    *Group             `json:"group"`
	Problems []diagnose.Problem `json:"problems"` // of the group and of the internal topics
	// Published says that the application has declared its outputs, dead letters and topology. Only one in Go can.
	Published bool               `json:"published"`
	Inputs    []ApplicationTopic `json:"inputs"`
	// Outputs are the declared ones. /v1/flow also has those that the brokers have seen it write.
	Outputs        []ApplicationTopic `json:"outputs"`
	ChoosesOutputs bool               `json:"chooses_outputs"` // it also chooses topics record by record
	DeadLetters    []ApplicationTopic `json:"dead_letters"`
	InternalTopics []ApplicationTopic `json:"internal_topics"`
	// Stores of an application in Java are those that have a changelog.
	Stores    []ApplicationStore `json:"stores"`
	Instances []Instance         `json:"instances"` // at most 1,000
	Waits     []UpstreamWait     `json:"waits"`     // those that have lasted some seconds
	// Topology is empty unless it is published, and small enough for that.
	Topology []Operator `json:"topology"`
	// Incomplete has a sentence for each reason why something is missing.
	Incomplete []string `json:"incomplete"`
	Coverage
}

// UpstreamWait says that windows or joins behind a repartition topic wait for a task that is behind.
type UpstreamWait struct {
	Task    string  `json:"task"`
	Seconds float64 `json:"seconds"` // the age of the longest wait for it
}

// ApplicationTopic is a topic that an application uses.
type ApplicationTopic struct {
	Name    string  `json:"name"`
	Topic   *Topic  `json:"topic"`   // without its readers and its trend; null if it does not exist
	Reading *Reader `json:"reading"` // null unless the application's group reads it, which it does not for a global table
}

// ApplicationStore is a store of an application.
type ApplicationStore struct {
	Name      string            `json:"name"`
	Kind      string            `json:"kind"`    // such as "key-value store"; empty if it is unknown
	Windows   string            `json:"windows"` // such as "1m0s every 1m0s"
	Global    bool              `json:"global"`
	Changelog *ApplicationTopic `json:"changelog"` // null if it has none
}

// Instance is a process that runs an application.
type Instance struct {
	ID      string `json:"id"` // of its first member
	Client  string `json:"client"`
	Host    string `json:"host"`
	Members int    `json:"members"` // in Java, one for each thread
	// Tasks and Standbys have names such as 0_3: the subtopology and the partition.
	Tasks        []string `json:"tasks"`
	Standbys     []string `json:"standbys"`
	Warmups      []string `json:"warmups"`       // the tasks that move here once their state is copied
	TasksUnknown bool     `json:"tasks_unknown"` // during a rebalance, or with some releases of the libraries
	OtherVersion bool     `json:"other_version"` // it runs another topology than the one that is shown
}

// Operator is a node of a topology.
type Operator struct {
	Name        string   `json:"name"`
	Kind        string   `json:"kind"` // source, processor or sink
	Subtopology int      `json:"subtopology"`
	Topics      []string `json:"topics"`  // that a source reads or a sink writes
	Pattern     string   `json:"pattern"` // of a source that reads all topics that match
	Stores      []string `json:"stores"`
	Next        []string `json:"next"` // the operators that it passes records to
}

// WindowedKey is the key of a record in an application's internal topic, split into its parts.
type WindowedKey struct {
	Key   Content    `json:"key"`
	Start time.Time  `json:"start"`
	End   *time.Time `json:"end"` // null if neither the key nor the application tells it
}
