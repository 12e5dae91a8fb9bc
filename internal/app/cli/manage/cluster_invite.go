package manage

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
)

func clusterInvite(c *command.Connection) *cobra.Command {
	revoke, dataDir := "", ""
	cmd := c.Command(&cobra.Command{
		Use:   "invite",
		Short: "Let a new node join a secure cluster",
		Long: `Print the command that starts the new node. The command is valid for one node and expires after an hour. A node that was removed, or has missed a CA rotation, comes back in the same way, and keeps its data.

Run this on a node's machine, as the user who runs the node, because it reads the node's keys.

JSON fields: invitation. With --revoke, the only field is "revoked".`,
		Example: `  gregor cluster invite
  gregor cluster invite --revoke gregor1-ML4ky4kLLW4…@10.0.0.1:9092`,
		Args: command.NoArguments,
	}, func(s *command.Session, _ []string) error {
		if revoke != "" {
			if err := host.Revoke(s.Ctx, revoke); err != nil {
				return err
			}
			return s.Print(struct {
				Revoked bool `json:"revoked"`
			}{true}, func(w *strings.Builder) error {
				_, err := fmt.Fprintln(w, "revoked the invitation")
				return err
			})
		}
		connection, err := c.Resolve()
		if err != nil {
			return err
		}
		if connection.TLS == nil || connection.TLS.CA == "" {
			return errors.New("this cluster needs no invitations: start the new node with --join " + strings.Join(connection.Bootstrap, ","))
		}
		addresses, err := s.Admin.Nodes.Addresses(s.Ctx)
		if err != nil {
			return err
		}
		secrets, err := secretsOfCluster(s, dataDir)
		if err != nil {
			return err
		}
		invitation, err := host.Invite(secrets.Dir, addresses)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(addresses, func(a string) bool { return !isLoopback(a) }) {
			s.Notice("only nodes on this machine can join, because the cluster uses only the address %s", strings.Join(addresses, ","))
		}
		return s.Print(struct {
			Invitation string `json:"invitation"`
		}{invitation}, func(w *strings.Builder) error {
			fmt.Fprintf(w, "On the new machine, within an hour:\n\n  gregor start --listen ADDRESS:9092 --join %s\n\n", invitation)
			fmt.Fprint(w, "ADDRESS is an address of the new machine that clients and the other nodes can reach.\n")
			return nil
		})
	})
	cmd.Flags().StringVar(&revoke, "revoke", "", "cancel `INVITATION`, if no node has used it yet")
	dataDirFlag(cmd, &dataDir)
	return cmd
}

func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
