package cli

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/test/harness"
)

// nowhere replaces the default addresses, so that no test reaches a node that runs on the developer's machine.
var nowhere = command.Addresses{Bootstrap: "127.0.0.1:1", HTTP: "127.0.0.1:1", Registry: "127.0.0.1:1", Connect: "127.0.0.1:1"}

// environmentIn returns an environment that has only a home directory.
func environmentIn(home string) command.Environment {
	return command.Environment{Variables: []string{"HOME=" + home}, Defaults: nowhere}
}

// result is what a command has done.
type result struct {
	status         int
	stdout, stderr string
}

func (r result) text() string {
	var b strings.Builder
	b.WriteString(r.stdout)
	if r.stdout != "" && !strings.HasSuffix(r.stdout, "\n") {
		b.WriteString("<no newline>\n")
	}
	for line := range strings.Lines(r.stderr) {
		b.WriteString("! " + line)
	}
	if r.status != 0 {
		fmt.Fprintf(&b, "= %d\n", r.status)
	}
	b.WriteString("\n")
	return b.String()
}

func runIn(env command.Environment, stdin string, args ...string) result {
	var stdout, stderr bytes.Buffer
	status := Main(testConnectors, env, args, strings.NewReader(stdin), &stdout, &stderr)
	return result{status, stdout.String(), stderr.String()}
}

// run runs a command whose arguments say all that it needs.
func run(stdin string, args ...string) result {
	return runIn(environmentIn(os.Getenv("HOME")), stdin, args...)
}

// shell runs the commands of one test, with variables and a home directory of its own.
type shell struct {
	t   *testing.T
	env command.Environment
}

func newShell(t *testing.T) *shell { return &shell{t, environmentIn(t.TempDir())} }

// set sets a variable for the commands that follow.
func (sh *shell) set(name, value string) {
	others := slices.DeleteFunc(slices.Clone(sh.env.Variables), func(v string) bool { return strings.HasPrefix(v, name+"=") })
	sh.env.Variables = append(others, name+"="+value)
}

// start starts a broker that commands connect to by default.
func (sh *shell) start(options ...gregortest.Option) *gregortest.Broker {
	sh.t.Helper()
	b := gregortest.Start(sh.t, options...)
	sh.set("GREGOR_BOOTSTRAP", b.Addr())
	return b
}

func (sh *shell) run(stdin string, args ...string) result { return runIn(sh.env, stdin, args...) }

// lossNotices matches what a command says about a loss, and about how to undo it.
var lossNotices = regexp.MustCompile(`(?m)^gregor: ((to undo|if you undo this): .*\n|` +
	`(((topic|group) \S+|the trash|the backup|connector \S+) (gets|lost|will lose|would lose)|reset group \S+, which changed) .*\n(  .*\n)*)`)

// apartFromLosses leaves out the lossNotices, which have tests of their own.
func (r result) apartFromLosses() result {
	r.stderr = lossNotices.ReplaceAllString(r.stderr, "")
	return r
}

// must runs a command and returns its output. The command must succeed, and print nothing to stderr but lossNotices.
func (sh *shell) must(stdin string, args ...string) string {
	sh.t.Helper()
	r := sh.run(stdin, args...).apartFromLosses()
	if r.status != 0 || r.stderr != "" {
		sh.t.Fatalf("gregor %s: status %d\n%s", strings.Join(args, " "), r.status, r.stderr)
	}
	return r.stdout
}

// pauses returns a function that sleeps for longer each time. A short wait then ends soon, and a long one costs little.
func pauses() func() {
	pause := 10 * time.Millisecond
	return func() {
		time.Sleep(pause)
		pause = min(2*pause, 250*time.Millisecond)
	}
}

// within repeats a command until its result is as expected, for effects of work in the background. A command's own
// change needs no wait: the next command sees it.
func (sh *shell) within(limit time.Duration, expected func(result) bool, args ...string) result {
	sh.t.Helper()
	for deadline, pause := time.Now().Add(limit), pauses(); ; pause() {
		r := sh.run("", args...)
		if expected(r) {
			return r
		}
		if time.Now().After(deadline) {
			sh.t.Fatalf("gregor %s: the expected result has not come; the last one is\n%s", strings.Join(args, " "), r.text())
		}
	}
}

// eventually repeats a command until its output contains text.
func (sh *shell) eventually(text string, args ...string) {
	sh.t.Helper()
	sh.within(time.Minute, func(r result) bool { return strings.Contains(r.text(), text) }, args...)
}

// untilOutput is like eventually, but ignores column widths.
func (sh *shell) untilOutput(want string, args ...string) {
	sh.t.Helper()
	sh.within(time.Minute, func(r result) bool { return strings.Contains(strings.Join(strings.Fields(r.text()), " "), want) }, args...)
}

// process starts gregor in a separate process, which the test can kill.
func (sh *shell) process(args ...string) *harness.Process {
	sh.t.Helper()
	c := exec.Command(os.Args[0], args...)
	c.Env = slices.Concat(os.Environ(), sh.env.Variables, []string{runMain + "=1"})
	return harness.Launch(sh.t, c)
}
