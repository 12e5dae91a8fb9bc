package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"

	"github.com/gregorhq/gregor/internal/app/auditlog"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/app/sources"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/service/kit"
)

func (h *Host) openNode(ctx context.Context, c Config, layers config.Layers) (err error) {
	o := node.Options{
		Runtime: loop.Real(), FS: c.FS, Dir: c.Dir, Config: c.Static, Logger: c.Logger, Peers: h.Link.peers,
		Endpoints: h.Endpoints, OwnAddress: h.ownAddress, Advertised: h.advertise, Failed: h.fail, CredentialsChanged: h.credentialsChanged,
		Observe: h.hooks.Observe, Telemetry: h.hooks.Telemetry, Memory: h.Memory, Cores: cores(), Admit: h.admit,
		TokenSecret: h.Keys.tokenSecret(layers), LogLevel: c.LogLevel, DialSource: sources.Dialer(layers), ClusterName: c.ClusterName,
	}
	if o.Bucket = c.Bucket; o.Bucket != nil && h.Keys.Secrets != nil {
		o.Bucket.Secrets = func() []byte { return h.Keys.Secrets.Trust().Issuer.PEM() }
	}
	if h.Keys.Secrets != nil {
		h.keeper = h.newKeeper(layers)
		o.Register = h.keeper.Register
	}
	if c.open {
		o.Endpoints = append(openEndpoints(h.Endpoints), h.Endpoints...) // older versions of Gregor use the first endpoint's protocol
	}
	if o.MoreDirs, err = setup.MoreDirs(layers); err != nil {
		return err
	}
	if h.OnDisk {
		makePrivate(append([]string{c.Dir}, o.MoreDirs...), c.Logger)
	}
	if o.Seeds, err = setup.Seeds(layers, o.Endpoints); err != nil {
		return err
	}
	o.ChosenAddress = h.Listeners[setup.ForNodes(layers, h.Listeners)].Port != 0
	if err := o.LeaveSecondCluster(); err != nil {
		return explainLock(err, c.Dir)
	}
	formatted, err := node.Formatted(c.FS, c.Dir)
	if err != nil {
		return err
	}
	if named, ok := h.Link.certifiedNode(); ok && !formatted {
		o.ClusterID = named.Cluster
		if c.Static["node.id"] == "" && c.Static["broker.id"] == "" {
			c.Static = maps.Clone(c.Static)
			c.Static["node.id"] = named.Name()
			o.Config = c.Static
		}
	}
	if h.Audit, err = auditlog.Open(c.FS, c.Dir, layers, c.Logger, h.Link.Own, h.Link.DialAsNode); err != nil {
		return err
	}
	if h.Audit != nil {
		o.Audit = h.Audit.Add
	}
	h.Registry = newRegistry(h.Link)
	o.Registry, o.CheckRecords = h.answerForwarded, h.checkRecords
	var open []string // addresses that are open to other machines although the operator has not accepted that
	if !c.Insecure {
		open = append(h.TLS.OpenListeners(h.Listeners), h.hooks.Exposed...)
	}
	joins := !formatted && h.Keys.admission == nil && len(layers.List("join")) > 0
	if joins && c.Create {
		creates, err := h.Link.founder(c).creates(ctx, layers, o.Endpoints)
		if err != nil {
			return err
		}
		joins = !creates
	}
	switch {
	case formatted:
		// The node already belongs to a cluster. That cluster may have been created before the Insecure option existed,
		// so log a warning instead of refusing to start.
		if len(open) > 0 {
			c.Logger.Warn("clients on other machines can connect without logging in: run \"gregor cluster secure\" "+
				"to require authentication without downtime, or add --insecure to accept the risk", "listeners", open)
		}
	case h.Keys.admission != nil:
		o.Admission = h.Keys.admission
	case joins:
		peers := h.Link.joiningSockets(c.ClusterName)
		defer peers.Close()
		if o.Admission, err = joinCluster(ctx, c, node.JoinOptions{Peers: peers, Seeds: o.Seeds}); err != nil {
			return err
		}
		if err := h.identify(auth.NodeIdentity{Cluster: o.Admission.Cluster, Node: o.Admission.Node}); err != nil {
			return err
		}
	default:
		if err := checkVoters(c.Static, layers); err != nil && c.KafkaEnv {
			return err
		} else if err != nil {
			c.Logger.Warn("creating a new cluster with the settings of a larger one: unless this is its first node, stop "+
				"the node, empty its data directory, and start it with --join", "reason", err)
		}
		if len(open) > 0 {
			return errOpen(open)
		}
	}
	if c.KafkaEnv && !formatted {
		if err := setup.MarkWholeBlock(c.FS, c.Dir); err != nil {
			return err
		}
	}
	h.endLobbies()
	h.Node, err = node.Open(o)
	if err != nil {
		return explainLock(err, c.Dir)
	}
	h.Link.node = h.Node
	if c.KafkaEnv {
		if err := h.inside().Write(c.FS, c.Dir); err != nil {
			c.Logger.Warn("commands in this container may need -b HOST:PORT", "error", err)
		}
	}
	if !formatted && o.Admission == nil && c.Create {
		h.Node.API.AwaitNodes(cmp.Or(c.ClusterSize, len(layers.List("join"))))
	}
	kit.UseClock(h.Node.Clock())
	h.Node.API.Certificates.Store(new(h.certificateHealth))
	h.Node.API.Problems.Store(new(h.problems))
	h.Node.API.HostLimits.Store(new(h.connectionUse))
	h.Node.API.Reserved = h.logins.reserved
	if err := h.identify(auth.NodeIdentity{Cluster: h.Node.ClusterID(), Node: h.Node.ID()}); err != nil {
		return errors.Join(err, h.stopNode())
	}
	if h.Keys.Secrets != nil {
		h.keeper.Node = h.Node
		if err := os.Remove(joiningFile(c)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return errors.Join(err, h.stopNode())
		}
	}
	return nil
}

func (h *Host) identify(own auth.NodeIdentity) error {
	return h.TLS.identify(pki.Owner{Node: own, Secrets: h.Keys.Secrets, Removals: h.removals}, h.Audit)
}

// explainLock turns a data directory lock error into one that tells the operator what to do.
func explainLock(err error, dir string) error {
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("another gregor process is using the data directory %s: stop it, or choose a different directory with --data-dir", dir)
	}
	return err
}

func errOpen(listeners []string) error {
	return fmt.Errorf("clients on other machines could use %s without authentication: add --secure for TLS and passwords, or --insecure if you "+
		"trust everyone on the network, or listen on a loopback address such as 127.0.0.1:9092", strings.Join(listeners, ", "))
}
