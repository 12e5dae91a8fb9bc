package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/textfile/textfiletest"
)

func writeSchema(t *testing.T, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSchemaFilesFromAnyEditor(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.set(command.RegistryVariable, startRegistry(t, gregortest.Start(t)))
	for name, text := range map[string]string{
		"rate.AVSC":  "// Written by the shop team.\n{\"type\":\"record\",\"name\":\"Rate\",\"doc\":\"é\",\n\"fields\":[{\"name\":\"r\",\"type\":\"double\",\"default\":\"NaN\"}]}\n",
		"rate.PROTO": "syntax = \"proto3\";\n// é\nmessage Rate { double r = 1; }\n",
		"rate.Json":  "{\"title\": \"é\",\n\"type\": \"object\"}\n",
	} {
		for variant, content := range textfiletest.Variants(text) {
			if r := sh.run("", "schema", "register", name, writeSchema(t, name, content)); !strings.Contains(r.stdout, "version 1,") {
				t.Errorf("%s, %s: %s", name, variant, r.text())
			}
		}
		for content, want := range map[string]string{"": "the schema is empty", "\ufeff\r\n": "the schema is empty", "\n\"caf\xe9\"": "line 2"} {
			if r := sh.run("", "schema", "register", name, writeSchema(t, name, []byte(content))); r.status != 1 || !strings.Contains(r.stderr, want) {
				t.Errorf("%s with %q: %s", name, content, r.text())
			}
		}
	}
}

func TestSchemaFromOlderRegistry(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	broker := gregortest.Start(t)
	sh.set("GREGOR_BOOTSTRAP", broker.Addr())
	sh.set(command.RegistryVariable, startRegistry(t, broker))
	const stored = `{"key":"{\"keytype\":\"SCHEMA\",\"subject\":\"old-value\",\"version\":1,\"magic\":1}","value":"{\"subject\":\"old-value\",\"version\":1,\"id\":1,` +
		`\"schema\":\"{\\\"type\\\":\\\"record\\\",\\\"name\\\":\\\"R\\\",\\\"namespace\\\":\\\"my-shop\\\",\\\"fields\\\":[{\\\"name\\\":\\\"a\\\",\\\"type\\\":\\\"int\\\"}]}\",\"deleted\":false}"}`
	file := writeSchema(t, "old.avsc", []byte(`{"type":"record","name":"R","namespace":"my-shop","fields":[{"name":"a","type":"int"}]}`+"\n"))
	for _, step := range []struct{ input, command, want string }{
		{"", "topic create _schemas -p 1 -c cleanup.policy=compact", "created"},
		{stored, "produce _schemas --json", ""},
		{"", "schema register old-value FILE", "version 1, id 1"},
		{"", "topic create old -p 1 -c confluent.value.schema.validation=true", "created"},
		{"{\"a\":1}\r\n \r\n\r\n", "produce old --value-schema FILE", ""}, // with blank lines
		{"", "consume old -e --decode schema", `{"a":1}`},
	} {
		args := strings.Fields(step.command)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "FILE", file)
		}
		if r := sh.run(step.input, args...); r.status != 0 || !strings.Contains(r.stdout, step.want) {
			t.Fatalf("%s: %s", step.command, r.text())
		}
	}
}
