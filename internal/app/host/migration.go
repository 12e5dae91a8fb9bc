package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// An open cluster is one that requires no logins. It is secured in three steps, throughout which every node stays
// reachable by clients and other nodes:
//
//  1. PrepareSecrets creates a node's secrets next to its data while the node is running.
//  2. The node finds the secrets when it restarts. From then on, each of its ports accepts two kinds of connections:
//     authenticated TLS connections, and plaintext ones from clients and nodes that do not use TLS yet.
//  3. Setting the loginRequired config shuts off plaintext connections on all nodes.
//
// Each kind of connection has its own listener name, so that a client is only given the addresses of nodes that it can
// connect to.

const (
	// preparedSuffix is appended to the secrets directory's name until the node restarts, because commands on this
	// machine must not use the secrets before then.
	preparedSuffix = ".new"
	// openFile is a marker file in the secrets directory of a node whose cluster started out open. It contains
	// closedMark once logins are required. Even then, the node accepts its old configuration, which specifies the
	// PLAINTEXT protocol.
	openFile   = "open"
	closedMark = "closed\n"

	loginRequired = "login.required"
)

// PrepareSecrets creates secrets for the node whose data directory is dir, so that the node becomes secure when it
// restarts. The node must belong to the cluster with the given id. The invitation comes from a node that has already
// restarted, and is empty for the first node. PrepareSecrets returns the admin password and whether the secrets already
// existed.
func PrepareSecrets(ctx context.Context, dir, cluster, invitation string, logger *slog.Logger) (password string, existed bool, err error) {
	c := Config{FS: vfs.OS(false), Dir: dir, Logger: logger, Secrets: filepath.Join(dir, setup.SecretsName), Static: config.Static{"join": invitation}}
	own, ok, err := storage.ReadMeta(c.FS, path.Join(dir, "logs"))
	if err != nil {
		return "", false, err
	} else if !ok {
		return "", false, fmt.Errorf("there is no node in %s: run this command on a node's machine, with the same --data-dir", dir)
	}
	if own.ClusterID != cluster {
		return "", false, fmt.Errorf("the node in %s belongs to cluster %s, but this command is connected to cluster %s: use --data-dir and --bootstrap for the same node", dir, own.ClusterID, cluster)
	}
	for _, found := range []string{c.Secrets, c.Secrets + preparedSuffix} {
		if setup.Exists(found) {
			s, err := pki.OpenSecrets(found)
			if err != nil {
				return "", true, err
			}
			password, err = adminPassword(s)
			return password, true, err
		}
	}
	c.Secrets += preparedSuffix
	// When the node restarts, it updates the address in the admin settings and adds host names to its certificate.
	k := &Keys{address: net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092}, Hosts: []string{"localhost"}}
	if invitation == "" {
		err = k.createSecrets(c, auth.NodeIdentity{Cluster: own.ClusterID, Node: own.NodeID}, openFile)
	} else if c.invitation, err = takeInvitation(c.Static); err == nil && c.invitation == nil {
		err = errors.New("the invitation is incomplete: copy the whole text")
	} else if err == nil {
		err = k.redeem(ctx, c, nil, openFile)
	}
	if err != nil {
		return "", false, err
	}
	password, err = adminPassword(k.Secrets)
	return password, false, err
}

// DiscardSecrets undoes PrepareSecrets, unless the node has restarted.
func DiscardSecrets(dir string) error {
	return os.RemoveAll(filepath.Join(dir, setup.SecretsName+preparedSuffix))
}

// adoptSecrets moves the secrets created by PrepareSecrets into place. It reports whether this node's cluster started
// out open, and whether clients may still connect without logging in.
func adoptSecrets(dir string) (wasOpen, open bool, err error) {
	if prepared := dir + preparedSuffix; setup.Exists(prepared) && !setup.Exists(dir) {
		if err := errors.Join(os.Rename(prepared, dir), vfs.OS(false).SyncDir(filepath.Dir(dir))); err != nil {
			return false, false, err
		}
	}
	mark, err := os.ReadFile(filepath.Join(dir, openFile))
	if errors.Is(err, os.ErrNotExist) {
		return false, false, nil
	}
	return true, string(mark) != closedMark, err
}

// secureAddresses changes the protocol of addresses from PLAINTEXT to SASL_SSL, for a node whose configuration predates
// its secrets.
func secureAddresses(static config.Static) {
	for _, key := range []string{"listeners", "advertised.listeners"} {
		addresses := config.SplitList(static[key])
		for i, text := range addresses {
			if name, address, named := strings.Cut(text, "://"); named && strings.EqualFold(strings.TrimSpace(name), setup.Plaintext) {
				addresses[i] = setup.SASLSSL + "://" + address
			}
		}
		if len(addresses) > 0 {
			static[key] = strings.Join(addresses, ",")
		}
	}
	if strings.EqualFold(static["inter.broker.listener.name"], setup.Plaintext) {
		delete(static, "inter.broker.listener.name")
	}
}

// openEndpoints returns a plaintext copy of each secure endpoint. Clients and nodes that connect without TLS use these
// copies for as long as the node accepts plaintext connections.
func openEndpoints(secure []metadata.Endpoint) []metadata.Endpoint {
	var all []metadata.Endpoint
	for _, e := range secure {
		e.Listener, e.Protocol = setup.Plaintext, setup.ProtocolIDs[setup.Plaintext]
		all = append(all, e)
	}
	return all
}

// closeInterval is how often a node checks whether logins have become mandatory.
const closeInterval = time.Second

// awaitLoginRequired waits until the loginRequired config is set, then closes all unauthenticated connections.
func (h *Host) awaitLoginRequired() {
	ticker := time.NewTicker(closeInterval)
	defer ticker.Stop()
	for {
		value, _ := h.Node.API.Image().Config(metadata.BrokerResource, "", loginRequired)
		switch required := value == "true"; {
		case required && h.open.Load():
			if err := pki.WriteSecret(filepath.Join(h.Keys.Secrets.Dir, openFile), []byte(closedMark)); err != nil {
				h.Config.Logger.Error("cannot persist the login requirement; the node will briefly accept clients without a login after its next start", "error", err)
			}
			h.open.Store(false)
			h.Server.CloseConnections(setup.Plaintext)
			h.Config.Logger.Info("all clients must now log in")
		case required:
			h.Server.CloseConnections(setup.Plaintext) // again, for connections accepted during the first call
			return
		}
		select {
		case <-h.closing:
			return
		case <-ticker.C:
		}
	}
}
