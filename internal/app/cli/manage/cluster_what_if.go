package manage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func clusterWhatIf(c *command.Connection) *cobra.Command {
	var lose []string
	forGood := false
	cmd := c.Command(&cobra.Command{
		Use:   "what-if --lose NODE|RACK",
		Short: "Show what would stop if nodes or racks failed now",
		Long: `Changes nothing. It says whether the metadata quorum would hold, which partitions would stop, and whether the other nodes could take the lost replicas. A replica on a full, failed or hung disk does not count, and a node without a rack may be in any. If a rack is named like a node, write rack:1 or node:1.

Exit status: 0 if the quorum holds and no partition stops, 1 otherwise or if that could not be checked, 2 usage error.

JSON fields: safe, nodes, voters, voters_left, quorum_holds, offline (topic, partition), read_only (topic, partition), bytes, stuck (topic, partition, node, obstacle), needs_drain, repair_off, room_checked, impaired (node, cause), not_checked (node, reason), doubtful.`,
		Example: `  gregor cluster what-if --lose eu-west-1a
  gregor cluster what-if --lose 3 && systemctl restart gregor`,
		Args: command.NoArguments,
	}, func(s *command.Session, _ []string) error { return whatIf(s, lose, forGood) })
	cmd.Flags().StringSliceVar(&lose, "lose", nil, "`NODES` or racks that fail together, such as 3,4")
	cmd.Flags().BoolVar(&forGood, "for-good", false, "also fail unless all their replicas can be replaced")
	_ = cmd.RegisterFlagCompletionFunc("lose", c.CompleteBrokers)
	return cmd
}

func whatIf(s *command.Session, lose []string, forGood bool) error {
	if len(lose) == 0 {
		return command.WrongUsage("missing --lose: name a node or a rack")
	}
	layout, err := s.Admin.Placement.Layout(s.Ctx)
	if err != nil {
		return err
	}
	var lost []int32
	wholeRacks := false
	for _, name := range lose {
		nodes, isRack, err := nodesNamed(layout, name)
		if err != nil {
			return err
		}
		lost, wholeRacks = append(lost, nodes...), wholeRacks || isRack
	}
	slices.Sort(lost)
	f, err := s.Admin.Placement.WhatIf(s.Ctx, layout, slices.Compact(lost), wholeRacks)
	if err != nil {
		return err
	}
	if !layout.FromController {
		s.Notice("only the topics that you may see were checked")
	}
	isReplaceable := len(f.Stuck) == 0 && f.RoomChecked && !f.NeedsDrain
	safe := f.Safe() && (isReplaceable || !forGood)
	err = s.Print(struct {
		Safe bool `json:"safe"`
		placement.Forecast
	}{safe, f}, func(w *strings.Builder) error { return writeForecast(w, f, safe) })
	if err == nil && !safe {
		return command.ExitError{Status: command.StatusFailed}
	}
	return err
}

// nodesNamed returns the node with an id, or the nodes of a rack.
func nodesNamed(layout *admin.Layout, name string) (nodes []int32, isRack bool, _ error) {
	rack := strings.TrimPrefix(name, "rack:")
	inRack := layout.BrokersWhere(func(b placement.Broker) bool { return b.Rack == rack && rack != "" })
	id, err := brokerID(strings.TrimPrefix(name, "node:"))
	isNode := err == nil && layout.Knows(id)
	switch {
	case isNode && len(inRack) > 0:
		return nil, false, command.WrongUsage("%q is both a node and a rack: write node:%[1]s or rack:%[1]s", name)
	case isNode:
		return []int32{id}, false, nil
	case len(inRack) == 0:
		return nil, false, fmt.Errorf(`the cluster has no node or rack %q: see "gregor cluster describe"`, name)
	}
	return inRack, true, nil
}

// harmText says why a forecast is not safe.
func harmText(f placement.Forecast) string {
	var harms []string
	if f.Voters == 0 {
		harms = append(harms, "the quorum was not checked")
	} else if !f.QuorumHolds {
		harms = append(harms, "the quorum would lose its majority")
	}
	if len(f.Offline) > 0 {
		harms = append(harms, command.Plural(len(f.Offline), "partition")+" would go offline")
	}
	if len(f.ReadOnly) > 0 {
		harms = append(harms, command.Plural(len(f.ReadOnly), "partition")+" would take no writes with acks=all")
	}
	switch {
	case f.Doubtful:
		return "it depends on what was not checked: " + strings.Join(f.UncheckedTexts(), ", ")
	case len(harms) == 0:
		return "some replicas might never be replaced"
	case len(f.Impaired) > 0:
		return strings.Join(harms, ", and ") + "; " + strings.Join(f.ImpairedTexts(), ", ")
	}
	return strings.Join(harms, ", and ")
}

func writeForecast(w *strings.Builder, f placement.Forecast, safe bool) error {
	verdict, quorum, partitions := "safe", "holds", "none would stop"
	if !safe {
		verdict = "not safe: " + harmText(f)
	}
	if !f.QuorumHolds {
		quorum = "lost"
	}
	quorum += fmt.Sprintf(", with %d of %s", f.VotersLeft, command.Plural(f.Voters, "voter"))
	if f.Voters == 0 {
		quorum = "not checked: the cluster does not tell its voters"
	}
	stopping := len(f.Offline) + len(f.ReadOnly)
	if stopping > 0 {
		partitions = fmt.Sprintf("%d would stop", stopping)
	}
	fmt.Fprintf(w, "%s\n\nwithout     %s\nquorum      %s\npartitions  %s\nrepair      %s\n",
		verdict, nodesText(f.Nodes), quorum, partitions, repairText(f))
	if len(f.Impaired) > 0 {
		fmt.Fprintf(w, "impaired    %s\n", strings.Join(f.ImpairedTexts(), ", "))
	}
	if len(f.NotChecked) > 0 {
		fmt.Fprintf(w, "not checked %s\n", strings.Join(f.UncheckedTexts(), ", "))
	}
	if stopping == 0 {
		return nil
	}
	t := command.NewTable("TOPIC", "EFFECT", "PARTITIONS")
	addByTopic(t, f.Offline, "offline")
	addByTopic(t, f.ReadOnly, "no writes with acks=all")
	w.WriteString("\n")
	return t.Write(w)
}

func addByTopic(t *command.Table, names []placement.Name, effect string) {
	var numbers []int32
	for i, name := range names {
		numbers = append(numbers, name.Partition)
		if i == len(names)-1 || names[i+1].Topic != name.Topic {
			t.Add(name.Topic, effect, numbers)
			numbers = nil
		}
	}
}

func repairText(f placement.Forecast) string {
	counts := map[placement.Obstacle]int{}
	for _, s := range f.Stuck {
		counts[s.Obstacle]++
	}
	var lacks []string
	lack := func(obstacle placement.Obstacle, what string) {
		if counts[obstacle] > 0 {
			lacks = append(lacks, what+" "+command.Plural(counts[obstacle], "replica"))
		}
	}
	lack(placement.NoLeader, "no other copy of")
	lack(placement.TooFewNodes, "too few nodes for")
	lack(placement.NoRoom, "no room for")
	if f.NeedsDrain {
		drain := "gregor cluster drain"
		for _, id := range f.Nodes {
			drain += fmt.Sprint(" ", id)
		}
		lacks = append(lacks, fmt.Sprintf("needs %q, because %s", drain, f.DrainCause()))
	}
	switch {
	case len(lacks) > 0:
		return strings.Join(lacks, "; ")
	case !f.RoomChecked:
		return "room not checked: a node does not tell its disks"
	}
	return "the other nodes have room for the " + bytesize.Format(f.Bytes) + " to copy"
}
