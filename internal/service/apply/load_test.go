package apply

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/textfile/textfiletest"
)

func load(text string) (*Spec, error) { return Load([]string{"-"}, strings.NewReader(text), os.Getenv) }

func normalized(t *testing.T, text string) string {
	t.Helper()
	spec, err := load(text)
	if err != nil {
		t.Fatal(err)
	}
	out, err := spec.YAML()
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func TestFilesAsPeopleSaveThemGiveTheCleanResult(t *testing.T) {
	const clean = `topics:
  - name: "no"
    partitions: 3
    config:
      cleanup.policy: compact,delete
  - name: "010"
    partitions: 3
roles:
  - name: Zoë
    members:
      - "1e3"
      - "1.10"
`
	forms := textfiletest.Variants(clean)
	forms["plain, merged and split"] = []byte(`x-usual: &usual {partitions: 3, name: other}
topics:
- {<<: *usual, name: no, config: {cleanup.policy: [compact, delete]}}   # a comment
---
topics: [{name: 010, partitions: "3"}]
roles: [{name: Zoë, members: [1e3, 1.10]}]
---`)
	for name, data := range forms {
		if got := normalized(t, string(data)); got != clean {
			t.Errorf("%s:\n%s", name, got)
		}
	}
}

func TestMistakesNameTheirLineButNoSecret(t *testing.T) {
	bomb := "x-0: &a0 [a]\n"
	for i := range 30 {
		bomb += fmt.Sprintf("x-%d: &a%[1]d [*a%[2]d, *a%[2]d, *a%[2]d]\n", i+1, i)
	}
	const aTopic, aUser = "topics:\n- name: a\n  ", "users:\n- name: a\n  password: "
	for _, c := range [][2]string{
		{aTopic + "partitions: 010", `:3: invalid partitions "010"`},
		{aTopic + "partitions: 1e3", `:3: invalid partitions "1e3"`},
		{aTopic + "partitions: 0", `:3: invalid partitions`},
		{aTopic + "replication: 65537", `:3: invalid replication`},
		{aTopic + "partitons: 1", `:3: unknown field "partitons": did you mean "partitions"?`},
		{aTopic + "name: b", `:3: "name" is also on line 2`},
		{aTopic + "config: {retention.ms: 0100}", ":3: retention.ms: 0100 could be octal"},
		{aTopic + "config: {retention.ms: }", ":3: retention.ms has no value"},
		{aTopic + "config: {retention.ms: 86,400}", ":3: 400 has no value"},
		{aTopic + "\n- name: a", `:4: topic "a" is also at standard input:2`},
		{aUser + "hunter2", ":3: a password does not belong"},
		{aUser + "*hunter2", ":3: invalid YAML: unknown alias"},
		{aUser + "{hunter2}", ":3: password must be"},
		{aUser + "!hunter2 x", ":3: password has a YAML tag"},
		{"users: [{name: a, password:hunter2}]", ":1: put a colon and a space"},
		{"topics:\n# - name: a", ":1: topics must be a list"},
		{"topics:\n\t- name: a", "line 2 is indented with a tab"},
		{"topics:\n- partitions: 1", ":2: an item of topics needs the field name"},
		{"acls: [{principal: 'User:a', admin: no}]", `:1: invalid admin "no"`},
		{"acls: [{principal: 'User:a', admin: true, permission: denny}]", `did you mean "deny"?`},
		{"acls: [{principal: a, admin: true}]", ":1: invalid principal"},
		{"quotas: [{user: a, limits: {produce: fast}}]", `:1: invalid limit "fast"`},
		{"apiVersion: v1\nkind: Pod", `:2: unknown field "kind"`},
		{"topics:\n- name:\u00a0a\n  partitions: 1", "line 2 has a no-break space"},
		{"```yaml\ntopics: []\n```", "Markdown fence"},
		{"# nothing", "nothing to apply"},
		{"topics: &a [*a]", "nested too deeply"},
		{bomb, "aliases make it over"},
		{strings.Repeat(" ", maxFileBytes+1), "larger than 32 MiB"},
	} {
		_, err := load(c[0])
		if got := fmt.Sprint(err); !strings.Contains(got, c[1]) || strings.Contains(got, "hunter2") {
			t.Errorf("%.80q: got %s, want %s", c[0], got, c[1])
		}
	}
}

func TestDirectoryIsReadOnceWithoutHiddenFiles(t *testing.T) {
	dir := t.TempDir()
	if _, err := Load([]string{dir}, nil, os.Getenv); err == nil || !strings.Contains(err.Error(), "no .yaml") {
		t.Errorf("an empty directory: %v", err)
	}
	for name, text := range map[string]string{"a.yaml": "topics: [{name: a}]", "team/b.YML": "topics: [{name: b}]",
		".github/ci.yml": "on: push", "README.md": "{", "failed.yaml": ""} {
		path := filepath.Join(dir, name)
		_ = os.Mkdir(filepath.Dir(path), 0o700)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(dir, filepath.Join(dir, "loop")); err != nil {
		t.Fatal(err)
	}
	spec, err := Load([]string{dir, filepath.Join(dir, "a.yaml")}, nil, os.Getenv)
	if err != nil || len(spec.Topics) != 2 || len(spec.Incomplete) != 1 {
		t.Errorf("got %+v, %v", spec, err)
	}
}

func TestAnyTextSurvivesAnExport(t *testing.T) {
	pieces := []string{" ", "\n", "\t", "\r", "a", "#", ": ", "- ", "null", "~", "0", "<<", "'", `"`, "*",
		"\x1b", "\u2028", "é", "---"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		text := ""
		for range 1 + random.IntN(4) {
			text += pieces[random.IntN(len(pieces))]
		}
		spec := &Spec{Connectors: section[connector]{{Name: text, Config: settings{classKey: {text: "c"}, text: {text: text}}}}}
		out, err := spec.YAML()
		if err == nil {
			spec, err = load(string(out))
		}
		if err != nil || spec.Connectors[0].Name != text || spec.Connectors[0].Config[text].text != text {
			t.Fatalf("%q: %v\n%s", text, err, out)
		}
	}
}

func TestSecretsAreRecognizedAndRedacted(t *testing.T) {
	for _, c := range [][2]string{
		{"database.password", "hunter2"}, {"aws.secret.access.key", "hunter2"}, {"producer.override.sasl.jaas.config", "hunter2"},
		{"value.converter.basic.auth.user.info", "hunter2"}, {"uri", "mongodb://ann:hunter2@a,b/db"},
		{"uri", "redis://:hunter2@a"},
		{"url", "jdbc:postgresql://a/db?user=ann&password=hunter2"}, {"url", "jdbc:oracle:thin:ann/hunter2@a"},
		{"url", "https://a.example/?sig=hunter2"}, {"extra", "Authorization: Bearer hunter2"},
	} {
		var known secrets
		known.add(c[1])
		if err := known.redact(fmt.Errorf("bad %q", "hunter2")); !looksSecret(c[0], c[1]) || err.Error() != `bad "(secret)"` {
			t.Errorf("%q: %v", c, err)
		}
	}
	for _, c := range [][2]string{{"password", "${file:/a:password}"}, {"key.converter", "Json"}, {"url", "http://a:80/b"}} {
		if looksSecret(c[0], c[1]) {
			t.Errorf("%q is no secret", c)
		}
	}
	if secretReference("user", "a.b", "password").env == secretReference("user", "a-b", "password").env {
		t.Error("two users share a variable")
	}
}
