package auth

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func groupsOf(t *testing.T, names ...string) Groups {
	t.Helper()
	groups, err := NewGroups(names...)
	if err != nil {
		t.Fatal(err)
	}
	return groups
}

func readGroups(t *testing.T, claim, token, prefix string) (Groups, error) {
	t.Helper()
	parsed, err := ParseGroupClaim(claim)
	if err != nil {
		t.Fatal(err)
	}
	var claims map[string]any
	if err := json.Unmarshal([]byte(token), &claims); err != nil {
		t.Fatal(err)
	}
	return parsed.Read(claims, prefix)
}

func TestGroupsAreReadFromTheClaim(t *testing.T) {
	for _, c := range []struct {
		claim, token string
		want         Groups
	}{
		{"", `{"groups":["a"]}`, ""},
		{"", `{"_claim_names":{"groups":"src1"}}`, ""},
		{"groups", `{"groups":["b","/a/x","b","CN=c,OU=d"]}`, groupsOf(t, "/a/x", "CN=c,OU=d", "b")},
		{"$.groups", `{"groups":"Domain Users"}`, groupsOf(t, "Domain Users")},
		{"groups", `{"groups":[]}`, groupsOf(t)},
		{"groups", `{"groups":["?","="]}`, groupsOf(t, "=", "?")},
		{"cognito:groups", `{"cognito:groups":["a"]}`, groupsOf(t, "a")},
		{"$.cognito:groups", `{"cognito:groups":["a"]}`, groupsOf(t, "a")},
		{"https://example.com/groups", `{"https://example.com/groups":["a"]}`, groupsOf(t, "a")},
		{`$["https://example.com/claims"].groups`, `{"https://example.com/claims":{"groups":["a"]}}`, groupsOf(t, "a")},
		{"$.realm_access.roles", `{"realm_access":{"roles":["a"]},"roles":["b"]}`, groupsOf(t, "a")},
		{"$.resource_access['my.client'].roles", `{"resource_access":{"my.client":{"roles":["a"]}}}`, groupsOf(t, "a")},
		{"roles", `{"roles":["a"],"_claim_names":{"groups":"src1"},"hasgroups":true}`, groupsOf(t, "a")},
		{"groups", `{}`, UnknownGroups},
		{"groups", `{"groups":null}`, UnknownGroups},
		{"$.realm_access.roles", `{"realm_access":{}}`, UnknownGroups},
		{"$.realm_access.roles", `{"realm_access.roles":["a"]}`, UnknownGroups},
	} {
		got, err := readGroups(t, c.claim, c.token, "")
		if got != c.want || err != nil {
			t.Errorf("%s in %s: got %q, %v, want %q", c.claim, c.token, got, err, c.want)
		}
		if parsed, err := ParseGroups(string(got)); parsed != got || err != nil {
			t.Errorf("%q was parsed as %q, %v", got, parsed, err)
		}
	}
	got, err := readGroups(t, "groups", `{"groups":["b","a"]}`, "partner:")
	if !slices.Equal(got.Names(), []string{"partner:a", "partner:b"}) || err != nil {
		t.Errorf("with a prefix: got %q, %v", got, err)
	}
}

func TestGroupsThatCannotAllBeReadRefuseTheLogin(t *testing.T) {
	many := func(count, size int) string {
		names := make([]string, count)
		for i := range names {
			names[i] = fmt.Sprintf("%0*d", size, i)
		}
		text, _ := json.Marshal(map[string]any{"groups": names})
		return string(text)
	}
	for token, want := range map[string]string{
		`{"_claim_names":{"groups":"src1"}}`:                "too many groups",
		`{"_claim_names":{"groups":"src1"},"groups":["a"]}`: "too many groups",
		`{"hasgroups":true}`:                                "too many groups",
		`{"hasgroups":"true"}`:                              "too many groups",
		`{"groups":7}`:                                      "list of strings",
		`{"groups":{"a":true}}`:                             "list of strings",
		`{"groups":["a",7]}`:                                "list of strings",
		`{"groups":"a,b"}`:                                  "list of strings",
		`{"groups":["a\nadmins"]}`:                          "control character",
		`{"groups":[""]}`:                                   "empty",
		many(1, maxGroupName+1):                             "longer than",
		many(maxGroups+1, 4):                                "limit of 500",
		many(200, 100):                                      "limit of 16384",
	} {
		if got, err := readGroups(t, "groups", token, "p:"); got != "" || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: got %q, %v, want an error with %q", token, got, err, want)
		}
	}
	if _, err := readGroups(t, "$.realm_access.roles", `{"realm_access":["a"]}`, ""); err == nil {
		t.Error("a list passed for an object")
	}
	if got, err := readGroups(t, "groups", many(200, 36), "entra:"); len(got.Names()) != 200 {
		t.Errorf("the most that Entra ID sends: %v", err)
	}
}

func TestInvalidGroupClaimsAndListsAreRefused(t *testing.T) {
	for _, text := range []string{"$", "$.", "$groups", "$..groups", "$.groups[*]", "$.groups[0]", "$.*", "$['a", "$['']", "$['a']b"} {
		if _, err := ParseGroupClaim(text); err == nil {
			t.Errorf("the claim %q was accepted", text)
		}
	}
	for _, text := range []string{"a", "=a", "=b\na\n", "=\n", "??", "=\xff\n"} {
		if _, err := ParseGroups(text); err == nil {
			t.Errorf("the list %q was accepted", text)
		}
	}
}
