package manage

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// limitReport is the output of "gregor cluster limits".
type limitReport struct {
	Limits     []diagnose.NodeLimit `json:"limits"`
	Unreported []int32              `json:"unreported"` // the nodes
	NotChecked diagnose.NotChecked  `json:"not_checked,omitempty"`
}

func clusterLimits(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:   "limits",
		Short: "Show how close a cluster and its nodes are to their limits",
		Long: `The fullest limit comes first. From 80% on, "gregor status" reports a limit with its remedy.

JSON fields: limits (node, name, what, used, max, bytes, cluster, effect, remedy), unreported, not_checked (part, what, why).`,
		Example: `  gregor cluster limits`,
		Args:    command.NoArguments,
	}, func(s *command.Session, _ []string) error {
		d, err := s.Admin.Nodes.Cluster(s.Ctx)
		if err != nil {
			return err
		}
		report := limitReport{Limits: []diagnose.NodeLimit{}, Unreported: []int32{}, NotChecked: d.NotChecked.Of(diagnose.PartHealth)}
		for _, b := range d.Brokers {
			if len(b.Health.Limits) == 0 {
				report.Unreported = append(report.Unreported, b.ID)
			}
			for _, l := range b.Health.Limits {
				report.Limits = append(report.Limits, diagnose.NodeLimit{Node: b.ID, Limit: l})
			}
		}
		report.Limits = diagnose.RankLimits(report.Limits)
		if err := s.Print(report, report.write); err != nil || len(report.Unreported) == 0 {
			return err
		}
		return command.ExitError{Status: command.StatusUnchecked}
	})
}

func (r limitReport) write(w *strings.Builder) error {
	t := command.NewTable("LIMIT", "OF", "USED", "MAX", "FULL")
	for _, l := range r.Limits {
		owner := fmt.Sprint("node ", l.Node)
		if l.Cluster {
			owner = "cluster"
		}
		t.Add(l.Name, owner, l.Amount(l.Used), l.Amount(l.Max), fmt.Sprint(l.Percent(), "%"))
	}
	err := t.Write(w)
	for _, id := range r.Unreported {
		fmt.Fprintf(w, "not checked: node %d is out of reach or too old, or you may not describe the cluster\n", id)
	}
	return err
}
