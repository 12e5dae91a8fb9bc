package host

// A secure cluster shuts out a node that it has removed, or that has missed the replacement of the authority. Such a node
// comes back with an invitation, and keeps its id and its logs.
//
// Invitations stay in unit files, and authorities in mounted directories, long after their time. So an invitation that
// does not work never keeps a node from starting with the secrets that it has.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/security/pki"
)

const (
	// invitedFile, in the secrets directory, has the name of the last invitation that the node has used.
	invitedFile = "invited"
	// removedFile, in the secrets directory, says that the cluster has removed the node. If an operator starts it again with
	// --authority, as when a StatefulSet grows again, the node invites itself.
	removedFile = "removed"
	// rejoinTime is how long a node tries an invitation at each address.
	rejoinTime = 5 * time.Second
)

// hasNewInvitation reports whether a secure node has an invitation that it has not used, and that is still valid.
func hasNewInvitation(c Config) bool {
	if c.invitation == nil || time.Now().After(c.invitation.Expires) || !markedSecure(c) {
		return false
	}
	used, _ := os.ReadFile(filepath.Join(c.Secrets, invitedFile)) // without the file, the cluster decides
	return string(used) != c.invitation.Name()
}

// rejoin gets new secrets for a node that has data.
func (k *Keys) rejoin(ctx context.Context, c Config, self []metadata.Endpoint) error {
	if err := node.CheckUnused(c.FS, c.Dir); err != nil {
		return explainLock(err, c.Dir)
	}
	own, _, err := raft.Identify(c.FS, path.Join(c.Dir, "metadata"))
	if err != nil {
		return err
	}
	seeds, err := setup.Seeds(config.Layers{Static: c.Static.Layer()}, self)
	if err != nil {
		return err
	}
	c.Static = maps.Clone(c.Static)
	c.Static["node.id"] = fmt.Sprint(own.Node)
	failure := errors.New("it names no other node")
	for _, seed := range seeds { // one by one, because some of them may be shut out, too
		attempt, cancel := context.WithTimeout(ctx, rejoinTime)
		g, err := k.requestGrant(attempt, c, []peer.Address{seed})
		cancel()
		if err == nil && g.admission.Cluster != own.Cluster {
			return fmt.Errorf("the invitation is for cluster %s, but %s belongs to cluster %s", g.admission.Cluster, c.Dir, own.Cluster)
		}
		if err == nil {
			return g.replaceSecrets(c.Secrets)
		}
		failure = err
	}
	c.Logger.Warn("cannot use the invitation, or the authority of --authority; starting with the node's own secrets", "error", failure)
	return ctx.Err()
}

// replaceSecrets writes invitedFile last, so that the node uses the invitation again after a crash.
func (g grant) replaceSecrets(dir string) error {
	secrets := pki.NewSecrets(dir, g.trust)
	if !setup.Exists(dir) {
		return secrets.Create(g.files)
	}
	if err := secrets.Save(g.trust); err != nil {
		return err
	}
	for _, name := range []string{pki.NodeFile, invitedFile} {
		if err := pki.WriteSecret(filepath.Join(dir, name), g.files[name]); err != nil {
			return err
		}
	}
	return os.RemoveAll(filepath.Join(dir, removedFile))
}

// refusalCheckInterval is how often a node without a controller asks whether it has been shut out.
const refusalCheckInterval = 2 * time.Second

// watchRefusals stops the node when the others have shut it out. It would otherwise wait for good.
//
// One node's word proves a removal. But a node with another authority may be the odd one out itself, so most of the
// others must have one.
func (h *Host) watchRefusals() {
	ticker := time.NewTicker(refusalCheckInterval)
	defer ticker.Stop()
	const remedy = `to bring it back, start it with --join INVITATION from "gregor cluster invite"`
	for {
		select {
		case <-h.closing:
			return
		case <-ticker.C:
		}
		if h.Ready() && h.Node.Quorum().LeaderNode != kafka.NoNode {
			continue
		}
		refusals := h.askRefusals(h.Node.OtherAddresses())
		others := h.Node.OtherNodes()
		switch {
		case refusals[pki.Removed] > 0:
			err := fmt.Errorf("node %d has been removed from the cluster: %s (a node with --authority only has to start again)", h.Node.ID(), remedy)
			h.fail(errors.Join(err, pki.WriteSecret(filepath.Join(h.Config.Secrets, removedFile), nil)))
			return
		case refusals[pki.LeftOut] > others/2 && h.Node.Quorum().LeaderNode == kafka.NoNode:
			h.fail(fmt.Errorf("node %d has missed a replacement of the certificate authority: %s", h.Node.ID(), remedy))
			return
		}
	}
}

// askRefusals counts the addresses that give each answer.
func (h *Host) askRefusals(addresses []peer.Address) map[pki.Refusal]int {
	answers := make(chan pki.Refusal)
	for _, a := range addresses {
		go func() { answers <- h.askRefusal(a) }()
	}
	counts := map[pki.Refusal]int{}
	for range addresses {
		counts[<-answers]++
	}
	return counts
}

func (h *Host) askRefusal(other peer.Address) pki.Refusal {
	socket, err := net.DialTimeout("tcp", other.String(), peer.DialTimeout)
	if err != nil {
		return pki.NotRefused
	}
	defer socket.Close()
	_ = socket.SetDeadline(time.Now().Add(refusalCheckInterval))
	return h.Link.identity.AskRefusal(socket, other, h.Node.ClusterID())
}
