package auth

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestValidateACL(t *testing.T) {
	for _, test := range []struct {
		name   string
		change func(*ACL)
		want   string // part of the error, or empty if the ACL is valid
	}{
		{"literal", func(*ACL) {}, ""},
		{"prefix", func(a *ACL) { a.Pattern = Prefixed }, ""},
		{"operation of another type", func(a *ACL) { a.Operation = IdempotentWrite }, ""},
		{"other principal type", func(a *ACL) { a.Principal = "Role:writer" }, ""},
		{"address", func(a *ACL) { a.Host = "10.0.0.1" }, ""},
		{"IPv6 address", func(a *ACL) { a.Host = "::1" }, ""},
		{"network", func(a *ACL) { a.Host = "10.1.2.3/8" }, ""},
		{"IPv6 network", func(a *ACL) { a.Host = "fd00::/8" }, ""},
		{"cluster", func(a *ACL) { a.Type, a.Name = Cluster, "kafka-cluster" }, ""},
		{"unknown type", func(a *ACL) { a.Type = 0 }, "invalid resource type Unknown (0)"},
		{"newer type", func(a *ACL) { a.Type = 8 }, "invalid resource type Unknown (8)"},
		{"any type", func(a *ACL) { a.Type = AnyResource }, "invalid resource type Any"},
		{"filter-only pattern", func(a *ACL) { a.Pattern = MatchingPattern }, "invalid pattern type MATCH"},
		{"negative operation", func(a *ACL) { a.Operation = -1 }, "invalid operation Unknown (-1)"},
		{"newer operation", func(a *ACL) { a.Operation = 16 }, "invalid operation Unknown (16)"},
		{"any operation", func(a *ACL) { a.Operation = AnyOperation }, "invalid operation Any"},
		{"any permission", func(a *ACL) { a.Permission = AnyPermission }, "invalid permission ANY"},
		{"no name", func(a *ACL) { a.Name = "" }, "missing resource name"},
		{"other cluster", func(a *ACL) { a.Type, a.Name = Cluster, "*" }, "use kafka-cluster"},
		{"no principal type", func(a *ACL) { a.Principal = "alice" }, "invalid principal"},
		{"no host", func(a *ACL) { a.Host = "" }, "invalid host"},
		{"host name", func(a *ACL) { a.Host = "localhost" }, ""},
		{"long host", func(a *ACL) { a.Host = strings.Repeat("h", 256) }, "invalid host"},
		{"broken network", func(a *ACL) { a.Host = "10.0.0.0/33" }, "invalid host"},
	} {
		a := ACL{Topic, Literal, "t", "User:alice", "*", Read, Allow}
		test.change(&a)
		if err := a.Validate(); (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", test.name, err, test.want)
		}
	}
}

func TestACLWithHostNameNeverMatches(t *testing.T) {
	c := Client{Principal: Principal{"User", "u"}, Address: netip.MustParseAddr("127.0.0.1")}
	a := NewAuthorizer(Config{AllowIfNoACL: true}, []ACL{{Topic, Literal, "allowed", "User:u", "localhost", Read, Allow},
		{Topic, Literal, "denied", "User:u", "localhost", Read, Deny}, {Topic, Literal, "denied", "User:u", "*", Read, Allow}})
	// As in Kafka, the first ACL still counts as an ACL of its topic.
	if a.Authorize(c, Read, Topic, "allowed") || !a.Authorize(c, Read, Topic, "denied") {
		t.Error("an ACL with a host name matches a client")
	}
}

func TestFilter(t *testing.T) {
	acls := []ACL{
		{Topic, Literal, "ab", "User:alice", "*", Read, Allow},        // 0
		{Topic, Literal, "*", "User:*", "10.0.0.1", Write, Deny},      // 1
		{Topic, Prefixed, "a", "User:bob", "*", AllOperations, Allow}, // 2
		{Topic, Prefixed, "ab", "User:alice", "*", Read, Allow},       // 3
		{Topic, Prefixed, "abc", "User:alice", "*", Read, Allow},      // 4
		{Group, Literal, "ab", "User:alice", "*", Read, Allow},        // 5
	}
	text := func(s string) *string { return &s }
	for _, test := range []struct {
		name   string
		change func(*Filter)
		want   string // the indexes of the matching ACLs
	}{
		{"all", func(*Filter) {}, "[0 1 2 3 4 5]"},
		{"type", func(f *Filter) { f.Type = Group }, "[5]"},
		{"literal", func(f *Filter) { f.Pattern = Literal }, "[0 1 5]"},
		{"literal name", func(f *Filter) { f.Pattern, f.Name = Literal, text("ab") }, "[0 5]"},
		{"prefix", func(f *Filter) { f.Pattern, f.Name = Prefixed, text("ab") }, "[3]"},
		{"name", func(f *Filter) { f.Name = text("ab") }, "[0 3 5]"},
		{"matching all", func(f *Filter) { f.Pattern = MatchingPattern }, "[0 1 2 3 4 5]"},
		{"matching a name", func(f *Filter) { f.Pattern, f.Name = MatchingPattern, text("ab") }, "[0 1 2 3 5]"},
		{"principal", func(f *Filter) { f.Principal = text("User:*") }, "[1]"},
		{"host", func(f *Filter) { f.Host = text("10.0.0.1") }, "[1]"},
		{"operation", func(f *Filter) { f.Operation = AllOperations }, "[2]"},
		{"permission", func(f *Filter) { f.Permission = Deny }, "[1]"},
	} {
		f := Filter{Type: AnyResource, Pattern: AnyPattern, Operation: AnyOperation, Permission: AnyPermission}
		test.change(&f)
		var got []int
		for i := range acls {
			if f.Matches(&acls[i]) {
				got = append(got, i)
			}
		}
		if err := f.Validate(); err != nil || fmt.Sprint(got) != test.want {
			t.Errorf("%s: got %v, %v, want %s", test.name, got, err, test.want)
		}
	}
	for _, f := range []Filter{{0, 1, nil, nil, nil, 1, 1}, {1, 5, nil, nil, nil, 1, 1}, {1, 1, nil, nil, nil, 16, 1}, {1, 1, nil, nil, nil, 1, -1}} {
		if f.Validate() == nil {
			t.Errorf("%+v was accepted", f)
		}
	}
}
