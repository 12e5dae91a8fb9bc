package cli

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/cli/serve"
	"github.com/gregorhq/gregor/internal/connect/connector/datagen"
	"github.com/gregorhq/gregor/internal/connect/connector/file"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/test/harness"
)

// process starts gregor in a separate process, which the test can kill.
func process(t *testing.T, args ...string) *harness.Process {
	t.Helper()
	c := exec.Command(os.Args[0], args...)
	c.Env = append(os.Environ(), runMain+"=1")
	return harness.Launch(t, c)
}

// ranInOwnProcess lets a test that sets environment variables run in parallel with others. It runs the test in a new
// process and returns true. In that process, it returns false.
func ranInOwnProcess(t *testing.T) bool {
	const variable = "CLI_TEST_OWN_PROCESS"
	if os.Getenv(variable) != "" {
		return false
	}
	t.Parallel()
	c := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	if end, ok := t.Deadline(); ok { // a test that hangs must print its stacks before this process ends
		c.Args = append(c.Args, fmt.Sprint("-test.timeout=", time.Until(end)*9/10))
	}
	c.Env = append(os.Environ(), variable+"=1")
	if out, err := c.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Errorf("%v\n%s", err, out)
	}
	return true
}

// runMain is the environment variable that makes the test binary behave like gregor.
const runMain = "CLI_TEST_RUN_MAIN"

// TestMain isolates the tests from the user's saved connections and environment variables.
func TestMain(m *testing.M) {
	if os.Getenv(runMain) != "" || len(os.Args) == 2 && os.Args[1] == serve.ChildCommand {
		os.Exit(Main(testConnectors, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	dir, err := os.MkdirTemp("", "gregor-cli-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	for name, value := range map[string]string{"XDG_CONFIG_HOME": dir, "HOME": dir, "GREGOR_CONTEXT": "", "GREGOR_BOOTSTRAP": ""} { // any order
		if err := os.Setenv(name, value); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	apptest.Main(m)
	_ = os.RemoveAll(dir)
}

func TestErrorsWithSeveralCausesKeepTheirText(t *testing.T) {
	a, b := errors.New("a"), errors.New("b")
	for want, err := range map[string]error{
		"gregor: a\ngregor: b\n":          errors.Join(a, b),
		"gregor: open x: a: b; do this\n": fmt.Errorf("open x: %w: %w; do this", a, b),
	} {
		var out strings.Builder
		if status := report(err, &out); status != command.StatusFailed || out.String() != want {
			t.Errorf("got status %d and %q, want %q", status, out.String(), want)
		}
	}
}

// testConnectors returns the connectors that the tests use.
func testConnectors(version string, _, _ int64) []*connect.Plugin {
	return slices.Concat(file.Plugins(version), mirror.Plugins(version), []*connect.Plugin{datagen.Plugin(version)})
}
