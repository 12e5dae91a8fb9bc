package link

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// sourceACLs returns all ACLs of the source, unless the link copies none.
func sourceACLs(t *task, s Source, spec wire.LinkSpec) (all []auth.ACL, err error) {
	if spec.NoACLs {
		return nil, nil
	}
	r, err := call[*kmsg.DescribeACLsResponse](t, s.Call, kafka.NoNode, &kmsg.DescribeACLsRequest{Version: 2, ResourceType: kmsg.ACLResourceTypeAny,
		ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny})
	if err != nil || r.ErrorCode == kafka.SecurityDisabled.Code() {
		return nil, err
	}
	if err := refusal(r.ErrorCode, "Describe for the cluster"); err != nil {
		return nil, fmt.Errorf("cannot read the ACLs, which a link with --no-acls does not need: %w", err)
	}
	for _, resource := range r.Resources {
		for _, a := range resource.ACLs {
			all = append(all, auth.ACL{Type: auth.ResourceType(resource.ResourceType), Pattern: auth.PatternType(resource.ResourcePatternType), Name: resource.ResourceName,
				Principal: a.Principal, Host: a.Host, Operation: auth.Operation(a.Operation), Permission: auth.Permission(a.PermissionType)})
		}
	}
	return all, nil
}

// denialsOfMembers returns, for each denial of a role, the same denial for each of the role's members. A link copies no members, so
// here a member's own allows would open what the source denies.
func denialsOfMembers(t *task, s Source, all []auth.ACL) (denials []auth.ACL, err error) {
	ofRoles := map[string][]auth.ACL{}
	for _, a := range all {
		if role, isRole := strings.CutPrefix(a.Principal, auth.RoleType+":"); isRole && a.Permission == auth.Deny {
			ofRoles[role] = append(ofRoles[role], a)
		}
	}
	if len(ofRoles) == 0 {
		return nil, nil
	}
	request := &kmsg.DescribeConfigsRequest{Version: 4}
	for _, role := range slices.Sorted(maps.Keys(ofRoles)) {
		resource := kmsg.DescribeConfigsRequestResource{ResourceType: kafka.RoleResource, ResourceName: role}
		request.Resources = append(request.Resources, resource)
	}
	response, err := call[*kmsg.DescribeConfigsResponse](t, s.Call, kafka.NoNode, request)
	if err != nil {
		return nil, fmt.Errorf("cannot read the members of roles: %w", err)
	}
	for _, role := range response.Resources {
		if role.ErrorCode == kafka.InvalidRequest.Code() { // only Gregor knows this type of resource
			continue
		}
		if err := refusal(role.ErrorCode, "Describe for the cluster"); err != nil {
			return nil, fmt.Errorf("cannot read the members of the role %s: %w", role.ResourceName, err)
		}
		for _, member := range role.Configs {
			if member.Name == kafka.RoleExists {
				continue
			}
			for _, a := range ofRoles[role.ResourceName] {
				a.Principal = member.Name
				denials = append(denials, a)
			}
		}
	}
	return denials, nil
}

// markOf returns the name of the resource that shows that a link has added an ACL.
func markOf(link string, a auth.ACL) string {
	text, _ := json.Marshal([]any{int(a.Type), int(a.Pattern), a.Name, a.Principal, a.Host, int(a.Operation), int(a.Permission)})
	return link + "/" + string(text)
}

// aclOf is the inverse of markOf.
func aclOf(link, mark string) (a auth.ACL) {
	fields := []any{&a.Type, &a.Pattern, &a.Name, &a.Principal, &a.Host, &a.Operation, &a.Permission}
	_ = json.Unmarshal([]byte(strings.TrimPrefix(mark, link+"/")), &fields) // the link has written it
	return a
}

func marksOf(image *metadata.Image, link string) (marks []string) {
	image.ConfiguredResources(metadata.LinkedACLResource, func(name string, _ *metadata.Configs) bool {
		if strings.HasPrefix(name, link+"/") {
			marks = append(marks, name)
		}
		return true
	})
	return marks
}

// syncAccess copies the ACLs, and finds the users who cannot log in here.
func (r *round) syncAccess(t *task) error {
	if r.link.State != wire.Copying {
		return nil
	}
	all, err := sourceACLs(t, r.source, r.link.LinkSpec)
	if err != nil {
		return err
	}
	denials, err := denialsOfMembers(t, r.source, all)
	if err != nil {
		return err
	}
	all = append(all, denials...)
	stale, missing := map[string]*auth.ACL{}, []auth.ACL(nil)
	for _, mark := range marksOf(r.Image(), r.name) {
		stale[mark] = nil
	}
	acls := r.wantedACLs(all)
	open := r.openTopics()
	for _, a := range acls {
		mark := markOf(r.name, a)
		frozen := open.coveredBy(a) || len(open) > 0 && a.Type != auth.Topic && a.Permission == auth.Deny
		if _, added := stale[mark]; !added && !r.Image().HasACL(&a) && !frozen {
			missing = append(missing, a)
		}
		delete(stale, mark)
	}
	r.keepForGroups(t, all, stale)
	r.keepForOpenTopics(open, stale)
	r.facts.acls = slices.DeleteFunc(slices.Clone(acls), open.namedBy)
	r.facts.aclsKnown = true
	slices.SortStableFunc(missing, func(a, b auth.ACL) int { return cmp.Compare(a.Permission, b.Permission) }) // denials first
	var refused []string
	err = editAll(t, missing, func(e *controller.Editor, a auth.ACL) error {
		if err := e.CreateACL(a); err != nil {
			refused = append(refused, fmt.Sprintf("%s on %s (%v)", a.Principal, a.Name, err))
		} else {
			e.Add(metadata.Document(metadata.LinkedACLResource, markOf(r.name, a), true))
		}
		return nil
	})
	r.note("These ACLs cannot be copied", refused)
	if r.found.ACLs = len(acls) - len(refused); len(acls) > 0 && r.Configs().String("authorizer.class.name") == "" {
		r.found.Notes = append(r.found.Notes, "This cluster does not enforce the copied ACLs until it is made secure.")
	}
	r.findUsers(t, acls)
	if err != nil {
		return err // a stale denial must stay until the one that replaces it is there
	}
	return cmp.Or(removeACLs(t, r.name, stale), r.checkSight(t))
}

// sortedNames are the names of topics or of groups.
type sortedNames []string

func (n sortedNames) has(name string) bool {
	_, found := slices.BinarySearch(n, name)
	return found
}

func (n sortedNames) withPrefix(prefix string) sortedNames {
	first, _ := slices.BinarySearch(n, prefix)
	count := sort.Search(len(n)-first, func(i int) bool { return !strings.HasPrefix(n[first+i], prefix) })
	return n[first : first+count]
}

func (r *round) openTopics() (names sortedNames) {
	for _, topic := range inState(r.topics(), wire.Promoted, wire.FailingOver, wire.FailedOver) {
		names = append(names, topic.Name)
	}
	return names
}

// namedBy reports whether an ACL is about just one of the topics.
func (n sortedNames) namedBy(a auth.ACL) bool {
	return n.has(a.Name) && a.Type == auth.Topic && a.Pattern == auth.Literal
}

// coveredBy reports whether an ACL applies to any of the topics.
func (n sortedNames) coveredBy(a auth.ACL) bool {
	i, _ := slices.BinarySearch(n, a.Name)
	prefixed := a.Pattern == auth.Prefixed && i < len(n) && strings.HasPrefix(n[i], a.Name)
	return n.namedBy(a) || a.Type == auth.Topic && (prefixed || a.Name == "*" && len(n) > 0)
}

// keepForOpenTopics keeps the ACLs that the source has dropped, if the clients of an open topic may depend on them.
func (r *round) keepForOpenTopics(open sortedNames, stale map[string]*auth.ACL) {
	var kept []string
	r.Image().ACLs(func(a *auth.ACL) bool {
		if len(open) == 0 || len(stale) == 0 {
			return false
		}
		mark := markOf(r.name, *a)
		if _, dropped := stale[mark]; dropped && (open.coveredBy(*a) || a.Type != auth.Topic) {
			delete(stale, mark)
			if !open.namedBy(*a) {
				kept = append(kept, a.Principal+" on "+a.Name)
			}
		}
		return true
	})
	r.note("These ACLs are gone from the source, or cover more than the link copies. They stay here, because the clients of open topics "+
		"may need them", kept)
}

func removeACLs(t *task, link string, stale map[string]*auth.ACL) error {
	t.Image().ACLs(func(a *auth.ACL) bool {
		if _, ok := stale[markOf(link, *a)]; ok {
			stale[markOf(link, *a)] = new(*a)
		}
		return len(stale) > 0
	})
	return editAll(t, slices.Sorted(maps.Keys(stale)), func(e *controller.Editor, mark string) error {
		if e.Add(metadata.Document(metadata.LinkedACLResource, mark, nil)); stale[mark] != nil {
			e.Add(&metadata.ACLRecord{ACL: *stale[mark], Removed: true})
		}
		return nil
	})
}

// findUsers notes the users who have no password here. No cluster reveals passwords (KIP-554).
func (r *round) findUsers(t *task, acls []auth.ACL) {
	users, err := r.scramUsers(t)
	ignored := r.wish != nil && r.wish.IgnoreUsers
	if err != nil && !ignored {
		r.block("source", "", fmt.Errorf("cannot list the source's users, which --ignore-users does not need: %w", err))
	}
	if strings.Contains(r.link.Settings["sasl.jaas.config"], config.KerberosModule) && r.Configs().IsSet(config.KerberosService) {
		acls = nil // their users have tickets for both clusters
	}
	for _, a := range acls {
		if name, ok := strings.CutPrefix(a.Principal, "User:"); ok && a.Permission == auth.Allow && name != "*" && name != "ANONYMOUS" && !strings.Contains(name, "=") {
			users = append(users, name)
		}
	}
	users = slices.DeleteFunc(users, func(name string) bool { return name == r.source.User() || r.Image().Credentials(name) != nil })
	if len(users) > 0 {
		r.block("users", "", fmt.Errorf("these users need a password here (gregor user create), unless they log in otherwise (--ignore-users): %s", list(users)))
	}
}

// scramUsers returns the users who have a password on the source. Not every source has this API, or lets the link use it. That
// is no error, because the ACLs then name the users.
func (r *round) scramUsers(t *task) (users []string, err error) {
	request := new(kmsg.DescribeUserSCRAMCredentialsRequest)
	response, err := call[*kmsg.DescribeUserSCRAMCredentialsResponse](t, r.source.Call, kafka.NoNode, request)
	if err == nil {
		err = refusal(response.ErrorCode, "Describe for the cluster")
	}
	if errors.Is(err, kafka.UnsupportedVersion) || errors.Is(err, kafka.ClusterAuthorizationFailed) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, result := range response.Results {
		users = append(users, result.User)
	}
	return users, nil
}

// checkSight says if the source may have topics that it does not show to the link.
func (r *round) checkSight(t *task) error {
	const absent = "gregor-link-permission-check"
	if r.sight == nil && len(r.link.Topics) == 0 {
		l, err := describe(t, r.source, false, absent)
		if err != nil {
			return err
		}
		r.sight = new(l.topics[absent] == nil || l.topics[absent].ErrorCode != kafka.TopicAuthorizationFailed.Code())
	}
	if r.sight != nil && !*r.sight {
		r.found.Notes = append(r.found.Notes, "The link's user may not describe every topic, so compare the topics here with the source's.")
	}
	return nil
}
