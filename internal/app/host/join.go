package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// joinCluster asks a cluster to add this node, which has a new data directory.
func joinCluster(ctx context.Context, c Config, o node.JoinOptions) (*node.Admission, error) {
	if len(o.Seeds) == 0 {
		return nil, errors.New("--join names only this node: start the first node of a cluster without --join")
	}
	c.Logger.Info("joining cluster", "seeds", fmt.Sprint(o.Seeds))
	type result struct {
		admission node.Admission
		err       error
	}
	done := make(chan result, 1)
	o.Runtime, o.FS, o.Dir, o.Config, o.Logger = loop.Real(), c.FS, c.Dir, c.Static, c.Logger
	cancel := node.Join(o, func(a node.Admission, err error) { done <- result{a, err} })
	select {
	case <-ctx.Done():
		cancel()
		return nil, context.Cause(ctx)
	case r := <-done:
		if r.err != nil {
			return nil, r.err
		}
		c.Logger.Info("joined cluster", "cluster", r.admission.Cluster, "node", int(r.admission.Node))
		return &r.admission, nil
	}
}

// checkVoters returns an error for the configuration of a multi-node Kafka cluster, with which each node starts its own
// cluster. The first release accepted such a configuration, so the error is only a warning, except with
// --kafka-env, which that release did not have.
func checkVoters(static config.Static, l config.Layers) error {
	const join = "start it with --join HOST:PORT, pointing at a node in that cluster"
	if roles := l.List("process.roles"); len(roles) > 0 && !slices.Contains(roles, "controller") {
		return fmt.Errorf("process.roles=%s is for a node in an existing cluster: %s", strings.Join(roles, ","), join)
	}
	own := cmp.Or(static["node.id"], static["broker.id"])
	if voters := l.List("controller.quorum.voters"); len(voters) == 1 && own != "" {
		if id, _, _ := strings.Cut(voters[0], "@"); id != own {
			return fmt.Errorf("controller.quorum.voters=%s does not name this node (id %s), so the node belongs to an existing cluster: %s", voters[0], own, join)
		}
	}
	for _, key := range []string{"controller.quorum.voters", "controller.quorum.bootstrap.servers"} {
		if n := len(l.List(key)); n > 1 {
			return fmt.Errorf("%s names %d nodes, but Gregor does not use this setting to form a cluster: remove it from the first node's configuration, "+
				"and start the other nodes with --join HOST:PORT, pointing at the first", key, n)
		}
	}
	return nil
}

// probeTime is how long a node that may create a cluster looks for an existing one.
const probeTime = 3 * time.Second

// createsCluster reports whether a node with Config.Create and an empty data directory has to create the cluster. Only
// the first node in the join setting may create it, so nodes with identical settings never create two clusters at once.
// But that node's directory may be empty because it has lost its disk. The node therefore joins instead if any other
// node answers, even if the cluster has no controller. Nodes that are still waiting to join do not answer.
func createsCluster(ctx context.Context, l config.Layers, self []metadata.Endpoint, others []peer.Address) bool {
	first, _ := node.ParseAddress(l.List("join")[0]) // the function seeds has validated the address
	isFirst := func(e metadata.Endpoint) bool { return e.Host == first.Host && e.Port == first.Port }
	if !slices.ContainsFunc(self, isFirst) {
		return false
	}
	probe, found := context.WithTimeout(ctx, probeTime)
	defer found()
	var probes sync.WaitGroup
	for _, address := range others {
		probes.Go(func() {
			for !answers(probe, address) {
				select {
				case <-probe.Done():
					return
				case <-time.After(probeTime / 10):
				}
			}
			found()
		})
	}
	probes.Wait()
	return ctx.Err() == nil && !errors.Is(probe.Err(), context.Canceled)
}

// answers reports whether a server reacts to an ApiVersions request in any way. Closing the connection counts too,
// because that is how a TLS listener reacts.
func answers(ctx context.Context, address peer.Address) bool {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address.String())
	if err != nil {
		return false
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)); err == nil {
		_, _ = c.Read(make([]byte, 1))
	}
	return ctx.Err() == nil
}
