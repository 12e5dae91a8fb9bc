package arch

import (
	"go/ast"
	"go/types"
	"slices"
	"testing"
)

// launchers may leave a process running. All other code uses test/harness, or runs a command to its end.
var launchers = []string{
	"test/harness",
	"internal/connect/child", // the product's own child processes
	// These test what becomes of orphans, which the harness would kill.
	"internal/connect/plugin/plugin_test.go", "internal/connect/plugin/process_linux_test.go",
}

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
		if within(launchers, s.path) {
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
