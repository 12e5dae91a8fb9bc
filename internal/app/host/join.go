package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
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
