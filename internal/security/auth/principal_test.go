package auth

import (
	"fmt"
	"testing"
)

func TestParsePrincipal(t *testing.T) {
	for text, want := range map[string]Principal{
		"User:alice": {"User", "alice"}, "User:CN=a:b": {"User", "CN=a:b"}, "Role:": {"Role", ""}, "User:ANONYMOUS": Anonymous,
	} {
		if got, err := ParsePrincipal(text); got != want || err != nil || got.String() != text {
			t.Errorf("%s: got %#v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "alice"} {
		if _, err := ParsePrincipal(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestParseSuperUsers(t *testing.T) {
	for text, want := range map[string]string{
		"": "[]", "User:a": "[User:a]", " User:CN=a,O=b ; User:c;": "[User:CN=a,O=b User:c]",
	} {
		if got, err := ParseSuperUsers(text); fmt.Sprint(got) != want || err != nil {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	if _, err := ParseSuperUsers("User:a;b"); err == nil {
		t.Error("a name without a type was accepted")
	}
}
