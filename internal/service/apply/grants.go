package apply

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const tokenPrefix, userPrefix = "delegation-token:", "user:"

var patterns = map[string]auth.PatternType{"literal": auth.Literal, "prefixed": auth.Prefixed}

// acls returns the ACLs that a grant stands for.
func (g grant) acls() ([]auth.ACL, error) {
	permission := auth.Allow
	if g.Permission == "deny" {
		permission = auth.Deny
	}
	acls := admin.Grant{Produce: g.Produce, Consume: g.Consume, Groups: g.Groups, Admin: g.Admin}.ACLs(g.Principal, permission)
	if len(acls) > 0 && g.Pattern != "" {
		return nil, errors.New("pattern applies only to rights; elsewhere, end a prefix with *")
	}
	for _, text := range g.Rights {
		r, err := parseRight(text, g.Pattern != "")
		if err != nil {
			return nil, err
		}
		a := admin.Grant{Others: []admin.Right{r}}.ACLs(g.Principal, permission)[0]
		if pattern, exact := patterns[g.Pattern]; exact {
			a.Name, a.Pattern = r.Name, pattern
		}
		acls = append(acls, a)
	}
	for i := range acls {
		acls[i].Host = cmp.Or(g.Host, "*")
		if err := acls[i].Validate(); err != nil {
			return nil, err
		}
	}
	if len(acls) == 0 {
		return nil, errors.New("the item has no rights: add produce, consume, groups, rights or admin")
	}
	return acls, nil
}

// parseRight is like admin.ParseRight, but can express every ACL. If exact is set, the name of a user gets no type.
func parseRight(text string, exact bool) (r admin.Right, err error) {
	operation, on, ok := strings.Cut(text, "=")
	if !ok {
		return admin.ParseRight(text)
	}
	if r.Operation = operationNamed(operation); r.Operation == 0 {
		if r.Operation, err = admin.ParseOperation(operation); err != nil {
			return r, fmt.Errorf("invalid right %q: %w", text, err)
		}
	}
	switch {
	case strings.HasPrefix(on, tokenPrefix):
		r.Resource, r.Name = auth.DelegationToken, on[len(tokenPrefix):]
	case strings.HasPrefix(on, userPrefix) && exact:
		r.Resource, r.Name = auth.User, on[len(userPrefix):]
	default:
		r.Resource, r.Name, err = admin.ParseResource(on)
	}
	return r, err
}

func operationNamed(name string) auth.Operation {
	for o := auth.AllOperations; o <= auth.TwoPhaseCommit; o++ {
		if strings.EqualFold(name, o.String()) {
			return o
		}
	}
	return 0
}

func formatRight(a auth.ACL, exact bool) string {
	if a.Pattern == auth.Prefixed && !exact {
		a.Name += "*"
	}
	operation := strings.ToLower(a.Operation.String()) + "="
	switch {
	case a.Type == auth.DelegationToken:
		return operation + tokenPrefix + a.Name
	case a.Type == auth.User && exact:
		return operation + userPrefix + a.Name
	}
	return admin.Right{Operation: a.Operation, Resource: a.Type, Name: a.Name}.String()
}

// grantOf returns the grant for one ACL. It has a pattern only if the short form would mean something else.
func grantOf(a auth.ACL) grant {
	g := grant{Principal: a.Principal, Rights: []string{formatRight(a, false)}}
	if a.Permission == auth.Deny {
		g.Permission = "deny"
	}
	if a.Host != "*" {
		g.Host = a.Host
	}
	if !g.standsFor(a) {
		g.Pattern = strings.ToLower(a.Pattern.String())
		g.Rights[0] = formatRight(a, true)
	}
	return g
}

func (g grant) standsFor(a auth.ACL) bool {
	acls, _ := g.acls()
	return slices.Equal(acls, []auth.ACL{a})
}
