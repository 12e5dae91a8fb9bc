package console

import (
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// The JSON types of /v1 follow these rules. Offsets and producer ids are strings, because they may exceed 2^53. Times
// are RFC 3339 in UTC. Rates are per second. A list is never null. A null number is unknown: the cluster does not
// report it, the user may not see it, or it needs a second sample.

// Error is the body of every response with a status of 400 or more.
type Error struct {
	Status  int    `json:"-"`
	Code    string `json:"code"` // such as topic_exists, not_found, forbidden, login_required or invalid
	Message string `json:"message"`
	Hint    string `json:"hint,omitempty"`    // what to do
	Command string `json:"command,omitempty"` // a command that helps, such as one that grants a missing permission
	Field   string `json:"field,omitempty"`   // the field or parameter that is invalid
	Kafka   string `json:"kafka,omitempty"`   // Kafka's error code, such as TOPIC_ALREADY_EXISTS
	Nearest string `json:"nearest,omitempty"` // for not_found, the most similar name
	// Position is the character position of a syntax error in a filter, counting from 1.
	Position int   `json:"position,omitempty"`
	Span     *Span `json:"span,omitempty"` // in SQL, where the mistake is
	// Applied says what the earlier statements of a script have done. That stays in effect.
	Applied []string `json:"applied,omitempty"`
}

// Coverage says what an answer leaves out.
type Coverage struct {
	// NotChecked lists what was denied or did not answer. It is absent if the answer is complete.
	NotChecked diagnose.NotChecked `json:"not_checked,omitempty"`
}

// List is one page of a list.
type List[T any] struct {
	Items   []T    `json:"items"`
	Total   int    `json:"total"`             // the number of matching items on all pages
	Next    string `json:"next,omitempty"`    // the cursor of the next page
	Nearest string `json:"nearest,omitempty"` // if nothing matches q, the most similar name
	Coverage
}

// Change is the result of a request that changes something.
type Change struct {
	DryRun   bool     `json:"dry_run"`  // the request was validated but not executed
	Effect   string   `json:"effect"`   // what the request does, in full sentences
	Warnings []string `json:"warnings"` // what the user should know first
	Command  string   `json:"command"`  // the equivalent gregor command; empty if there is none
	// Irreversible is set if the change destroys something that cannot be brought back.
	Irreversible bool `json:"irreversible,omitempty"`
	// Undo is the gregor command that brings back what the change has destroyed.
	Undo string `json:"undo,omitempty"`
}

// Session describes the user and what the console offers.
type Session struct {
	User      string   `json:"user"`        // empty if the port needs no login
	Roles     []string `json:"roles"`       // of the user and of its groups
	CanLogOut bool     `json:"can_log_out"` // the user has logged in with POST /v1/session
	Local     bool     `json:"local"`       // only this machine can reach the port
	ReadOnly  bool     `json:"read_only"`   // the console refuses all changes
	// GroupsState is listed if the user's OAuth token names its groups, unknown if it lacks the configured claim, and none
	// if groups do not count for the login.
	GroupsState string     `json:"groups_state"`
	Groups      []string   `json:"groups"`
	GroupsUntil *time.Time `json:"groups_until,omitempty"` // when the token expires, and the session with it
	// May lists the user's operations on the cluster: describe, describe_configs, create, alter and alter_configs.
	May []string `json:"may"`
	// Features lists what this cluster offers: messages, sql, schemas, connectors, links, stats, acls, audit, dismiss and trash.
	Features  []string `json:"features"`
	Cluster   string   `json:"cluster"`   // the cluster's name
	Bootstrap string   `json:"bootstrap"` // the address for Kafka clients
	Postgres  string   `json:"postgres"`  // the connection string of this node's PostgreSQL port; empty if that is off
	Version   string   `json:"version"`   // of Gregor
	Kafka     string   `json:"kafka"`     // the Kafka version that the nodes implement; empty for non-Gregor clusters
}

// Login is a user's name and password.
type Login struct {
	User     string `json:"user"`
	Password string `json:"password"`
}

// Cluster summarizes the parts of the cluster that the user may see.
type Cluster struct {
	ID       string    `json:"id"`
	AsOf     time.Time `json:"as_of"`    // when the cluster was last examined
	Headline string    `json:"headline"` // such as "Two things need attention"
	Summary  string    `json:"summary"`  // such as "Everything else is fine: all 3 nodes are up…"
	Critical int       `json:"critical"` // the number of critical problems
	Warnings int       `json:"warnings"`

	Nodes             int `json:"nodes"`
	NodesUp           int `json:"nodes_up"`
	Topics            int `json:"topics"`             // without internal topics
	ApplicationTopics int `json:"application_topics"` // those of the topics that are internal to a stream application
	QueryTopics       int `json:"query_topics"`       // those of the topics that are internal to a continuous query
	FoldedTopics      int `json:"folded_topics"`      // those that are internal to either
	Partitions        int `json:"partitions"`         // of the topics
	QueryPartitions   int `json:"query_partitions"`   // those of the partitions that are internal to a query
	UnderReplicated   int `json:"under_replicated"`   // partitions of all topics, including internal ones
	Offline           int `json:"offline"`            // likewise
	// InternalPartitions is the number of partitions of internal topics.
	InternalPartitions int `json:"internal_partitions"`
	// InternalUnderReplicated is how many of the under-replicated partitions belong to internal topics.
	InternalUnderReplicated int `json:"internal_under_replicated"`
	Groups                  int `json:"groups"`
	GroupsBehind            int `json:"groups_behind"`
	// GroupsLagging also counts the groups that are as far behind, but need no attention, such as unused ones.
	GroupsLagging    int  `json:"groups_lagging"`
	Schemas          int  `json:"schemas"`
	Connectors       int  `json:"connectors"`
	ConnectorsFailed int  `json:"connectors_failed"`
	Transactions     int  `json:"transactions"` // open ones
	Connections      *int `json:"connections"`  // from Kafka clients, excluding those that nodes open

	// Queries are the connectors that are continuous queries. They count in connectors and connectors_failed too.
	Queries       []QueryName `json:"queries"`
	QueriesFailed int         `json:"queries_failed"`

	Size          int64    `json:"size"`      // bytes on disk, counting all replicas
	DiskUsed      *float64 `json:"disk_used"` // used fraction of the fullest disk, from 0 to 1
	RecordsIn     *float64 `json:"records_in"`
	BytesIn       *float64 `json:"bytes_in"`
	BytesOut      *float64 `json:"bytes_out"`
	AckP50Seconds *float64 `json:"ack_p50_seconds"` // time to acknowledge a write with acks=all
	AckP99Seconds *float64 `json:"ack_p99_seconds"`

	Bucket *diagnose.Bucket `json:"bucket"` // null without a bucket, or without the permission to describe the cluster
	Backup *diagnose.Backup `json:"backup"` // null if it was never started, or without that permission
	Coverage
}

// Problems lists what needs attention, worst first.
type Problems struct {
	Items     []diagnose.Problem `json:"items"` // at most limit
	Total     int                `json:"total"`
	Dismissed []diagnose.Problem `json:"dismissed"` // problems that a user has hidden
	Coverage
}

// Dismissal hides a problem from all users, or shows it again.
type Dismissal struct {
	ID  string `json:"id"`  // of the problem
	For string `json:"for"` // a duration such as 1h or 7d, "ever", or "0" to show the problem again
}

// Found is a search result in the command menu.
type Found struct {
	Kind   string `json:"kind"` // topic, group, schema, connector or node; with fold, also query
	Name   string `json:"name"`
	Detail string `json:"detail"` // such as "86 records in 12 partitions"
	Link   string `json:"link"`   // its page in the console
}

// Series contains samples at regular intervals.
type Series struct {
	Times []int64 `json:"times"` // in seconds since 1970, ascending; starts at the first sample
	Step  int     `json:"step"`  // seconds between samples
	// Values maps the name of each series to its values, one for each time. Null means that a sample is missing.
	Values map[string][]*float64 `json:"values"`
	Coverage
}

// Nodes describes all nodes.
type Nodes struct {
	Headline string  `json:"headline"` // such as "3 nodes, all in sync"
	Summary  string  `json:"summary"`  // says which failures the cluster survives
	Items    []Node  `json:"items"`
	Quorum   *Quorum `json:"quorum"`
	// Leaders shows which nodes lead the partitions of the 20 largest topics.
	Leaders     []TopicLeaders `json:"leaders"`
	JoinCommand string         `json:"join_command"` // how to add a node; empty for non-Gregor clusters
	// OneReplica lists up to 20 topics that have a partition with one replica, although there are several nodes.
	OneReplica []string `json:"one_replica"`
	Moves      *Moves   `json:"moves"` // null unless Gregor's active controller reports them to this user
	Coverage
}

// Node is a broker.
type Node struct {
	ID         int32      `json:"id"`
	Name       string     `json:"name"` // such as "node 1"
	Address    string     `json:"address"`
	Rack       string     `json:"rack"`
	State      string     `json:"state"` // serving, fenced or unreachable
	Controller bool       `json:"controller"`
	Version    string     `json:"version"` // empty if unknown
	Started    *time.Time `json:"started"`
	Leaders    int        `json:"leaders"`
	Replicas   int        `json:"replicas"`
	OutOfSync  int        `json:"out_of_sync"` // replicas on this node that are not in sync
	Size       int64      `json:"size"`        // bytes in this node's logs

	Drained          bool       `json:"drained"`           // it gives up its replicas, and gets no new ones
	Removed          bool       `json:"removed"`           // it is listed only because it still has replicas
	MaintenanceUntil *time.Time `json:"maintenance_until"` // null unless it is in maintenance

	DiskTotal   *int64     `json:"disk_total"`
	DiskUsed    *int64     `json:"disk_used"`
	DiskFullAt  *time.Time `json:"disk_full_at"` // a forecast; null if the disk is not filling
	Cores       *int       `json:"cores"`
	CPU         *float64   `json:"cpu"` // utilization across all cores, from 0 to 1
	MemoryUsed  *int64     `json:"memory_used"`
	MemoryTotal *int64     `json:"memory_total"`
	Connections *int       `json:"connections"`
	BytesIn     *float64   `json:"bytes_in"`
	BytesOut    *float64   `json:"bytes_out"`
	// These count the bytes that the node has sent to other racks since it started. They are null if it has no rack, or does not
	// report them. ConsumersUnknown is for the consumers that state no rack.
	ConsumersAcross  *int64 `json:"consumers_across_racks"`
	FollowersAcross  *int64 `json:"followers_across_racks"`
	ConsumersUnknown *int64 `json:"consumers_without_rack"`
	// CertificateExpires is the earliest expiry time among the node's TLS certificates.
	CertificateExpires *time.Time `json:"certificate_expires"`
	// Limits is set only in the response about one node, with the fullest first.
	Limits []NodeLimit `json:"limits,omitempty"`
}

// NodeLimit is how much of something that can run out is in use.
type NodeLimit struct {
	Name   string `json:"name"`
	What   string `json:"what"` // such as "ACLs"
	Used   int64  `json:"used"`
	Max    int64  `json:"max"`
	Bytes  bool   `json:"bytes"` // the numbers are sizes
	Near   bool   `json:"near"`  // it needs attention
	Remedy string `json:"remedy"`
	// Cluster is set if the limit is that of the whole cluster.
	Cluster bool `json:"cluster"`
}

// Quorum is the metadata quorum.
type Quorum struct {
	Leader  int32          `json:"leader"` // -1 for none
	Epoch   int32          `json:"epoch"`
	Members []QuorumMember `json:"members"`
}

// QuorumMember is a voter or an observer.
type QuorumMember struct {
	Node   int32  `json:"node"`
	Role   string `json:"role"` // leader, follower or observer
	Offset int64  `json:"offset,string"`
	Behind int64  `json:"behind"` // in offsets; -1 if unknown
}

// TopicLeaders lists the leaders of a topic's partitions.
type TopicLeaders struct {
	Topic      string  `json:"topic"`
	Size       int64   `json:"size"`
	Partitions int     `json:"partitions"`
	Leaders    []int32 `json:"leaders"` // of the first 100 partitions; -1 for none
}

// Clients describes the connected Kafka clients.
type Clients struct {
	Connections int              `json:"connections"`
	Hosts       int              `json:"hosts"`
	Items       []ClientSoftware `json:"items"` // most connections first
	Coverage
}

// ClientSoftware describes the connections of one client library.
type ClientSoftware struct {
	Software    string   `json:"software"` // such as librdkafka; "unknown" if the client does not say
	Versions    []string `json:"versions"`
	Programs    []string `json:"programs"` // client ids; at most 20
	Connections int      `json:"connections"`
}

// ConnectorActivity is what the running tasks of a connector have done since they started. For more, see /connect.
type ConnectorActivity struct {
	Name    string  `json:"name"`
	Records float64 `json:"records"` // written per second, averaged over about a minute
	Read    float64 `json:"read"`    // per second, like records
	Skipped int64   `json:"skipped"` // records that the tasks have skipped because of errors
	// Lag is the number of records that a sink has yet to write. It is null for a source, and if it is unknown.
	Lag        *int64   `json:"lag"`
	LagUpTo    bool     `json:"lag_up_to"`   // the lag is an upper bound
	LagSeconds *float64 `json:"lag_seconds"` // how long the oldest of those records has been waiting
	// Query is absent unless the connector is a continuous query, which has a lag like a sink.
	Query *QueryTopics `json:"query,omitempty"`
}

// Transaction is an open transaction.
type Transaction struct {
	ID             string           `json:"id"`
	State          string           `json:"state"`
	Coordinator    int32            `json:"coordinator"`
	Producer       int64            `json:"producer,string"`
	Started        time.Time        `json:"started"`
	TimeoutSeconds float64          `json:"timeout_seconds"`
	Partitions     []TopicPartition `json:"partitions"` // where this transaction blocks read_committed consumers
}

// TopicPartition identifies a partition.
type TopicPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}
