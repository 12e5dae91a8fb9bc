package admin

import "testing"

func TestAUserCannotPassForAGroup(t *testing.T) {
	for name, principal := range map[string]string{
		"ann": "User:ann", "*": "User:*", "User:ann": "User:User:ann", "User:Role:admin": "User:Role:admin",
		"Group:a": "Group:a", "Group:User:a": "Group:User:a", "User:Group:a": "User:Group:a", "User:User:Group:a": "User:User:Group:a",
	} {
		if got := ParseMember(name).String(); got != principal {
			t.Errorf("%s was parsed as %s", name, got)
		}
		if got, ok := MemberName(principal); got != name || !ok {
			t.Errorf("%s is written as %s, %v", principal, got, ok)
		}
	}
	if _, ok := MemberName("Role:admin"); ok {
		t.Error("a role passed for a member")
	}
}
