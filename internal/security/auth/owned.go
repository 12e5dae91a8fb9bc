package auth

// Gregor's services keep their state in ordinary topics, groups and transactions, and guard it in their own APIs. If the ACL
// for "*" that an application gets also covered that state, the application could go around those APIs. A record in
// _connect-configs makes a node run any connector, and a query's changelog has the records of its inputs.
//
// So one table lists that state, and an allow applies to it only if it can have been meant for it: the ACL names the
// resource, or its holder administers the cluster and could create such an ACL anyway. Denies apply as to any resource.
//
// The table goes by exact names, because other programs use similar ones. The groups of Apache Kafka Connect's sinks also
// begin with "connect-", for example. What connectors and queries write for users is not state.

import (
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Owned is a row of the table: a kind of topic, group or transactional id that holds Gregor's own state.
type Owned struct {
	Type  ResourceType
	Name  string // capital letters stand for any text
	Holds string // completes "it holds"
	// Storage says which configs keep a topic's state.
	Storage Storage

	// stem returns the shortest prefix with which an ACL names a resource of this kind, or "" for any other resource. If
	// stem is nil, there is only the resource with the row's name.
	stem func(c *Config, name string) string
	// wildcards are the operations that any allow still grants.
	wildcards operationSet
	// roles are the built-in roles whose wildcards apply.
	roles []string
	// isSealed is set if only nodes may write, and even admins need an ACL to read.
	isSealed bool
}

// Storage is how a topic keeps its state.
type Storage int8

const (
	// Expiring topics have a retention that operators may choose.
	Expiring Storage = iota
	// Compacted topics have the latest record of each key for ever.
	Compacted
	// Trimmed topics keep their records until their owner deletes them, or for as long as it has said at their creation.
	Trimmed
)

const (
	reading    operationSet = 1<<Read | 1<<Describe | 1<<DescribeConfigs
	readOnlyOf operationSet = 1<<Read | 1<<Describe // what an ACL can grant on a sealed topic
)

// The built-in roles whose wildcards apply to a row. No wildcard of theirs but ServiceRole's allows a change.
var (
	monitors          = []string{MonitorRole}
	topicWatchers     = []string{MonitorRole, StandbyRole}
	topicSharers      = []string{MonitorRole, StandbyRole, ServiceRole}
	describers        = []string{MonitorRole, ReaderRole, StandbyRole}
	describersSharers = []string{MonitorRole, ReaderRole, StandbyRole, ServiceRole}
)

// OwnedState is the table. The first row that matches a resource applies.
var OwnedState = []*Owned{
	{Type: Topic, Name: "AUDIT.TOPIC", Holds: "the audit log", stem: auditStem, isSealed: true},
	{Type: Topic, Name: kafka.GroupMetadataTopic, Holds: "the offsets of all groups", Storage: Compacted, wildcards: reading},
	{Type: Topic, Name: kafka.TransactionStateTopic, Holds: "the state of transactions", Storage: Compacted, roles: monitors},
	{Type: Topic, Name: kafka.ShareGroupStateTopic, Holds: "the state of share groups", Storage: Trimmed, roles: monitors},
	{Type: Topic, Name: kafka.SchemasTopic, Holds: "the registry's schemas", Storage: Compacted, wildcards: reading},
	{Type: Topic, Name: kafka.SnapshotsTopic, Holds: "where snapshots of tables begin", Storage: Compacted, wildcards: reading},
	{Type: Topic, Name: kafka.ConnectorConfigsTopic, Holds: "the configurations and passwords of connectors", Storage: Compacted,
		stem: connectorTopic(kafka.ConnectorConfigsTopic), roles: topicWatchers},
	{Type: Topic, Name: kafka.ConnectorOffsetsTopic, Holds: "the offsets of source connectors", Storage: Compacted,
		stem: connectorTopic(kafka.ConnectorOffsetsTopic), roles: topicWatchers},
	{Type: Topic, Name: kafka.ConnectorStatusTopic, Holds: "the statuses of connectors", Storage: Compacted,
		stem: connectorTopic(kafka.ConnectorStatusTopic), roles: topicWatchers},
	{Type: Topic, Name: wire.RepairsPrefix + "TOPIC", Holds: "the rows that repairs have replaced", stem: repairsStem, roles: topicWatchers},
	{Type: Topic, Name: kafka.OwnLetterPrefix + "GROUP", Holds: "the offsets of a share group's failed records", stem: lettersStem,
		wildcards: reading},
	{Type: Topic, Name: "sql-NAME-nID-STORE-changelog", Holds: "a query's state", Storage: Trimmed,
		stem: query(queryOfTopic, onNodes), roles: topicWatchers},
	{Type: Topic, Name: "sql-NAME-wID-STORE-changelog", Holds: "the state of a query on a separate worker", Storage: Trimmed,
		stem: query(queryOfTopic, onWorkers), roles: topicSharers},

	{Type: Group, Name: wire.ConnectGroup, Holds: "the assignment of connectors to nodes", roles: describers},
	{Type: Group, Name: wire.SinkGroupPrefix + "NAME", Holds: "the offsets of a sink connector", stem: sinkStem, roles: describers},
	{Type: Group, Name: "sql-NAME-nID", Holds: "a query's offsets", stem: query(queryOfGroup, onNodes), roles: describers},
	{Type: Group, Name: "sql-NAME-wID", Holds: "the offsets of a query on a separate worker",
		stem: query(queryOfGroup, onWorkers), roles: describersSharers},

	{Type: TransactionalID, Name: wire.RegistryTransactionalID, Holds: "the right to write schemas", roles: describers},
	{Type: TransactionalID, Name: wire.ConfigWriterPrefix + wire.ConnectGroup, Holds: "the right to change connectors", roles: describers},
	{Type: TransactionalID, Name: wire.ConnectGroup + "-NAME-TASK", Holds: "a source connector's transactions",
		stem: sourceTaskStem, roles: describers},
	{Type: TransactionalID, Name: "sql-NAME-nID-INSTANCE", Holds: "a query's transactions",
		stem: query(queryOfTransactionalID, onNodes), roles: describers},
	{Type: TransactionalID, Name: "sql-NAME-wID-INSTANCE", Holds: "the transactions of a query on a separate worker",
		stem: query(queryOfTransactionalID, onWorkers), roles: describersSharers},
}

func stemIf(matches bool, stem string) string {
	if matches {
		return stem
	}
	return ""
}

func auditStem(c *Config, name string) string { return stemIf(name == c.AuditTopic, name) }

func connectorTopic(topic string) func(*Config, string) string {
	return func(_ *Config, name string) string { return stemIf(name == topic, "_connect-") }
}

func repairsStem(_ *Config, name string) string {
	return stemIf(strings.HasPrefix(name, wire.RepairsPrefix), wire.RepairsPrefix)
}

func lettersStem(_ *Config, name string) string {
	return stemIf(kafka.IsOwnLetterTopic(name), kafka.OwnLetterPrefix)
}

func sinkStem(c *Config, name string) string {
	return stemIf(strings.HasPrefix(name, wire.SinkGroupPrefix) && c.IsSinkGroup != nil && c.IsSinkGroup(name), name)
}

func sourceTaskStem(_ *Config, name string) string {
	const prefix = wire.ConnectGroup + "-"
	task, hasPrefix := strings.CutPrefix(name, prefix)
	if !hasPrefix {
		return ""
	}
	connector := strings.TrimRight(task, "0123456789")
	return stemIf(connector != task && strings.HasSuffix(connector, "-"), prefix)
}

const onNodes, onWorkers = true, false

// query returns the stem function for the queries that run in one place. The stem is the query's application.
func query(applicationOf func(name string) (application string, runsOnNodes bool), place bool) func(*Config, string) string {
	return func(_ *Config, name string) string {
		application, runsOnNodes := applicationOf(name)
		return stemIf(runsOnNodes == place, application)
	}
}

func queryOfTopic(name string) (application string, runsOnNodes bool) {
	application, runsOnNodes = wire.QueryApplicationOf(name)
	return stemIf(application != name, application), runsOnNodes
}

func queryOfGroup(name string) (application string, runsOnNodes bool) {
	application, runsOnNodes = wire.QueryApplicationOf(name)
	return stemIf(application == name, application), runsOnNodes
}

// queryOfTransactionalID cuts off the id of the instance, which has no dash.
func queryOfTransactionalID(name string) (application string, runsOnNodes bool) {
	return queryOfGroup(name[:max(strings.LastIndexByte(name, '-'), 0)])
}

// Owner returns the row for a resource, or nil if the resource holds none of Gregor's state.
func (c *Config) Owner(resource ResourceType, name string) *Owned {
	row, _ := c.owner(resource, name)
	return row
}

func (c *Config) owner(resource ResourceType, name string) (row *Owned, stem string) {
	for _, row := range OwnedState {
		switch {
		case row.Type != resource || c.OwnsNothing:
			continue
		case row.stem == nil:
			stem = stemIf(name == row.Name, name)
		default:
			stem = row.stem(c, name)
		}
		if stem != "" {
			return row, stem
		}
	}
	return nil, ""
}

// Owns reports whether a resource is in OwnedState.
func (a *Authorizer) Owns(resource ResourceType, name string) bool {
	return a.config.Owner(resource, name) != nil
}

// OwnedTopic is like Config.Owner for a topic, but does not know the audit topic.
func OwnedTopic(name string) *Owned { return new(Config).Owner(Topic, name) }

// allowedOnOwned returns what ACLs allow a client on a resource of the table. usual is what they would allow on any other
// resource. The caller holds a.mu, and applies the denies.
func (a *Authorizer) allowedOnOwned(c Client, row *Owned, stem, name string, usual operationSet) operationSet {
	if !row.isSealed && a.administers(c) {
		return usual
	}
	allow, address := usual&row.wildcards, c.Address.Unmap().WithZone("")
	a.anyPrincipal(c, func(p Principal) bool {
		allow |= a.rules[subject{resource: row.Type, principal: p}].allowedByName(name, row.shortestPrefix(p, stem), address)
		return false // visit them all
	})
	if row.isSealed {
		allow &= readOnlyOf
	}
	return withImplied(allow)
}

// shortestPrefix returns how long the prefix in a principal's ACL must be to count for a resource with this stem.
func (row *Owned) shortestPrefix(p Principal, stem string) int {
	switch {
	case row.isSealed:
		return math.MaxInt
	case p.Type == RoleType && slices.Contains(row.roles, p.Name):
		return 0
	}
	return len(stem)
}

// Reaches reports whether an ACL has any effect on a resource that its pattern covers, for a client that it names.
func (a *Authorizer) Reaches(acl *ACL, c Client, name string) bool {
	row, stem := a.config.owner(acl.Type, name)
	principal, _ := ParsePrincipal(acl.Principal)
	if row == nil || acl.Permission == Deny {
		return !a.config.isBeyondRole(principal, acl.Type, name)
	}
	pattern := indexed(acl)
	if pattern.Pattern == Literal || len(pattern.Name) >= row.shortestPrefix(principal, stem) {
		return true
	}
	a.mu.RLock()
	defer a.mu.RUnlock()
	return withImplied(newGrant(*acl).allow)&row.wildcards != 0 || !row.isSealed && a.administers(c)
}

// administers reports whether a client may create ACLs. The caller holds a.mu.
func (a *Authorizer) administers(c Client) bool {
	allow, deny := a.usual(c, Cluster, ClusterName)
	return allow&^deny&(1<<Alter) != 0
}

// allowedByName returns the operations that ACLs allow on a resource, without those whose prefix is shorter than shortest.
func (r *rules) allowedByName(name string, shortest int, address netip.Addr) operationSet {
	if r == nil {
		return 0
	}
	allow, _ := operationsFor(address, r.literal[name])
	for _, l := range r.lengths {
		if shortest <= l.length && l.length <= len(name) {
			more, _ := operationsFor(address, r.prefixed[name[:l.length]])
			allow |= more
		}
	}
	return allow
}

// AuthorizeByCluster reports whether a client may create or delete a topic because it has that permission on the cluster.
// That permission is a wildcard too.
func (a *Authorizer) AuthorizeByCluster(c Client, o Operation, topic string) bool {
	if !a.Authorize(c, o, Cluster, ClusterName) {
		return false
	}
	row := a.config.Owner(Topic, topic)
	return row == nil || !row.isSealed && a.Authorize(c, Alter, Cluster, ClusterName)
}
