// Package diagnose reports what is wrong with a cluster, why, and how to fix it.
//
// Its rules are pure functions of a Snapshot, so they are tested without a cluster. The console, "gregor status",
// "gregor doctor" and the notifications all use them. Package monitor takes the snapshots.
package diagnose

import (
	"cmp"
	"iter"
	"regexp"
	"slices"
	"sort"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Unknown is the value of a number in a snapshot that could not be determined.
const Unknown = -1

// DefaultLagLimit is the default of Snapshot.LagLimit. Kafka Connect commits once a minute, so a lower limit would
// report healthy connectors as lagging.
const DefaultLagLimit = 2 * time.Minute

// Snapshot is the state of a cluster at one time. It must not be changed once it is shared.
type Snapshot struct {
	Time time.Time
	ID   string
	// Failure is why the cluster could not be examined. If it is set, the other fields are from an earlier time.
	Failure    string
	Controller int32         // Unknown if there is none
	Voters     []int32       // of the metadata quorum; empty if the cluster does not report them
	Partial    bool          // there are topics that the user may not see
	NotChecked NotChecked    // what the snapshot lacks; the reasons name no topic or group
	LagLimit   time.Duration // how far a group may be behind before that is a problem

	// OnOtherListeners are running nodes that lack the listener through which the snapshot was taken.
	OnOtherListeners []int32

	Nodes  []Node  // by id
	Topics []Topic // by name
	Groups []Group // by name
	// Unstarted holds the groups of sink connectors that do not exist yet, by name.
	Unstarted    []Group
	Connectors   []Connector          // nil unless a worker has listed them
	Transactions []Transaction        // open ones, oldest first
	Events       []Event              // oldest first
	FirstSeen    map[string]time.Time // by Problem.ID
}

// Node is a broker.
type Node struct {
	ID                  int32
	Address, Rack       string
	State               string // serving, fenced or unreachable
	DiskTotal, DiskFree int64
	DiskError           string
	Unlisted            bool   // it has replicas, but the cluster does not list it
	Unexamined          bool   // it has not reported its disks and its health
	OutOfSyncBytes      *int64 // the size of its replicas that are behind; nil if it is unknown

	// Only Gregor's nodes report the fields below. They are zero for other brokers.
	Version            string
	Health             wire.Health
	DiskFullAt         time.Time
	OthersFillDisk     bool // its records explain little of that growth
	CertificateExpires time.Time
	ClockAhead         time.Duration // how far the node's clock is ahead of the clock that took the snapshot
	AwaitsVote         bool          // the metadata quorum is about to make it a voter
	VoteLags           bool          // it is a voter that does not keep up with the metadata log
	LoadsMetadata      bool          // it is such a voter, is fenced, and answers the controller
	Displaced          bool          // a node of another cluster has answered at its address
	Outdated           bool          // it has not returned since the metadata quorum was recovered
	LeftOut            bool          // it has missed a replacement of the certificate authority
}

// Up reports whether clients can use the node.
func (n *Node) Up() bool { return n != nil && n.State == "serving" }

// Topic is a topic.
type Topic struct {
	Name, ID    string
	Internal    bool
	MinInSync   int               // min.insync.replicas; 0 if unknown
	minInSyncOn map[int32]int     // by leader, while the nodes differ in it
	Config      map[string]string // a few important configs; nil if unknown
	OwnConfigs  []string          // those of Config that are set on the topic itself
	RemoteBytes int64             // in the bucket
	Partitions  []Partition       // by number
}

// Partition is a partition of a topic.
type Partition struct {
	Leader           int32 // Unknown if there is none
	Replicas, InSync []int32
	Moving           bool
	Adding           []int32 // the replicas that the move adds
	Eligible         []int32 // without a leader: the replicas that have all records; nil if that is unknown
	Faulty           bool    // a node reports its replica as offline; see Node.Health
	Start, End       int64
	Records          Amount
	Appended         int64   // records written since the monitor began to watch
	Size, TotalSize  int64   // bytes of the largest replica, and of all replicas
	Rate             float64 // records per second
}

// UnderReplicated reports whether a partition with a leader has a replica that IsBehind.
func (p *Partition) UnderReplicated() bool {
	return p.Leader >= 0 && slices.ContainsFunc(p.Replicas, p.IsBehind)
}

// IsBehind reports whether a node has a replica that should be in sync, and is not. One that a move is adding does not count.
func (p *Partition) IsBehind(node int32) bool {
	return slices.Contains(p.Replicas, node) && !slices.Contains(p.InSync, node) && !slices.Contains(p.Adding, node)
}

// refusesWrites reports whether too few replicas are in sync for writes with acks=all.
func (t *Topic) refusesWrites(p *Partition) bool {
	needed := cmp.Or(t.minInSyncOn[p.Leader], t.MinInSync)
	return p.Leader >= 0 && len(p.InSync) < min(needed, len(p.Replicas))
}

// Group is a consumer group.
type Group struct {
	Name, Type, State, Assignor string
	Coordinator                 int32
	Members                     []Member
	Positions                   []Position // by topic and partition
	Departures                  int        // how often members have left in the last ten minutes
	Incomplete                  bool       // the snapshot had no room for all of its positions
}

// Member is a member of a group.
type Member struct {
	ID, Name, Client, Host string
	Partitions             int
}

// Position is the progress of a group in a partition.
type Position struct {
	Topic               string
	Partition           int32
	Member              *Member // nil for none
	Committed, End      int64
	Lag                 int64 // with the next two fields, an Amount; see Cursor
	LagUpTo, LagUnknown bool
	Lost                int64         // unread records that retention has deleted
	Waiting             time.Duration // how long the oldest unread record has been waiting
	Stalled             time.Duration // how long Committed has not advanced even though it should have
	Written, Read       float64       // records per second
	Unfinished          int64         // in a share group; see Cursor
	// HotKey is the most frequent key among the newest records, and HotShare is its share of them, from 0 to 1.
	HotKey   string
	HotShare float64
}

// Progress is the total of several positions.
type Progress struct {
	Lag                 int64 // with the next two fields, an Amount
	LagUpTo, LagUnknown bool
	Uncommitted         int // partitions with records, but without a commit
	Waiting             time.Duration
	Written, Read       float64
}

// Progress returns the group's progress in all its topics.
func (g *Group) Progress() Progress {
	p := progressOf(g.Positions)
	p.LagUnknown = p.LagUnknown || g.Incomplete
	return p
}

// Amount returns the lag.
func (p Progress) Amount() Amount { return Amount{p.Lag, p.LagUpTo, p.LagUnknown} }

// Topics yields each topic that the group reads, with the group's progress in it.
func (g *Group) Topics() iter.Seq2[string, Progress] {
	return func(yield func(string, Progress) bool) {
		for first, i := 0, 1; i <= len(g.Positions); i++ {
			if topic := g.Positions[first].Topic; i == len(g.Positions) || g.Positions[i].Topic != topic {
				if !yield(topic, progressOf(g.Positions[first:i])) {
					return
				}
				first = i
			}
		}
	}
}

func progressOf(positions []Position) Progress {
	sum, estimated := Progress{Written: Unknown, Read: Unknown}, false
	for i := range positions {
		p := &positions[i]
		sum.Lag, sum.LagUpTo, sum.LagUnknown = sum.Lag+p.Lag, sum.LagUpTo || p.LagUpTo, sum.LagUnknown || p.LagUnknown
		if p.Committed < 0 && p.Lag > 0 {
			sum.Uncommitted++
		}
		sum.Waiting = max(sum.Waiting, p.Waiting)
		estimated = estimated || p.Lag > 0 && p.Waiting >= 0 || p.Waiting > 0
		sum.Written, sum.Read = AddKnown(sum.Written, p.Written), AddKnown(sum.Read, p.Read)
	}
	if (sum.Lag > 0 || sum.LagUnknown) && !estimated {
		sum.Waiting = Unknown
	}
	return sum
}

// CatchUp returns how long the group needs to work off its backlog, or Unknown if it is not catching up.
func (p Progress) CatchUp() time.Duration {
	const longest = 365 * 24 * 3600
	if p.Lag == 0 || p.Written < 0 || p.Read <= p.Written {
		return Unknown
	}
	return time.Duration(min(float64(p.Lag)/(p.Read-p.Written), longest) * float64(time.Second))
}

// AddKnown returns the sum of two numbers. If one of them is Unknown, it returns the other.
func AddKnown(a, b float64) float64 {
	if a < 0 || b < 0 {
		return max(a, b)
	}
	return a + b
}

// Connector is a connector with its tasks. Nodes send it as JSON under wire.ConnectorsTag, so its fields keep their names.
type Connector struct {
	Name, State, Trace string
	Tasks              []Task
	Ignored            []string   // why options that would change the connector's data have no effect
	Mismatches         []Mismatch `json:",omitempty"`
	Repairs            []Repair   `json:",omitempty"`
	Topics             []string   // the topics that a sink reads
	TopicsRegex        string     // or a pattern for their whole names
	Writes             []string   `json:",omitempty"` // the topics that a source has written to
	DeadLetters        string     `json:",omitempty"` // the topic for the records that a sink cannot copy
	System             *System    `json:",omitempty"`
	Query              *Query     `json:",omitempty"` // nil unless the connector is a continuous query
	// Changed is when the connector appeared, or its state or its number of tasks or of waiting tasks changed. It is zero
	// if that was before the first snapshot.
	Changed time.Time
}

// Query is what a continuous query has beside a connector's fields. Connector.Writes has its output.
type Query struct {
	Application string   // the group of the generation that serves, and the prefix of its internal topics
	Inputs      []string // of all generations
	// Others has the application of a rebuild, and those of former generations whose state may be left.
	Others       []string `json:",omitempty"`
	IsRebuilding bool     `json:",omitempty"`
	// RebuildFailure says why the new generation has failed, if it has.
	RebuildFailure string `json:",omitempty"`
}

// Applications returns those of all generations, beginning with the one that serves.
func (q *Query) Applications() []string { return append([]string{q.Application}, q.Others...) }

// System is what a connector copies from or to.
type System struct {
	ID      string // the same for connectors with the same address
	Product string // such as PostgreSQL
	Name    string // of the database or the bucket, if that is known
}

// Mismatch is a table of a source that may differ from its topic, or from the copies that sinks keep.
type Mismatch struct {
	Table, Reason string
	Rebuild       bool     // records cannot mend the copies, because keys have other columns, bytes or partitions
	Unverifiable  bool     `json:",omitempty"` // the source cannot compare the table with its copies
	Skipped       bool     `json:",omitempty"` // skipped.operations keeps the source from deleting rows
	Gone          bool     `json:",omitempty"` // the table does not exist
	Failure       string   `json:",omitempty"` // why the source has not repaired the topic by itself
	Obstacle      string   `json:",omitempty"` // why a rebuild could not copy the table again
	Sinks         []string // those that keep a copy in a database
}

// Repair is a table whose topic its source repairs by itself, or will.
type Repair struct {
	Table  string `json:"table"`
	Reason string `json:"reason"`
}

// SinkGroupPrefix, followed by the name of a sink connector, is the name of its group.
const SinkGroupPrefix = wire.SinkGroupPrefix

// Reads returns a function that reports whether a sink reads a topic. It returns nil for a source.
func (c *Connector) Reads() func(topic string) bool {
	if pattern, err := regexp.Compile("^(?:" + c.TopicsRegex + ")$"); c.TopicsRegex != "" && err == nil {
		return func(topic string) bool { return !kafka.IsInternal(topic) && pattern.MatchString(topic) }
	} else if len(c.Topics) == 0 {
		return nil
	}
	return func(topic string) bool { return slices.Contains(c.Topics, topic) }
}

// Waiting returns the tasks that should run, but that no worker is running.
func (c *Connector) Waiting() (tasks []Task) {
	for _, t := range c.Tasks {
		if t.State == "UNASSIGNED" || t.State == "RESTARTING" {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// Task is a task of a connector.
type Task struct {
	ID            int
	State, Trace  string
	Outage        string   `json:",omitempty"` // the error that the task keeps retrying
	Warnings      []string `json:",omitempty"` // how the task may lose or change data, with remedies
	Critical      []string `json:",omitempty"` // how it is doing so now, or why tables have stopped, with remedies
	StoppedTables int      `json:"stopped_tables,omitempty"`
}

// Transaction is an open transaction.
type Transaction struct {
	ID, State   string
	Coordinator int32
	Producer    int64
	Started     time.Time
	Timeout     time.Duration
	Partitions  []PartitionID
}

// PartitionID identifies a partition.
type PartitionID struct {
	Topic     string
	Partition int32
}

// Node returns the node with the given id, or nil.
func (s *Snapshot) Node(id int32) *Node {
	return find(s.Nodes, id, func(n *Node) int32 { return n.ID })
}

// Topic returns the topic with the given name, or nil.
func (s *Snapshot) Topic(name string) *Topic {
	return find(s.Topics, name, func(t *Topic) string { return t.Name })
}

// Group returns the group with the given name, or nil.
func (s *Snapshot) Group(name string) *Group {
	return find(s.Groups, name, func(g *Group) string { return g.Name })
}

// SinkGroup returns the group of a sink connector, even if the connector has never joined it. It returns nil for a source.
func (s *Snapshot) SinkGroup(connector string) *Group {
	name := SinkGroupPrefix + connector
	return cmp.Or(s.Group(name), find(s.Unstarted, name, func(g *Group) string { return g.Name }))
}

// Partition returns a partition, or nil.
func (s *Snapshot) Partition(topic string, number int32) *Partition {
	if t := s.Topic(topic); t != nil && number >= 0 && int(number) < len(t.Partitions) {
		return &t.Partitions[number]
	}
	return nil
}

func find[T any, K cmp.Ordered](sorted []T, want K, key func(*T) K) *T {
	i, ok := sort.Find(len(sorted), func(i int) int { return cmp.Compare(want, key(&sorted[i])) })
	if !ok {
		return nil
	}
	return &sorted[i]
}
