package manage

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/textfile/textfiletest"
)

func TestConnectorFilesInEveryFormat(t *testing.T) {
	want := map[string]string{"name": "c", "connector.class": "X", "tasks.max": "2", "v": "café #1", "n": "9007199254740993"}
	const yamlOptions = "v: \"café #1\" # a comment\nn: 9007199254740993\nnone:\n"
	indented := func(spaces, text string) string { return spaces + strings.ReplaceAll(text, "\n", "\n"+spaces) + "\n" }
	for file, text := range map[string]string{
		"a.json":       `{"name": "c", "config": {"connector.class": "X", "tasks.max": 2.0,` + "\n" + `"v": "café #1", "n": 9007199254740993, "none": null}}`,
		"a.properties": "name: c\nconnector.class: X\ntasks.max=2\nv=café #1\nn 9007199254740993\n",
		"a.YML":        "---\nname: 'c'\nconnector.class: X\ntasks.max: 2\n" + yamlOptions,
		"unnamed":      "name: c\nconfig:\n  connector.class: X\n  tasks.max: 2\n" + indented("  ", yamlOptions),
		"strimzi.yaml": "kind: KafkaConnector\nmetadata:\n  name: c\nspec:\n  class: X\n  tasksMax: 2\n  config:\n" + indented("    ", yamlOptions),
	} {
		variants := textfiletest.Variants(text)
		latin1 := []byte(strings.ReplaceAll(text, "é", "\xe9"))
		if file == "a.properties" {
			variants["Latin-1"] = latin1
		} else if _, err := readConnector(nil, savedFile(t, file, latin1)); err == nil || !strings.Contains(err.Error(), "0xE9") {
			t.Errorf("%s in Latin-1: %v", file, err)
		}
		for name, data := range variants {
			if got, err := readConnector(nil, savedFile(t, file, data)); err != nil || !maps.Equal(got, want) {
				t.Errorf("%s, %s: got %q, %v", file, name, got, err)
			}
		}
	}
	for text, want := range map[string]string{
		"{\n\"a\": 1,\n}": "line 3, column 1", "connector.class: X\ntopics: [a, b]": `line 2: the value of "topics"`, "connector.class: X\n---\nname: d": "more than one",
	} {
		if _, err := readConnector(strings.NewReader(text), "-"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func savedFile(t *testing.T, name string, data []byte) string {
	t.Helper()
	name = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(name, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}
