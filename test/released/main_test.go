package released

import (
	"os"
	"testing"

	"github.com/gregorhq/gregor/internal/app/builtin"
	"github.com/gregorhq/gregor/internal/app/cli"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/cli/serve"
)

// TestMain lets the nodes in this process start the test binary again, to run their connectors.
func TestMain(m *testing.M) {
	if serve.IsChild(os.Args[1:]) {
		os.Exit(cli.Main(builtin.Plugins, command.ProcessEnvironment(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}
