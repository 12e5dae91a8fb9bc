package auth

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// oracle makes the same decisions as Authorizer, but scans all ACLs each time.
type oracle struct {
	config Config
	acls   []ACL
}

func (o oracle) authorize(c Client, operation Operation, resource ResourceType, name string) bool {
	if slices.Contains(o.config.SuperUsers, c.Principal) {
		return true
	}
	if operation == ClusterAction {
		return false
	}
	found, allowed := false, false
	for _, a := range o.acls {
		if a.Type != resource || !covers(a, Literal, name) {
			continue
		}
		found = true
		if !appliesTo(a, c) {
			continue
		}
		wanted := a.Operation == AllOperations || a.Operation == operation
		switch {
		case a.Permission == Deny && wanted:
			return false
		case a.Permission == Allow && (wanted || implies(a.Operation, operation)):
			allowed = true
		}
	}
	return allowed || !found && o.config.AllowIfNoACL
}

// authorizeAny looks for an ACL that allows the operation. It ignores such an ACL if another ACL denies the operation
// on all the resources that the first one covers.
func (o oracle) authorizeAny(c Client, operation Operation, resource ResourceType) bool {
	if slices.Contains(o.config.SuperUsers, c.Principal) {
		return true
	}
	applies := func(a ACL, p Permission) bool {
		return a.Type == resource && a.Permission == p && appliesTo(a, c) && (a.Operation == AllOperations || a.Operation == operation)
	}
	for _, a := range o.acls {
		if applies(a, Allow) && !slices.ContainsFunc(o.acls, func(d ACL) bool { return applies(d, Deny) && covers(d, a.Pattern, a.Name) }) {
			return true
		}
	}
	return o.config.AllowIfNoACL && !slices.ContainsFunc(o.acls, func(a ACL) bool { return a.Type == resource && a.Pattern == Literal && a.Name == "*" })
}

// covers reports whether an ACL applies to every resource that a pattern matches.
func covers(a ACL, pattern PatternType, name string) bool {
	if a.Pattern == Literal {
		return a.Name == "*" || pattern == Literal && a.Name == name
	}
	return strings.HasPrefix(name, a.Name)
}

func implies(allowed, wanted Operation) bool {
	return wanted == Describe && slices.Contains([]Operation{Read, Write, Delete, Alter}, allowed) || wanted == DescribeConfigs && allowed == AlterConfigs
}

func appliesTo(a ACL, c Client) bool {
	if a.Principal != "User:*" && a.Principal != c.Principal.String() {
		return false
	}
	ip := net.IP(c.Address.AsSlice())
	if _, network, err := net.ParseCIDR(a.Host); err == nil {
		return network.Contains(ip)
	}
	return a.Host == "*" || ip.Equal(net.ParseIP(a.Host))
}

// choose returns a random word from a space-separated list.
func choose(rng *rand.Rand, words string) string {
	all := strings.Fields(words)
	return all[rng.IntN(len(all))]
}

func randomACL(rng *rand.Rand) ACL {
	a := ACL{
		Type: Topic, Pattern: Literal, Name: choose(rng, "* a aa ab aba b"),
		Principal: choose(rng, "User:u User:u User:v User:* Role:u"), Host: choose(rng, "* * * 10.0.0.1 10.0.0.0/8 fd00::1 fd00::/16"),
		Operation: AllOperations + Operation(rng.IntN(14)), Permission: Allow,
	}
	if rng.IntN(2) == 0 {
		a.Pattern, a.Name = Prefixed, choose(rng, "a aa ab abb b")
	}
	if rng.IntN(3) == 0 {
		a.Permission = Deny
	}
	if rng.IntN(3) == 0 {
		a.Operation = Write
	}
	if rng.IntN(5) == 0 {
		a.Type = Group
	}
	return a
}

func TestAuthorizerMatchesOracle(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		o := oracle{config: Config{SuperUsers: []Principal{{"User", "root"}}, AllowIfNoACL: rng.IntN(2) == 0}}
		for range rng.IntN(12) {
			o.acls = append(o.acls, randomACL(rng))
		}
		a := NewAuthorizer(o.config, nil)
		changes := make([]Change, 0, 2*len(o.acls))
		for _, acl := range o.acls {
			changes = append(changes, Change{ACL: acl})
		}
		if rng.IntN(2) == 0 { // add other ACLs first, and then remove them
			for range rng.IntN(12) {
				other := randomACL(rng)
				changes = append([]Change{{ACL: other}}, append(changes, Change{ACL: other, Removed: true})...)
			}
		}
		a.Apply(changes, 1)
		for range 10 {
			c := Client{Principal: Principal{"User", choose(rng, "u u v w root")}, Address: netip.MustParseAddr(choose(rng, "10.0.0.1 ::ffff:10.0.0.2 11.0.0.1 fd00::1 fd00::2%eth0"))}
			name, bits := choose(rng, "a aa ab aba abbc b c"), int32(0)
			for operation := Read; operation <= TwoPhaseCommit; operation++ {
				want := o.authorize(c, operation, Topic, name)
				if got := a.Authorize(c, operation, Topic, name); got != want {
					t.Fatalf("%+v: %v of %s by %v: got %v, want %v", o, operation, name, c, got, want)
				}
				if want && operation <= AlterConfigs && operation != ClusterAction {
					bits |= 1 << operation
				}
			}
			if got := a.AuthorizedOperations(c, Topic, name); got != bits {
				t.Fatalf("%+v: operations on %s for %v: got %b, want %b", o, name, c, got, bits)
			}
			if got, want := a.AuthorizeAny(c, Write, Topic), o.authorizeAny(c, Write, Topic); got != want {
				t.Fatalf("%+v: write to any topic by %v: got %v, want %v", o, c, got, want)
			}
		}
	}
}

// These are the values that Kafka clients expect.
func TestAllAuthorizedOperations(t *testing.T) {
	c := Client{Principal: Principal{"User", "root"}}
	a := NewAuthorizer(Config{SuperUsers: []Principal{c.Principal}}, nil)
	for resource, want := range map[ResourceType]int32{Topic: 3576, Group: 3400, Cluster: 8096} {
		if got := a.AuthorizedOperations(c, resource, "x"); got != want {
			t.Errorf("%v: got %d, want %d", resource, got, want)
		}
	}
}

func TestHosts(t *testing.T) {
	for _, test := range []struct{ host, inside, outside string }{
		{"10.0.0.1", "10.0.0.1 ::ffff:10.0.0.1", "10.0.0.2 ::1"},
		{"::ffff:10.0.0.1", "10.0.0.1 ::ffff:10.0.0.1", "10.0.0.2"},
		{"10.1.2.3/8", "10.0.0.1 10.255.0.0", "11.0.0.1"},
		{"::ffff:10.0.0.0/104", "10.0.0.1", "11.0.0.1"},
		{"0.0.0.0/0", "10.0.0.1", "::1"},
		{"fd00:0:0::1", "fd00::1", "fd00::2"},
		{"fe80::/16", "fe80::1 fe80::1%eth0", "fd00::1"},
	} {
		a := NewAuthorizer(Config{}, []ACL{{Topic, Literal, "t", "User:*", test.host, Read, Allow}})
		for i, addresses := range []string{test.inside, test.outside} {
			for _, address := range strings.Fields(addresses) {
				if got := a.Authorize(Client{Principal: Anonymous, Address: netip.MustParseAddr(address)}, Read, Topic, "t"); got != (i == 0) {
					t.Errorf("%s, %s: got %v", test.host, address, got)
				}
			}
		}
	}
}

func TestInvalidACLsAreIgnored(t *testing.T) {
	c := Client{Principal: Principal{"User", "u"}}
	a := NewAuthorizer(Config{}, []ACL{{Topic, Literal, "t", "User:u", "localhost", Read, Allow}, {Topic, Literal, "t", "User:u", "*", 100, Allow}})
	if a.AuthorizedOperations(c, Topic, "t") != 0 {
		t.Error("an invalid ACL has an effect")
	}
}

// manyACLs returns four ACLs for each of 10,000 users, and the last of these users.
func manyACLs() (acls []ACL, last Client) {
	for i := range 10_000 {
		last = Client{Principal: Principal{"User", fmt.Sprintf("user%d", i)}, Address: netip.MustParseAddr("10.0.0.1")}
		user, name := last.Principal.String(), fmt.Sprintf("team%d.", i)
		acls = append(acls,
			ACL{Topic, Prefixed, name, user, "10.0.0.0/8", AllOperations, Allow}, ACL{Topic, Prefixed, name + "secret", user, "*", Read, Deny},
			ACL{Topic, Literal, "shared", user, "*", Write, Allow}, ACL{Topic, Literal, "*", user, "*", Describe, Allow})
	}
	return acls, last
}

func TestDecisionsDoNotAllocate(t *testing.T) {
	acls, c := manyACLs()
	a := NewAuthorizer(Config{AllowIfNoACL: true}, acls)
	for name, decide := range map[string]func() bool{
		"prefix":          func() bool { return a.Authorize(c, Write, Topic, "team9999.orders") },
		"literal":         func() bool { return a.Authorize(c, Write, Topic, "shared") },
		"denied":          func() bool { return !a.Authorize(c, Read, Topic, "team9999.secrets") },
		"without ACL":     func() bool { return a.Authorize(c, Read, Group, "readers") },
		"any topic":       func() bool { return a.AuthorizeAny(c, Write, Topic) },
		"every operation": func() bool { return a.AuthorizedOperations(c, Topic, "team9999.orders") == 3576 },
	} {
		if !decide() {
			t.Errorf("%s: wrong decision", name)
		}
		if n := testing.AllocsPerRun(100, func() { decide() }); n > 0 {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
}

func BenchmarkAuthorize(b *testing.B) {
	acls, c := manyACLs()
	a := NewAuthorizer(Config{}, acls)
	b.ReportAllocs()
	for b.Loop() {
		a.Authorize(c, Write, Topic, "team9999.orders")
	}
}

func BenchmarkApply(b *testing.B) {
	acls, _ := manyACLs()
	a := NewAuthorizer(Config{}, acls)
	for b.Loop() {
		a.Apply([]Change{{ACL: acls[0], Removed: true}, {ACL: acls[0]}}, 1)
	}
}

func BenchmarkNewAuthorizer(b *testing.B) {
	acls, _ := manyACLs()
	b.ReportAllocs()
	for b.Loop() {
		NewAuthorizer(Config{}, acls)
	}
}

func TestRolesAddPermissions(t *testing.T) {
	user := Client{Principal: Principal{"User", "u"}}
	a := NewAuthorizer(Config{AllowIfNoACL: true}, []ACL{
		{Topic, Literal, "t", "Role:r", "*", Write, Allow}, {Topic, Literal, "denied", "Role:r", "*", AllOperations, Deny}, {Topic, Literal, "*", "User:v", "*", Read, Allow}})
	check := func(role string, remove bool, want map[string]bool) {
		t.Helper()
		a.Apply([]Change{{Membership: Membership{role, user.Principal}, Removed: remove}}, 1)
		for what, allowed := range want {
			operation, topic, _ := strings.Cut(what, " ")
			if got := a.Authorize(user, map[string]Operation{"read": Read, "write": Write, "describe": Describe}[operation], Topic, topic); got != allowed {
				t.Errorf("role %s, removed %v: %s is %v", role, remove, what, got)
			}
		}
	}
	check("other", false, map[string]bool{"write t": false, "read t": false})
	check("r", false, map[string]bool{"write t": true, "read t": false, "write x": false})
	check(ReaderRole, false, map[string]bool{"read t": true, "read __consumer_offsets": false, "read denied": false})
	check("r", true, map[string]bool{"write t": false, "read denied": true})
	check(AdminRole, false, map[string]bool{"write t": true, "read __consumer_offsets": true})
	check(AdminRole, true, map[string]bool{"write t": false})
	check(ReaderRole, true, map[string]bool{"read t": false})
	check(MonitorRole, false, map[string]bool{"read t": false, "describe t": true})
	if !a.AuthorizeAny(Client{Principal: Principal{"User", "w"}}, Write, Group) {
		t.Error("denied despite AllowIfNoACL: the built-in roles must not count as ACLs that cover a resource")
	}
}

func TestAuditTopicIsProtected(t *testing.T) {
	admin := Principal{"User", "admin"}
	a := NewAuthorizer(Config{SuperUsers: []Principal{admin}, AuditTopic: "_audit"}, []ACL{
		{Topic, Literal, "*", "User:all", "*", AllOperations, Allow}, {Topic, Prefixed, "_", "User:all", "*", AllOperations, Allow},
		{Topic, Literal, "_audit", "User:auditor", "*", AllOperations, Allow}, {Topic, Literal, "_audit", "Role:auditors", "*", Read, Allow}})
	a.Apply([]Change{{Membership: Membership{"auditors", Principal{"User", "member"}}}}, 1)
	for _, c := range []struct {
		principal   Principal
		read, write bool
	}{
		{Principal{NodeType, "1"}, true, true}, {admin, true, false}, {Principal{"User", "auditor"}, true, false}, {Principal{"User", "member"}, true, false}, {Principal{"User", "all"}, false, false},
	} {
		client := Client{Principal: c.principal}
		if read, write := a.Authorize(client, Read, Topic, "_audit"), a.Authorize(client, Write, Topic, "_audit"); read != c.read || write != c.write {
			t.Errorf("%v: read %v, write %v", c.principal, read, write)
		}
	}
}
