// Package manage has the commands that show and change topics, groups, users, schemas, connectors and the cluster itself.
// Package admin sends the requests; this package has the flags, tables and messages.
package manage

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Cluster returns the command "gregor cluster".
func Cluster() *cobra.Command {
	c := &command.Connection{}
	group := command.Family(&cobra.Command{
		Use:   "cluster",
		Short: "Describe a cluster, balance it, and add or remove nodes",
		Example: `  gregor cluster describe
  gregor cluster invite
  gregor cluster spread
  gregor cluster what-if --lose 3
  gregor cluster drain 3
  gregor cluster remove 3`,
	}, clusterDescribe(c), clusterLimits(c), clusterSpread(c), clusterDrain(c), clusterUndrain(c), clusterMaintenance(c), clusterWhatIf(c),
		clusterRemove(c), clusterShrink(c), clusterAdd(c), clusterInvite(c), clusterSecure(c), clusterRotateAuthority(c), clusterRecover())
	c.Flags(group, group.PersistentFlags())
	return group
}

func clusterDescribe(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:   "describe",
		Short: "Show a cluster's brokers, disks, metadata quorum and features",
		Long: `A fenced broker is registered but does not serve clients, usually because it is down. An unreachable broker does not respond to this client. Old versions of Kafka do not report all of these details.

JSON fields: id, controller, brokers (id, host, port, rack, fenced, state, drained, maintenance_until, disks (directory, total, free, error)), sent (nodes, consumers and followers (same_rack, other_rack, unknown)), features (feature, level, supported), quorum (leader, epoch, high_watermark, members (node, role, log_end_offset, lag)), not_checked (part, what, why).`,
		Example: `  gregor cluster describe
  gregor cluster describe -o json | jq -r .id`,
		Args: command.NoArguments,
	}, func(s *command.Session, _ []string) error {
		d, err := s.Admin.Nodes.Cluster(s.Ctx)
		if err != nil {
			return err
		}
		described := struct {
			admin.Cluster
			Controller *int32       `json:"controller"`
			Sent       *rackTraffic `json:"sent,omitempty"`
		}{d, knownController(d.Controller, d.NotChecked), sumRackTraffic(d.Brokers)}
		return s.Print(described, func(w *strings.Builder) error {
			err := writeCluster(w, d)
			writeUnchecked(w, d.NotChecked)
			return err
		})
	})
}

func writeCluster(w *strings.Builder, d admin.Cluster) error {
	fmt.Fprintf(w, "cluster     %s\ncontroller  %s\n\n", d.ID, controllerText(knownController(d.Controller, d.NotChecked)))
	t := command.NewTable("BROKER", "ADDRESS", "RACK", "STATE", "DISK")
	for _, b := range d.Brokers {
		t.Add(strconv.Itoa(int(b.ID)), b.Address(), b.Rack, brokerStateText(b), disksText(b.Disks))
	}
	if err := t.Write(w); err != nil {
		return err
	}
	if err := writeRackTraffic(w, d.Brokers); err != nil {
		return err
	}
	if q := d.Quorum; q != nil {
		fmt.Fprintf(w, "\nquorum leader %s, epoch %d, high watermark %d\n", idOrNone(q.Leader), q.Epoch, q.HighWatermark)
		t = command.NewTable("NODE", "ROLE", "LOG END", "LAG")
		for _, m := range q.Members {
			if m.LogEndOffset < 0 {
				t.Add(m.Node, m.Role, "-", "-")
				continue
			}
			t.Add(m.Node, m.Role, m.LogEndOffset, m.Lag)
		}
		if err := t.Write(w); err != nil {
			return err
		}
	}
	if len(d.Features) == 0 {
		return nil
	}
	w.WriteString("\n")
	t = command.NewTable("FEATURE", "LEVEL", "SUPPORTED")
	for _, f := range d.Features {
		t.Add(f.Feature, f.Level, f.Supported)
	}
	return t.Write(w)
}

func idOrNone(id int32) string {
	if id < 0 {
		return "none"
	}
	return strconv.Itoa(int(id))
}

// disksText summarizes a broker's disks. It returns "failed" or "full" if any disk is in that state, and otherwise
// shows the disk with the least free space.
func disksText(disks []admin.Disk) string {
	text := "-"
	free := int64(-1)
	for _, d := range disks {
		switch {
		case d.Error != "":
			return "failed"
		case d.Full():
			return "full"
		case d.Free >= 0 && d.Total > 0 && (free < 0 || d.Free < free):
			free = d.Free
			text = fmt.Sprintf("%s free (%d%%)", bytesize.Format(d.Free), d.Free*100/d.Total)
		}
	}
	return text
}
