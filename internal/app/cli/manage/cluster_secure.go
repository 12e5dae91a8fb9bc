package manage

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// securing is the result of "gregor cluster secure".
type securing struct {
	State string        `json:"state"` // restart, invite, ready or secure
	Nodes []invitedNode `json:"nodes,omitempty"`
	// Clients lists the clients that have used the cluster without logging in during the last anonymousPeriod.
	Clients []admin.AnonymousClient `json:"clients,omitempty"`
	More    bool                    `json:"more_clients,omitempty"` // there were more clients than the nodes can track
	dir     string                  // the data directory of the node to restart
	first   bool                    // the node to restart is the first node to get keys
	conn    kit.Connection          // the connection that the command uses
}

type invitedNode struct {
	Node       int32  `json:"node"`
	Invitation string `json:"invitation"`
}

func clusterSecure(c *command.Connection) *cobra.Command {
	dir, invitation, finish := "", "", false
	cmd := c.Command(&cobra.Command{
		Use:   "secure",
		Short: "Secure a cluster while clients are using it",
		Long: `Switch a cluster to TLS and authentication, one step at a time. Each run prepares the
next step and tells you what to do. Run the command again after each step:

  1. The first run creates the cluster's keys and the admin user. Restart the
     node afterwards.
  2. The second run prints a command for each of the other nodes. Run that
     command on the node's machine, then restart the node.
  3. Configure your programs to log in, one by one. Programs that do not log in
     yet keep working.
  4. Run the command with --finish. From then on, all clients must log in.

Run this on a node's machine, as the user who runs the node.

JSON fields: state (restart, invite, ready or secure), nodes (node, invitation),
clients (address, client_id, last), more_clients (true if there were more
clients than the nodes can track).`,
		Example: `  gregor cluster secure
  gregor cluster secure --finish`,
		Args: command.NoArguments,
	}, func(s *command.Session, _ []string) (err error) {
		result := securing{dir: dir}
		if result.conn, err = c.Resolve(); err != nil {
			return err
		}
		if result.dir == "" {
			if result.dir, err = c.Environment().DefaultDataDir(); err != nil {
				return err
			}
		}
		switch {
		case host.UsesAdminCertificate(result.conn): // nodes write such settings only once logins are required
			result.State = "secure"
		case invitation != "" || result.conn.SASL == nil && !finish:
			err = prepareNode(s, &result, invitation)
		case result.conn.SASL == nil:
			return errors.New("the cluster has no keys yet: first run this command without --finish")
		case result.conn.TLS == nil || result.conn.TLS.CA == "":
			return errors.New("the connection settings have credentials but no CA certificate: " +
				"use the admin settings from a node's secrets directory")
		default:
			err = secureCluster(s, &result, finish)
		}
		if err != nil {
			return err
		}
		return s.Print(result, result.explain)
	})
	f := cmd.Flags()
	f.StringVar(&dir, "data-dir", "", "the node's data directory (default: in your home directory)")
	f.StringVar(&invitation, "join", "", "get keys for the node on this machine using `INVITATION`")
	f.BoolVar(&finish, "finish", false, "reject clients that do not log in")
	return cmd
}

// prepareNode creates the secrets for the node on this machine. For the first node, which needs no invitation, it also
// creates the admin user.
func prepareNode(s *command.Session, result *securing, invitation string) error {
	cluster, err := s.Admin.Nodes.Cluster(s.Ctx)
	if err != nil {
		return err
	}
	for _, b := range cluster.Brokers {
		if invitation != "" || b.State != admin.Serving {
			continue
		}
		if err := checkListeners(s, b.ID); err != nil {
			return err
		}
	}
	logger := slog.New(slog.NewTextHandler(s.Cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	password, existed, err := host.PrepareSecrets(s.Ctx, result.dir, cluster.ID, invitation, logger)
	if err != nil {
		return err
	}
	result.State, result.first = "restart", invitation == ""
	if !result.first {
		return nil
	}
	if err := s.Admin.Access.CreateUser(s.Ctx, host.AdminUser, password, existed); err != nil {
		if !existed {
			err = errors.Join(err, host.DiscardSecrets(result.dir))
		}
		return fmt.Errorf("create the cluster's admin user: %w", err)
	}
	return nil
}

// checkListeners returns an error if a node has a listener that is not named PLAINTEXT. Only PLAINTEXT listeners can
// accept connections both with and without TLS. With any other listener, the node would not start once it has keys.
func checkListeners(s *command.Session, node int32) error {
	configs, err := s.Admin.Configs(s.Ctx, admin.BrokerResource(node))
	if err != nil {
		return err
	}
	for _, c := range configs {
		if c.Key != "listeners" || c.Value == nil {
			continue
		}
		for listener := range strings.SplitSeq(*c.Value, ",") {
			name, _, named := strings.Cut(strings.TrimSpace(listener), "://")
			if named && !strings.EqualFold(name, "PLAINTEXT") {
				return fmt.Errorf("node %d has a listener named %s: this command supports only listeners named PLAINTEXT; "+
					"see docs/secure/tls.md for setups with several listeners", node, name)
			}
		}
	}
	return nil
}

// secureCluster invites the nodes that have no secrets yet. If all nodes have their secrets, it lists the clients that
// do not log in. If finish is true, it instead requires all clients to log in, and rotates the admin's credentials.
func secureCluster(s *command.Session, result *securing, finish bool) error {
	cluster, err := s.Admin.Nodes.Cluster(s.Ctx)
	if err != nil {
		return err
	}
	var addresses []string
	for _, b := range cluster.Brokers { // the nodes that accept TLS
		addresses = append(addresses, b.Address())
	}
	all, err := openCluster(s, result.conn.Bootstrap)
	if err != nil {
		return err
	}
	for _, node := range all {
		if slices.ContainsFunc(cluster.Brokers, func(b admin.Broker) bool { return b.ID == node.ID && b.State == admin.Serving }) {
			continue
		}
		text, err := host.Invite(filepath.Dir(result.conn.TLS.CA), addresses)
		if err != nil {
			return err
		}
		result.Nodes = append(result.Nodes, invitedNode{node.ID, text})
	}
	open, err := admin.OpenAddresses(s.Ctx, addresses)
	if err != nil {
		return err
	}
	if admin := result.conn.SASL.User; finish && admin != host.AdminUser {
		return fmt.Errorf("this command is connected as %s: "+
			"use the settings for user %s from a node's secrets directory", admin, host.AdminUser)
	}
	switch {
	case len(result.Nodes) > 0 && finish:
		return fmt.Errorf("node %d has no keys yet, or is down: run this command without --finish", result.Nodes[0].Node)
	case len(result.Nodes) > 0:
		result.State = "invite"
	case len(open) == 0:
		result.State = "secure"
	case !finish:
		result.State = "ready"
		clients, more, err := s.Admin.Access.AnonymousClients(s.Ctx, time.Now().Add(-anonymousPeriod))
		if err != nil {
			return err
		}
		result.More = more
		for _, v := range clients {
			if v.ClientID != admin.ProbeClientID && v.ClientID != wire.NodeClientID {
				result.Clients = append(result.Clients, v)
			}
		}
	default:
		value := "true"
		if err := s.Admin.AlterConfigs(s.Ctx, admin.AllBrokers, []admin.ConfigChange{{Key: "login.required", Value: &value}}, false); err != nil {
			return err
		}
		for len(open) > 0 {
			select {
			case <-time.After(100 * time.Millisecond):
			case <-s.Ctx.Done():
				return fmt.Errorf("%s still accepts clients without authentication: check the node", strings.Join(open, ", "))
			}
			if open, err = admin.OpenAddresses(s.Ctx, open); err != nil {
				return err
			}
		}
		result.State = "secure"
	}
	if finish {
		// The admin's initial credentials were sent unencrypted, so an attacker who intercepted them could log in. New
		// credentials for the same password use a different salt, which invalidates the old ones. The password does not
		// change, so the admin settings on all nodes stay valid.
		if err := s.Admin.Access.CreateUser(s.Ctx, host.AdminUser, result.conn.SASL.Password, true); err != nil {
			return fmt.Errorf("replace the admin's credentials: %w; run this command again", err)
		}
		// An attacker who logged in with the old credentials can create delegation tokens until the nodes close the
		// attacker's connection. Wait for that to happen, then expire the admin's tokens.
		time.Sleep(time.Second)
		if err := s.Admin.Access.EndTokens(s.Ctx, host.AdminUser); err != nil {
			return fmt.Errorf("expire the admin's delegation tokens: %w; run this command again", err)
		}
	}
	return nil
}

// openCluster returns all nodes of a cluster. It connects without logging in, because authenticated clients do not see
// the nodes that do not support logins yet. If the cluster is already secure, it returns no nodes.
func openCluster(s *command.Session, bootstrap []string) ([]admin.Broker, error) {
	if open, err := admin.OpenAddresses(s.Ctx, bootstrap); len(open) == 0 {
		return nil, err
	}
	client, err := kit.NewClientContext(s.Ctx, kgo.SeedBrokers(bootstrap...), kgo.ClientID(admin.ProbeClientID))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	cluster, err := admin.New(client, s.Flags.Timeout).Nodes.Cluster(s.Ctx)
	return cluster.Brokers, err
}

// anonymousPeriod is how far back the list of unauthenticated clients goes.
const anonymousPeriod = time.Hour

func (r *securing) explain(w *strings.Builder) error {
	switch r.State {
	case "restart":
		fmt.Fprintf(w, "The node in %s has its keys. Restart it now: its clients will keep working.\n", r.dir)
		if r.first {
			fmt.Fprint(w, "Then run \"gregor cluster secure\" here again for the next step.\n")
		}
	case "invite":
		fmt.Fprint(w, "Run these commands on the other nodes' machines within an hour. Restart each\nnode after its command, and wait until it is ready before you continue.\n")
		for _, n := range r.Nodes {
			fmt.Fprintf(w, "\nnode %d:\n  gregor cluster secure --join %s\n", n.Node, n.Invitation)
		}
		fmt.Fprint(w, "\nThen run \"gregor cluster secure\" here again for the next step.\n")
	case "ready":
		fmt.Fprint(w, `All nodes now accept clients that use TLS and log in, and still accept those
that do not. Next, configure your programs to log in:

  gregor user create NAME
  gregor user allow NAME --produce TOPIC --consume TOPIC --group GROUP

Once they all log in:  gregor cluster secure --finish
`)
		if len(r.Clients) > 0 {
			fmt.Fprint(w, "\nThese clients have connected without logging in during the last hour:\n\n")
			t := command.NewTable("address", "client id", "last seen")
			for _, c := range r.Clients {
				t.Add(c.Address, c.ClientID, c.Last.Format("15:04"))
			}
			if err := t.Write(w); err != nil {
				return err
			}
		}
		if r.More {
			fmt.Fprint(w, "\nThere were more clients than the nodes can track. Run this command again once\nthe clients above log in.\n")
		}
	default:
		fmt.Fprint(w, "The cluster is secure: all clients use TLS and log in.\n")
	}
	return nil
}
