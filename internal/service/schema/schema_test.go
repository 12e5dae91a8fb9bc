package schema

import (
	"bufio"
	"encoding/json"
	"os"
	"slices"
	"testing"
)

// readLines decodes a file with one JSON object per line.
func readLines[T any](t testing.TB, name string) (all []T) {
	t.Helper()
	f, err := os.Open("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var v T
		if err := json.Unmarshal(lines.Bytes(), &v); err != nil {
			t.Fatal(err)
		}
		all = append(all, v)
	}
	if len(all) < 20 {
		t.Fatalf("%s has only %d lines", name, len(all))
	}
	return all
}

func parse(t testing.TB, format Format, text string, imports ...*Schema) *Schema {
	t.Helper()
	s, err := Parse(Source{Format: format, Text: text, Imports: imports})
	if err != nil {
		t.Fatalf("%v in %.300s", err, text)
	}
	return s
}

func TestNormalFormsMatchConfluent(t *testing.T) {
	type form struct {
		ID, Schema, Stored, Normalized string
		Format                         Format
	}
	for _, f := range readLines[form](t, "normal-forms.jsonl") {
		s := parse(t, f.Format, f.Schema)
		if got := s.Canonical(); got != f.Stored {
			t.Errorf("%s is stored as\n%s\nwant\n%s", f.ID, got, f.Stored)
		}
		if got := s.Normal(); got != f.Normalized {
			t.Errorf("%s is normalized to\n%s\nwant\n%s", f.ID, got, f.Normalized)
		}
		if again := parse(t, f.Format, f.Stored).Canonical(); again != f.Stored {
			t.Errorf("%s changes when it is stored again:\n%s\nwant\n%s", f.ID, again, f.Stored)
		}
		if again := parse(t, f.Format, f.Normalized).Normal(); again != f.Normalized {
			t.Errorf("%s changes when it is normalized again:\n%s\nwant\n%s", f.ID, again, f.Normalized)
		}
	}
}

// compatCase contains a new schema, its earlier versions (one in Old, or several in History), and whether Confluent
// Schema Registry considers them compatible at each level.
type compatCase struct {
	ID, Old, New string
	Format       Format
	History      []string
	Why          map[Level][]string // the problem types
	Lenient      map[Level]bool     // verdicts that differ under the lenient policy
	Older        map[Level]bool     `json:"v8.3.1"` // verdicts that differ in release 8.3.1; either is accepted
	verdicts     map[Level]bool
}

func (c *compatCase) UnmarshalJSON(b []byte) error {
	type plain compatCase
	if err := json.Unmarshal(b, (*plain)(c)); err != nil {
		return err
	}
	var all map[string]any
	if err := json.Unmarshal(b, &all); err != nil {
		return err
	}
	c.verdicts = map[Level]bool{}
	for _, level := range Levels {
		if verdict, ok := all[string(level)].(bool); ok {
			c.verdicts[level] = verdict
		}
	}
	return nil
}

// different lists the cases in which this package deliberately disagrees with Confluent Schema Registry.
var different = map[string]string{
	"protobuf-172": "groups and messages have different encodings, so readers cannot read the data",
}

func TestCompatibilityVerdictsMatchConfluent(t *testing.T) {
	for _, c := range readLines[compatCase](t, "compat-cases.jsonl") {
		history := c.History
		if c.Old != "" {
			history = []string{c.Old}
		}
		for level, want := range c.verdicts {
			problems := check(t, c, history, level, false)
			if got := len(problems) == 0; got != want && different[c.ID] == "" {
				if older, ok := c.Older[level]; !ok || got != older {
					t.Errorf("%s: %s is %v, want %v: %v", c.ID, level, got, want, problems)
				}
			}
			var types []string
			for _, p := range problems {
				types = append(types, p.Type)
			}
			slices.Sort(types)
			if types = slices.Compact(types); c.Why[level] != nil && !slices.Equal(types, c.Why[level]) && different[c.ID] == "" {
				t.Errorf("%s: %s reports %v, want %v", c.ID, level, types, c.Why[level])
			}
			if lenient, ok := c.Lenient[level]; ok {
				want = lenient
			}
			if problems := check(t, c, history, level, true); c.Format == JSON && len(problems) == 0 != want {
				t.Errorf("%s: lenient %s is %v, want %v: %v", c.ID, level, !want, want, problems)
			}
		}
	}
}

// check compares the new schema in a test case with the earlier versions that the level covers.
func check(t *testing.T, c compatCase, history []string, level Level, lenient bool) (all []Problem) {
	if !level.Transitive() && len(history) > 0 {
		history = history[len(history)-1:]
	}
	for _, old := range history {
		problems, err := Compare(parse(t, c.Format, old), parse(t, c.Format, c.New), level, lenient)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, problems...)
	}
	return all
}
