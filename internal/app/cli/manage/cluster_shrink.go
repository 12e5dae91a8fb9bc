package manage

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// stopPatience is how long --remove waits for nodes to stop. It exceeds the grace period of the chart's pods.
const stopPatience = 4 * time.Minute

// shrinker is one run of "gregor cluster shrink".
type shrinker struct {
	mover
	size                          int
	domain                        string
	beforeUpdate                  bool
	remove, allowOutage           bool
	discardTrash, allowFewerRacks bool

	answered bool // the cluster has said which nodes it has
}

func clusterShrink(c *command.Connection) *cobra.Command {
	k := &shrinker{}
	cmd := k.flags(c.LongCommand(&cobra.Command{
		Use:   "shrink SIZE",
		Short: "Prepare the nodes with the ids from SIZE upwards to stop for good",
		Long: `The command drains these nodes, and takes their votes. They can then all stop at once. With --remove, it also waits until they have stopped, and removes them. The Helm chart runs it before and after it lowers the number of pods.

To keep the nodes after all, run "gregor cluster undrain" and "gregor cluster add" for them.` + movesHelp,
		Example: `  gregor cluster shrink 3 --dry-run
  gregor cluster shrink 3
  gregor cluster shrink 3 --remove`,
		Args: command.Exactly(1, "number of nodes"),
	}, func(s *command.Session, _ []string) error { return k.shrink(s) }))
	connected := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if k.size, err = strconv.Atoi(args[0]); err != nil || k.size < 1 {
			return command.WrongUsage("invalid size %q: use the number of nodes that stay, at least 1", args[0])
		}
		if !k.allowOutage {
			return connected(cmd, args)
		}
		if k.domain == "" {
			return command.WrongUsage("--allow-outage needs --domain")
		}
		return k.despiteOutage(cmd, func() error { return connected(cmd, args) })
	}
	f := cmd.Flags()
	f.BoolVar(&k.remove, "remove", false, "also wait until the nodes have stopped, and remove them")
	f.BoolVar(&k.discardTrash, "discard-trash", false, "continue although entries of the trash need these nodes")
	f.BoolVar(&k.allowFewerRacks, "allow-fewer-racks", false, "continue although the nodes that stay are in too few racks")
	f.BoolVar(&k.beforeUpdate, "before-update", false, "fail if restarting the nodes from the last to the first would lose the quorum")
	f.StringVar(&k.domain, "domain", "", "leave out nodes whose host names are not in `DOMAIN`")
	f.BoolVar(&k.allowOutage, "allow-outage", false, "succeed without an answer from the cluster if DOMAIN has at most SIZE addresses")
	return cmd
}

// despiteOutage keeps a check that runs before every upgrade from blocking the first installation, or the repair of a
// broken cluster. The domain of a StatefulSet has an address for each pod.
func (k *shrinker) despiteOutage(cmd *cobra.Command, shrink func() error) error {
	pods, unknown := countAddresses(cmd.Context(), k.domain)
	if unknown == nil && pods == 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "gregor: %s has no addresses, so no node runs that could be drained\n", k.domain)
		return nil
	}
	err := shrink()
	if err == nil || k.answered || unknown != nil || pods > k.size {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "gregor: the cluster was not checked: %s\ngregor: continuing, because %s has only %s\n",
		command.PrintableLines(err.Error()), k.domain, command.Plural(pods, "pod"))
	return nil
}

func countAddresses(ctx context.Context, name string) (int, error) {
	addresses, err := net.DefaultResolver.LookupHost(ctx, name)
	if failure, ok := errors.AsType[*net.DNSError](err); ok && failure.IsNotFound {
		return 0, nil
	}
	return len(addresses), err
}

func (k *shrinker) shrink(s *command.Session) error {
	layout, err := s.Admin.Placement.Layout(s.Ctx) // fails without a controller, when any list of nodes may be out of date
	if err != nil {
		return err
	}
	k.answered = true
	if err := k.checkUpdate(layout); err != nil {
		return err
	}
	leaving, err := k.leavingNodes(s, layout)
	if err != nil {
		return err
	}
	if len(leaving) == 0 {
		s.Notice("the cluster has no node with an id of %d or more", k.size)
		return printMoves(s, nil)
	}
	if err := k.checkRacks(layout, leaving); err != nil {
		return err
	}
	if err := k.checkTrash(s, leaving); err != nil {
		return err
	}
	if err := k.drain(s, leaving); err != nil || k.dryRun {
		return err
	}
	if err := takeVotes(s, leaving); err != nil {
		return err
	}
	if !k.remove {
		s.Notice("%s can stop now; afterwards, run this command again with --remove", nodesText(leaving))
		return nil
	}
	return removeStopped(s, leaving)
}

// checkUpdate follows the update of a StatefulSet. That waits for each pod that it has replaced, but not for those with lower numbers.
// A quorum that no restart would leave whole, as that of one voter, has nothing to lose.
func (k *shrinker) checkUpdate(layout *admin.Layout) error {
	spare := (len(layout.Voters) - 1) / 2
	if !k.beforeUpdate || spare <= 0 {
		return nil
	}
	var down []int32
	for _, id := range slices.Sorted(slices.Values(layout.Voters)) {
		switch {
		case slices.Contains(layout.Down(), id):
			down = append(down, id)
		case len(down) >= spare && int(id) < k.size:
			return fmt.Errorf("without %s, the cluster would lose its quorum while an update restarts another node: bring %[1]s back first; "+
				"if this update is the repair, set the chart's allowQuorumLoss=true for it, or roll back with --no-hooks", nodesText(down))
		}
	}
	return nil
}

// leavingNodes takes the nodes from the controller's layout, because a client is told only of those that have its listener.
func (k *shrinker) leavingNodes(s *command.Session, layout *admin.Layout) ([]int32, error) {
	leaving := layout.BrokersWhere(func(b placement.Broker) bool { return int(b.ID) >= k.size })
	if k.domain == "" || len(leaving) == 0 {
		return leaving, nil
	}
	ctx, cancel := context.WithTimeout(s.Ctx, s.Flags.Timeout)
	defer cancel()
	cluster, err := s.Admin.Nodes.Describe(ctx)
	if err != nil {
		return nil, err
	}
	isElsewhere := func(b admin.Broker) bool { return !strings.HasSuffix(b.Host, "."+k.domain) }
	elsewhere := slices.DeleteFunc(slices.Clone(cluster.Brokers), func(b admin.Broker) bool { return !isElsewhere(b) })
	if len(elsewhere) == len(cluster.Brokers) {
		return nil, fmt.Errorf(`no node advertises a name in %s: see "gregor cluster describe"`, k.domain)
	}
	return slices.DeleteFunc(leaving, func(id int32) bool {
		return slices.ContainsFunc(elsewhere, func(b admin.Broker) bool { return b.ID == id })
	}), nil
}

// safeRacks is how many racks a cluster needs to survive the loss of one.
const safeRacks = 3

// checkRacks refuses to give up a rack that the cluster needs. The nodes with the lowest ids need not be in different ones.
// Drained nodes do not count, so a run with the override lets the chart's Job pass afterwards.
func (k *shrinker) checkRacks(layout *admin.Layout, leaving []int32) error {
	before, after := map[string]bool{}, map[string]bool{}
	for _, b := range layout.Brokers {
		if b.Rack == "" || b.Drained {
			continue
		}
		before[b.Rack] = true
		if !slices.Contains(leaving, b.ID) {
			after[b.Rack] = true
		}
	}
	if k.allowFewerRacks || len(after) >= min(len(before), safeRacks, k.size) {
		return nil
	}
	return fmt.Errorf(`the nodes that stay are in %s of %d, so the loss of one would stop the cluster: keep more nodes, `+
		`or first run "gregor cluster shrink %d --allow-fewer-racks"`, command.Plural(len(after), "rack"), len(before), k.size)
}

// checkTrash refuses where a drain only warns, because nobody reads the output of a job that has succeeded.
func (k *shrinker) checkTrash(s *command.Session, leaving []int32) error {
	if k.discardTrash {
		return nil
	}
	report := new(guard).surveyor(s).NodeRemoval(s.Ctx, leaving)
	if len(report) == 0 {
		return nil
	}
	fmt.Fprint(s.Cmd.ErrOrStderr(), lossText(report, loss.Would, "gregor: without "+nodesText(leaving)+", "))
	return errors.New(`the trash needs these nodes: restore what you want to keep, and run "gregor trash empty ID"; or add --discard-trash`)
}

func takeVotes(s *command.Session, nodes []int32) error {
	// The highest id goes first, so that a vote does not pass to a node that is about to lose it.
	for _, id := range slices.Backward(nodes) {
		ctx, cancel := context.WithTimeout(s.Ctx, s.Flags.Timeout)
		err := s.Admin.Nodes.KeepFromVoting(ctx, id)
		cancel()
		if err != nil {
			return fmt.Errorf("take the vote of node %d: %w", id, err)
		}
	}
	return nil
}

func removeStopped(s *command.Session, nodes []int32) error {
	ctx, cancel := context.WithTimeout(s.Ctx, stopPatience)
	defer cancel()
	running := nodes
	s.Notice("waiting for %s to stop", nodesText(nodes))
	err := s.Admin.Placement.WatchLayout(ctx, func(now *admin.Layout) (bool, error) {
		running = slices.DeleteFunc(slices.Clone(nodes), func(id int32) bool { return !now.Knows(id) || slices.Contains(now.Down(), id) })
		return len(running) == 0, nil
	})
	if err != nil {
		return fmt.Errorf("wait for %s to stop: %w", nodesText(running), err)
	}
	for _, id := range nodes {
		err := removeOnceFenced(ctx, s, id)
		if err != nil && !errors.Is(err, kerr.BrokerIDNotRegistered) {
			return fmt.Errorf("remove node %d: %w", id, err)
		}
	}
	s.Notice("removed %s", nodesText(nodes))
	return nil
}

// removeOnceFenced tries to remove a node until patience ends. A node counts as down while it is silent or shutting down,
// but the controller may fence it only when its session expires.
func removeOnceFenced(patience context.Context, s *command.Session, id int32) error {
	for {
		ctx, cancel := context.WithTimeout(s.Ctx, s.Flags.Timeout)
		err := s.Admin.Placement.RemoveNode(ctx, id, false)
		cancel()
		if !errors.Is(err, admin.ErrStillServing) || patience.Err() != nil {
			return err
		}
	}
}
