package manifest

import "github.com/gregorhq/gregor/internal/protocol/kafka"

// A topology is published to be shown, and so that the next version can recognize repartitions whose names have shifted.
//
// Several versions of an application can run at once, and the one that started last need not be the one that stays. So
// the manifest keeps a few topologies, and each instance tells its group the id of its own. An instance of an earlier
// release tells none, so a topology that a later release has left behind is not taken for its.

const (
	// StatelessKey replaces Key for an application that needs no manifest. Its record has nothing but Topologies, and
	// stays out of the way of the checks, which treat an application with a manifest differently.
	StatelessKey = "topologies"
	// TopologyTag is the client tag in which a member of a streams group tells the id of its topology.
	TopologyTag = kafka.TopologyTag
)

// Topology describes one version of an application. All topics have the names that they have in the cluster.
type Topology struct {
	ID          string  `json:"id"`              // a digest of the program's topology
	Nodes       []Node  `json:"nodes,omitempty"` // empty if there are too many for a record
	Stores      []Store `json:"stores,omitempty"`
	DeadLetters string  `json:"dead_letters,omitempty"`
	// Outputs are the topics that sinks name. If ChoosesOutputs is set, there is also a sink that chooses one for each record.
	Outputs        []string `json:"outputs,omitempty"`
	ChoosesOutputs bool     `json:"chooses_outputs,omitempty"`
	// WindowKeys has the internal topics whose keys end with a window.
	WindowKeys map[string]WindowKey `json:"window_keys,omitempty"`
}

// Node is an operator.
type Node struct {
	Name        string   `json:"name"`
	Kind        string   `json:"kind"` // source, processor or sink
	Subtopology int      `json:"subtopology"`
	Topics      []string `json:"topics,omitempty"`  // of a source or a sink
	Pattern     string   `json:"pattern,omitempty"` // of a source without Topics
	Stores      []string `json:"stores,omitempty"`
	Next        []string `json:"next,omitempty"`   // the nodes that it passes records to
	Filter      bool     `json:"filter,omitempty"` // it changes no record
}

// Store is a store, also one whose state does not outlast a task.
type Store struct {
	Name      string `json:"name"`
	Kind      string `json:"kind"`
	Windows   string `json:"windows,omitempty"`
	Changelog string `json:"changelog,omitempty"` // it can be an input
	Global    bool   `json:"global,omitempty"`
}

// WindowKey says how a window follows the key of a record.
type WindowKey struct {
	Layout Layout `json:"layout"`
	Size   int64  `json:"size_ms,omitempty"` // 0 if the windows have no fixed size
}

// Layout names the big-endian numbers that end a key. Times have 8 bytes, and a sequence number has 4.
type Layout string

// The layouts.
const (
	Start         Layout = "start"
	StartSequence Layout = "start,sequence"
	EndStart      Layout = "end,start"
)
