package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const checkInterval = 30 * time.Second

// Watch checks that the load balancers keep the addresses with which the node has started, until ctx is done. The node
// does not restart to take a new address, because all nodes might do so at once.
func (p *Pod) Watch(ctx context.Context, start Place, logger *slog.Logger) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	failing := false
	for {
		err := p.check(ctx, start)
		if err != nil && !failing && ctx.Err() == nil {
			logger.Warn("cannot check the addresses of the load balancers", "error", err)
		}
		failing = err != nil
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// Problems returns what the last check that got an answer has found.
func (p *Pod) Problems() []wire.HostProblem {
	if found := p.problems.Load(); found != nil {
		return *found
	}
	return nil
}

func (p *Pod) check(ctx context.Context, start Place) error {
	var found []wire.HostProblem
	for _, was := range []Balancer{start.Own, start.Bootstrap} {
		if len(was.Hosts) == 0 {
			continue
		}
		now, err := p.balancer(ctx, was.Service)
		if err != nil && !errors.Is(err, errNoAddress) {
			return err
		}
		if !slices.Contains(now.Hosts, was.Hosts[0]) {
			found = append(found, movedAddress(was, now))
		}
	}
	p.problems.Store(&found)
	return nil
}

func movedAddress(was, now Balancer) wire.HostProblem {
	const restart = `the pods with "kubectl rollout restart statefulset". With external.domain in the chart, a new address needs no restart.`
	problem := wire.HostProblem{Kind: "address_moved", Name: was.Service, Critical: true,
		State: "has an outdated address", Detail: "for outside clients"}
	if len(now.Hosts) == 0 {
		problem.Cause = fmt.Sprintf("The Service %s has lost the address %s.", was.Service, was.Hosts[0])
		problem.Remedy = "Once it has another, restart " + restart
		return problem
	}
	problem.Cause = fmt.Sprintf("The Service %s has moved from %s to %s.", was.Service, was.Hosts[0], now.Hosts[0])
	problem.Remedy = "Restart " + restart
	return problem
}
