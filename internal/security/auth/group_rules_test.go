package auth

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

func topicACL(principal string, permission Permission, o Operation, topic string) ACL {
	return ACL{Type: Topic, Pattern: Literal, Name: topic, Principal: principal, Host: "*", Operation: o, Permission: permission}
}

// allowedByList decides from the list of rules, without an index.
func allowedByList(rules []Change, c Client, o Operation, topic string) (allowed bool) {
	isOwn := func(p Principal) bool {
		return p == c.Principal || p.Type == GroupType && p != WildcardGroup && slices.Contains(c.Groups.Names(), p.Name)
	}
	mayBeOwn := func(p Principal) bool {
		return isOwn(p) || c.Groups == UnknownGroups && p.Type == GroupType && p != WildcardGroup
	}
	reaches := func(principal string, matches func(Principal) bool) bool {
		p, _ := ParsePrincipal(principal)
		return p == everyone || matches(p) || slices.ContainsFunc(rules, func(r Change) bool {
			return r.Membership.Role != "" && RolePrincipal(r.Membership.Role) == p && matches(r.Membership.Member)
		})
	}
	for _, r := range rules {
		if r.ACL.Name != topic && r.ACL.Name != "*" || r.ACL.Operation != o {
			continue
		}
		if r.ACL.Permission == Deny && reaches(r.ACL.Principal, mayBeOwn) {
			return false
		}
		allowed = allowed || r.ACL.Permission == Allow && reaches(r.ACL.Principal, isOwn)
	}
	return allowed
}

func TestGroupsAreAuthorizedLikeInAList(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	randomRule := func() Change {
		if random.IntN(3) == 0 {
			member, _ := ParsePrincipal(pick("User:a", "Group:a", "Group:b", "Group:r"))
			return Change{Membership: Membership{pick("r", "a"), member}}
		}
		principal := pick("User:a", "User:*", "Group:a", "Group:b", "Group:r", "Group:*", "Role:r", "Role:a")
		return Change{ACL: topicACL(principal, []Permission{Allow, Allow, Deny}[random.IntN(3)], Write, pick("s", "t", "*"))}
	}
	logins := []Groups{"", UnknownGroups, groupsOf(t), groupsOf(t, "a"), groupsOf(t, "b", "r"), groupsOf(t, "*", "admin", "Role:r")}
	a := NewAuthorizer(Config{}, nil)
	var rules []Change
	verdicts := map[bool]int{}
	for version := range int64(3000) {
		change := randomRule()
		if len(rules) > 6 {
			change = rules[random.IntN(len(rules))]
		}
		if at := slices.Index(rules, change); at >= 0 {
			rules, change.Removed = slices.Delete(rules, at, at+1), true
		} else {
			rules = append(rules, change)
		}
		a.Apply([]Change{change}, version+1)
		for _, groups := range logins {
			c := Client{Principal: Principal{"User", pick("a", "b")}, Groups: groups}
			want := allowedByList(rules, c, Write, "t")
			verdicts[want]++
			if got := a.Authorize(c, Write, Topic, "t"); got != want {
				t.Fatalf("%+v under %+v: got %v", c, rules, got)
			}
			wantAny := want || allowedByList(rules, c, Write, "s") || allowedByList(rules, c, Write, "other")
			if got := a.AuthorizeAny(c, Write, Topic); got != wantAny {
				t.Fatalf("any topic for %+v under %+v: got %v", c, rules, got)
			}
		}
	}
	if verdicts[true] < 1000 || verdicts[false] < 1000 {
		t.Errorf("the rules were one-sided: %v", verdicts)
	}
	for _, r := range rules {
		r.Removed = true
		a.Apply([]Change{r}, -1)
	}
	if len(a.groups.named)+len(a.groups.roles) > 0 {
		t.Errorf("without rules, the authorizer keeps %+v", a.groups)
	}
}

func TestGroupsOnTheAuditTopicAndInExplanations(t *testing.T) {
	a := NewAuthorizer(Config{AuditTopic: "_audit"}, []ACL{topicACL("Group:auditors", Allow, Read, "_audit"),
		topicACL("Group:staff", Allow, Read, "*"), topicACL("Role:outsiders", Deny, Read, "*")})
	a.Apply([]Change{{Membership: Membership{"outsiders", GroupPrincipal("contractors")}}}, 1)
	with := func(names ...string) Client {
		return Client{Principal: Principal{"User", "ann"}, Groups: groupsOf(t, names...)}
	}
	for groups, want := range map[string]bool{"auditors": true, "staff": false, "auditors contractors": false} {
		if got := a.Authorize(with(strings.Fields(groups)...), Read, Topic, "_audit"); got != want {
			t.Errorf("%s: got %v", groups, got)
		}
	}
	contractor := with("chess", "contractors", "staff")
	if got := a.GroupDenial(contractor, Read, Topic, "t"); got != "an ACL denies it to Group:contractors" {
		t.Errorf("the reason is %q", got)
	}
	if got := a.GroupDenial(contractor, Write, Topic, "t"); got != "" {
		t.Errorf("without a denial, the reason is %q", got)
	}
	if got := a.NamedGroups(contractor.Groups); got != groupsOf(t, "contractors", "staff") {
		t.Errorf("the named groups are %q", got)
	}
	if n := testing.AllocsPerRun(10, func() { a.Authorize(contractor, Read, Topic, "t") }); n > 0 {
		t.Errorf("a decision allocates %v times", n)
	}
}

// Nodes from before groups parse the text with ParsePrincipal.
func TestOlderNodesRefuseAnIdentityWithGroups(t *testing.T) {
	ann := Principal{"User", "issuer:a:ann.b"}
	for _, want := range []Identity{
		{Principal: ann}, {Principal: Principal{"groups.x", "y"}}, {Principal: ann, Groups: UnknownGroups},
		{Principal: ann, Groups: groupsOf(t)}, {ann, groupsOf(t, "a:b", "c.d"), time.UnixMilli(1234)},
	} {
		if got, err := ParseIdentity(want.Encode()); got != want || err != nil {
			t.Errorf("%+v became %+v, %v", want, got, err)
		}
		if _, err := ParsePrincipal(want.Encode()); (err != nil) != (want.Groups != "") {
			t.Errorf("%+v as a principal: %v", want, err)
		}
	}
	const userA = "groups.VXNlcjph"
	for _, text := range []string{"", "groups.", userA + ".Pw", userA + ".Pw.x", userA + ".YQ.", "groups.YQ.Pw.", "groups.!.Pw."} {
		if got, err := ParseIdentity(text); err == nil {
			t.Errorf("%q was parsed as %+v", text, got)
		}
	}
}
