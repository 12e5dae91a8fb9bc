package arch

import (
	"go/ast"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// CI splits "make test-all" over several steps, by packages and by the names of tests. A pattern that matches too much would
// drop a test without a word. So this file runs the Makefile's recipes with a go that only prints its calls of "go test".

const printingGo = `#!/bin/sh
case "$1 $2" in
test*) echo "go $*" ;;
"list -test") echo fmt ;;
list*) exec go "$@" ;;
esac
`

// selection is what one call of "go test" runs.
type selection struct {
	packages  []string
	run, skip *regexp.Regexp // or nil
}

func (s selection) has(pkg, test string) bool {
	isNamed := s.run == nil || s.run.MatchString(test)
	isSkipped := s.skip != nil && s.skip.MatchString(test)
	return slices.Contains(s.packages, "./"+pkg) && isNamed && !isSkipped
}

func parseSelection(words []string) (s selection) {
	for i, word := range words {
		switch {
		case word == "-run":
			s.run = regexp.MustCompile(words[i+1])
		case word == "-skip":
			s.skip = regexp.MustCompile(words[i+1])
		case strings.HasPrefix(word, "./"):
			s.packages = append(s.packages, word)
		}
	}
	return s
}

// selections returns the calls that a line for the shell prints. Its make uses printingGo, and skips the linters.
func selections(t *testing.T, line string) (all []selection) {
	program := t.TempDir() + "/go"
	if err := os.WriteFile(program, []byte(printingGo), 0o755); err != nil {
		t.Fatal(err)
	}
	shell := exec.Command("bash", "-ec", "source "+samplesFile+"; "+line)
	shell.Dir = "../.."
	shell.Env = append(os.Environ(), "MAKEFLAGS=s", "CHECKED=", "EXCEPT=", "LINTER=true", "GO="+program)
	out, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
	for call := range strings.Lines(string(out)) {
		if strings.HasPrefix(call, "go test ") {
			all = append(all, parseSelection(strings.Fields(call)))
		}
	}
	return all
}

var (
	tierStep = regexp.MustCompile(`^make (check|test|test-rest|test-all)( |$)`)
	// Without -run, test/integration selects the tests that need its tag.
	sampleStep = regexp.MustCompile(`test/integration (.* -run .*)`)
	testFunc   = regexp.MustCompile(`^(Test|Fuzz|Example)`)
)

func selectionsOfChange(t *testing.T) (all []selection) {
	for _, step := range stageStep.FindAllStringSubmatch(readTree(t).code(".ci/stages/change"), -1) {
		if tierStep.MatchString(step[1]) {
			all = append(all, selections(t, step[1])...)
		} else if sample := sampleStep.FindStringSubmatch(step[1]); sample != nil {
			all = append(all, selections(t, "echo go test "+sample[1])...)
		}
	}
	return all
}

// untaggedTests returns the tests in a file that needs no build tag.
func untaggedTests(s source) (names []string) {
	if !s.test || len(requiredTags(strings.Join(s.lines, "\n"))) > 0 {
		return nil
	}
	for _, declaration := range s.file.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && f.Recv == nil && testFunc.MatchString(f.Name.Name) {
			names = append(names, f.Name.Name)
		}
	}
	return names
}

func TestCIRunsEachTestOfTestAllOnce(t *testing.T) {
	whole, steps := selections(t, "make test-all")[0], selectionsOfChange(t)
	tests := 0
	for _, s := range sources(t) {
		for _, name := range untaggedTests(s) {
			if !whole.has(s.pkg, name) { // its package is for another platform
				continue
			}
			tests++
			runs := slices.DeleteFunc(slices.Clone(steps), func(step selection) bool { return !step.has(s.pkg, name) })
			if len(runs) != 1 {
				t.Errorf("%s: the stage change runs %s %d times: check the patterns in the Makefile and %s", s.path, name, len(runs), samplesFile)
			}
		}
	}
	t.Logf("%d tests in %d packages", tests, len(whole.packages))
	if tests < 1000 {
		t.Error(`"make test-all" has too few tests`)
	}
}
