package manage

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// recovery is one run of "gregor cluster recover".
type recovery struct {
	command.Connection                          // only for the output format
	dir                                         string
	moreDirs, survivors                         []string
	inventory, rejoin, dryRun, yes, force, json bool

	cmd     *cobra.Command
	stopped *node.Stopped
}

func clusterRecover() *cobra.Command {
	r := &recovery{}
	r.cmd = &cobra.Command{
		Use:   "recover --data-dir DIR",
		Short: "Make a stopped node the only voter, after most voters are lost",
		Long: `Use this command only if half or more of the voters are lost for good. It works on the data directory of a
stopped node, and needs no running cluster. Stop all nodes first. The command says what may be lost, asks before it
changes anything, and prints the next steps. It keeps a copy of the old metadata.

If several nodes have survived, save the output of --inventory on each. Then recover on one of them, with --survivor
for each of the others. The most complete replica of each partition will lead. Last, run the command with --rejoin on
each of the others.

The command also lets the only voter start again after it has lost its logs.

JSON fields: cluster, node, metadata_offset, survivors, lost_nodes, partitions_without_replica,
partitions_without_in_sync_replica, next_steps (text, command), backup, done.`,
		Example: `  gregor cluster recover --data-dir data-0 --dry-run
  gregor cluster recover --data-dir data-0
  gregor cluster recover --data-dir data-3 --inventory > 3.json
  gregor cluster recover --data-dir data-0 --survivor 3.json
  gregor cluster recover --data-dir data-3 --rejoin`,
		Args: command.NoArguments,
		RunE: func(*cobra.Command, []string) error { return r.run() },
	}
	f := r.cmd.Flags()
	f.StringVar(&r.dir, "data-dir", "", "the node's data `DIRECTORY` (default: as for \"gregor start\")")
	f.StringArrayVar(&r.moreDirs, "extra-data-dir", nil, "another data `DIRECTORY` of the node; can be repeated")
	f.BoolVar(&r.inventory, "inventory", false, "only print what this node has, for --survivor")
	f.StringArrayVar(&r.survivors, "survivor", nil, "read another survivor's inventory from `FILE`; can be repeated")
	f.BoolVar(&r.rejoin, "rejoin", false, "prepare this node for a cluster that was recovered on another")
	f.BoolVar(&r.dryRun, "dry-run", false, "show what would happen")
	f.BoolVarP(&r.yes, "yes", "y", false, "do not ask for confirmation")
	f.BoolVar(&r.force, "force", false, "continue even if another node seems to run, or the only voter rejoins")
	f.BoolVar(&r.json, "json", false, "the same as -o json")
	r.OutputFlag(r.cmd)
	return r.cmd
}

// recoveryReport is the result of the command.
type recoveryReport struct {
	Cluster   string         `json:"cluster"`
	Node      kafka.NodeID   `json:"node"`
	Offset    int64          `json:"metadata_offset"`
	Survivors []kafka.NodeID `json:"survivors"`
	Lost      []kafka.NodeID `json:"lost_nodes"`
	Gone      []string       `json:"partitions_without_replica"`
	Behind    []string       `json:"partitions_without_in_sync_replica"`
	Steps     []recoveryStep `json:"next_steps"`
	Backup    string         `json:"backup"`
	Done      bool           `json:"done"`

	summary string // what the command does, and what may be lost
}

type recoveryStep struct {
	Text    string `json:"text"`
	Command string `json:"command,omitempty"`
}

func (r *recovery) run() (err error) {
	if r.json {
		r.Output = "json"
	}
	if err := r.CheckOutput(); err != nil {
		return err
	}
	if r.inventory && r.rejoin || (r.inventory || r.rejoin) && len(r.survivors) > 0 {
		return command.WrongUsage("use only one of --inventory, --survivor and --rejoin")
	}
	if r.dir == "" {
		if r.dir, err = command.EnvironmentOf(r.cmd).DefaultDataDir(); err != nil {
			return err
		}
	}
	if r.stopped, err = host.OpenStopped(r.dir, r.moreDirs); err != nil {
		return err
	}
	defer r.stopped.Close()
	if r.inventory {
		inventory, err := r.stopped.Inventory()
		if err != nil {
			return err
		}
		return command.PrintResult(r.cmd, "json", inventory, nil)
	}
	own := r.stopped.Identity()
	report := &recoveryReport{Cluster: own.Cluster, Node: own.Node, Offset: own.Offset, Backup: r.stopped.Backup(),
		Survivors: []kafka.NodeID{}, Lost: []kafka.NodeID{}, Gone: []string{}, Behind: []string{}}
	if r.rejoin && r.stopped.SoleVoter() && !r.force {
		return fmt.Errorf("node %d is the only voter, so it may have the only copy of the metadata: "+
			"add --force if the cluster was recovered on another node since", own.Node)
	}
	if r.rejoin {
		report.summary = fmt.Sprintf("Node %d of cluster %s discards its metadata, and keeps its logs. When it starts, it drops the "+
			"records that the leaders of its partitions do not have.\n", own.Node, own.Cluster)
		report.Steps = []recoveryStep{{Text: "Start this node with its usual command. Add --join if the other nodes have moved."}}
		return r.carryOut(report, r.stopped.Rejoin)
	}
	plan, err := r.plan(report)
	if err != nil {
		return err
	}
	return r.carryOut(report, func() error { return r.stopped.Recover(plan) })
}

// plan plans the recovery, and describes it in the report.
func (r *recovery) plan(report *recoveryReport) (*controller.Recovery, error) {
	others := make([]node.Inventory, len(r.survivors))
	for i, name := range r.survivors {
		data, err := os.ReadFile(name)
		if err == nil {
			err = textfile.UnmarshalJSON(data, &others[i])
		}
		if err != nil {
			return nil, fmt.Errorf("read the inventory %s: %w; create it with \"gregor cluster recover --inventory\"", name, err)
		}
	}
	plan, err := r.stopped.Plan(others)
	if err != nil {
		return nil, err
	}
	var self node.Member
	var rest []node.Member
	for _, m := range r.stopped.Members() {
		if m.Node == report.Node {
			self = m
		} else {
			rest = append(rest, m)
		}
		if !slices.Contains(plan.Lost, m.Node) {
			report.Survivors = append(report.Survivors, m.Node)
		}
	}
	if !r.force && !r.dryRun {
		if running := host.Running(r.cmd.Context(), rest); len(running) > 0 {
			return nil, fmt.Errorf("node %d seems to be running at %s: stop it, and give its inventory with --survivor (see --help); "+
				"if another program has that address, add --force", running[0].Node, running[0].Address)
		}
	}
	report.Lost = append(report.Lost, plan.Lost...)
	for _, p := range plan.Gone {
		report.Gone = append(report.Gone, p.String())
	}
	for _, p := range plan.Behind {
		report.Behind = append(report.Behind, p.String())
	}
	report.summarize(self, len(rest))
	report.addSteps(plan, self)
	return plan, nil
}

func (p *recoveryReport) summarize(self node.Member, others int) {
	var w strings.Builder
	fmt.Fprintf(&w, "Node %d becomes the only voter of cluster %s.\n", p.Node, p.Cluster)
	fmt.Fprintf(&w, "  nodes with their logs  %s\n  nodes without          %s\n\nWhat may be lost:\n", nodeList(p.Survivors), nodeList(p.Lost))
	if others > 0 {
		fmt.Fprintf(&w, "  Changes to the metadata after offset %d, such as the newest topics, configs, users and ACLs.\n", p.Offset)
		if !self.Voter {
			w.WriteString("  This node was not a voter, so its metadata may be old. Prefer a node that was one.\n")
		}
		w.WriteString("  The newest records of a replica that fell out of sync after that offset, or that were written with acks=1.\n")
		w.WriteString("  Records that only the lost nodes' settings have kept. Start the survivors with the retention that the cluster should have.\n")
	}
	if len(p.Gone) > 0 {
		fmt.Fprintf(&w, "  All records of %s without a surviving replica: %s\n", command.Plural(len(p.Gone), "partition"), partitionNames(p.Gone))
	}
	if len(p.Behind) > 0 {
		fmt.Fprintf(&w, "  The newest records of %s whose surviving replicas were out of sync: %s\n",
			command.Plural(len(p.Behind), "partition"), partitionNames(p.Behind))
	}
	if len(p.Gone)+len(p.Behind) == 0 {
		w.WriteString("  No partition: each has a surviving replica that was in sync.\n")
	}
	p.summary = w.String()
}

func nodeList(ids []kafka.NodeID) string {
	if len(ids) == 0 {
		return "none"
	}
	return strings.Trim(fmt.Sprint(ids), "[]")
}

// shownPartitions is how many partitions of each kind the text output names.
const shownPartitions = 20

func partitionNames(all []string) string {
	if more := len(all) - shownPartitions; more > 0 {
		return fmt.Sprintf("%s and %s more (see --json)", strings.Join(all[:shownPartitions], " "), command.CountText(int64(more)))
	}
	return strings.Join(all, " ")
}

func (p *recoveryReport) addSteps(plan *controller.Recovery, self node.Member) {
	step := func(text string, command ...string) {
		s := recoveryStep{Text: text}
		if len(command) > 0 {
			s.Command = diagnose.Command(command...)
		}
		p.Steps = append(p.Steps, s)
	}
	step("Start this node with its usual command.")
	for _, id := range p.Survivors {
		if id != p.Node {
			step(fmt.Sprintf("Run this with the data directory of node %d, and start that node:", id), "cluster", "recover", "--rejoin", "--data-dir", "DIR")
		}
	}
	for _, id := range plan.Needed {
		step(fmt.Sprintf("Give up the partitions of node %d that have no surviving replica:", id),
			"cluster", "remove", strconv.Itoa(int(id)), "--discard-data")
	}
	for _, id := range p.Lost {
		if id != p.Node {
			step(fmt.Sprintf("Start a new node %d with an empty data directory and these flags (in a secure cluster, --join takes an invitation):", id),
				"start", "--node-id", strconv.Itoa(int(id)), "--join", self.Address.String())
		}
	}
	step("Wait until the cluster is healthy. Until then, a partition with fewer in-sync replicas than min.insync.replicas "+
		"rejects writes, and may hide its newest records.", "status")
}

// carryOut asks for confirmation, calls change, and prints the report.
func (r *recovery) carryOut(report *recoveryReport, change func() error) error {
	asked := !r.dryRun && !r.yes
	if asked {
		if err := confirm(r.cmd, report.summary); err != nil {
			return err
		}
	}
	if !r.dryRun {
		if err := change(); err != nil {
			return fmt.Errorf("%w; remove the cause, and run the command again", err)
		}
		report.Done = true
	}
	err := command.PrintResult(r.cmd, r.Output, report, func(w *strings.Builder) error {
		if !asked {
			w.WriteString(report.summary)
		}
		if report.Done {
			fmt.Fprintf(w, "\nDone. The old metadata is in %s.\n", report.Backup)
		}
		w.WriteString("\nNext steps:\n")
		for i, s := range report.Steps {
			if fmt.Fprintf(w, "  %d. %s\n", i+1, s.Text); s.Command != "" {
				fmt.Fprintf(w, "       %s\n", s.Command)
			}
		}
		return nil
	})
	if r.dryRun {
		fmt.Fprintln(r.cmd.ErrOrStderr(), "gregor: dry run: nothing was changed")
	}
	return err
}
