package host

// Nodes with identical settings must form one cluster. Only the first node in the join setting may create it, so two
// nodes never create one at once. But an empty data directory does not tell that node whether the cluster is new, or
// whether it has lost its disk. Silence does not tell it either: the names of the others may not resolve yet, and a
// second cluster with the same authority and passwords would take records from clients.
//
// So the first node asks the others, for as long as it takes. It joins as soon as one of them belongs to a cluster, and
// creates one only when all intended nodes have answered that they are empty too. A majority would not do, because the
// rest may have the only copy of the records.

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

const (
	// probeTime limits one question to a seed. It is also how long the first node asks the seeds that are not among the
	// intended nodes.
	probeTime  = 3 * time.Second
	probePause = 300 * time.Millisecond
)

// founder decides whether a node with Config.Create and an empty data directory creates the cluster.
type founder struct {
	name   string // as Config.ClusterName
	size   int    // as Config.ClusterSize
	logger *slog.Logger
	// overTLS returns nil if the node at the other end of a new connection belongs to this node's cluster. It is nil if
	// the nodes do not use TLS.
	overTLS func(peer.Address, net.Conn) error
}

// creates waits until it knows the answer, or ctx is done. The join setting must be valid.
func (f founder) creates(ctx context.Context, l config.Layers, self []metadata.Endpoint) (bool, error) {
	var others []peer.Address
	intended := 0 // how many of them must be empty
	for i, text := range l.List("join") {
		a, _ := node.ParseAddress(text)
		if isSelf := node.Advertises(self, a); i == 0 && !isSelf {
			return false, nil
		} else if isSelf {
			continue
		}
		if others = append(others, a); f.size == 0 || i < f.size {
			intended++
		}
	}
	began, warned := time.Now(), time.Time{}
	for {
		var unsure []string
		allEmpty := true
		for i, err := range f.askAll(ctx, others) {
			if err == nil {
				return false, nil
			}
			if errors.Is(err, node.ErrEmptySeed) {
				continue
			}
			allEmpty = false
			if i < intended || errors.Is(err, peer.ErrTooOld) { // an old node may have the cluster
				unsure = append(unsure, fmt.Sprintf("%v: %v", others[i], err))
			}
		}
		patient := time.Since(began) < probeTime
		if ctx.Err() == nil && (allEmpty || len(unsure) == 0 && !patient) {
			return true, nil
		}
		if ctx.Err() == nil && !patient && time.Since(warned) >= progressInterval {
			warned = time.Now()
			f.logger.Warn("waiting for the other nodes to say whether there is a cluster; start them, or, if you are sure that there is none, "+
				"start this node with --cluster-size 1", "no_answer", strings.Join(unsure, "; "))
		}
		select {
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(probePause):
		}
	}
}

// askAll asks the seeds at the same time. It returns early if one of them is a member.
func (f founder) askAll(ctx context.Context, seeds []peer.Address) []error {
	ctx, found := context.WithTimeout(ctx, probeTime)
	defer found()
	answers := make([]error, len(seeds))
	var probes sync.WaitGroup
	for i, seed := range seeds {
		probes.Go(func() {
			if answers[i] = f.ask(ctx, seed); answers[i] == nil {
				found()
			}
		})
	}
	probes.Wait()
	return answers
}

// ask returns nil if a member of the cluster is at the address, node.ErrEmptySeed if an empty node is, and otherwise
// why it cannot tell. It begins without TLS, because an empty node has no certificate.
func (f founder) ask(ctx context.Context, seed peer.Address) error {
	closed := false
	err := withConnection(ctx, seed, func(conn net.Conn) error {
		err := checkSeed(conn, seed, f.name)
		closed = errors.Is(err, errNoIntroduction)
		return err
	})
	if closed && f.overTLS != nil && ctx.Err() == nil {
		return withConnection(ctx, seed, func(conn net.Conn) error { return f.overTLS(seed, conn) })
	}
	return err
}

func withConnection(ctx context.Context, to peer.Address, use func(net.Conn) error) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", to.String())
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	return use(conn)
}

var errNoIntroduction = errors.New("the node does not say who it is")

// checkSeed greets the node at the other end, and calls node.CheckSeed.
func checkSeed(conn net.Conn, seed peer.Address, name string) error {
	found, err := peer.Greet(conn, seed)
	switch {
	case errors.Is(err, peer.ErrRefused), errors.Is(err, peer.ErrTooOld):
		return err
	case err != nil:
		return fmt.Errorf("%w: %w", errNoIntroduction, err)
	}
	return node.CheckSeed(found, name)
}
