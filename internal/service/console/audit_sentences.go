package console

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// auditVerbs maps requests to the phrases that describe them in an audit entry.
var auditVerbs = map[string]string{
	"CreateTopics": "created", "DeleteTopics": "deleted", "CreatePartitions": "added partitions to",
	"DeleteRecords": "deleted records of", "AlterConfigs": "changed the configs of", "DeleteGroups": "deleted the group",
	"IncrementalAlterConfigs": "changed the configs of", "CreateAcls": "added ACLs for", "DeleteAcls": "removed ACLs of",
	"ElectLeaders": "elected leaders for", "AlterPartitionReassignments": "moved replicas of",
	"AlterClientQuotas": "changed the quotas of", "AlterShareGroupOffsets": "moved a share group's offsets in",
	"OffsetCommit": "set the offsets of the group", "TxnOffsetCommit": "set the offsets of the group", "OffsetDelete": "deleted offsets of the group",
	"UnregisterBroker": "removed node", "LeaveGroup": "removed members from the group", "InitProducerId": "aborted the transaction of", "WriteTxnMarkers": "ended a transaction in",

	"POST /connectors": "created the connector", "PUT /connectors/{name}/config": "configured the connector",
	"PATCH /connectors/{name}/config": "configured the connector", "DELETE /connectors/{name}": "deleted the connector",
	"PUT /connectors/{name}/pause": "paused the connector", "PUT /connectors/{name}/resume": "resumed the connector",
	"PUT /connectors/{name}/stop": "stopped the connector", "POST /connectors/{name}/restart": "restarted the connector",
	"POST /connectors/{name}/snapshots": "asked for snapshots of the connector", "DELETE /connectors/{name}/snapshots": "cancelled the snapshots of the connector",
	"PUT /connector-plugins/{class}/config/validate": "checked the connection of the connector",
	"DELETE /connectors/{name}/with-slot":            "dropped the replication slot of, and deleted, the connector",
	"POST /connectors/{name}/verifications":          "asked to verify the tables of the connector",
	"DELETE /connectors/{name}/verifications":        "cancelled the verifications of the connector",
	"DELETE /connectors/{name}/mismatches/{table}":   "dismissed a warning about a table of the connector",
	"POST /connectors/{name}/tasks/{task}/restart":   "restarted a task of the connector", "PUT /admin/loggers/{name}": "set the log level of",
	"PATCH /connectors/{name}/offsets": "moved the offsets of the connector", "DELETE /connectors/{name}/offsets": "reset the offsets of the connector",
	"PUT /connectors/{name}/topics/reset": "reset the list of topics of the connector",

	"POST /subjects/{subject}/versions": "registered a schema for", "DELETE /subjects/{subject}": "deleted the schemas of",
	"DELETE /subjects/{subject}/versions/{version}": "deleted a schema of",
	"PUT /config/{subject}":                         "changed the schema settings of", "DELETE /config/{subject}": "reset the schema settings of",
	"PUT /config": "changed the schema settings of", "DELETE /config": "reset the schema settings of",
	"PUT /mode/{subject}": "changed the registry's mode for", "DELETE /mode/{subject}": "reset the registry's mode for",
	"PUT /mode": "changed the registry's mode for", "DELETE /mode": "reset the registry's mode for",
}

const passwordsAPI = "AlterUserScramCredentials"

// loggedChange has the fields of the logged requests that need more than a verb and a list of names.
type loggedChange struct {
	Link, Action  string
	ErasedKeyHash string
	Done, Import  bool
	Requested     *struct{ Link, Action, Backup string }
	Restored      []struct {
		Topic string
		From  struct{ Topic, Time string }
	}
	Topics                []json.RawMessage
	NewUsers              []string
	Upsertions, Deletions []struct{ Name, Mechanism string }
	Resources             []struct {
		ResourceType, ResourceName string
		Configs                    []struct{ Name, Op string }
	}
}

func (l *auditLine) change() (c loggedChange) {
	_ = json.Unmarshal(l.Data.Change, &c) // if this fails, the sentence is a general one
	return c
}

// deed describes a change in words, such as "created orders".
func (l *auditLine) deed() string {
	if deed := cmp.Or(l.placementDeed(), l.trashDeed()); deed != "" {
		return deed
	}
	var change any
	_ = json.Unmarshal(l.Data.Change, &change) // if this fails, the sentence names no resources
	names := slices.Compact(namesIn(change, false))
	if _, name, _ := strings.Cut(l.Subject, "/"); strings.Contains(l.Data.API, " /") && name != "" {
		names = []string{name}
	}
	verb, c := cmp.Or(auditVerbs[l.Data.API], "sent "+l.Data.API+" for"), l.change()
	switch {
	case c.Requested != nil && c.Requested.Link != "":
		return "asked to " + strings.Replace(c.Requested.Action, "failover", "fail over", 1) + " the link " + c.Requested.Link
	case c.Requested != nil && c.Requested.Backup != "":
		return "asked for backup " + c.Requested.Backup
	case c.Requested != nil && l.Data.API == "DeleteRecords":
		verb = "asked to erase a key from"
	case len(c.Restored) == 1 && len(c.Topics) == 1:
		r := c.Restored[0]
		return "began to restore " + r.Topic + " from the backup of " + r.From.Topic + " as of " + r.From.Time
	case c.Import:
		verb = "restored records into"
	case c.ErasedKeyHash != "" && c.Done:
		verb = "erased a key from"
	case c.ErasedKeyHash != "":
		verb = "began to erase a key from"
	case c.Link != "" && c.Action == "failover":
		return "failed over the link " + c.Link
	case c.Link != "":
		return c.Action + "d the link " + c.Link
	case len(c.NewUsers) > 0 && len(c.NewUsers) == len(names):
		verb = "created the user"
	case len(c.Upsertions) > 0:
		verb = "changed the password of"
	case l.Data.API == passwordsAPI:
		verb = "deleted the password of"
	case len(c.Resources) == 1 && (c.Resources[0].ResourceType == "ROLE" || c.Resources[0].ResourceType == "UNKNOWN"): // earlier releases wrote UNKNOWN
		return c.roleDeed()
	case len(c.Resources) == 1 && c.Resources[0].ResourceType == "BROKER" && len(names) == 1:
		verb += " node"
	}
	return verb + " " + cmp.Or(diagnose.Names(names), "the cluster")
}

// loggedPlacement is a logged wire.PlacementCommand.
type loggedPlacement struct {
	Placement wire.PlacementAction
	Nodes     []int32
	Topics    []string
	ForMs     int64
	Requested *loggedPlacement // in place of the other fields, if the outcome is unknown
}

var placementVerbs = map[wire.PlacementAction]struct{ done, asked string }{
	wire.DrainNodes:        {"drained", "drain"},
	wire.UndrainNodes:      {"undid the drain of", "undo the drain of"},
	wire.BeginMaintenance:  {"began the maintenance of", "begin the maintenance of"},
	wire.EndMaintenance:    {"ended the maintenance of", "end the maintenance of"},
	wire.ReleasePartitions: {"let the cluster move the replicas of", "let the cluster move the replicas of"},
}

// placementDeed describes a wire.PlacementCommand. It returns "" for any other change.
func (l *auditLine) placementDeed() string {
	var c loggedPlacement
	_ = json.Unmarshal(l.Data.Change, &c) // other changes have other shapes
	verb := placementVerbs[c.Placement].done
	if c.Requested != nil {
		c = *c.Requested
		verb = "asked to " + placementVerbs[c.Placement].asked
	}
	if _, known := placementVerbs[c.Placement]; !known {
		return ""
	}
	if c.Placement == wire.ReleasePartitions {
		return verb + " " + cmp.Or(diagnose.Names(c.Topics), "all topics")
	}
	deed := verb + diagnose.Verb(len(c.Nodes), " node ", " nodes ") + diagnose.Names(idTexts(c.Nodes))
	if c.Placement == wire.BeginMaintenance {
		deed += " for " + diagnose.Duration(time.Duration(c.ForMs)*time.Millisecond)
	}
	return deed
}

// loggedTrash is a logged wire.TrashCommand.
type loggedTrash struct {
	Trash        wire.TrashAction
	Entry, Topic string
	Requested    *loggedTrash // in place of the other fields, if the outcome is unknown
}

// trashDeed describes a wire.TrashCommand. It returns "" for any other change.
func (l *auditLine) trashDeed() string {
	var c loggedTrash
	_ = json.Unmarshal(l.Data.Change, &c) // other changes have other shapes
	restore, discard, empty := "restored ", "discarded ", "emptied "
	if c.Requested != nil {
		c = *c.Requested
		restore, discard, empty = "asked to restore ", "asked to discard ", "asked to empty "
	}
	entry := "the entry " + c.Entry + " of the trash"
	switch {
	case c.Trash == wire.RestoreTrash && c.Topic != "":
		return restore + c.Topic + " from " + entry
	case c.Trash == wire.RestoreTrash:
		return restore + entry
	case c.Trash == wire.EmptyTrash && c.Entry != "":
		return discard + entry
	case c.Trash == wire.EmptyTrash:
		return empty + "the trash"
	}
	return ""
}

func (c loggedChange) roleDeed() string {
	role, users := c.Resources[0], map[bool][]string{}
	for _, key := range role.Configs {
		switch removed := key.Op == "DELETE"; {
		case key.Name == metadata.RoleExists && removed:
			return "deleted the role " + role.ResourceName
		case key.Name != metadata.RoleExists:
			users[removed] = append(users[removed], strings.TrimPrefix(key.Name, userPrefix))
		}
	}
	switch added, removed := users[false], users[true]; {
	case len(added) > 0 && len(removed) > 0:
		return "changed the members of the role " + role.ResourceName
	case len(added) > 0:
		return "gave the role " + role.ResourceName + " to " + diagnose.Names(added)
	case len(removed) > 0:
		return "took the role " + role.ResourceName + " from " + diagnose.Names(removed)
	}
	return "created the role " + role.ResourceName
}

// continues reports whether an entry does for the second SCRAM mechanism what the previous one did for the first. Kafka
// needs a request for each, but to the reader they are one change.
func (l *auditLine) continues(previous *auditLine) bool {
	if l.Data.API != passwordsAPI || previous == nil || previous.Data.Principal != l.Data.Principal || l.Time.Sub(previous.Time) > 10*time.Second {
		return false
	}
	a, b := previous.change(), l.change()
	first, second := append(a.Upsertions, a.Deletions...), append(b.Upsertions, b.Deletions...)
	return len(first) == 1 && len(second) == 1 && len(a.Deletions) == len(b.Deletions) && len(b.NewUsers) == 0 &&
		first[0].Name == second[0].Name && first[0].Mechanism != second[0].Mechanism
}

// namesIn returns the names of the topics, groups and other resources in a logged request. If named is set, change is
// the value of a field that holds such names.
func namesIn(change any, named bool) (names []string) {
	switch change := change.(type) {
	case string:
		if named && change != "" {
			return []string{change}
		}
	case []any:
		for _, one := range change {
			names = append(names, namesIn(one, named)...)
		}
	case map[string]any:
		for _, key := range []string{"Principal", "Topic", "TopicNames", "ResourceName", "Group", "Groups", "Name", "TransactionalID", "BrokerID"} {
			if change[key] != nil {
				return namesIn(change[key], true)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(change)) {
			names = append(names, namesIn(change[key], false)...)
		}
	}
	return names
}
