package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// T is the test or benchmark that owns a cluster.
type T = testing.TB

// Cluster is a set of nodes, and the records that they have acknowledged.
type Cluster struct {
	T
	Binary string // the absolute path of the program, which must be called gregor
	Home   string // the home and working directory of nodes and commands
	Nodes  []*Node
	Acked  map[Position]string
	Env    []string  // for nodes and commands
	Login  []kgo.Opt // for clients

	// These are for nodes that run elsewhere, such as pods.
	Seeds   []string // replaces the addresses of Nodes
	Wrapper []string // a command that runs the shell of Try
}

// NewCluster returns a cluster without nodes. Binary is the path of the program, which must be called gregor.
func NewCluster(t testing.TB, binary string) *Cluster {
	t.Helper()
	path, err := filepath.Abs(binary)
	if err != nil {
		t.Fatal(err)
	}
	return &Cluster{T: t, Binary: path, Home: t.TempDir(), Acked: map[Position]string{}}
}

// StartCluster starts nodes as the guide does: the first without --join. It returns when the cluster is healthy, and
// its nodes agree.
func StartCluster(t testing.TB, binary string, size int, flags ...string) *Cluster {
	t.Helper()
	c := NewCluster(t, binary)
	c.Add(flags...).Start()
	for range size - 1 {
		c.Add(append(slices.Clone(flags), "--join", c.Nodes[0].Address)...).Start()
	}
	c.AwaitHealthy()
	if size > 1 {
		c.Settle()
	}
	return c
}

// Add adds a node, but does not start it.
func (c *Cluster) Add(flags ...string) *Node {
	dir := filepath.Join(c.Home, fmt.Sprintf("data-%d", len(c.Nodes)))
	n := &Node{Broker: NewBroker(c.Binary, dir, flags...), Cluster: c}
	c.Nodes = append(c.Nodes, n)
	return n
}

// Settle is like Brokers.Settle, but ends the test if it fails.
func (c *Cluster) Settle() {
	c.Helper()
	var all Brokers
	for _, n := range c.Nodes {
		all = append(all, n.Broker)
	}
	c.Check(all.Settle(c.Context(), c.Login...))
}

// Environment returns the variables of a user's shell, with gregor on the path.
func (c *Cluster) Environment() []string {
	return append([]string{
		"HOME=" + c.Home,
		"PATH=" + filepath.Dir(c.Binary) + ":" + os.Getenv("PATH"),
		"GREGOR_BOOTSTRAP=" + strings.Join(c.Addresses(), ","),
	}, c.Env...)
}

// Addresses returns the addresses of the running nodes, or of all nodes if none is running.
func (c *Cluster) Addresses() (addresses []string) {
	if c.Seeds != nil {
		return c.Seeds
	}
	anyRunning := slices.ContainsFunc(c.Nodes, (*Node).Running)
	for _, n := range c.Nodes {
		if n.Running() || !anyRunning {
			addresses = append(addresses, n.Address)
		}
	}
	return addresses
}

// Check ends the test if there is an error.
func (c *Cluster) Check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// Eventually calls the function Eventually for the cluster's test.
func (c *Cluster) Eventually(what string, condition func() bool) {
	c.Helper()
	Eventually(c.T, what, condition)
}

// LaunchFromFile starts a node that has all its settings from a server.properties, and no HTTP port. It does not join the cluster.
func (c *Cluster) LaunchFromFile(file string) *Process {
	return Launch(c.T, exec.Command(c.Binary, "start", "--http", "off", "--config", file))
}
