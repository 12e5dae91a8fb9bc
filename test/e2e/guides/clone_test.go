//go:build integration && linux

package guides

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// prepareLinkedClone makes a clone out of links to the repository, and saves the settings with which Go finds the packages that
// it has compiled. GO=true makes "make run" start the built binary; TestREADME covers the build.
const prepareLinkedClone = `
cd ../../..
mkdir "$1/gregor"
for name in bin $(git ls-tree --name-only HEAD); do ln -s "$PWD/$name" "$1/gregor/"; done
{
	go env | grep -E '^(GOCACHE|GOMODCACHE|GOFLAGS)='
	printf 'CGO_ENABLED=0 GOPROXY=off GO=true PATH=%q\n' "$(go env GOROOT)/bin:$PATH"
} > "$1/go-settings"`

// isolateInClone is like isolate, for a reader who works in a clone.
func isolateInClone(t *testing.T) *reader {
	r := isolate(t, func(home string) {
		if out, err := exec.Command("bash", "-euo", "pipefail", "-c", prepareLinkedClone, "-", home).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	})
	if r != nil {
		r.dir = filepath.Join(r.home, "gregor")
		r.run(". ~/go-settings", "")
	}
	return r
}

// findInPage returns the first group of each match in a page. There must be a match.
func (r *reader) findInPage(page, pattern string) (found []string) {
	text, err := os.ReadFile(filepath.Join("../../..", page))
	r.check(err)
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		found = append(found, match[1])
	}
	if len(found) == 0 {
		r.Fatalf("nothing in %s matches %s", page, pattern)
	}
	return found
}

func (r *reader) fencedBlocks(page, language string) []string {
	return r.findInPage(page, "(?ms)^```"+language+"\n(.*?)^```")
}

// savePrograms saves a page's Go programs under the names that the page gives them.
func (r *reader) savePrograms(page string) {
	names, programs := r.findInPage(page, "Save \\w+ as\\s`(\\w+\\.go)`"), r.fencedBlocks(page, "go")
	if len(names) != len(programs) {
		r.Fatalf("%s has %d programs, but names %q", page, len(programs), names)
	}
	for i, name := range names {
		r.write(filepath.Join("gregor", name), programs[i])
	}
}

// checkExcerpts checks that each Go block of a page is in one of an example's files. A line "…" stands for any lines.
func (r *reader) checkExcerpts(page, example string) {
	files, err := filepath.Glob(filepath.Join("../../../examples", example, "*.go"))
	r.check(err)
	for _, excerpt := range r.fencedBlocks(page, "go") {
		pattern, found := regexp.MustCompile(outputPattern("…\n"+excerpt+"…\n")), false
		for _, file := range files {
			source, err := os.ReadFile(file)
			r.check(err)
			found = found || pattern.Match(source)
		}
		if !found {
			r.Errorf("%s quotes code that is not in examples/%s:\n%s", page, example, excerpt)
		}
	}
}

// printedExcept returns a pattern for the output that a page prints for a command, except for the parts that vary.
func (r *reader) printedExcept(page, start, varying string) string {
	for _, c := range commandsOf(r.T, filepath.Join("../../..", page)) {
		if strings.HasPrefix(c.text, start) {
			return outputPattern(regexp.MustCompile(varying).ReplaceAllString(c.output, "…"))
		}
	}
	r.Fatalf("no command of %s starts with %q", page, start)
	return ""
}

// awaitTerminal waits until a terminal shows some lines.
func (r *reader) awaitTerminal(name, lines string) {
	pattern := regexp.MustCompile(outputPattern("…\n" + lines + "\n…\n"))
	r.eventually(func() error {
		if out := r.terminals[name].Log(); !pattern.MatchString(out) {
			return fmt.Errorf("$ %s\n%s\nwant the lines\n%s", name, out, lines)
		}
		return nil
	})
}

// awaitConsole checks that a page links to a path of the console, and waits until the API behind it meets a condition in jq.
func (r *reader) awaitConsole(page, path, api, condition string) {
	const console = "http://127.0.0.1:9464"
	r.findInPage(page, "<("+regexp.QuoteMeta(console+path)+")>")
	r.until(fmt.Sprintf("curl '%s' | jq -c 'if %s then true else . end'", console+api, condition), `^true\n`)
}
