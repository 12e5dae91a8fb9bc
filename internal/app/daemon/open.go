package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
)

func (d *Daemon) openNode(ctx context.Context, c Config, layers config.Layers, listens []listener) (err error) {
	o := node.Options{
		Runtime: loop.Real(), FS: c.FS, Dir: c.Dir, Config: c.Static, Logger: d.logger, Peers: d.peers,
		Endpoints: d.endpoints(layers, listens), OwnAddress: d.ownAddress, Advertised: d.advertise, Failed: d.fail, UsersChanged: d.usersChanged, Observe: &d.requests, Telemetry: newTelemetry(c.HTTP), Memory: d.memory, Admit: d.admit,
		TokenSecret: d.tokenSecret(layers), LogLevel: c.LogLevel,
	}
	if o.MoreDirs, err = moreDirs(layers); err != nil {
		return err
	}
	if o.Seeds, err = seeds(layers, o.Endpoints); err != nil {
		return err
	}
	o.ChosenAddress = listens[forNodes(layers, listens)].port != 0
	if err := o.LeaveSecondCluster(); err != nil {
		return explainLock(err, c.Dir)
	}
	formatted, err := node.Formatted(c.FS, c.Dir)
	if err != nil {
		return err
	}
	if named, ok := d.link.certifiedNode(); ok && !formatted {
		o.ClusterID = named.Cluster
		if c.Static["node.id"] == "" && c.Static["broker.id"] == "" {
			c.Static = maps.Clone(c.Static)
			c.Static["node.id"] = named.Name()
			o.Config = c.Static
		}
	}
	own := o.Endpoints[len(o.Endpoints)-len(listens)] // the inter-node endpoint; openEndpoints may add others before it
	if d.audit, err = d.openAudit(c, layers, own); err != nil {
		return err
	}
	if d.audit != nil {
		o.Audit = d.audit.add
	}
	d.registry = d.newRegistry(own)
	d.gateway = d.newGateway(own)
	d.console = d.newConsole(layers, o.Endpoints[len(o.Endpoints)-len(listens):])
	if d.connectors != nil {
		d.connectors.connect(own)
	}
	o.Registry, o.CheckRecords = d.answerForwarded, d.checkRecords
	open := d.limitHTTP(c, listens)
	switch {
	case formatted:
		// The node already belongs to a cluster. That cluster may have been created before the Insecure option existed,
		// so log a warning instead of refusing to start.
		if len(open) > 0 {
			d.logger.Warn("clients on other machines can connect without logging in: run \"gregor cluster secure\" "+
				"to require logins without downtime, or add --insecure to accept the risk", "listeners", open)
		}
	case d.admission != nil:
		o.Admission = d.admission
	case len(layers.List("join")) > 0 && !(c.Create && createsCluster(ctx, layers, o.Endpoints, o.Seeds)):
		peers := d.newSockets(func() *node.Node { return nil })
		defer peers.Close()
		if o.Admission, err = d.join(ctx, c, node.JoinOptions{Peers: peers, Seeds: o.Seeds}); err != nil {
			return err
		}
		if err := d.identify(auth.NodeIdentity{Cluster: o.Admission.Cluster, Node: o.Admission.Node}); err != nil {
			return err
		}
	default:
		if err := checkVoters(c.Static, layers); err != nil && c.KafkaEnv {
			return err
		} else if err != nil {
			d.logger.Warn("creating a new cluster with the settings of a larger one: unless this is its first node, stop "+
				"the node, empty its data directory, and start it with --join", "reason", err)
		}
		if len(open) > 0 {
			return fmt.Errorf("clients on other machines could use %s without a login: add --secure for TLS and passwords, or --insecure if you trust everyone "+
				"on the network, or listen on a loopback address such as 127.0.0.1:9092", strings.Join(open, ", "))
		}
	}
	if c.KafkaEnv && !formatted {
		if err := markWholeBlock(c.FS, c.Dir); err != nil {
			return err
		}
	}
	d.node, err = node.Open(o)
	if err != nil {
		return explainLock(err, c.Dir)
	}
	if d.connectors != nil {
		d.node.API.Connectors.Store(new(api.ConnectorStates(d.console.reportConnectors)))
	}
	if err := d.identify(auth.NodeIdentity{Cluster: d.node.ClusterID(), Node: d.node.ID()}); err != nil {
		return errors.Join(err, d.stopNode())
	}
	if d.secrets != nil {
		if err := os.Remove(joiningFile(c)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return errors.Join(err, d.stopNode())
		}
	}
	return nil
}

// limitHTTP keeps other machines from using the HTTP port as a way around protected Kafka ports. It returns the
// addresses that are open to other machines although the operator has not accepted that.
func (d *Daemon) limitHTTP(c Config, listens []listener) []string {
	if c.Insecure {
		// The image passes --insecure by default, so here the flag does not mean that the operator accepts the risk.
		plain := slices.ContainsFunc(listens, func(l listener) bool { return !protects(l.protocol) && !isLoopback(l.host) })
		if c.guardHTTP && !plain && d.http.exposed() {
			d.ownMachineOnly = true
			d.logger.Warn("the HTTP port has no login, so it serves the console and the APIs only to this machine: use --secure to reach them from others")
		}
		return nil
	}
	open := d.openListeners(listens)
	if len(open) == 0 && d.http.exposed() {
		// The operator has protected the Kafka ports, so the HTTP port must not become a way around them.
		d.ownMachineOnly, open = true, []string{d.http.url()}
	}
	return open
}

// explainLock turns a data directory lock error into one that tells the operator what to do.
func explainLock(err error, dir string) error {
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("another gregor process is using the data directory %s: stop it, or choose a different directory with --data-dir", dir)
	}
	return err
}

// openListeners returns the listeners that other machines can reach and that require neither a login nor a client
// certificate.
func (d *Daemon) openListeners(listens []listener) (open []string) {
	for _, l := range listens {
		if !isLoopback(l.host) && !d.authenticates(l) {
			open = append(open, l.name+"://"+net.JoinHostPort(l.host, strconv.Itoa(l.port)))
		}
	}
	return open
}

// authenticates reports whether a listener requires every client to log in or present a certificate.
func (d *Daemon) authenticates(l listener) bool {
	return usesSASL(l.protocol) || usesTLS(l.protocol) && d.tls[l.name].current.Load().ClientAuth == tls.RequireAndVerifyClientCert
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

// join asks a cluster to add this node, which has a new data directory.
func (d *Daemon) join(ctx context.Context, c Config, o node.JoinOptions) (*node.Admission, error) {
	if len(o.Seeds) == 0 {
		return nil, errors.New("--join names only this node: start the first node of a cluster without --join")
	}
	d.logger.Info("joining cluster", "seeds", fmt.Sprint(o.Seeds))
	type result struct {
		admission node.Admission
		err       error
	}
	done := make(chan result, 1)
	o.Runtime, o.FS, o.Dir, o.Config, o.Logger = loop.Real(), c.FS, c.Dir, c.Static, d.logger
	cancel := node.Join(o, func(a node.Admission, err error) { done <- result{a, err} })
	select {
	case <-ctx.Done():
		cancel()
		return nil, context.Cause(ctx)
	case r := <-done:
		if r.err != nil {
			return nil, r.err
		}
		d.logger.Info("joined cluster", "cluster", r.admission.Cluster, "node", int(r.admission.Node))
		return &r.admission, nil
	}
}
