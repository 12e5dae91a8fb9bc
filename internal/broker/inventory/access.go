package inventory

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
)

func (c *comparison) acls() {
	for _, a := range lacking(c.there.ACLs, c.here.ACLs) {
		c.addACL(a, strings.ToLower(a.Permission.String()), None)
	}
	for _, a := range lacking(c.here.ACLs, c.there.ACLs) {
		if a.Permission == auth.Deny {
			c.addACL(a, None, "deny")
		}
	}
}

// lacking returns the ACLs that only the first list has, sorted.
func lacking(all, others []auth.ACL) []auth.ACL {
	has := make(map[auth.ACL]bool, len(others))
	for _, a := range others {
		has[a] = true
	}
	rest := slices.DeleteFunc(slices.Clone(all), func(a auth.ACL) bool { return has[a] })
	slices.SortFunc(rest, func(a, b auth.ACL) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	return rest
}

var resourcePrefixes = map[auth.ResourceType]string{auth.Topic: "topic:", auth.Group: "group:", auth.TransactionalID: "transactional-id:"}

func (c *comparison) addACL(a auth.ACL, there, here string) {
	prefix, named := resourcePrefixes[a.Type]
	resource := prefix + a.Name
	if a.Type == auth.Cluster {
		resource, named = "cluster", true
	} else if a.Pattern == auth.Prefixed {
		resource += "*"
	}
	right := strings.ToLower(a.Operation.String()) + "=" + resource
	d := wire.Difference{Name: a.Principal + " " + right, There: there, Here: here, Effect: wire.Differs}
	if a.Type == auth.Topic && a.Pattern == auth.Literal && a.Name != "*" {
		d.Topic = a.Name
	}
	if a.Host != "*" {
		d.Name += " from " + a.Host
	}
	verb, tool, flags := there, "--add", []string{"--right", right}
	if there == None {
		verb, tool, flags = "revoke", "--remove", append(flags, "--deny")
	}
	d.Remedy = "use kafka-acls.sh " + tool
	user, isUser := strings.CutPrefix(a.Principal, "User:")
	isPlain := isUser && !strings.Contains(user, auth.GroupType+":") // the command could take such a name for a group
	if isPlain && named && a.Host == "*" && a.Operation != auth.AllOperations {
		d.Remedy = diagnose.CommandFor("user "+verb, user, flags...)
	}
	c.add(d)
}

var quotaFlags = [quota.Kinds]string{quota.Produce: "--produce", quota.Fetch: "--consume", quota.RequestTime: "--cpu",
	quota.Mutations: "--partitions", quota.Connections: "--connections"}

func (c *comparison) quotas() {
	entities := map[string]map[string]float64{}
	maps.Copy(entities, c.here.Quotas)
	maps.Copy(entities, c.there.Quotas)
	for _, entity := range sorted(entities) {
		var words []string
		for _, part := range quota.ParseEntity(entity) {
			words = append(words, part.Type+"="+*cmp.Or(part.Name, new("*")))
		}
		for kind := range quota.Kinds {
			there, here := quotaText(c.there.Quotas[entity], kind), quotaText(c.here.Quotas[entity], kind)
			if there != here {
				c.add(wire.Difference{Name: strings.Join(words, " ") + " " + kind.String(), There: there, Here: here, Effect: wire.Differs,
					Remedy: command(slices.Concat([]string{"quota", "set"}, words, []string{quotaFlags[kind], there})...)})
			}
		}
	}
}

func quotaText(limits map[string]float64, kind quota.Kind) string {
	if value, ok := limits[kind.String()]; ok {
		return strconv.FormatFloat(value, 'f', -1, 64)
	}
	return None
}
