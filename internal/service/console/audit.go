package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// auditLine is a line of an audit log; see docs/secure/audit.md.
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
	c.dependsOnAllNodes(v, diagnose.PartAudit)
	logs, nodes := fromNodes(c, v, diagnose.PartAudit, c.Host.Audit)
	for i, log := range logs {
		var password *auditLine // the last change of a password, unless it is complete
		for text := range bytes.Lines(log) {
			var l auditLine
			if json.Unmarshal(text, &l) != nil { // the first and the last line may be incomplete
				continue
			}
			if l.continues(password) {
				password = nil
				continue
			} else if l.Data.API == passwordsAPI {
				password = &l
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
		e.Sentence = user + " " + l.deed()
	case "authorization":
		e.Sentence = fmt.Sprintf("%s lacked the %s permission on %s", user, d.Operation, l.Subject)
		if d.Reason != "" {
			e.Sentence += ": " + d.Reason
		}
	case "authentication":
		login := "A login"
		if user != "" {
			login += " as " + user
		}
		e.Sentence = fmt.Sprintf("%s from %s failed: %s", login, d.Address, d.Reason)
	default:
		e.Sentence = strings.TrimSpace(strings.Join([]string{l.Subject + ":", d.Operation, d.Reason}, " "))
	}
	return e
}
