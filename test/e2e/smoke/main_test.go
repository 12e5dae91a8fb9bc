package smoke

import (
	"cmp"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/builtin"
	"github.com/gregorhq/gregor/internal/app/cli"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/test/harness"
)

// binary is a copy of the test binary that is called gregor. With a program from "go build", Go's cache of test results would
// miss the changes of the product.
var binary string

var otherProgram = flag.String("program", "", "`path` of a program to test instead, such as one for another architecture")

func TestMain(m *testing.M) {
	self, err := os.Executable()
	if err != nil {
		log.Fatal(err)
	}
	if filepath.Base(self) == "gregor" {
		os.Exit(cli.Main(builtin.Plugins, command.ProcessEnvironment(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	flag.Parse()
	program, err := os.ReadFile(cmp.Or(*otherProgram, self))
	if err != nil {
		log.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "gregor-smoke-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	binary = filepath.Join(dir, "gregor")
	if err := os.WriteFile(binary, program, 0o755); err != nil {
		log.Panic(err)
	}
	m.Run()
}

// startNode starts a cluster of one node, and points the commands at its HTTP port.
func startNode(t *testing.T, flags ...string) *harness.Cluster {
	t.Helper()
	c := harness.StartCluster(t, binary, 1, flags...)
	url := "http://" + c.Nodes[0].HTTP
	c.Env = []string{"GREGOR_REGISTRY=" + url + "/registry", "GREGOR_CONNECT=" + url + "/connect"}
	return c
}

// prints returns an error unless a command succeeds, and prints exactly these lines.
func prints(c *harness.Cluster, command string, lines []string) error {
	c.Helper()
	out, err := c.Try(command)
	if want := strings.Join(lines, "\n"); err != nil || strings.TrimSuffix(out, "\n") != want {
		return fmt.Errorf("%s: got %q and the error %v, want %q", command, out, err, want)
	}
	return nil
}

func expect(c *harness.Cluster, command string, lines ...string) {
	c.Helper()
	c.Check(prints(c, command, lines))
}

// await is like expect, for the result of work in the background.
func await(c *harness.Cluster, command string, lines ...string) {
	c.Helper()
	harness.Retry(c.T, func() error { return prints(c, command, lines) })
}
