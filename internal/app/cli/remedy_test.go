package cli

// Most commands read their arguments only after they have connected, so these tests run every remedy against a node. The
// problems come from snapshots, and the node does not have them: a command may therefore say that there is nothing to do.
// The source of package diagnose says which kinds and commands the cases have to cover.

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// commandsIn returns the arguments of each call of gregor in a remedy's line.
func commandsIn(line string) []string {
	return regexp.MustCompile(`(^| && | \| )gregor `).Split(line, -1)[1:]
}

// remedyCommands returns the different commands that problemCases bring out for subjects with a name.
func remedyCommands(t *testing.T, name string) []string {
	all := map[string]bool{}
	for kind, cases := range problemCases {
		for i, spoil := range cases {
			s := newScene(name)
			spoil(s)
			problems := append(s.Problems(), s.Advice()...)
			if !slices.ContainsFunc(problems, func(p diagnose.Problem) bool { return p.Kind == kind }) {
				t.Errorf("case %d of %s causes only %v", i, kind, problems)
			}
			for _, p := range problems {
				for _, r := range p.Remedies {
					for _, line := range commandsIn(r.Command) {
						all[line] = true
					}
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// nothingToRemedy matches the errors of commands that have understood their arguments, and do not find the problem.
var nothingToRemedy = regexp.MustCompile(strings.Join([]string{
	`(node|broker) \d is not (registered|serving)`, `need 3 nodes`, `is not the data directory of a node`, `file/\S+: not a directory`,
	`no such broker is registered`, `has no bucket`, `needs no invitations`, `cannot find the keys of a node`, `does not check permissions`,
	`Connector -?orders not found`, `(Unknown connector:?|No status found for connector) -?orders\n`,
	`there is no link "-?orders"`, `there is no query -?orders`, `(link|transactional id) "-?orders" does not exist`,
	`no node keeps logs of an unknown topic`, `offset 1 is beyond the end`, `Type yes to continue`, `the trash has no`,
}, "|"))

func TestEveryRemedyIsAccepted(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"orders", "-orders"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sh, dir := newShell(t), t.TempDir()
			static := config.Static{"listeners": "127.0.0.1:0", "offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}
			node := apptest.StartConnectors(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static}, dir)
			sh.set("GREGOR_BOOTSTRAP", node.Addresses()[0].String())
			sh.set(command.ConnectVariable, node.Web.URL()+"/connect")
			file := filepath.Join(dir, "file")
			apptest.WriteFile(t, file, "")
			inSandbox := strings.NewReplacer("DIR", dir, "new-keys", filepath.Join(dir, "new-keys"),
				"start --node-id", "start --listen 127.0.0.1:0 --http 127.0.0.1:0 --data-dir "+file+" --node-id") // it ends at the directory
			for _, line := range remedyCommands(t, name) {
				if isRepeat := name != "orders" && !strings.Contains(line, name); isRepeat {
					continue
				}
				sh.says("topic create --if-not-exists -p 2 -- _schemas " + secondTopic + " " + name + " " + name + "-by-key")
				sh.says("group reset --create --to earliest --topic " + secondTopic + " -- " + name)
				r := sh.run("", words(t, inSandbox.Replace(line))...)
				if accepted := r.status == 0 || r.status == command.StatusFailed && nothingToRemedy.MatchString(r.stderr); !accepted {
					t.Errorf("gregor %s\n%s", line, r.text())
				}
			}
		})
	}
}

// inspectSource visits the syntax of the files that match a pattern below internal and contain a text, apart from tests.
func inspectSource(t *testing.T, pattern, text string, visit func(at token.Position, n ast.Node)) {
	names, err := filepath.Glob("../../" + pattern)
	if len(names) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	files := token.NewFileSet()
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		source := apptest.ReadFile(t, vfs.OS(false), name)
		if !strings.Contains(source, text) {
			continue
		}
		file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			visit(files.Position(n.Pos()), n)
		}
	}
}

// literalsIn returns the string literals in an expression.
func literalsIn(expression ast.Node) (all []string) {
	for n := range ast.Preorder(expression) {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value) // the parser has checked it
			all = append(all, text)
		}
	}
	return all
}

func TestEveryKindOfProblemHasACase(t *testing.T) {
	t.Parallel()
	kinds := map[string]bool{}
	inspectSource(t, "cluster/diagnose/*.go", "", func(at token.Position, n ast.Node) {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return
		}
		if method, ok := call.Fun.(*ast.SelectorExpr); !ok || !slices.Contains([]string{"problem", "nodeProblem", "add"}, method.Sel.Name) {
			return
		}
		literals := literalsIn(call.Args[0])
		if len(literals) == 0 {
			if !passesKindOn(call.Args[0]) {
				t.Errorf("%v: write the kind as a literal, so that this test finds it", at)
			}
			return
		}
		kind, _, _ := strings.Cut(literals[0], "/")
		if kinds[kind] = true; len(problemCases[kind]) == 0 {
			t.Errorf("%v: add a case for %s to problemCases", at, kind)
		}
	})
	for kind := range problemCases {
		if !kinds[kind] {
			t.Errorf("found no rule for %s", kind)
		}
	}
}

// passesKindOn reports whether an argument is a helper's parameter, or the kind of a wire.HostProblem, which has no command.
func passesKindOn(argument ast.Expr) bool {
	if field, ok := argument.(*ast.SelectorExpr); ok {
		argument = field.Sel
	}
	name, ok := argument.(*ast.Ident)
	return ok && strings.EqualFold(name.Name, "kind")
}

func TestEveryCommandOfARemedyHasACase(t *testing.T) {
	t.Parallel()
	lines := remedyCommands(t, "orders")
	inspectSource(t, "cluster/diagnose/*.go", "", func(at token.Position, n ast.Node) {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return
		}
		if function, ok := call.Fun.(*ast.Ident); !ok || !strings.HasPrefix(strings.ToLower(function.Name), "command") {
			return
		}
		parts := literalsIn(call)
		hasAll := func(line string) bool {
			return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(part, "%") && !strings.Contains(line, part) })
		}
		if !slices.ContainsFunc(lines, hasAll) {
			t.Errorf("%v: no case in problemCases brings out a command with %q", at, parts)
		}
	})
}

// Problems, forecasts, the doctor and errors also name commands in their sentences, often without the arguments.
func TestMessagesNameOnlyExistingCommandsAndFlags(t *testing.T) {
	t.Parallel()
	names, mention := newNameChecker(), regexp.MustCompile(`(?:"|: )gregor ([^"\n]+)`)
	for _, pattern := range []string{"*/*/*.go", "*/*/*/*.go"} {
		inspectSource(t, pattern, "gregor ", func(at token.Position, n ast.Node) {
			if _, ok := n.(*ast.BasicLit); !ok {
				return
			}
			for _, found := range mention.FindAllStringSubmatch(strings.Join(literalsIn(n), ""), -1) {
				for _, unknown := range unknownNames(names.root, wordsOf(found[1])) {
					t.Errorf("%v names %q, which does not exist", at, unknown)
				}
			}
		})
	}
}
