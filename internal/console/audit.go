package console

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/auth"
	"github.com/gregorhq/gregor/internal/diagnose"
)

// auditLine is a line of an audit log; see docs/operations/audit.md.
type auditLine struct {
	ID, Type, Subject string
	Time              time.Time
	Data              struct {
		Principal, Address, API, Operation, Reason string
		Granted                                    bool
		Change                                     json.RawMessage
		Times                                      int
	}
}

// auditVerbs maps the most common requests to the phrases that describe them in an audit entry.
var auditVerbs = map[string]string{
	"CreateTopics": "created", "DeleteTopics": "deleted", "CreatePartitions": "added partitions to",
	"DeleteRecords": "deleted records of", "AlterConfigs": "changed the configs of", "DeleteGroups": "deleted the group",
	"IncrementalAlterConfigs": "changed the configs of", "CreateAcls": "added ACLs for", "DeleteAcls": "removed ACLs of",
	"AlterUserScramCredentials": "changed the password of", "ElectLeaders": "elected leaders for",
	"AlterClientQuotas": "changed the quotas of", "AlterShareGroupOffsets": "moved a share group's offsets in",
}

func (c *call) audit() (List[AuditEntry], error) {
	if c.Host == nil {
		return List[AuditEntry]{}, unsupported("the audit log")
	} else if err := c.needCluster(auth.Alter); err != nil { // the log reveals the names of all users' resources
		return List[AuditEntry]{}, err
	}
	v, err := c.view()
	if err != nil {
		return List[AuditEntry]{}, err
	}
	var entries []AuditEntry
	by, on := c.parameter("by"), c.parameter("on")
	logs, nodes := fromNodes(c, v, c.Host.Audit)
	for i, log := range logs {
		for text := range bytes.Lines(log) {
			var l auditLine
			if json.Unmarshal(text, &l) != nil { // the first and the last line may be incomplete
				continue
			}
			e := l.entry(nodes[i])
			if (by == "" || e.Principal == by || e.Principal == userPrefix+by) && strings.Contains(e.Sentence+e.Change, on) {
				entries = append(entries, e)
			}
		}
	}
	return page(c, entries, ordering[AuditEntry]{func(e *AuditEntry) string { return e.Sentence + " " + e.ID }, "-time",
		map[string]func(*AuditEntry) float64{"time": func(e *AuditEntry) float64 { return float64(e.Time.UnixMilli()) }}})
}

func (l *auditLine) entry(node int32) AuditEntry {
	d := &l.Data
	e := AuditEntry{ID: fmt.Sprint(node, "-", l.ID), Time: l.Time, Node: node, Type: strings.TrimPrefix(l.Type, "gregor."),
		Principal: d.Principal, Address: d.Address, Granted: d.Granted, Change: string(d.Change), Times: d.Times}
	user := strings.TrimPrefix(d.Principal, userPrefix)
	switch e.Type {
	case "change":
		var change any
		_ = json.Unmarshal(d.Change, &change) // if this fails, the sentence names no resources
		e.Sentence = user + " " + cmp.Or(auditVerbs[d.API], "sent "+d.API+" for") + " " +
			cmp.Or(diagnose.Names(slices.Compact(namesIn(change, false))), "the cluster")
	case "authorization":
		e.Sentence = fmt.Sprintf("%s lacked the %s permission on %s", user, d.Operation, l.Subject)
	case "authentication":
		e.Sentence = fmt.Sprintf("A login from %s failed: %s", d.Address, d.Reason)
	default:
		e.Sentence = strings.TrimSpace(strings.Join([]string{l.Subject + ":", d.Operation, d.Reason}, " "))
	}
	return e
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
		for _, key := range []string{"Principal", "Topic", "TopicNames", "ResourceName", "Group", "Groups", "Name"} {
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
