package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// Grant is a set of operations that are allowed, denied or revoked together. Topic and group names may end in "*" to
// match all names with that prefix.
type Grant struct {
	Produce []string // topics to write to
	Consume []string // topics to read
	Groups  []string
	Admin   bool // all operations on the cluster, topics, groups and transactional ids
	Others  []Right
}

// Right is an operation on a resource, or on all resources with a prefix if the name ends in "*".
type Right struct {
	Operation auth.Operation
	Resource  auth.ResourceType
	Name      string
}

// ParseRight parses OPERATION=RESOURCE. The resource has the form that ParseResource accepts.
func ParseRight(text string) (r Right, err error) {
	operation, resource, ok := strings.Cut(text, "=")
	if !ok {
		return r, fmt.Errorf("invalid right %q: use OPERATION=RESOURCE, such as describe=orders", text)
	}
	if r.Operation, err = ParseOperation(operation); err == nil {
		r.Resource, r.Name, err = ParseResource(resource)
	}
	return r, err
}

// String formats r in the form that ParseRight accepts.
func (r Right) String() string {
	resource := r.Name
	switch r.Resource {
	case auth.Cluster:
		resource = clusterResource
	case auth.Group:
		resource = "group:" + r.Name
	case auth.TransactionalID:
		resource = "transactional-id:" + r.Name
	case auth.User:
		resource = "user:" + strings.TrimPrefix(r.Name, member(""))
	case auth.Topic:
		if r.Name == clusterResource || strings.Contains(r.Name, ":") {
			resource = "topic:" + r.Name
		}
	}
	return strings.ToLower(r.Operation.String()) + "=" + resource
}

// ParseOperation parses the name of an operation, such as "write".
func ParseOperation(text string) (auth.Operation, error) {
	var operation kmsg.ACLOperation
	if err := operation.UnmarshalText([]byte(text)); err != nil || operation <= kmsg.ACLOperationAll {
		return 0, fmt.Errorf("unknown operation %q", text)
	}
	return auth.Operation(operation), nil
}

// acls returns the ACLs for the grant. It adds no Describe ACLs of its own, because Write and Read imply Describe.
func (g Grant) acls(principal string, permission auth.Permission) (acls []auth.ACL) {
	add := func(resource auth.ResourceType, name string, operations ...auth.Operation) {
		a := auth.ACL{Type: resource, Pattern: auth.Literal, Name: name, Principal: principal, Host: "*", Permission: permission}
		if prefix, ok := strings.CutSuffix(name, "*"); ok && prefix != "" {
			a.Pattern, a.Name = auth.Prefixed, prefix
		}
		for _, a.Operation = range operations {
			acls = append(acls, a)
		}
	}
	for _, topic := range g.Produce {
		add(auth.Topic, topic, auth.Write)
		if permission == auth.Allow {
			add(auth.Topic, topic, auth.Create) // producers create missing topics
		}
	}
	for _, topic := range g.Consume {
		add(auth.Topic, topic, auth.Read)
	}
	for _, group := range g.Groups {
		add(auth.Group, group, auth.Read)
	}
	for _, r := range g.Others {
		add(r.Resource, r.Name, r.Operation)
	}
	if g.Admin {
		add(auth.Cluster, auth.ClusterName, auth.AllOperations)
		for _, resource := range []auth.ResourceType{auth.Topic, auth.Group, auth.TransactionalID} {
			add(resource, "*", auth.AllOperations)
		}
	}
	return acls
}

// GrantACLs creates the ACLs that allow or deny the operations in g for a principal, such as User:alice. It returns the
// number of ACLs.
func (c *AccessClient) GrantACLs(ctx context.Context, principal string, g Grant, permission auth.Permission) (int, error) {
	if principal == auth.WildcardGroup.String() {
		return 0, ErrWildcardGroup
	}
	acls := g.acls(principal, permission)
	return len(acls), c.CreateACLs(ctx, acls)
}

// CreateACLs creates ACLs. ACLs that already exist are left unchanged.
func (c *AccessClient) CreateACLs(ctx context.Context, acls []auth.ACL) error {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range acls {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceType(a.Type), ResourcePatternType: kmsg.ACLResourcePatternType(a.Pattern), ResourceName: a.Name,
			Principal: a.Principal, Host: a.Host, Operation: kmsg.ACLOperation(a.Operation), PermissionType: kmsg.ACLPermissionType(a.Permission)})
	}
	resp, err := req.RequestWith(ctx, c.kafka)
	if err != nil {
		return Explain(err, "")
	}
	for _, r := range resp.Results {
		err = errors.Join(err, codeError(r.ErrorCode, r.ErrorMessage))
	}
	return explainACLs(err)
}

// ACLs returns all ACLs for a resource type.
func (c *AccessClient) ACLs(ctx context.Context, resource auth.ResourceType) (acls []auth.ACL, err error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceType(resource), kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, c.kafka)
	if err == nil {
		err = codeError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, explainACLs(Explain(err, ""))
	}
	for _, r := range resp.Resources {
		for _, e := range r.ACLs {
			acls = append(acls, aclOf(r, e))
		}
	}
	return acls, nil
}

func aclOf(r kmsg.DescribeACLsResponseResource, e kmsg.DescribeACLsResponseResourceACL) auth.ACL {
	return auth.ACL{Type: auth.ResourceType(r.ResourceType), Pattern: auth.PatternType(r.ResourcePatternType), Name: r.ResourceName,
		Principal: e.Principal, Host: e.Host, Operation: auth.Operation(e.Operation), Permission: auth.Permission(e.PermissionType)}
}

// RevokeACLs deletes a principal's ACLs with a permission: those for the rights in the grant, or all if the grant is empty.
// It returns the number of deleted ACLs.
func (c *AccessClient) RevokeACLs(ctx context.Context, principal string, g Grant, permission auth.Permission) (deleted int, err error) {
	filter := func(a auth.ACL) kmsg.DeleteACLsRequestFilter {
		f := kmsg.DeleteACLsRequestFilter{ResourceType: kmsg.ACLResourceType(a.Type), ResourcePatternType: kmsg.ACLResourcePatternType(a.Pattern),
			Principal: &principal, Operation: kmsg.ACLOperation(a.Operation), PermissionType: kmsg.ACLPermissionType(permission)}
		if a.Name != "" {
			f.ResourceName = &a.Name
		}
		if a.Permission == auth.Deny { // a denial for one host is another rule, and stays
			f.Host = &a.Host
		}
		return f
	}
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, a := range g.acls(principal, permission) {
		req.Filters = append(req.Filters, filter(a))
	}
	if len(req.Filters) == 0 {
		req.Filters = append(req.Filters, filter(auth.ACL{Type: auth.AnyResource, Pattern: auth.AnyPattern, Operation: auth.AnyOperation}))
	}
	resp, err := req.RequestWith(ctx, c.kafka)
	if err != nil {
		return 0, Explain(err, "")
	}
	for _, r := range resp.Results {
		err = errors.Join(err, codeError(r.ErrorCode, r.ErrorMessage))
		deleted += len(r.MatchingACLs)
	}
	return deleted, explainACLs(err)
}

// ACL is an ACL in human-readable form.
type ACL struct {
	Permission string `json:"permission"`
	Principal  string `json:"principal"`
	Host       string `json:"host"`
	Operation  string `json:"operation"`
	Resource   string `json:"resource"`
	Name       string `json:"name"` // ends in "*" for a prefix
}

func readable(a *auth.ACL) ACL {
	shown := ACL{Permission: a.Permission.String(), Principal: a.Principal, Host: a.Host, Operation: a.Operation.String(), Resource: a.Type.String(), Name: a.Name}
	if a.Pattern == auth.Prefixed {
		shown.Name += "*"
	}
	return shown
}

// explainACLs replaces a SECURITY_DISABLED error with advice on how to enable an authorizer.
func explainACLs(err error) error {
	if errors.Is(err, kerr.SecurityDisabled) {
		return withCode(err, "the cluster does not check permissions: set authorizer.class.name on all brokers")
	}
	return err
}

// clusterResource is the resource name by which users refer to the cluster.
const clusterResource = "cluster"

// ParseResource parses a topic name, or topic:NAME, group:NAME, transactional-id:NAME, user:NAME or cluster.
func ParseResource(text string) (resource auth.ResourceType, name string, err error) {
	kind, name, typed := strings.Cut(text, ":")
	switch {
	case text == clusterResource:
		return auth.Cluster, auth.ClusterName, nil
	case !typed:
		return auth.Topic, text, nil
	case kind == "topic": // the prefix lets users refer to a topic named "cluster"
		return auth.Topic, name, nil
	case kind == "user":
		return auth.User, member(name), nil
	case kind == "group":
		return auth.Group, name, nil
	case kind == "transactional-id":
		return auth.TransactionalID, name, nil
	}
	return 0, "", fmt.Errorf("invalid resource %q: use a topic name, group:NAME, transactional-id:NAME, user:NAME or cluster", text)
}
