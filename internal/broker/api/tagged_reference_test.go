package api_test

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const taggedIntroduction = `# Tagged commands

This page is for authors of clients. Gregor's own requests travel in tagged fields (KIP-482) of ordinary Kafka requests, their
*carriers*. Kafka ignores these fields.

- A *command* replaces its carrier. Its value is a JSON object, and the response has the answer under the same tag. A response
  without that tag means that the broker does not know the command, or that you lack the permission on the cluster.
- An *option* changes what its carrier does. If it has an answer, that is under the same tag too.
- Send one command per request, and leave the carrier's lists empty. A node refuses a request with two commands, a repeated
  tag, an invalid value, or partitions to move or trim beside a command. Nothing changes, and each command's answer says why.
- Fields that are zero or empty may be absent, and later versions may add fields. Times are in Unix milliseconds.

[Permissions](permissions.md#tagged-commands) lists what each one needs, and [Audit log](../secure/audit.md)
explains the entries.

| name | kind | carrier | from version | in the | tag | audit entry |
|--|--|--|--|--|--|--|
`

// wireConstants returns the declarations of the constants in package wire, and of those that a layout has.
func wireConstants(t *testing.T) (all []*ast.ValueSpec) {
	names, _ := filepath.Glob("../../protocol/wire/*.go")
	for _, name := range append(names, "../../cluster/placement/cluster.go") {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		check(t, err)
		for _, declaration := range file.Decls {
			if d, ok := declaration.(*ast.GenDecl); ok && d.Tok == token.CONST {
				for _, spec := range d.Specs {
					all = append(all, spec.(*ast.ValueSpec))
				}
			}
		}
	}
	if len(names) == 0 {
		t.Fatal("package wire has moved")
	}
	return all
}

// valuesOf returns the constants of a string type in package wire.
func valuesOf(t *testing.T, typ reflect.Type) (values []string) {
	for _, c := range wireConstants(t) {
		if fmt.Sprint(c.Type) == typ.Name() {
			values = append(values, strings.Trim(c.Values[0].(*ast.BasicLit).Value, `"`))
		}
	}
	return values
}

func TestEveryTagHasARow(t *testing.T) {
	excused := []string{
		"DurableOffsetTag", "LeaderEpochTag", "LocalStartTag", "ServesConsumersTag", "ArrivedTag", // between nodes
		"JoiningVotersTag", "DisplacedNodesTag", "OutdatedNodesTag", "LeftOutNodesTag", "KeyRecordsTag", "OtherListenersTag", // in responses
		"LaggingVotersTag",
		"ImportDataTag", // part of an import
	}
	table, err := os.ReadFile("tagged_table.go")
	check(t, err)
	for _, c := range wireConstants(t) {
		name := c.Names[0].Name
		hasRow := strings.Contains(string(table), "tag: wire."+name)
		if strings.HasSuffix(name, "Tag") && !hasRow && !slices.Contains(excused, name) {
			t.Errorf("wire.%s has no row in taggedTable", name)
		}
	}
}

// firstVersion returns the first version of a carrier that has tagged fields.
func firstVersion(row api.Tagged) (version int16) {
	for !wire.Flexible(row.Carrier.Int16(), version) {
		version++
	}
	return version
}

func quoted(words []string) string {
	if len(words) == 0 {
		return "none"
	}
	words = slices.DeleteFunc(slices.Clone(words), func(word string) bool { return word == "" })
	return "`" + strings.Join(words, "`, `") + "`"
}

func describeTaggedPermissions(b *strings.Builder) {
	b.WriteString("\n## Tagged commands\n\n| name | carrier | permissions |\n|--|--|--|\n")
	for _, row := range api.TaggedTable() {
		fmt.Fprintf(b, "| [%s](tagged-commands.md#%s) | %s | %s |\n", row.Name, strings.ReplaceAll(row.Name, " ", "-"),
			wire.Name(row.Carrier.Int16()), cmp.Or(strings.Join(row.Needs, ", "), "none"))
	}
}

// jsonObjects collects the objects that a page mentions.
type jsonObjects struct {
	t     *testing.T
	types []reflect.Type
}

func (o *jsonObjects) mention(typ reflect.Type) string {
	switch typ.Kind() {
	case reflect.Pointer:
		return o.mention(typ.Elem())
	case reflect.Slice, reflect.Array:
		if typ.Elem().Kind() == reflect.Uint8 {
			return "base64"
		}
		return "list of " + o.mention(typ.Elem())
	case reflect.Map:
		return "map of " + o.mention(typ.Elem())
	case reflect.Struct:
		if !slices.Contains(o.types, typ) {
			o.types = append(o.types, typ)
		}
		return fmt.Sprintf("[%s](#%s-object)", typ.Name(), strings.ToLower(typ.Name()))
	}
	if typ.PkgPath() != "" {
		return "one of " + quoted(valuesOf(o.t, typ))
	}
	return typ.Name()
}

func (o *jsonObjects) describe(b *strings.Builder) {
	for i := 0; i < len(o.types); i++ { // the fields add more
		var fields []string
		for _, f := range reflect.VisibleFields(o.types[i]) {
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "-" {
				fields = append(fields, fmt.Sprintf("`%s` (%s)", name, o.mention(f.Type)))
			}
		}
		fmt.Fprintf(b, "\n### %s object\n\n%s", o.types[i].Name(), wrapped(strings.Join(fields, ", ")))
	}
}

func wrapped(text string) string {
	return regexp.MustCompile(`(.{1,120})( |$)`).ReplaceAllString(text, "$1\n")
}

func TestTaggedCommandsAreDocumented(t *testing.T) {
	var page, sections strings.Builder
	objects := jsonObjects{t: t}
	page.WriteString(taggedIntroduction)
	for _, row := range api.TaggedTable() {
		kind := "option"
		fmt.Fprintf(&sections, "\n## %s\n\n%s", row.Name, wrapped(row.Doc))
		if row.Command != nil {
			kind = "command"
			fmt.Fprintf(&sections, "\nValue: %s. Answer: %s.\n", objects.mention(row.Command), objects.mention(row.Answer))
		}
		fmt.Fprintf(&page, "| %s | %s | %s | %d | %s | %d | %s |\n", row.Name, kind, wire.Name(row.Carrier.Int16()),
			firstVersion(row), row.Place, row.Tag, quoted(row.AuditFields))
	}
	page.WriteString(sections.String() + "\n## Objects\n")
	objects.mention(reflect.TypeFor[wire.Health]())
	objects.describe(&page)
	checkPage(t, "../../../docs/reference/tagged-commands.md", page.String())
}
