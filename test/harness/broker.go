package harness

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// Broker is a node's command line, and its process. Callers may change the fields between starts. It uses only flags and
// routes that every release has.
type Broker struct {
	Binary  string
	Dir     string
	Address string   // empty if the flags name the listeners
	HTTP    string   // empty for no HTTP port
	Flags   []string // for gregor start, besides --data-dir, --listen and --http
	Wrapper []string // a command that runs gregor, such as prlimit

	LogFile  string // Launch appends the output to it; empty for the suite's standard error
	Detached bool   // Launch applies the function Detached

	// Dial opens the connections of Get, for a node in another network namespace. It may be nil.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	Process *Process // of the latest start; nil before the first
}

// NewBroker returns a node with free ports and the given data directory. It does not start the node.
func NewBroker(binary, dir string, flags ...string) *Broker {
	return &Broker{Binary: binary, Dir: dir, Address: Address(), HTTP: Address(), Flags: slices.Clone(flags)}
}

// Set adds settings to the flags. Each has the form KEY=VALUE.
func (b *Broker) Set(settings ...string) {
	for _, setting := range settings {
		b.Flags = append(b.Flags, "--set", setting)
	}
}

// Arguments returns the arguments of gregor that start the node, with extra flags.
func (b *Broker) Arguments(flags ...string) []string {
	start := []string{"start", "--data-dir", b.Dir, "--http", cmp.Or(b.HTTP, "off")}
	if b.Address != "" {
		start = append(start, "--listen", b.Address)
	}
	return slices.Concat(start, b.Flags, flags)
}

// Command returns the command that starts the node, with extra flags.
func (b *Broker) Command(flags ...string) *exec.Cmd {
	line := slices.Concat(b.Wrapper, []string{b.Binary}, b.Arguments(flags...))
	return exec.Command(line[0], line[1:]...)
}

// Launch starts the node's process with extra flags for this start only. It does not wait for the node.
func (b *Broker) Launch(flags ...string) error {
	command := b.Command(flags...)
	if b.LogFile == "" {
		command.Stderr = os.Stderr
	}
	if b.Detached {
		command = Detached(command)
	}
	process, err := Start(command, b.LogFile)
	if err != nil {
		return fmt.Errorf("start the node at %s: %w", b.Address, err)
	}
	b.Process = process
	return nil
}

// Start launches the node, and waits until it is ready. After an error, the process may still be running.
func (b *Broker) Start(ctx context.Context) error {
	if err := b.Launch(); err != nil {
		return err
	}
	return b.AwaitReady(ctx)
}

// Ready returns nil if the node passes its readiness probe, and otherwise the reason. The node needs an HTTP port.
func (b *Broker) Ready() error {
	if status, body := b.Get("/readyz"); status != http.StatusOK {
		return fmt.Errorf("not ready: %s", strings.TrimSpace(body))
	}
	return nil
}

// AwaitReady waits until the node is ready. It gives up after Patience, or when the node exits.
func (b *Broker) AwaitReady(ctx context.Context) error {
	if err := b.Process.Await(ctx, Patience, b.Ready); err != nil {
		return fmt.Errorf("wait for the node at %s: %w", b.Address, err)
	}
	return nil
}

// Running reports whether the node's process is running.
func (b *Broker) Running() bool { return b.Process.Running() }

// checkRunning returns an error that ends a wait, unless the node is running.
func (b *Broker) checkRunning() error {
	switch {
	case b.Process == nil:
		return Permanent(fmt.Errorf("the node at %s has not been started", b.Address))
	case !b.Running():
		return Permanent(fmt.Errorf("the node at %s has exited (%v)", b.Address, b.Process.Command.ProcessState))
	}
	return nil
}

// Stop shuts the node down. It fails unless the node was running, and exits with status 0 within the timeout.
func (b *Broker) Stop(timeout time.Duration) error {
	if err := b.checkRunning(); err != nil {
		return err
	}
	if err := b.Process.Stop(timeout); err != nil {
		return fmt.Errorf("the node at %s did not stop cleanly: %w", b.Address, err)
	}
	return nil
}

// Get requests a path from the node's HTTP port. The status is 0 if the node does not answer.
func (b *Broker) Get(path string) (status int, body string) {
	scheme, roots := "http://", x509.NewCertPool()
	if authority, _ := os.ReadFile(b.Dir + "/secrets/ca.pem"); roots.AppendCertsFromPEM(authority) {
		scheme = "https://"
	}
	transport := &http.Transport{DialContext: b.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}
	client := http.Client{Timeout: 10 * time.Second, Transport: transport}
	response, err := client.Get(scheme + b.HTTP + path)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	data, _ := io.ReadAll(response.Body) // a short body fails the caller's check
	return response.StatusCode, string(data)
}
