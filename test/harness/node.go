package harness

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"
)

// Node is a node's command line, and its process. Tests may change the fields between starts.
type Node struct {
	Cluster            *Cluster
	Dir, Address, HTTP string
	Flags              []string // for gregor start, besides --data-dir, --listen and --http
	Wrapper            []string // a command that runs gregor, such as prlimit
	Process            *Process // of the latest start; nil before the first
}

// Launch starts the node's process with extra flags for this start only. It does not wait for the node.
func (n *Node) Launch(flags ...string) {
	n.Cluster.Helper()
	start := []string{n.Cluster.Binary, "start", "--data-dir", n.Dir, "--listen", n.Address, "--http", n.HTTP}
	n.LaunchCommand(slices.Concat(n.Wrapper, start, n.Flags, flags))
}

// LaunchCommand is like Launch, but takes the whole command line.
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
	n.Cluster.Eventually("the node at "+n.Address+" is ready", func() bool {
		if !n.Running() {
			n.Cluster.Fatalf("the node at %s has exited", n.Address)
		}
		status, _ := n.Get("/readyz")
		return status == http.StatusOK
	})
}

// Running reports whether the node's process is running.
func (n *Node) Running() bool { return n.Process.Running() }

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

// Get requests a path from the node's HTTP port. The status is 0 if the node does not answer.
func (n *Node) Get(path string) (status int, body string) {
	scheme, roots := "http://", x509.NewCertPool()
	if authority, _ := os.ReadFile(n.Dir + "/secrets/ca.pem"); roots.AppendCertsFromPEM(authority) {
		scheme = "https://"
	}
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}
	client := http.Client{Timeout: 10 * time.Second, Transport: transport}
	response, err := client.Get(scheme + n.HTTP + path)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	data, _ := io.ReadAll(response.Body) // a short body fails the caller's check
	return response.StatusCode, string(data)
}
