package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// ListedACL is an ACL with its pattern type, which tells a prefix from a name that ends in "*".
type ListedACL struct {
	ACL
	Pattern string `json:"pattern"`
}

// ListACLs returns the ACLs that a filter selects, in the order of CompareACLs.
func (c *AccessClient) ListACLs(ctx context.Context, filter auth.Filter) ([]ListedACL, error) {
	acls, err := c.ACLs(ctx, filter.Type)
	slices.SortFunc(acls, CompareACLs)
	list := []ListedACL{}
	for _, a := range acls {
		if filter.Matches(&a) {
			list = append(list, ListedACL{readable(&a), a.Pattern.String()})
		}
	}
	return list, err
}

// CompareACLs orders ACLs by principal, then those that deny before those that allow, and then by host and resource.
func CompareACLs(a, b auth.ACL) int {
	return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Host, b.Host),
		cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern),
		cmp.Compare(a.Operation, b.Operation))
}

// ACLs returns the ACLs that GrantACLs creates.
func (g Grant) ACLs(principal string, permission auth.Permission) []auth.ACL {
	return g.acls(principal, permission)
}

// DeleteACLs deletes exactly the given ACLs, as far as they exist.
func (c *AccessClient) DeleteACLs(ctx context.Context, acls []auth.ACL) error {
	request := kmsg.NewPtrDeleteACLsRequest()
	for _, a := range acls {
		request.Filters = append(request.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType: kmsg.ACLResourceType(a.Type), ResourcePatternType: kmsg.ACLResourcePatternType(a.Pattern),
			ResourceName: &a.Name, Principal: &a.Principal, Host: &a.Host,
			Operation: kmsg.ACLOperation(a.Operation), PermissionType: kmsg.ACLPermissionType(a.Permission)})
	}
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return Explain(err, "")
	}
	for _, r := range response.Results {
		err = cmp.Or(err, codeError(r.ErrorCode, r.ErrorMessage))
		for _, match := range r.MatchingACLs {
			err = cmp.Or(err, codeError(match.ErrorCode, match.ErrorMessage))
		}
	}
	return explainACLs(err)
}
