package auth

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
)

// Config holds the broker settings that affect authorization. The comments name the corresponding config keys.
type Config struct {
	SuperUsers   []Principal // super.users
	AllowIfNoACL bool        // allow.everyone.if.no.acl.found
	// AuditTopic is the topic that holds the audit log (audit.topic), or empty. Only nodes may write to it. Super users
	// may read it. Other clients may read it only with an ACL that names the topic exactly.
	AuditTopic string
	// IsSinkGroup reports whether a group is that of a sink connector that the nodes run. If it is nil, none is.
	IsSinkGroup func(group string) bool
	// OwnsNothing turns off OwnedState, for decisions about Apache Kafka.
	OwnsNothing bool
	// ReadersJoinAnyGroup is set while members of ReaderRole from before 0.10 have no ACLs for their groups.
	ReadersJoinAnyGroup bool
}

// Client is a client that has authenticated, or Anonymous.
type Client struct {
	Principal Principal
	Address   netip.Addr
	Groups    Groups
}

// Authorizer decides which operations clients may perform. It is safe for concurrent use.
//
// Nodes and super users may do everything, except that only nodes may write to the audit topic. ACLs cannot grant
// ClusterAction: only nodes need this operation, so the authorizer ignores ACLs for it. For other clients, wildcards do not
// cover what is in OwnedState.
//
// An ACL applies to a request if it covers the resource and the client's address, and names the client's principal, one
// of its groups, or a role of either. If any applicable ACL denies the operation, the request is denied. Otherwise, the
// request is allowed only if at least one applicable ACL allows the operation. To find the applicable ACLs quickly, the
// authorizer indexes them by principal and then by resource name. The cost of a change does not depend on the number of
// ACLs, so changes block requests only briefly.
type Authorizer struct {
	config  Config
	version atomic.Int64 // see Version

	mu     sync.RWMutex // guards the fields below
	rules  map[subject]*rules
	roles  map[Principal][]Principal // by member
	groups groupRules
}

// Change is an ACL or a role membership that was added or removed.
type Change struct {
	ACL        ACL
	Membership Membership // zero for an ACL change
	Removed    bool
}

// subject is a key in the ACL index. It selects the ACLs for one resource type and one principal. If the all field is
// set, it selects the ACLs for that resource type regardless of principal. Such entries exist only if AllowIfNoACL is
// set: they show whether any ACL covers a resource.
type subject struct {
	resource  ResourceType
	principal Principal
	all       bool
}

// rules are the ACLs of a subject.
type rules struct {
	literal  map[string][]countedGrant
	prefixed map[string][]countedGrant
	lengths  []prefixLength // the lengths of the names in prefixed, in any order
}

// prefixLength counts the prefixes of a given length.
type prefixLength struct{ length, count int }

// grant holds the operations that ACLs allow or deny to the clients in an IP address range.
type grant struct {
	network     netip.Prefix // zero for all addresses
	allow, deny operationSet
}

// countedGrant is a grant together with the number of ACLs that produce it.
type countedGrant struct {
	grant
	count int
}

// operationSet is a bit set in which each operation is represented by 1<<operation.
type operationSet uint32

const allOperations = ^operationSet(0)

// everyone is the wildcard principal, which matches all clients.
var everyone = Principal{"User", "*"}

// NewAuthorizer returns an authorizer for the given ACLs, which may be in any order. It ignores invalid ACLs.
func NewAuthorizer(config Config, acls []ACL) *Authorizer {
	a := &Authorizer{config: config, rules: map[subject]*rules{}, roles: map[Principal][]Principal{},
		groups: groupRules{named: map[string]int{}, roles: map[Principal]int{}}}
	for _, acls := range BuiltInRoles { // any order
		for i := range acls {
			a.addRules(&acls[i], false)
		}
	}
	for i := range acls {
		a.change(&Change{ACL: acls[i]})
	}
	return a
}

// Version returns the version passed to the last call to Apply, or 0.
func (a *Authorizer) Version() int64 { return a.version.Load() }

// Apply changes the ACLs. An ACL must not be added twice, and only an existing one may be removed. The version can be
// any number that differs from the previous version. Once Version has returned the new version, all subsequent
// decisions use the new ACLs.
func (a *Authorizer) Apply(changes []Change, version int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range changes {
		a.change(&changes[i])
	}
	a.version.Store(version)
}

func (a *Authorizer) change(c *Change) {
	if c.Membership.Role != "" {
		a.changeMember(c.Membership, c.Removed)
		return
	}
	if c.ACL.Validate() != nil {
		return
	}
	if !c.ACL.NeverMatches() {
		a.addRules(&c.ACL, c.Removed)
	}
	if a.config.AllowIfNoACL {
		a.changeRules(subject{resource: c.ACL.Type, all: true}, indexed(&c.ACL), grant{allow: allOperations}, c.Removed)
	}
}

// addRules adds or removes the rules for an ACL's principal.
func (a *Authorizer) addRules(acl *ACL, remove bool) {
	principal, _ := ParsePrincipal(acl.Principal)
	if acl.NamesGroup() {
		a.changeGroupACL(principal.Name, acl, remove)
	}
	a.changeRules(subject{resource: acl.Type, principal: principal}, indexed(acl), newGrant(*acl), remove)
}

// indexed returns a copy of an ACL with the pattern type and the name that the index uses for it.
func indexed(original *ACL) *ACL {
	acl := *original
	if acl.Pattern == Literal && acl.Name == "*" {
		acl.Pattern, acl.Name = Prefixed, "" // all names start with the empty prefix
	}
	return &acl
}

func newGrant(acl ACL) grant {
	operations := operationSet(1) << acl.Operation
	if acl.Operation == AllOperations {
		operations = allOperations
	}
	network, _ := parseHost(acl.Host)
	if acl.Permission == Deny {
		return grant{network: network, deny: operations}
	}
	return grant{network: network, allow: operations}
}

// changeRules adds or removes a grant for an ACL's pattern.
func (a *Authorizer) changeRules(s subject, acl *ACL, g grant, remove bool) {
	r := a.rules[s]
	if r == nil {
		r = &rules{literal: map[string][]countedGrant{}, prefixed: map[string][]countedGrant{}}
		a.rules[s] = r
	}
	names := r.literal
	if acl.Pattern == Prefixed {
		names = r.prefixed
	}
	before := len(names[acl.Name])
	if grants := changeGrants(names[acl.Name], g, remove); len(grants) > 0 {
		names[acl.Name] = grants
	} else {
		delete(names, acl.Name)
	}
	if after := len(names[acl.Name]); acl.Pattern == Prefixed && (before == 0) != (after == 0) {
		r.changeLength(len(acl.Name), after == 0)
	}
	if len(r.literal)+len(r.prefixed) == 0 {
		delete(a.rules, s)
	}
}

// changeGrants adds a grant to a list or removes it. Most lists are short, because most ACLs apply to all addresses.
func changeGrants(grants []countedGrant, g grant, remove bool) []countedGrant {
	at := slices.IndexFunc(grants, func(one countedGrant) bool { return one.grant == g })
	switch {
	case at < 0 && remove:
	case at < 0:
		grants = append(grants, countedGrant{g, 1})
	case !remove:
		grants[at].count++
	case grants[at].count > 1:
		grants[at].count--
	default:
		grants = slices.Delete(grants, at, at+1)
	}
	return grants
}

func (r *rules) changeLength(length int, remove bool) {
	at := slices.IndexFunc(r.lengths, func(l prefixLength) bool { return l.length == length })
	switch {
	case at < 0:
		r.lengths = append(r.lengths, prefixLength{length, 1})
	case !remove:
		r.lengths[at].count++
	case r.lengths[at].count > 1:
		r.lengths[at].count--
	default:
		r.lengths = slices.Delete(r.lengths, at, at+1)
	}
}

// Authorize reports whether a client may perform an operation on a resource. It does not allocate.
func (a *Authorizer) Authorize(c Client, o Operation, resource ResourceType, name string) bool {
	return a.allowed(c, resource, name)&(1<<o) != 0
}

// operationsOf maps each resource type to the operations that apply to it.
var operationsOf = map[ResourceType]operationSet{
	Topic:           1<<Read | 1<<Write | 1<<Create | 1<<Delete | 1<<Alter | 1<<Describe | 1<<DescribeConfigs | 1<<AlterConfigs,
	Group:           1<<Read | 1<<Delete | 1<<Describe | 1<<DescribeConfigs | 1<<AlterConfigs,
	Cluster:         1<<Create | 1<<Alter | 1<<Describe | 1<<ClusterAction | 1<<DescribeConfigs | 1<<AlterConfigs | 1<<IdempotentWrite,
	TransactionalID: 1<<Write | 1<<Describe | 1<<TwoPhaseCommit,
	DelegationToken: 1 << Describe,
	User:            1<<CreateTokens | 1<<DescribeTokens,
}

// AllOperationsOn returns all operations on a resource type, in the format of AuthorizedOperations.
func AllOperationsOn(resource ResourceType) int32 { return int32(operationsOf[resource]) }

// AuthorizedOperations returns the operations that a client may perform on a resource, as the bit field used in Kafka
// responses: each operation is represented by 1<<operation.
func (a *Authorizer) AuthorizedOperations(c Client, resource ResourceType, name string) int32 {
	return int32(a.allowed(c, resource, name) & operationsOf[resource])
}

// mayDoAll reports whether a principal is a node or a super user.
func (a *Authorizer) mayDoAll(p Principal) bool {
	return p.Type == NodeType || slices.Contains(a.config.SuperUsers, p)
}

func (a *Authorizer) allowed(c Client, resource ResourceType, name string) operationSet {
	if c.Principal.Type == NodeType {
		return allOperations
	}
	row, stem := a.config.owner(resource, name)
	if a.mayDoAll(c.Principal) {
		// Nodes without certificates are Anonymous.
		if row != nil && row.isSealed && c.Principal != Anonymous {
			return operationsOf[resource] &^ (1 << Write)
		}
		return allOperations
	}
	a.mu.RLock()
	defer a.mu.RUnlock()
	allow, deny := a.usual(c, resource, name)
	if row != nil {
		allow = a.allowedOnOwned(c, row, stem, name, allow)
	}
	return allow &^ deny &^ (1 << ClusterAction)
}

// usual returns what is allowed and denied to a client on a resource, unless that is in OwnedState. The caller holds a.mu.
func (a *Authorizer) usual(c Client, resource ResourceType, name string) (allow, deny operationSet) {
	allow, deny = a.find(c, resource, Literal, name)
	isOpen := false
	if a.config.AllowIfNoACL {
		covered, _ := a.rules[subject{resource: resource, all: true}].find(Literal, name, c.Address)
		isOpen = covered == 0
	}
	if isOpen && allow|deny == 0 {
		return allOperations, 0
	}
	// Read on every group would let a reader take the records of other programs, and move their offsets.
	isForReaders := resource == Group && (isOpen || a.config.ReadersJoinAnyGroup || IsNamedAfter(name, c.Principal))
	if isForReaders && a.hasRole(c, ReaderRole) {
		allow |= 1 << Read
	}
	return withImplied(allow), deny
}

// withImplied adds the operations that are allowed together with others.
func withImplied(allow operationSet) operationSet {
	if allow&(1<<Read|1<<Write|1<<Delete|1<<Alter) != 0 {
		allow |= 1 << Describe
	}
	if allow&(1<<AlterConfigs) != 0 {
		allow |= 1 << DescribeConfigs
	}
	return allow
}

// AuthorizeAny reports whether a client may perform an operation on at least one resource of the given type, whether or
// not that resource exists. For example, a client that may write to at least one topic may use an idempotent producer.
func (a *Authorizer) AuthorizeAny(c Client, o Operation, resource ResourceType) bool {
	if a.mayDoAll(c.Principal) {
		return true
	}
	a.mu.RLock()
	defer a.mu.RUnlock()
	if a.config.AllowIfNoACL {
		if covered, _ := a.rules[subject{resource: resource, all: true}].find(Prefixed, "", c.Address); covered == 0 {
			return true // there are names that no ACL covers
		}
	}
	permits := func(pattern PatternType, name string) bool {
		allow, deny := a.find(c, resource, pattern, name)
		return allow&^deny&(1<<o) != 0
	}
	permitsAny := func(principal Principal) bool {
		r := a.rules[subject{resource: resource, principal: principal}]
		if r == nil {
			return false
		}
		for name := range r.literal { // any order
			if permits(Literal, name) {
				return true
			}
		}
		for name := range r.prefixed { // any order
			if permits(Prefixed, name) {
				return true
			}
		}
		return false
	}
	return a.anyPrincipal(c, permitsAny)
}

// find returns the operations that ACLs allow, and those that they deny, for a client on all resources that a pattern
// covers. It ignores ACLs that apply to only some of these resources.
func (a *Authorizer) find(c Client, resource ResourceType, pattern PatternType, name string) (allow, deny operationSet) {
	address := c.Address.Unmap().WithZone("")
	allow, deny = a.rules[subject{resource: resource, principal: everyone}].find(pattern, name, address)
	add := func(member Principal) bool {
		x, y := a.findFor(member, resource, pattern, name, address)
		allow, deny = allow|x, deny|y
		return true
	}
	add(c.Principal)
	a.eachNamedGroup(c.Groups, add)
	if c.Groups == UnknownGroups {
		deny |= a.deniedToAnyGroup(resource, pattern, name, address)
	}
	return allow, deny
}

// findFor is like find, but looks only at the ACLs of one user or group, and at those of its roles.
func (a *Authorizer) findFor(member Principal, resource ResourceType, pattern PatternType, name string, address netip.Addr) (
	allow, deny operationSet,
) {
	allow, deny = a.rules[subject{resource: resource, principal: member}].find(pattern, name, address)
	for _, role := range a.roles[member] {
		if pattern == Literal && a.config.isBeyondRole(role, resource, name) {
			continue
		}
		x, y := a.rules[subject{resource: resource, principal: role}].find(pattern, name, address)
		allow, deny = allow|x, deny|y
	}
	return allow, deny
}

func (r *rules) find(pattern PatternType, name string, address netip.Addr) (allow, deny operationSet) {
	if r == nil {
		return 0, 0
	}
	if pattern == Literal {
		allow, deny = operationsFor(address, r.literal[name])
	}
	for _, l := range r.lengths {
		if l.length <= len(name) {
			x, y := operationsFor(address, r.prefixed[name[:l.length]])
			allow, deny = allow|x, deny|y
		}
	}
	return allow, deny
}

func operationsFor(address netip.Addr, grants []countedGrant) (allow, deny operationSet) {
	for i := range grants {
		if g := &grants[i]; !g.network.IsValid() || g.network.Contains(address) {
			allow, deny = allow|g.allow, deny|g.deny
		}
	}
	return allow, deny
}
