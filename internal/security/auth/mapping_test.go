package auth

import (
	"strings"
	"testing"
	"unicode/utf8"
)

// The expected names are the ones that Apache Kafka 4.4 produces on Java 25.
func TestNameRules(t *testing.T) {
	for _, test := range []struct{ rules, name, want string }{
		{"DEFAULT", "CN=a,O=b", "CN=a,O=b"},
		{"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/", "CN=kafka1,OU=ServiceUsers,O=x", "kafka1"},
		{"RULE:^CN=(.*?),OU=(.*?),O=(.*?)$/$1@$2/L , RULE:^.*CN=([^,]+).*$/$1/U,DEFAULT", "CN=Adm,OU=Ops,O=x", "adm@ops"},
		{"RULE:^CN=(.*?),OU=(.*?),O=(.*?)$/$1@$2/L , RULE:^.*CN=([^,]+).*$/$1/U,DEFAULT", "UID=7,CN=bob", "BOB"},
		{"RULE:^CN=([^,]+),.*$/$1/L,DEFAULT", "CN=Bob", "CN=Bob"},
		{"RULE:CN=(.*)/$1$12$01$0-$4/", "CN=a", "aa2aCN=a-$4"},
		{"RULE:CN=(?<user>.*)/${user}\\$\\/\\\\/", "CN=a", `a$/\`},
		{"RULE:CN=(a\\/b),O=.*/$1/", "CN=a/b,O=c", "a/b"},
		{"RULE:(.*)/$1@x/", "a", "a@x@x"}, // .* also matches the empty string at the end
		{"RULE:a*b*/x/", "aab", "xx"},
		{"RULE:(a|ab)*/[$1]/", "aba", "[a][]b[a][]"},
		{`RULE:(^a|\bb|é|.)*?/-$1/`, "ab é", "-a-b- -é-"},
	} {
		rules, err := ParseNameRules(test.rules)
		if err != nil {
			t.Error(err)
			continue
		}
		if got, ok := rules.Apply(test.name); got != test.want || !ok {
			t.Errorf("%s: got %q, %v for %q, want %q", test.rules, got, ok, test.name, test.want)
		}
	}
}

func TestNameWithoutMatchingRule(t *testing.T) {
	for _, text := range []string{"", " , ", "RULE:CN=a/x/", "RULE:N=/x/"} {
		rules, err := ParseNameRules(text)
		if err != nil {
			t.Fatal(err)
		}
		if got, ok := rules.Apply("CN=ab"); ok {
			t.Errorf("%q: got %q", text, got)
		}
	}
}

func TestInvalidNameRules(t *testing.T) {
	for rule, reason := range map[string]string{
		"default": "use DEFAULT or RULE:", "DEFAULT x": "use DEFAULT or RULE:", "RULE:a/b": "use DEFAULT or RULE:", "RULE:a/b/X": "use DEFAULT or RULE:",
		"RULE:(/x/": "missing closing", "RULE:(?=a)a/x/": "(?=", "RULE:a*+/x/": "*+",
		`RULE:(a)\1/x/`: "invalid escape", `RULE:(a)\12/x/`: "unsupported", `RULE:\v/x/`: "unsupported", "RULE:[a-z&&[^b]]/x/": "unsupported",
		"RULE:[a[bc]]/x/": "unsupported", "RULE:[a&&b]/x/": "unsupported", "RULE:(?U)a/x/": "unsupported",
		"RULE:a/$/": "write \\$", "RULE:a/$x/": "write \\$", "RULE:a/$1/": "no group", "RULE:(a)/${b}/": "no group",
	} {
		_, err := ParseNameRules("DEFAULT," + rule)
		if err == nil || !strings.Contains(err.Error(), rule) || !strings.Contains(err.Error(), reason) {
			t.Errorf("%s: %v", rule, err)
		}
	}
}

func FuzzNameRules(f *testing.F) {
	f.Add("RULE:^CN=(.*?),OU=(.*?),O=(.*?)$/$1@$2/L , RULE:^.*CN=([^,]+).*$/$1/U,DEFAULT", "CN=Adm,OU=Ops,O=x")
	f.Add(`RULE:(^a|\bb|[^\]a]|.)*?/-$12\$${1}/`, "ab é")
	f.Fuzz(func(t *testing.T, text, name string) {
		rules, err := ParseNameRules(text)
		if err != nil {
			return
		}
		if user, ok := rules.Apply(name); ok && utf8.ValidString(text) && utf8.ValidString(name) && !utf8.ValidString(user) {
			t.Errorf("got %q", user)
		}
	})
}
