package harness

import (
	"context"
	"os/exec"
	"syscall"
)

// Node is a Broker that belongs to a test. It runs in its cluster's environment, and each start has a log of its own.
type Node struct {
	*Broker
	Cluster *Cluster
}

// Launch starts the node's process with extra flags for this start only. It does not wait for the node.
func (n *Node) Launch(flags ...string) {
	n.Cluster.Helper()
	n.LaunchCommand(n.Command(flags...).Args)
}

// LaunchCommand is like Launch, but takes the whole command line, for a program such as Apache Kafka.
func (n *Node) LaunchCommand(arguments []string) {
	n.Cluster.Helper()
	command := exec.Command(arguments[0], arguments[1:]...)
	command.Env = n.Cluster.Environment()
	command.Dir = n.Cluster.Home
	n.Process = Launch(n.Cluster.T, command)
}

// Start launches the node, and waits until it is ready.
func (n *Node) Start(flags ...string) *Node {
	n.Cluster.Helper()
	n.Launch(flags...)
	n.AwaitReady()
	return n
}

// AwaitReady waits until the node is ready. It ends the test if the node exits.
func (n *Node) AwaitReady() {
	n.Cluster.Helper()
	// Not the test's context, which ends before the cleanup functions run.
	n.Cluster.Check(n.Broker.AwaitReady(context.Background()))
}

// AwaitExit waits until the process has exited, and returns its output.
func (n *Node) AwaitExit() string {
	n.Cluster.Helper()
	n.Cluster.Eventually("the node at "+n.Address+" has exited", func() bool { return !n.Running() })
	return n.Process.Log()
}

// Refuses launches the node, expects it to exit with an error, and returns its output.
func (n *Node) Refuses(flags ...string) string {
	n.Cluster.Helper()
	n.Launch(flags...)
	out := n.AwaitExit()
	if n.Process.Err() == nil {
		n.Cluster.Fatalf("the node exited with status 0")
	}
	n.Cluster.Logf("gregor start\n%s", out)
	return out
}

// Stop shuts the node down cleanly.
func (n *Node) Stop() {
	n.Cluster.Helper()
	n.Cluster.Check(n.Process.Signal(syscall.SIGTERM))
	n.AwaitExit()
}

// Kill kills the node. Like Stop, it ends the test if the node is not running.
func (n *Node) Kill() {
	n.Cluster.Helper()
	n.Cluster.Check(n.Process.Signal(syscall.SIGKILL))
	n.AwaitExit()
}
