package arch

import (
	"go/ast"
	"go/types"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// launchers may leave a process running. All other code uses test/harness, or runs a command to its end.
var launchers = []string{
	"test/harness",
	"internal/connect/child", // the product's own child processes
	// These test what becomes of orphans, which the harness would kill.
	"internal/connect/plugin/plugin_test.go", "internal/connect/plugin/process_linux_test.go",
}

// notLaunchers are below test/harness, but must start their processes through it like all other code.
var notLaunchers = []string{"test/harness/clientwarnings", "test/harness/shiftedclock", "test/harness/volume"}

// lastName returns c for the expressions c and a.b.c.
func lastName(e ast.Expr) string {
	if selector, ok := e.(*ast.SelectorExpr); ok {
		return selector.Sel.Name
	}
	return types.ExprString(e)
}

func isCommand(typ ast.Expr) bool { return types.ExprString(typ) == "*exec.Cmd" }

// commandMakers returns the names of the functions that return a command.
func commandMakers(all []source) []string {
	names := []string{"Command", "CommandContext"}
	for _, s := range all {
		for _, declaration := range s.file.Decls {
			f, ok := declaration.(*ast.FuncDecl)
			if ok && f.Type.Results.NumFields() > 0 && isCommand(f.Type.Results.List[0].Type) {
				names = append(names, f.Name.Name)
			}
		}
	}
	return names
}

// commandStarts returns the lines that use the Start method of a command. It knows commands by their names in the file,
// which is much faster than checking types.
func commandStarts(s source, makers []string) (lines []int) {
	commands := map[string]bool{}
	makesCommand := func(e ast.Expr) bool {
		call, ok := e.(*ast.CallExpr)
		return ok && slices.Contains(makers, lastName(call.Fun))
	}
	for node := range ast.Preorder(s.file) {
		switch n := node.(type) {
		case *ast.Field:
			for _, name := range n.Names {
				commands[name.Name] = isCommand(n.Type)
			}
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				commands[lastName(n.Lhs[i])] = makesCommand(value)
			}
		case *ast.SelectorExpr:
			if n.Sel.Name == "Start" && (commands[lastName(n.X)] || makesCommand(n.X)) {
				lines = append(lines, s.fset.Position(n.Pos()).Line)
			}
		}
	}
	return lines
}

func TestOnlyTheHarnessStartsProcesses(t *testing.T) {
	makers := commandMakers(sources(t))
	for _, s := range sources(t) {
		if within(launchers, s.path) && !within(notLaunchers, s.path) {
			continue
		}
		for _, line := range commandStarts(s, makers) {
			t.Errorf("%s:%d starts a process: use Start or Launch of test/harness", s.path, line)
		}
	}
}

func TestPlantedLaunchersAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`func f() { c := exec.Command("a"); c.Start() }`:             1,
		`func f() { exec.Command("a").Start() }`:                     1,
		`func f(c *exec.Cmd) { run(c.Start) }`:                       1,
		`func g() *exec.Cmd; func f() { n.c = g(); n.c.Start() }`:    1,
		`func f() { c := exec.Command("a"); c.Run(); node.Start() }`: 0,
	} {
		s, err := parse("test/planted/planted.go", []byte("package p\n"+code))
		if err != nil {
			t.Fatal(err)
		}
		if got := commandStarts(s, commandMakers([]source{s})); len(got) != want {
			t.Errorf("%s: got %d findings, want %d", code, len(got), want)
		}
	}
}

// suites hold nothing but test code, whatever the names of their files.
var suites = []string{"test", "internal/app/apptest", "internal/connect/testkit"}

// nodeLaunchers may spell out "gregor start": the harness, and the tests of that command.
var nodeLaunchers = []string{"test/harness", "internal/app/cli"}

// literalText returns the value of a string literal, and "" for any other expression.
func literalText(e ast.Expr) string {
	literal, ok := e.(*ast.BasicLit)
	if !ok {
		return ""
	}
	text, _ := strconv.Unquote(literal.Value) // fails for a number
	return text
}

// startsNode reports whether a list has the word "start" before a flag. In a list that can be a command line, that
// word also counts after the program, at the end, and in a line for a shell.
func startsNode(list []ast.Expr, isCommandLine bool) bool {
	for i, e := range list {
		word := literalText(e)
		isLast := i == len(list)-1
		beforeFlag := !isLast && strings.HasPrefix(literalText(list[i+1]), "--")
		afterProgram := i > 0 && literalText(list[i-1]) == ""
		switch {
		case word == "start" && beforeFlag:
			return true
		case word == "start" && isCommandLine && (isLast || afterProgram):
			return true
		case isCommandLine && strings.Contains(word, "gregor start"):
			return true
		}
	}
	return false
}

// nodeStarts returns the lines that assemble the command line of a node.
func nodeStarts(s source) (lines []int) {
	for node := range ast.Preorder(s.file) {
		found := false
		switch n := node.(type) {
		case *ast.CallExpr:
			selector, ok := n.Fun.(*ast.SelectorExpr)
			found = startsNode(n.Args, ok && strings.HasPrefix(selector.Sel.Name, "Command"))
		case *ast.CompositeLit:
			_, isSlice := n.Type.(*ast.ArrayType)
			found = startsNode(n.Elts, isSlice && within(suites, s.path))
		}
		if found {
			lines = append(lines, s.fset.Position(node.Pos()).Line)
		}
	}
	return lines
}

func TestOnlyTheHarnessStartsNodes(t *testing.T) {
	for _, s := range sources(t) {
		isTestCode := s.test || within(suites, s.path)
		if !isTestCode || within(nodeLaunchers, s.path) && !within(notLaunchers, s.path) {
			continue
		}
		for _, line := range nodeStarts(s) {
			t.Errorf(`%s:%d assembles "gregor start": use Cluster or Broker of test/harness`, s.path, line)
		}
	}
}

func TestPlantedNodeStartsAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`exec.Command(binary, "start")`:                1,
		`exec.Command("sh", "-c", "bin/gregor start")`: 1,
		`run("start", "--data-dir", dir)`:              1,
		`append([]string{"start"}, flags...)`:          1,
		`[]string{binary, "start", flag}`:              1,
		`equal(t, "start", offset, 6)`:                 0,
		`map[string]int{"start": 1}`:                   0,
		`harness.NewBroker(binary, dir, "--secure")`:   0,
	} {
		s, err := parse("test/planted/planted.go", []byte("package p\nvar _ = "+code))
		if err != nil {
			t.Fatal(err)
		}
		if got := nodeStarts(s); len(got) != want {
			t.Errorf("%s: got %d findings, want %d", code, len(got), want)
		}
	}
}
