package cli

import (
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/cli/serve"
	"github.com/gregorhq/gregor/internal/connect/connector/datagen"
	"github.com/gregorhq/gregor/internal/connect/connector/file"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/internal/sql/connector"
)

// runMain is the environment variable that makes the test binary behave like gregor.
const runMain = "CLI_TEST_RUN_MAIN"

// TestMain isolates nodes and child processes from the user's files and environment variables.
func TestMain(m *testing.M) {
	if os.Getenv(runMain) != "" || serve.IsChild(os.Args[1:]) {
		os.Exit(Main(testConnectors, command.Environment{Variables: os.Environ(), Defaults: nowhere}, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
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
	debug.SetGCPercent(400) // the commands leave much garbage, and little else
	apptest.Main(m)
	_ = os.RemoveAll(dir)
}

func TestErrorsWithSeveralCausesKeepTheirText(t *testing.T) {
	t.Parallel()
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
func testConnectors(version string, _, limit int64) []*connect.Plugin {
	return slices.Concat(file.Plugins(version), mirror.Plugins(version), []*connect.Plugin{datagen.Plugin(version), connector.Plugin(version, limit)})
}
