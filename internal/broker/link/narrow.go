package link

// A link with filters often joins a cluster that has topics and groups of its own. An allow for "*" means "all of the source", and
// copied as it is, it would open those too. So the link narrows each allow to what it copies.
//
// A filter such as "payments.*" selects every name with a prefix, also those that clients create after a failover. Such a prefix stays
// a prefix. Any other filter cannot be written as an ACL, so each copied topic or group gets an ACL of its own.
//
// An ACL that names Gregor's own state opens it, while a wildcard does not. Narrowing must not turn the one into the other.

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// scope is what a link copies of one type of resource.
type scope struct {
	filter
	copied   sortedNames
	prefixes []string    // the filter includes all names that have one of these
	excluded []string    // each name that the filter excludes has one of these prefixes
	local    sortedNames // this cluster's own topics
	// unrelated has the source's groups that read only topics which the link does not copy.
	unrelated map[string]bool
	owners    auth.Config // knows which names hold Gregor's own state
}

func selectsAll(include, exclude []string) bool {
	return len(exclude) == 0 && (len(include) == 0 || slices.Contains(include, ".*"))
}

func (r *round) newScope(include, exclude []string) *scope {
	s := new(scope)
	s.owners.AuditTopic = r.Configs().String("audit.topic")
	s.owners.IsSinkGroup = func(group string) bool { // no source says which groups are those of its sinks
		return copiesConnectors(r.link.LinkSpec) || r.Image().IsSinkGroup(group)
	}
	s.filter, _ = newFilter(include, exclude) // it was checked when the link was created
	for _, expression := range include {
		start, isOpenEnded := strings.CutSuffix(expression, ".*")
		if prefix, isLiteral := literalPrefix(start); isOpenEnded && isLiteral {
			s.prefixes = append(s.prefixes, prefix)
		}
	}
	for _, expression := range exclude {
		prefix, _ := literalPrefix(expression)
		s.excluded = append(s.excluded, prefix)
	}
	return s
}

func literalPrefix(expression string) (prefix string, isComplete bool) {
	compiled, err := regexp.Compile(expression)
	if err != nil {
		return "", false
	}
	return compiled.LiteralPrefix()
}

// topicScope returns nil if the link selects all topics.
func (r *round) topicScope() *scope {
	if selectsAll(r.link.Topics, r.link.ExcludeTopics) {
		return nil
	}
	s := r.newScope(r.link.Topics, r.link.ExcludeTopics)
	if len(r.link.Topics) == 0 {
		s.prefixes = []string{""}
	}
	for _, topic := range r.topics() {
		s.copied = append(s.copied, topic.Name)
	}
	r.Image().Topics(func(topic *metadata.Topic) bool {
		if !s.copied.has(topic.Name) {
			s.local = append(s.local, topic.Name)
		}
		return true
	})
	return s
}

// groupScope returns nil if the link selects all topics and all groups.
func (r *round) groupScope() *scope {
	hasAllTopics := selectsAll(r.link.Topics, r.link.ExcludeTopics)
	if hasAllTopics && selectsAll(r.link.Groups, r.link.ExcludeGroups) {
		return nil
	}
	s := r.newScope(r.link.Groups, r.link.ExcludeGroups)
	if hasAllTopics && len(r.link.Groups) == 0 {
		s.prefixes = []string{""}
	}
	s.unrelated = map[string]bool{}
	isLinked := func(tp kafka.TopicPartition) bool {
		topic, linked := r.Image().LinkedTopic(tp.Topic)
		return linked && topic.Link == r.name
	}
	for _, name := range slices.Sorted(maps.Keys(r.groups)) {
		partitions := r.groups[name].theirs.partitions()
		if slices.ContainsFunc(partitions, isLinked) {
			s.copied = append(s.copied, name)
		} else if len(partitions) > 0 {
			s.unrelated[name] = true
		}
	}
	return s
}

// prefixOf returns what the names begin with that an ACL covers. isWide is false if the ACL covers only one name.
func prefixOf(a auth.ACL) (prefix string, isWide bool) {
	if a.Pattern == auth.Literal && a.Name == "*" {
		return "", true
	}
	return a.Name, a.Pattern == auth.Prefixed
}

func withPattern(a auth.ACL, pattern auth.PatternType, name string) auth.ACL {
	a.Pattern, a.Name = pattern, name
	return a
}

// overlap returns the prefix of the names that have both prefixes.
func overlap(a, b string) (prefix string, exists bool) {
	if len(a) < len(b) {
		a, b = b, a
	}
	return a, strings.HasPrefix(a, b)
}

// hasAll reports whether every name with a prefix belongs to the link, given that the filter includes them.
func (s *scope) hasAll(prefix string) bool {
	mayExclude := func(excluded string) bool {
		_, exists := overlap(prefix, excluded)
		return exists
	}
	return !slices.ContainsFunc(s.excluded, mayExclude) && len(s.local.withPrefix(prefix)) == 0
}

// narrow returns the allows that cover what both the given one and the scope cover.
func (s *scope) narrow(a auth.ACL) (narrowed []auth.ACL) {
	wide, isWide := prefixOf(a)
	if !isWide {
		if s.copied.has(a.Name) || s.has(a.Name) && !s.local.has(a.Name) && !s.unrelated[a.Name] {
			return []auth.ACL{a}
		}
		return nil
	}
	var kept []string
	for _, included := range s.prefixes {
		prefix, exists := overlap(wide, included)
		if !exists || !s.hasAll(prefix) {
			continue
		}
		if prefix == wide {
			return []auth.ACL{a}
		}
		if s.mayNameState(a.Type, prefix) {
			continue
		}
		kept = append(kept, prefix)
		narrowed = append(narrowed, withPattern(a, auth.Prefixed, prefix))
	}
	for _, name := range s.copied.withPrefix(wide) {
		isCovered := slices.ContainsFunc(kept, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
		if !isCovered && name != "*" { // a group can have that name
			narrowed = append(narrowed, s.narrowTo(a, name)...)
		}
	}
	return narrowed
}

// mayNameState reports whether an ACL for a prefix could open some of Gregor's own state.
func (s *scope) mayNameState(resource auth.ResourceType, prefix string) bool {
	isState := func(name string) bool { return s.owners.Owner(resource, name) != nil }
	hasPrefix := func(row *auth.Owned) bool { return row.Type == resource && strings.HasPrefix(row.Name, prefix) }
	return isState(prefix) || slices.ContainsFunc(s.copied.withPrefix(prefix), isState) || slices.ContainsFunc(auth.OwnedState, hasPrefix)
}

// narrowTo returns the ACLs that allow on one resource what a wide one allows there.
func (s *scope) narrowTo(wide auth.ACL, name string) (narrowed []auth.ACL) {
	a := withPattern(wide, auth.Literal, name)
	if s.owners.Owner(a.Type, name) == nil {
		return []auth.ACL{a}
	}
	wide.Principal, wide.Host = auth.Anonymous.String(), "*"
	allowed := auth.NewAuthorizer(s.owners, []auth.ACL{wide}).AuthorizedOperations(auth.Client{Principal: auth.Anonymous}, a.Type, name)
	for a.Operation = auth.Read; a.Operation <= auth.TwoPhaseCommit; a.Operation++ {
		isGiven := wide.Operation == a.Operation || wide.Operation == auth.AllOperations
		if isGiven && allowed&(1<<a.Operation) != 0 {
			narrowed = append(narrowed, a)
		}
	}
	return narrowed
}

// wantedACLs returns the ACLs that this cluster should have for those of the source. It leaves out the allows of the source's brokers.
func (r *round) wantedACLs(all []auth.ACL) (wanted []auth.ACL) {
	scopes := map[auth.ResourceType]*scope{auth.Topic: r.topicScope(), auth.Group: r.groupScope()}
	var narrowed []string
	for _, a := range all {
		s := scopes[a.Type]
		switch {
		case a.Permission == auth.Deny: // it may limit an allow that is copied
			wanted = append(wanted, a)
		case a.Type == auth.Cluster && (a.Operation == auth.ClusterAction || len(r.link.Topics) > 0):
		case s == nil || r.wasRevokedHere(a):
			wanted = append(wanted, a)
		default:
			parts := s.narrow(a)
			wanted = append(wanted, parts...)
			if len(parts) > 0 && parts[0] != a {
				narrowed = append(narrowed, a.Principal+" on "+a.Name)
			}
		}
	}
	r.note("Here, these ACLs cover only the topics and groups that the link copies", narrowed)
	return distinct(wanted)
}

func distinct(acls []auth.ACL) []auth.ACL {
	seen := map[auth.ACL]bool{}
	return slices.DeleteFunc(acls, func(a auth.ACL) bool {
		isRepeated := seen[a]
		seen[a] = true
		return isRepeated
	})
}

// wasRevokedHere reports whether an operator has removed an ACL that the link had copied. Its mark keeps it from being copied again.
func (r *round) wasRevokedHere(a auth.ACL) bool {
	return !r.Image().HasACL(&a) && r.Image().Configs(metadata.LinkedACLResource, markOf(r.name, a)).Len() > 0
}

// knowsGroups reports whether the pilot has read the offsets of all the source's groups, which decide the scope.
func (r *round) knowsGroups() bool {
	isUnread := func(g *seenGroup) bool { return g.readIn == 0 && !g.wasRefused }
	return r.groupsListed && !slices.ContainsFunc(slices.Collect(maps.Values(r.groups)), isUnread)
}

// keepForGroups keeps the allows that groups may still need, as long as the source has an allow that covers them. Until the
// pilot knows the groups, those are all. Afterwards, they are those of the groups that only this cluster still has: a group that
// has moved here loses its offsets on the source after a while.
func (r *round) keepForGroups(t *task, all []auth.ACL, stale map[string]*auth.ACL) {
	if len(stale) == 0 {
		return
	}
	knowsGroups, own := r.knowsGroups(), r.newGroupSync(false)
	for _, mark := range slices.Sorted(maps.Keys(stale)) {
		a := aclOf(r.name, mark)
		if a.Type != auth.Group || a.Permission != auth.Allow || !slices.ContainsFunc(all, func(b auth.ACL) bool { return includes(b, a) }) {
			continue
		}
		_, isWide := prefixOf(a)
		g := r.groups[a.Name]
		isGone := !isWide && (g == nil || len(g.theirs) == 0)
		if !knowsGroups || isGone && own.mayExist(t, a.Name) {
			delete(stale, mark)
		}
	}
}

// includes reports whether an ACL is the same as another, or is the same except for a wider pattern.
func includes(a, other auth.ACL) bool {
	prefix, isWide := prefixOf(a)
	return a == other || isWide && strings.HasPrefix(other.Name, prefix) && withPattern(a, other.Pattern, other.Name) == other
}

// mayExist reports whether this cluster has a group, or cannot tell.
func (s *groupSync) mayExist(t *task, group string) bool {
	node := s.Cluster.Leader(kafka.TopicPartition{Topic: kafka.GroupMetadataTopic, Partition: s.GroupPartition(group)})
	if _, asked := s.listed[node]; !asked {
		s.listed[node] = s.listOwn(t, node)
	}
	_, exists := s.used[group]
	return exists || s.listed[node] != nil
}
