package arch

import (
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A suite that nothing runs stops working unnoticed. The tests in this file read the stages of CI and the makefiles as
// text, and look for a step that runs each make target, nested module, build tag, tagged test and fuzz target.

// notSuites are the make targets that check nothing of their own. The plugin that "bento" builds is tested by "bento-test",
// and "test-all" is "test" and "test-rest".
var notSuites = []string{"help", "run", "clean", "bento", "console-dev", "generate", "released", "bench-chart", "test-all"}

// platformTags are the build tags that the Go tool sets.
var platformTags = []string{"linux", "darwin", "freebsd", "windows", "unix", "amd64", "arm64", "race", "cgo"}

// compatCases maps each module that test/compat/run builds to a case that runs it.
var compatCases = map[string]string{
	"test/compat/confluent":    "confluent-go",
	"test/compat/franz-go":     "franz-go-cluster",
	"test/compat/kafka-go":     "kafka-go",
	"test/compat/sarama":       "sarama-secure",
	"test/compat/old/kafka-go": "kafka-go-0.3",
	"test/compat/old/sarama":   "sarama-1.27",
}

var (
	comment    = regexp.MustCompile(`(?m)(^|[ \t])#.*`)
	makeRule   = regexp.MustCompile(`(?m)^([a-z][\w-]*):(.*)((?:\n\t.*)*)`)
	makeCall   = regexp.MustCompile(`(?:\bmake|\$\(MAKE\)) (?:-o \S+ )?([\w-]+)`)
	stageStep  = regexp.MustCompile(`(?m)^\w+ +\S+ +(.+)`)
	assignment = regexp.MustCompile(`(?m)^(\w+)='([^']*)'`)
	tagsFlag   = regexp.MustCompile(`-tags (\S+)`)
	shellWord  = regexp.MustCompile(`[\w./-]+`)
	buildLine  = regexp.MustCompile(`(?m)^//go:build (.*)`)
	buildTag   = regexp.MustCompile(`!?[\w.]+`)
	fuzzTarget = regexp.MustCompile(`(?m)^func (Fuzz\w*)\(`)
)

// samplesFile has the variables that steps can use.
const samplesFile = ".ci/samples"

// suitesFile has the make targets that are not in the Makefile, which includes it.
const suitesFile = "test/suites.mk"

type rule struct{ prerequisites, recipe string }

// step is what a step of CI runs, directly or through make.
type step struct{ targets, words, tags []string }

func (s *step) addCommand(command string, rules map[string]rule) {
	s.words = append(s.words, shellWord.FindAllString(command, -1)...)
	if strings.Contains(command, "test/integration") {
		s.tags = append(s.tags, "integration")
	}
	for _, m := range tagsFlag.FindAllStringSubmatch(command, -1) {
		s.tags = append(s.tags, strings.Split(m[1], ",")...)
	}
	for _, m := range makeCall.FindAllStringSubmatch(command, -1) {
		s.addTarget(m[1], rules)
	}
}

func (s *step) addTarget(target string, rules map[string]rule) {
	if slices.Contains(s.targets, target) {
		return
	}
	s.targets = append(s.targets, target)
	for prerequisite := range strings.FieldsSeq(rules[target].prerequisites) {
		s.addTarget(prerequisite, rules)
	}
	s.addCommand(rules[target].recipe, rules)
}

// plan is the steps of all stages.
type plan []step

func (p plan) makes(target string) bool {
	return slices.ContainsFunc(p, func(s step) bool { return slices.Contains(s.targets, target) })
}

// runs reports whether one step has the word and all the tags.
func (p plan) runs(word string, tags ...string) bool {
	return slices.ContainsFunc(p, func(s step) bool {
		lacks := func(tag string) bool { return !slices.Contains(s.tags, tag) }
		return slices.Contains(s.words, word) && !slices.ContainsFunc(tags, lacks)
	})
}

// tree maps the names of files to their text.
type tree map[string]string

func readTree(t *testing.T) tree {
	files := tree{}
	for _, name := range repositoryFiles(t, "") {
		describesSteps := name == "Makefile" || name == suitesFile || name == samplesFile || path.Dir(name) == ".ci/stages"
		isGo := path.Ext(name) == ".go" || path.Base(name) == "go.mod"
		if describesSteps || isGo && !strings.Contains(name, "/testdata/") {
			files[name] = string(contentOf(t, name))
		}
	}
	return files
}

// code returns a file without comments, and with continued lines joined.
func (files tree) code(name string) string {
	return strings.ReplaceAll(comment.ReplaceAllString(files[name], "$1"), "\\\n", " ")
}

func (files tree) rules() map[string]rule {
	rules := map[string]rule{}
	for _, m := range makeRule.FindAllStringSubmatch(files.code("Makefile")+"\n"+files.code(suitesFile), -1) {
		rules[m[1]] = rule{m[2], m[3]}
	}
	return rules
}

func (files tree) plan() (steps plan) {
	rules, samples := files.rules(), map[string]string{}
	for _, m := range assignment.FindAllStringSubmatch(files.code(samplesFile), -1) {
		samples[m[1]] = m[2]
	}
	for name := range files {
		if path.Dir(name) != ".ci/stages" {
			continue
		}
		for _, m := range stageStep.FindAllStringSubmatch(files.code(name), -1) {
			var s step
			s.addCommand(os.Expand(m[1], func(name string) string { return samples[name] }), rules)
			steps = append(steps, s)
		}
	}
	return steps
}

func (files tree) inNestedModule(dir string) bool {
	return dir != "." && (files[dir+"/go.mod"] != "" || files.inNestedModule(path.Dir(dir)))
}

// requiredTags returns the tags that a command must set to compile a Go file.
func requiredTags(text string) []string {
	header, _, _ := strings.Cut("\n"+text, "\npackage ")
	m := buildLine.FindStringSubmatch(header)
	if m == nil {
		return nil
	}
	return slices.DeleteFunc(buildTag.FindAllString(m[1], -1), func(tag string) bool {
		return strings.HasPrefix(tag, "!") || slices.Contains(platformTags, tag)
	})
}

// unrun returns the suites that no stage runs.
func (files tree) unrun() (suites []string) {
	steps := files.plan()
	for target := range files.rules() {
		if !steps.makes(target) && !slices.Contains(notSuites, target) {
			suites = append(suites, "make "+target)
		}
	}
	for name, text := range files {
		dir, tags := path.Dir(name), requiredTags(text)
		isModule := path.Base(name) == "go.mod" && dir != "."
		if isModule && !steps.runs(dir) && !steps.runs(dir+"/run") && !steps.runs(compatCases[dir]) {
			suites = append(suites, "the module "+dir)
		}
		if len(tags) > 0 && !steps.runs("./"+dir, tags...) {
			suites = append(suites, dir+" with -tags "+strings.Join(tags, ","))
		}
		// scripts/fuzz finds the targets of the main module that need no tag.
		if len(tags) > 0 || files.inNestedModule(dir) || !steps.runs("scripts/fuzz") {
			for _, m := range fuzzTarget.FindAllStringSubmatch(text, -1) {
				if !steps.runs(m[1], tags...) {
					suites = append(suites, m[1]+" in "+dir)
				}
			}
		}
	}
	slices.Sort(suites)
	return slices.Compact(suites)
}

func TestEverySuiteIsInAStage(t *testing.T) {
	for _, suite := range readTree(t).unrun() {
		t.Errorf("no stage runs %s: add a step to a file in .ci/stages", suite)
	}
}

// Newcomers read the Makefile first.
func TestMakefileHasFewTargets(t *testing.T) {
	anyRule := regexp.MustCompile(`(?m)^[^\s.][^\s:=]*:([^=]|$)`)
	if n := len(anyRule.FindAllString(readTree(t).code("Makefile"), -1)); n == 0 || n > 20 {
		t.Errorf("the Makefile has %d targets, and may have 20: put suites into %s", n, suitesFile)
	}
}

// A pattern that matches no test passes, so a renamed test would leave its sample unnoticed.
func TestSamplesNameExistingTests(t *testing.T) {
	tests := testNames(t)
	for _, name := range testName.FindAllString(string(contentOf(t, samplesFile)), -1) {
		if !tests[name] {
			t.Errorf("%s names %s, which does not exist", samplesFile, name)
		}
	}
}

func TestPlantedSuitesAreFound(t *testing.T) {
	const nightly, fuzz = ".ci/stages/nightly", "package p\nfunc FuzzNew(f *testing.F) {}"
	base := readTree(t)
	maps.DeleteFunc(base, func(name, _ string) bool { return path.Ext(name) == ".go" }) // each case brings its own
	known := base.unrun()
	for _, c := range []struct {
		appended tree
		want     string
	}{
		{tree{"Makefile": "planted: build\n\ttest/planted\n"}, "make planted"},
		{tree{suitesFile: "planted: build\n\ttest/planted\n"}, "make planted"},
		{tree{"Makefile": "planted:\n", nightly: "# 4a planted make planted\n"}, "make planted"},
		{tree{"Makefile": "planted:\n", nightly: "4a planted make planted\n"}, ""},
		{tree{"test/compat/new/go.mod": "module new"}, "the module test/compat/new"},
		{tree{"test/e2e/connectguides/new_test.go": "//go:build planted"}, "test/e2e/connectguides with -tags planted"},
		{tree{"test/e2e/connectguides/new_test.go": "//go:build integration && links"}, "test/e2e/connectguides with -tags integration,links"},
		{tree{"test/e2e/connectguides/new_test.go": "//go:build integration && linux"}, ""},
		{tree{"test/new/new_test.go": "//go:build integration"}, "test/new with -tags integration"},
		{tree{"test/e2e/connectguides/new_test.go": "//go:build integration\n" + fuzz}, "FuzzNew in test/e2e/connectguides"},
		{tree{"connect/bento/new_test.go": fuzz}, "FuzzNew in connect/bento"},
		{tree{"streams/new_test.go": fuzz}, ""},
	} {
		files := maps.Clone(base)
		for name, text := range c.appended {
			files[name] += text
		}
		found := slices.DeleteFunc(files.unrun(), func(suite string) bool { return slices.Contains(known, suite) })
		if got := strings.Join(found, "; "); got != c.want {
			t.Errorf("with %q: got %q, want %q", c.appended, got, c.want)
		}
	}
}
