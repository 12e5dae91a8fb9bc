package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// The matrix tests that backpressure is fair. Each of its cells brings one crowd of ordinary clients to a node, or all crowds
// together, while bystanders measure whether they have to wait for the crowd.

// baseMemoryMB is the memory limit for which the sizes of the crowds are given.
const baseMemoryMB = 256

// crowd is a kind of client that can hold the node's memory for a long time.
type crowd struct {
	name, about string
	size        func(memoryMB int) int
	// prepare creates the crowd's topic, which has the crowd's name.
	prepare func(c net.Conn, topic string) error
	// behave returns the behaviour of a crowd that has the given share of its full size.
	behave func(topic string, share float64) behaviour
	dialer dialFunc // nil for the default
}

// behaviour is what the clients of a crowd do. They call arrive and stay concurrently.
type behaviour interface {
	// arrive runs as soon as a client has connected.
	arrive(c net.Conn) error
	// stay runs once all crowds have arrived. The client starts no more work after the end. Its position is in [0, 1).
	stay(c net.Conn, position float64, end time.Time) error
	// summary describes what the clients have done. It returns an error if the node has treated them wrongly as a whole.
	summary(clients int) (string, error)
}

// matrix returns a cell for each crowd, and one for all crowds at a quarter of their size, with and without TLS.
func matrix() (all []attack) {
	add := func(name, about string, share float64, present ...crowd) {
		cell := attack{name: "crowd-" + name, about: about, crowds: present, completes: true}
		cell.bystanders = []newBystander{newLocalProducer, newWideConsumer, newReplicatedProducer, newDistantProducer}
		cell.clients = func(ctx context.Context, t *target) error { return runCrowds(ctx, t, present, share) }
		secure := cell
		secure.name += "-tls"
		secure.about += ", with TLS"
		secure.secure = true
		all = append(all, cell, secure)
	}
	for _, c := range crowds {
		add(c.name, c.about, 1, c)
	}
	add("all", "all crowds together, each at a quarter of its size", 0.25, crowds...)
	return all
}

// prepareCell creates the topics, and then starts the follower. In that order, the limited node gets all their partitions.
func prepareCell(ctx context.Context, a attack, n *node, t *target) error {
	c, err := t.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, crowd := range a.crowds {
		allow(c, requestTimeout)
		if err := crowd.prepare(c, crowd.name); err != nil {
			return err
		}
	}
	return n.site.follower.Start(ctx)
}

// runCrowds connects the crowds, keeps them at the node for the duration of the flag, and returns what went wrong.
func runCrowds(ctx context.Context, t *target, present []crowd, share float64) error {
	var fleets []*fleet
	var all sync.WaitGroup
	for _, c := range present {
		f := newFleet(c, share)
		fleets = append(fleets, f)
		all.Go(func() { f.arrive(ctx, t.through(c.dialer)) })
	}
	all.Wait()

	end := time.Now().Add(*crowdDuration)
	for _, f := range fleets {
		all.Go(func() { f.stay(ctx, end) })
	}
	all.Wait()

	var problems []string
	for _, f := range fleets {
		problems = append(problems, f.report()...)
	}
	if len(problems) > 0 {
		return errors.New(strings.Join(problems, "; "))
	}
	return nil
}

// fleet is the clients of one crowd in one cell.
type fleet struct {
	name        string
	behaviour   behaviour
	connections []net.Conn // nil for a client that has not arrived
	errs        []error    // for each client
}

func newFleet(c crowd, share float64) *fleet {
	share *= *crowdScale
	size := max(1, int(share*float64(c.size(*crowdMemoryMB))))
	if most := mostClients(); size > most {
		fmt.Fprintf(os.Stderr, "%s: %s: the limit on open files allows only %d of %d clients\n", *child, c.name, most, size)
		size = most
	}
	return &fleet{name: c.name, behaviour: c.behave(c.name, share), connections: make([]net.Conn, size), errs: make([]error, size)}
}

// mostClients returns the size of the largest crowd that this machine allows. A node uses at most half of its files for connections.
func mostClients() int {
	const (
		otherConnections = 200
		ephemeralPorts   = 28_000
	)
	var files syscall.Rlimit
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) // fails only for an unknown resource
	return max(1, int(min(files.Max/2, ephemeralPorts))-otherConnections)
}

// arrive connects the clients. It stops at the first client that times out, since each further one would take as long.
func (f *fleet) arrive(ctx context.Context, t *target) {
	all, arriving := errgroup.WithContext(ctx)
	all.SetLimit(concurrentHandshakes)
	for i := range f.connections {
		all.Go(func() error {
			f.connections[i], f.errs[i] = f.connect(arriving, t)
			if timeout, ok := errors.AsType[net.Error](f.errs[i]); ok && timeout.Timeout() {
				return timeout
			}
			return nil
		})
	}
	_ = all.Wait() // errs has the error
}

func (f *fleet) connect(ctx context.Context, t *target) (net.Conn, error) {
	c, err := t.connect(ctx)
	if err != nil {
		return nil, err
	}
	if err := f.behaviour.arrive(c); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// stay runs the clients that have arrived. Their connections remain open until the process exits.
func (f *fleet) stay(ctx context.Context, end time.Time) {
	var all sync.WaitGroup
	for i, c := range f.connections {
		if c == nil {
			continue
		}
		position := float64(i) / float64(len(f.connections))
		all.Go(func() {
			defer context.AfterFunc(ctx, func() { c.Close() })()
			f.errs[i] = f.behaviour.stay(c, position, end)
		})
	}
	all.Wait()
}

// report prints what the clients have done, and returns what went wrong.
func (f *fleet) report() (problems []string) {
	clients := len(f.connections)
	var failures []error
	for _, err := range f.errs {
		if err != nil {
			failures = append(failures, err)
		}
	}
	if len(failures) > 0 {
		problems = append(problems, fmt.Sprintf("%d of %d %s failed, the first with: %v", len(failures), clients, f.name, failures[0]))
	}
	summary, err := f.behaviour.summary(clients)
	if err != nil {
		problems = append(problems, err.Error())
	}
	fmt.Fprintf(os.Stderr, "%s: %d %s: %s\n", *child, clients, f.name, summary)
	return problems
}
