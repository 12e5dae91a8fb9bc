package manage

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// printNode prints the result of a command that changed a node.
func printNode(s *command.Session, id int32, done string) error {
	return s.Print(struct {
		Node int32  `json:"node"`
		Done string `json:"done"`
	}{id, done}, func(w *strings.Builder) error {
		_, err := fmt.Fprintf(w, "node %d %s\n", id, done)
		return err
	})
}

func clusterRemove(c *command.Connection) *cobra.Command {
	var g guard
	vote, discard := false, false
	cmd := c.Command(&cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a stopped node from the cluster permanently",
		Long: `First empty the node with "gregor cluster drain" and stop it. If it was a voter in the metadata quorum, another node takes its place. The command refuses a node that has the only copy of a partition, unless you add --discard-data. A secure cluster rejects the node until you invite it again.

With --vote, the node keeps serving and only leaves the metadata quorum.

JSON fields: node, done.`,
		Example: `  gregor cluster remove 3
  gregor cluster remove --vote 3`,
		Args:              command.Exactly(1, "node id"),
		ValidArgsFunction: c.CompleteBrokers,
	}, func(s *command.Session, args []string) error {
		id, err := brokerID(args[0])
		if err != nil {
			return err
		}
		var report loss.Report
		if discard && !vote {
			report = g.surveyor(s).OnlyCopies(s.Ctx, id)
		}
		if !vote {
			report = append(report, g.surveyor(s).NodeRemoval(s.Ctx, []int32{id})...)
		}
		if stop, err := g.stops(s, report); stop {
			return err
		}
		if vote {
			if err := s.Admin.Nodes.RemoveVoter(s.Ctx, id); err != nil {
				return doneIf(errors.Is(err, kerr.VoterNotFound), err)
			}
			return printNode(s, id, "removed from the quorum")
		}
		if err := s.Admin.Placement.RemoveNode(s.Ctx, id, discard); err != nil {
			return doneIf(errors.Is(err, kerr.BrokerIDNotRegistered), err)
		}
		g.show(s.Cmd, report, loss.Did)
		if connection, err := c.Resolve(); err == nil && connection.TLS != nil {
			s.Notice("the node's disk still has its keys: wipe it, or see \"gregor cluster rotate-authority --help\"")
		}
		return printNode(s, id, "removed")
	})
	cmd.Flags().BoolVar(&vote, "vote", false, "only remove the node from the metadata quorum")
	cmd.Flags().BoolVar(&discard, "discard-data", false, "also remove a node that has the only copy of a partition")
	g.flags(cmd, showLoss)
	return ifExists("node or its vote", cmd)
}

func clusterAdd(c *command.Connection) *cobra.Command {
	cmd := c.Command(&cobra.Command{
		Use:   "add NODE",
		Short: "Allow a node to vote again after \"remove --vote\"",
		Long: `The cluster decides how many voters the metadata quorum has, so the node may remain an observer.

To add a new node, start it with "gregor start --join HOST:PORT".

JSON fields: node, done.`,
		Example:           `  gregor cluster add 3`,
		Args:              command.Exactly(1, "node id"),
		ValidArgsFunction: c.CompleteBrokers,
	}, func(s *command.Session, args []string) error {
		id, err := brokerID(args[0])
		if err != nil {
			return err
		}
		if err := s.Admin.Nodes.AddVoter(s.Ctx, id); err != nil {
			return doneIf(errors.Is(err, kerr.DuplicateVoter), err)
		}
		return printNode(s, id, "allowed to vote again")
	})
	return command.Repeatable(cmd, command.IfNotExists, "succeed if the node is a voter")
}
