package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// printNode prints the result of a command that changed a node.
func (s *session) printNode(id int32, done string) error {
	return s.print(struct {
		Node int32  `json:"node"`
		Done string `json:"done"`
	}{id, done}, func(w *strings.Builder) error {
		_, err := fmt.Fprintf(w, "node %d %s\n", id, done)
		return err
	})
}

func clusterRemove(c *connection) *cobra.Command {
	vote := false
	cmd := c.command(&cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a stopped node from the cluster permanently",
		Long: `First empty the node with "gregor cluster drain" and stop it. If it was a voter in the metadata quorum, another node takes its place.

With --vote, the node keeps serving and only leaves the metadata quorum.

JSON fields: node, done.`,
		Example: `  gregor cluster remove 3
  gregor cluster remove --vote 3`,
		Args:              exactly(1, "node id"),
		ValidArgsFunction: c.completeBrokers,
	}, func(s *session, args []string) error {
		id, err := brokerID(args[0])
		if err != nil {
			return err
		}
		if vote {
			if err := s.admin.RemoveVoter(s.ctx, id); err != nil {
				return err
			}
			return s.printNode(id, "removed from the quorum")
		}
		if err := s.admin.RemoveNode(s.ctx, id); err != nil {
			return err
		}
		return s.printNode(id, "removed")
	})
	cmd.Flags().BoolVar(&vote, "vote", false, "only remove the node from the metadata quorum")
	return cmd
}

func clusterAdd(c *connection) *cobra.Command {
	return c.command(&cobra.Command{
		Use:   "add NODE",
		Short: "Allow a node to vote again after \"remove --vote\"",
		Long: `The cluster decides how many voters the metadata quorum has, so the node may remain an observer.

To add a new node, start it with "gregor start --join HOST:PORT".

JSON fields: node, done.`,
		Example:           `  gregor cluster add 3`,
		Args:              exactly(1, "node id"),
		ValidArgsFunction: c.completeBrokers,
	}, func(s *session, args []string) error {
		id, err := brokerID(args[0])
		if err != nil {
			return err
		}
		if err := s.admin.AddVoter(s.ctx, id); err != nil {
			return err
		}
		return s.printNode(id, "allowed to vote again")
	})
}
