package released

import (
	"fmt"
	"go/ast"
	"go/types"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/builtin"
	"github.com/gregorhq/gregor/internal/app/cli"
)

// Running a command shows only the fields that have a value in that run. This test therefore reads the source: it
// follows the calls from the function that defines each command to the functions that print results, and lists the
// fields of the types that reach them. Only dump, consume and sql, which have their own printers, run.
func TestJSONFieldsOfCommandsAreKept(t *testing.T) {
	t.Parallel()
	files, info := checkSource(t, "internal/app/cli")
	l := &printLister{info: info, functions: map[types.Object]*ast.FuncDecl{}, printed: map[string][]string{}}
	var root *ast.FuncDecl
	for _, file := range files {
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok {
				if l.functions[info.Defs[f.Name]] = f; f.Name.Name == "allCommands" {
					root = f
				}
			}
		}
	}
	l.follow(root, "gregor", map[*ast.FuncDecl]bool{})
	found := slices.Concat(dumpFields(t), consumeFields(t), sqlFields(t))
	eachCommand(cli.Root(builtin.Plugins), func(c *cobra.Command) {
		command := c.CommandPath()
		fields, ok := l.printed[command]
		if !ok {
			fields, ok = l.printed[strings.TrimSuffix(command, c.Name())+computedName]
		}
		if !ok && c.Flags().Lookup("output") != nil && !slices.Contains([]string{"dump", "consume", "sql"}, c.Name()) {
			t.Errorf("cannot find what %s prints as JSON: pass a value of a concrete type to Session.Print", command)
		}
		for _, field := range fields {
			found = append(found, command+": "+field)
		}
	})
	keep(t, "json.txt", found, nil)
}

// computedName stands for the name of a command that is not a literal in the source.
const computedName = "*"

type printLister struct {
	info      *types.Info
	functions map[types.Object]*ast.FuncDecl
	printed   map[string][]string // the fields, by command
}

// follow finds what a function prints as part of a command, and the commands that it adds below that command.
func (l *printLister) follow(f *ast.FuncDecl, command string, seen map[*ast.FuncDecl]bool) {
	seen[f] = true
	for n := range ast.Preorder(f) {
		switch n := n.(type) {
		case *ast.Ident:
			if callee := l.functions[l.info.Uses[n]]; callee == nil || seen[callee] {
				continue
			} else if name := commandName(callee); name != "" {
				l.follow(callee, command+" "+name, map[*ast.FuncDecl]bool{})
			} else {
				l.follow(callee, command, seen)
			}
		case *ast.CallExpr:
			if v := l.result(n); v != nil && !types.IsInterface(l.info.TypeOf(v)) {
				l.printed[command] = slices.Concat(l.printed[command], typeFields("", l.info.TypeOf(v), nil), mapKeys(v, "."))
			}
		}
	}
}

// commandName returns the name of the first command that a function defines, or "".
func commandName(f *ast.FuncDecl) string {
	for n := range ast.Preorder(f) {
		if pair, ok := n.(*ast.KeyValueExpr); ok && types.ExprString(pair.Key) == "Use" {
			return strings.Fields(literal(pair.Value) + " " + computedName)[0]
		}
	}
	return ""
}

// result returns the value that a call prints as JSON, or nil.
func (l *printLister) result(call *ast.CallExpr) ast.Expr {
	name := strings.TrimPrefix(path.Ext("."+types.ExprString(call.Fun)), ".")
	if signature, ok := l.info.TypeOf(call.Fun).(*types.Signature); ok && (strings.HasPrefix(strings.ToLower(name), "print") || name == "WriteJSON") {
		for i := range signature.Params().Len() {
			if signature.Params().At(i).Name() == "v" {
				return call.Args[i]
			}
		}
	}
	return nil
}

// typeFields returns the paths of all values in the JSON of a type. outer holds the types that enclose it.
func typeFields(path string, t types.Type, outer []types.Type) (fields []string) {
	if path != "" {
		fields = append(fields, path)
	}
	methods := types.NewMethodSet(types.NewPointer(t))
	if slices.Contains(outer, t) || methods.Lookup(nil, "MarshalJSON") != nil || methods.Lookup(nil, "MarshalText") != nil {
		return fields
	}
	outer = append(slices.Clone(outer), t)
	switch u := t.Underlying().(type) {
	case *types.Pointer:
		return typeFields(path, u.Elem(), outer)
	case *types.Slice:
		return append(fields, typeFields(path+"[]", u.Elem(), outer)...)
	case *types.Map:
		return append(fields, typeFields(path+".*", u.Elem(), outer)...)
	case *types.Struct:
		for i := range u.NumFields() {
			name, _, _ := strings.Cut(reflect.StructTag(u.Tag(i)).Get("json"), ",")
			switch f := u.Field(i); {
			case name == "" && f.Embedded():
				fields = append(fields, typeFields(path, f.Type(), outer)...)
			case name == "" && f.Exported():
				fields = append(fields, typeFields(path+"."+f.Name(), f.Type(), outer)...)
			case name != "-" && f.Exported():
				fields = append(fields, typeFields(path+"."+name, f.Type(), outer)...)
			}
		}
	}
	return fields
}

// mapKeys returns the literal keys, each with a prefix, if n is a literal of a map with string keys.
func mapKeys(n ast.Node, prefix string) (keys []string) {
	if m, ok := n.(*ast.CompositeLit); ok {
		for _, element := range m.Elts {
			if pair, ok := element.(*ast.KeyValueExpr); ok && literal(pair.Key) != "" {
				keys = append(keys, prefix+literal(pair.Key))
			}
		}
	}
	return keys
}

var arrayIndex = regexp.MustCompile(`\[\d+\]`)

// lineFields returns the fields of output that has one JSON object on each line.
func lineFields(t *testing.T, command, output string) (fields []string) {
	seen := map[string]bool{}
	for line := range strings.Lines(output) {
		object, name := decode[map[string]any](t, line), command
		if kind, ok := object["type"]; ok {
			name = fmt.Sprint(command, ", type ", kind)
		}
		leaves("", object, func(path string, _ any) {
			if path = name + ": " + path; !seen[path] {
				seen[path], fields = true, append(fields, arrayIndex.ReplaceAllString(path, "[]"))
			}
		})
	}
	return fields
}

func dumpFields(t *testing.T) (fields []string) {
	for _, format := range formats {
		dir, args := unpack(t, format), []string{"dump", "-o", "json", "--records"}
		for _, pattern := range []string{"data/metadata", "*/logs/__consumer_offsets-*", "*/logs/p*-[0-9]", "*/logs/compacted-0"} {
			args = append(args, must(filepath.Glob(filepath.Join(dir, pattern)))(t)...)
		}
		fields = append(fields, lineFields(t, "gregor dump", gregor(t, args...))...)
	}
	return fields
}

// sqlFields returns the fields of the statements whose columns the user does not choose.
func sqlFields(t *testing.T) (found []string) {
	n := startToday(t, 1, unpack(t, 1))
	for _, statement := range []string{"SHOW TABLES", "DESCRIBE plain", "EXPLAIN SELECT _offset FROM plain"} {
		row, _, _ := strings.Cut(gregor(t, "sql", statement, "-o", "json", "-b", n.addresses[0]), "\n")
		leaves("", decode[any](t, row), func(path string, _ any) {
			found = append(found, "gregor sql "+strings.Fields(statement)[0]+": "+path)
		})
	}
	return found
}

func consumeFields(t *testing.T) []string {
	n := startToday(t, 1, unpack(t, 1))
	return lineFields(t, "gregor consume", gregor(t, "consume", "plain", "--json", "--exit-at-end", "-b", n.addresses[0]))
}
