package admin

import "time"

// Uses says who writes and reads topics. It has only the topics that the user may describe.
type Uses struct {
	Topics map[string]TopicUse
	// Clients is empty if ClientsDenied is set: the user lacks the Describe permission on the cluster.
	Clients       []ClientUse
	ClientsDenied bool
	// Forgotten is set if a node has dropped recent clients for lack of room.
	Forgotten bool
	// Missing lists the nodes that did not say what they know. Callers must show it.
	Missing []UncountedNode
}

// TopicUse says when a topic was last used. The times are by the caller's clock, and zero if no use is known.
type TopicUse struct {
	LastWrite, LastRead time.Time
	// Unused is for how long the cluster has watched the topic without seeing a use. It is 0 while a node is missing.
	Unused time.Duration
	// Restarted is when a node last forgot the topic's clients. It is zero if they would all be too old by now.
	Restarted time.Time
}

// Access is what a client does with a topic.
type Access string

// The kinds of access.
const (
	Writes Access = "writes"
	Reads  Access = "reads"
	// Commits ties a client to a group: it commits the group's offsets in the topic, alone or in a transaction. It has no rates.
	Commits Access = "commits"
	// Refused means that the client may write to the topic and has tried to, but a node has refused its records.
	Refused Access = "refused"
)

// ClientUse is one client's use of one topic, summed over the nodes.
type ClientUse struct {
	Topic, User, ClientID string
	// Folded is set if the row stands for the ids that have no row of their own. ClientID is then their wire.FoldClientID.
	Folded bool
	Access Access
	Group  string // for Commits, and for the reads of a share group
	// Records and Bytes are per second, over the last half minute.
	Records, Bytes float64
	Last           time.Time // by the caller's clock
}
