package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func (e *exporter) exportACLs() error {
	acls, err := e.acls()
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil
	} else if err != nil {
		return err
	}
	e.spec.ACLs = section[grant]{}
	index := map[[4]string]int{}
	for _, a := range slices.SortedFunc(slices.Values(acls), admin.CompareACLs) {
		g := grantOf(a)
		key := [4]string{g.Principal, g.Permission, g.Host, g.Pattern}
		if !g.standsFor(a) {
			err = fmt.Errorf("a file cannot express the ACL %q of %q", describeACL(a), a.Principal)
		} else if i, found := index[key]; found {
			e.spec.ACLs[i].Rights = append(e.spec.ACLs[i].Rights, g.Rights...)
		} else {
			index[key] = len(e.spec.ACLs)
			e.spec.ACLs = append(e.spec.ACLs, g)
		}
	}
	return err
}

func (p *planner) planACLs() error {
	have, err := p.acls()
	if errors.Is(err, kerr.SecurityDisabled) && len(p.spec.ACLs) == 0 {
		return nil
	} else if err != nil {
		return err
	}
	var want []auth.ACL
	positions := map[auth.ACL]position{}
	for _, g := range p.spec.ACLs {
		acls, _ := g.acls() // Load has checked them
		want = append(want, acls...)
		for _, a := range acls {
			positions[a] = g.position
		}
	}
	p.access.added = without(want, have)
	for _, batch := range batches(p.access.added) {
		p.createACLs(positions[batch[0]], batch)
	}
	extra := without(have, want)
	named := without(have, extra)
	usual := slices.DeleteFunc(slices.Clone(named), func(a auth.ACL) bool { return !isUsual(a) })
	return p.pruneACLs(extra, p.evidence(len(named), len(usual)))
}

// isUsual reports whether many clusters have an ACL, so that it does not tell them apart.
func isUsual(a auth.ACL) bool {
	return isForBrokers(a) || a.Principal == principalOf(auth.AdminUser).String()
}

// isOnCluster reports whether an ACL can decide if the user may make the next change to the ACLs.
func isOnCluster(a auth.ACL) bool { return a.Type == auth.Cluster }

func isForBrokers(a auth.ACL) bool {
	return a.Type == auth.Cluster && a.Operation == auth.ClusterAction && a.Permission == auth.Allow
}

func (p *planner) createACLs(at position, batch []auth.ACL) {
	principal := batch[0].Principal
	c := change(at, addAccess, "acls", principal, false)
	c.overlaps = !slices.ContainsFunc(batch, isOnCluster)
	if batch[0].Permission == auth.Deny {
		c.phase = addDenials
	} else if principal == principalOf(p.User).String() {
		c.phase = allowSelf // with allow.everyone.if.no.acl.found, any other ACL can end this user's access
	}
	if name, isRole := strings.CutPrefix(principal, auth.RoleType+":"); isRole && auth.BuiltInRoles[name] != nil {
		p.fail(at, "role %s is built in and cannot be changed; create a new role", name)
	}
	for _, a := range batch {
		c.detail("%s", describeACL(a))
	}
	if slices.ContainsFunc(batch, func(a auth.ACL) bool { return a.NeverMatches() }) {
		c.warn("a host name never matches: use an IP address")
	}
	if principal == auth.WildcardGroup.String() {
		c.warn("Group:* never matches: name each group, or use User:*")
	}
	c.then(func(ctx context.Context) error { return p.Admin.Access.CreateACLs(ctx, batch) })
	p.addNeeding(auth.Alter, at, c)
}

func (p *planner) pruneACLs(extra []auth.ACL, named int) error {
	slices.SortFunc(extra, admin.CompareACLs)
	extra = slices.DeleteFunc(extra, func(a auth.ACL) bool {
		reason := ""
		if isForBrokers(a) {
			reason = "brokers may need it"
		}
		return !p.prunes(describeACL(a)+" for "+a.Principal, reason)
	})
	if err := p.checkLinkedACLs(extra); err != nil {
		return err
	}
	p.deleteACLs(extra)
	return p.checkOverlap(named, len(extra))
}

func (p *planner) deleteACLs(acls []auth.ACL) {
	p.access.removed = append(p.access.removed, acls...)
	for _, batch := range batches(acls) {
		c := deletion(removeAccess, "acls", batch[0].Principal, func(ctx context.Context) error {
			return p.Admin.Access.DeleteACLs(ctx, batch)
		})
		c.overlaps = !slices.ContainsFunc(batch, isOnCluster)
		if batch[0].Permission == auth.Deny {
			c.phase = removeDenials
			c.warn("other ACLs may then allow this")
		}
		for _, a := range batch {
			c.detail("%s", describeACL(a))
		}
		p.addNeeding(auth.Alter, position{}, c)
	}
}

// maxACLBatch keeps a request well below the number of records that a controller writes at once.
const maxACLBatch = 1000

// batches groups ACLs by principal and permission.
func batches(acls []auth.ACL) (all [][]auth.ACL) {
	var previous auth.ACL
	for _, a := range slices.SortedFunc(slices.Values(acls), admin.CompareACLs) {
		alike := a.Principal == previous.Principal && a.Permission == previous.Permission
		if !alike || len(all[len(all)-1]) == maxACLBatch {
			all = append(all, nil)
		}
		all[len(all)-1] = append(all[len(all)-1], a)
		previous = a
	}
	return all
}

func describeACL(a auth.ACL) string {
	g := grantOf(a)
	text := strings.ToLower(a.Permission.String()) + " " + g.Rights[0]
	if g.Pattern != "" {
		text += " (" + g.Pattern + ")"
	}
	if g.Host != "" {
		text += " from " + g.Host
	}
	return text
}
