package api

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// AuditEvent is an audit log entry. It never contains passwords, keys, tokens or config values.
type AuditEvent struct {
	Type      AuditType `json:"-"`
	Subject   string    `json:"-"` // such as "Topic/words"
	Principal string    `json:"principal,omitempty"`
	// Groups has those of the client's groups that an ACL or a role names. The others cannot have affected the request.
	Groups    auth.Groups `json:"groups,omitempty"`
	Address   string      `json:"address,omitempty"`
	Listener  string      `json:"listener,omitempty"`
	API       string      `json:"api,omitempty"`
	Operation string      `json:"operation,omitempty"`
	Granted   bool        `json:"granted"`
	Reason    string      `json:"reason,omitempty"`
	Change    any         `json:"change,omitempty"` // what the request changed
	// Recurs is set for a change that a program may make all day, such as a commit. It names what is changed. The audit
	// log then writes only some of the events.
	Recurs string `json:"-"`
}

// AuditType is the type of an AuditEvent.
type AuditType string

const (
	AuditAuthentication AuditType = "authentication" // a client failed to authenticate
	AuditAuthorization  AuditType = "authorization"  // a client lacked a permission
	AuditChange         AuditType = "change"         // a request changed the cluster
	AuditSecurity       AuditType = "security"       // invitations, certificates, and the audit log itself
)

// audit records a client event in the audit log, if there is one.
func (s *session) audit(e AuditEvent) {
	if s.api.Audit != nil {
		e.Principal, e.Address, e.Listener = s.principal.String(), s.peer.RemoteHost, s.peer.Listener
		e.Groups = s.api.AuditedGroups(s.caller().Groups)
		s.api.Audit(e)
	}
}

// AuditedGroups returns the value of AuditEvent.Groups for a client with the given groups.
func (a *API) AuditedGroups(groups auth.Groups) auth.Groups {
	if groups == "" || a.Authorizer == nil {
		return ""
	}
	return a.Authorizer().NamedGroups(groups)
}

// auditChange records the request in the audit log if it changed anything. It takes the names of topics from the
// metadata before the request.
func (r *request) auditChange(before *metadata.Image, resp kmsg.Response) {
	key := r.body.Key()
	if row := r.session.api.rows[key]; row.callers == nodes || row.cluster == auth.Describe || hasError(resp, kafka.NotController) {
		return
	}
	request := reflect.ValueOf(r.body).Elem()
	for _, name := range []string{"ValidateOnly", "DryRun"} {
		if f := request.FieldByName(name); f.IsValid() && f.Bool() {
			return
		}
	}
	if parts, failed := countErrors(reflect.ValueOf(resp)); parts > 0 && failed == parts {
		return
	}
	change := (&auditor{before, maxAuditedValues}).audited(request)
	if users := newUsers(before, r.body); users != nil {
		change.(map[string]any)["NewUsers"] = users // a request with users has fields
	}
	if r.adopted != nil {
		change.(map[string]any)["Adopted"] = r.adopted // a request with topics has fields
	}
	if r.restored != nil {
		change.(map[string]any)["Restored"] = r.restored
	}
	if r.isPermanent() {
		change.(map[string]any)[permanentField] = true
	}
	r.recordChange(change, auditSource(r.body))
}

func (r *request) recordChange(change any, recurs string) {
	r.session.audit(AuditEvent{Type: AuditChange, Subject: "Cluster/" + auth.ClusterName, API: wire.Name(r.body.Key()),
		Granted: true, Change: change, Recurs: recurs})
}

// countErrors returns the number of parts in a response and how many of them failed. A part is an element with its own
// error code, such as a topic. A response or element that failed as a whole counts as one part.
func countErrors(v reflect.Value) (parts, failed int) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return countErrors(v.Elem())
		}
	case reflect.Struct:
		own := 0
		for i := range v.NumField() {
			if v.Type().Field(i).Name == "ErrorCode" {
				if own = 1; v.Field(i).Int() != int64(kafka.None) {
					return 1, 1 // the error applies to all nested elements
				}
			}
		}
		for i := range v.NumField() {
			if holdsStructs(v.Field(i).Type()) {
				p, f := countErrors(v.Field(i))
				parts, failed = parts+p, failed+f
			}
		}
		if parts == 0 {
			return own, 0
		}
	case reflect.Slice:
		for i := range v.Len() {
			p, f := countErrors(v.Index(i))
			parts, failed = parts+p, failed+f
		}
	}
	return parts, failed
}

// withAudit returns a copy of r whose reply method also records the change in the audit log.
func (r *request) withAudit() *request {
	audited, before := *r, r.session.api.Image()
	audited.intercept = func(resp kmsg.Response) {
		audited.auditChange(before, resp)
		r.reply(resp)
	}
	return &audited
}

const (
	// maxAuditedValues and maxAuditedText limit how much of a request is recorded in the audit log.
	maxAuditedValues = 100
	maxAuditedText   = 256
)

// auditedFields is the allowlist of request fields for the audit log. Other fields may hold secrets, such as
// SaltedPassword or the Value field of config requests.
var auditedFields = map[string]bool{
	"Topic": true, "TopicNames": true, "Name": true, "ResourceName": true, "Principal": true, "Host": true, "Group": true, "Groups": true, "Feature": true,
	"BrokerID": true, "VoterID": true, "ResourceType": true, "ResourcePatternType": true, "Operation": true, "Op": true, "PermissionType": true,
	"Partition": true, "NumPartitions": true, "ReplicationFactor": true, "Count": true, "Replicas": true, "Offset": true, "MaxVersionLevel": true,
	"Type": true, "Key": true, "Remove": true, "MemberID": true, "InstanceID": true, "GroupID": true, "StartOffset": true, "ProducerID": true, "Committed": true,
	"Mechanism": true, "PrincipalType": true, "PrincipalName": true, "OwnerPrincipalType": true, "OwnerPrincipalName": true,
}

// auditor extracts the fields of a request that may appear in the audit log.
type auditor struct {
	image *metadata.Image
	left  int // how many more values it may include
}

func (a *auditor) audited(v reflect.Value) any {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return a.audited(v.Elem())
		}
	case reflect.Struct:
		fields := map[string]any{}
		for i := range v.NumField() {
			name, f := v.Type().Field(i).Name, v.Field(i)
			if name == "TopicID" { // it follows the name, which newer versions leave empty
				if t := a.image.TopicByID(f.Interface().([16]byte)); t != nil {
					fields["Topic"] = t.Name
				}
			}
			isQuota := name == "Value" && f.Kind() == reflect.Float64
			if !auditedFields[name] && !isQuota && !holdsStructs(f.Type()) {
				continue
			}
			if value := a.audited(f); value != nil && (value != "" || name != "MemberID") {
				fields[name] = value
			}
		}
		if len(fields) > 0 {
			return fields
		}
	case reflect.Slice:
		var all []any
		for i := 0; i < v.Len() && a.left > 0; i++ {
			if value := a.audited(v.Index(i)); value != nil {
				all = append(all, value)
			}
		}
		if len(all) > 0 {
			return all
		}
	default:
		if a.left--; a.left < 0 {
			return nil
		} else if v.Interface() == kmsg.ConfigResourceType(metadata.RoleResource) {
			return "ROLE"
		}
		return AuditText(fmt.Sprint(v.Interface()))
	}
	return nil
}

func holdsStructs(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct
}

// AuditText truncates client-supplied text for the audit log.
func AuditText(text string) string {
	if len(text) <= maxAuditedText {
		return text
	}
	return strings.ToValidUTF8(text[:maxAuditedText], "") + "…"
}
