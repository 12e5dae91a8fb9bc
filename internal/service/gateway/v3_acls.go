package gateway

import (
	"encoding"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// acl is an ACL, or a filter for ACLs.
type acl struct {
	Resource   string  `json:"resource_type"`
	Name       *string `json:"resource_name"`
	Pattern    string  `json:"pattern_type"`
	Principal  *string `json:"principal"`
	Host       *string `json:"host"`
	Operation  string  `json:"operation"`
	Permission string  `json:"permission"`
	resource   kmsg.ACLResourceType
	pattern    kmsg.ACLResourcePatternType
	operation  kmsg.ACLOperation
	permission kmsg.ACLPermissionType
}

// parse converts Resource, Pattern, Operation and Permission to their protocol types. An empty value in any of these
// fields stands for ANY.
func (a *acl) parse() error {
	for _, f := range []struct {
		name string
		text *string
		into encoding.TextUnmarshaler
	}{{"resource_type", &a.Resource, &a.resource}, {"pattern_type", &a.Pattern, &a.pattern}, {"operation", &a.Operation, &a.operation}, {"permission", &a.Permission, &a.permission}} {
		if *f.text == "" {
			*f.text = "ANY"
		}
		if err := f.into.UnmarshalText([]byte(*f.text)); err != nil {
			return invalid(fmt.Errorf("unknown %s %q", f.name, *f.text))
		}
	}
	return nil
}

func (c *call) aclResource(a acl) object {
	query := url.Values{"resource_type": {a.resource.String()}, "resource_name": {*a.Name}, "pattern_type": {a.pattern.String()}, "principal": {*a.Principal},
		"host": {*a.Host}, "operation": {a.operation.String()}, "permission": {a.permission.String()}}
	return object{"kind": "KafkaAcl", "metadata": object{"self": c.address("acls") + "?" + query.Encode()}, "cluster_id": c.gateway.ClusterID(),
		"resource_type": a.resource.String(), "resource_name": *a.Name, "pattern_type": a.pattern.String(), "principal": *a.Principal, "host": *a.Host,
		"operation": a.operation.String(), "permission": a.permission.String()}
}

// aclFilter returns the filter that the URL's query parameters describe.
func (c *call) aclFilter() (*acl, error) {
	query := c.r.URL.Query()
	optional := func(name string) *string {
		if value := query.Get(name); value != "" {
			return &value
		}
		return nil
	}
	a := &acl{Resource: query.Get("resource_type"), Name: optional("resource_name"), Pattern: query.Get("pattern_type"), Principal: optional("principal"),
		Host: optional("host"), Operation: query.Get("operation"), Permission: query.Get("permission")}
	return a, a.parse()
}

// aclError returns the error in a response, or nil.
func aclError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err == nil || message == nil {
		return err
	}
	return admin.Explain(err, *message)
}

func (c *call) listACLs() error {
	filter, err := c.aclFilter()
	if err != nil {
		return err
	}
	request := kmsg.NewPtrDescribeACLsRequest()
	request.ResourceType, request.ResourceName, request.ResourcePatternType = filter.resource, filter.Name, filter.pattern
	request.Principal, request.Host, request.Operation, request.PermissionType = filter.Principal, filter.Host, filter.operation, filter.permission
	response, err := request.RequestWith(c.r.Context(), c.own.kafka)
	if err == nil {
		err = aclError(response.ErrorCode, response.ErrorMessage)
	}
	if err != nil {
		return err
	}
	return c.list("Acl", func(yield func(object) bool) {
		for _, r := range response.Resources {
			for _, a := range r.ACLs {
				if !yield(c.aclResource(acl{Name: &r.ResourceName, Principal: &a.Principal, Host: &a.Host, resource: r.ResourceType, pattern: r.ResourcePatternType,
					operation: a.Operation, permission: a.PermissionType})) {
					return
				}
			}
		}
	})
}

// tolerates allows everything, because an ACL that lacks a field is refused.
func (acl) tolerates(string) bool { return true }

func (c *call) createACL() error {
	a := new(acl)
	if err := c.decode(a); err != nil {
		return err
	}
	if a.Name == nil || a.Principal == nil || a.Host == nil {
		return invalid(errors.New("an ACL needs resource_type, resource_name, pattern_type, principal, host, operation and permission"))
	}
	if err := a.parse(); err != nil {
		return err
	}
	request := kmsg.NewPtrCreateACLsRequest()
	request.Creations = []kmsg.CreateACLsRequestCreation{{ResourceType: a.resource, ResourceName: *a.Name, ResourcePatternType: a.pattern,
		Principal: *a.Principal, Host: *a.Host, Operation: a.operation, PermissionType: a.permission}}
	response, err := request.RequestWith(c.r.Context(), c.own.kafka)
	if err != nil {
		return err
	}
	for _, r := range response.Results {
		if err := aclError(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
	}
	c.w.Header().Set("Location", c.address("acls"))
	c.w.WriteHeader(http.StatusCreated)
	return nil
}

func (c *call) deleteACLs() error {
	filter, err := c.aclFilter()
	if err != nil {
		return err
	}
	for _, name := range []string{"resource_type", "pattern_type", "operation", "permission"} { // so that a mistake does not delete all ACLs
		if !c.r.URL.Query().Has(name) {
			return invalid(fmt.Errorf("missing %s: use ANY for all", name))
		}
	}
	request := kmsg.NewPtrDeleteACLsRequest()
	request.Filters = []kmsg.DeleteACLsRequestFilter{{ResourceType: filter.resource, ResourceName: filter.Name, ResourcePatternType: filter.pattern,
		Principal: filter.Principal, Host: filter.Host, Operation: filter.operation, PermissionType: filter.permission}}
	response, err := request.RequestWith(c.r.Context(), c.own.kafka)
	if err != nil {
		return err
	}
	deleted := []object{}
	for _, r := range response.Results {
		if err := aclError(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
		for _, m := range r.MatchingACLs {
			deleted = append(deleted, c.aclResource(acl{Name: &m.ResourceName, Principal: &m.Principal, Host: &m.Host, resource: m.ResourceType, pattern: m.ResourcePatternType,
				operation: m.Operation, permission: m.PermissionType}))
		}
	}
	c.reply(http.StatusOK, object{"data": deleted})
	return nil
}
