package manage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// alteration is what "topic alter" changes. Numbers that are 0 stay as they are.
type alteration struct {
	partitions int
	replicas   int16
	configs    []admin.ConfigChange
	noWait     bool
	guard
}

func topicAlter(c *command.Connection) *cobra.Command {
	var a alteration
	var set, unset []string
	cmd := c.LongCommand(&cobra.Command{
		Use:   "alter TOPIC…",
		Short: "Add partitions to topics, or change their replicas or configs",
		Long: `Partitions cannot be removed. After you add partitions, new records may go to a different partition than
older records with the same key.

--replication adds or removes replicas while clients keep running, and waits until the new ones are in sync. After
Ctrl-C, the cluster finishes the work. New replicas go to the nodes that have the fewest, in other racks where possible.
Replicas that are not in sync are removed first, and leaders stay.

JSON fields: topic, partitions, set (keys), unset (keys), replication, moves (topic, partition, from, to). For several
topics, the output is a list.`,
		Example: `  gregor topic alter orders -p 12
  gregor topic alter orders payments -r 3
  gregor topic alter orders -c retention.ms=3600000
  gregor topic alter orders --unset retention.ms`,
		Args:              command.AtLeast(1, "topic name"),
		ValidArgsFunction: c.CompleteTopics,
	}, func(s *command.Session, args []string) (err error) {
		if a.configs, err = parseChanges(set, unset); err != nil {
			return err
		}
		more, resize := s.Cmd.Flags().Changed("partitions"), s.Cmd.Flags().Changed("replication")
		switch {
		case !more && !resize && len(a.configs) == 0:
			return command.WrongUsage("nothing to change: use --partitions, --replication, --config or --unset")
		case more && a.partitions < 1:
			return command.WrongUsage("--partitions must be at least 1 (got %d)", a.partitions)
		case resize && a.replicas < 1:
			return command.WrongUsage("--replication must be at least 1 (got %d)", a.replicas)
		case a.noWait && (more || !resize):
			return command.WrongUsage("--no-wait needs --replication, and cannot be used with --partitions")
		}
		return alterTopics(s, slices.Compact(slices.Sorted(slices.Values(args))), a)
	})
	f := cmd.Flags()
	f.IntVarP(&a.partitions, "partitions", "p", 0, "new total `NUMBER` of partitions")
	f.Int16VarP(&a.replicas, "replication", "r", 0, "new `NUMBER` of replicas of each partition")
	f.StringArrayVarP(&set, "config", "c", nil, "set `KEY=VALUE`; can be repeated")
	f.StringArrayVar(&unset, "unset", nil, "reset `KEY` to its default; can be repeated")
	f.BoolVar(&a.noWait, "no-wait", false, "return before the new replicas are in sync")
	a.flags(cmd, "show what would change")
	_ = cmd.RegisterFlagCompletionFunc("config", command.CompleteTopicConfigs)
	return command.ArgumentFlag(cmd, "topic", c.CompleteTopics)
}

// timedStep runs one step of a long command, which has to finish within --timeout.
func timedStep(s *command.Session, step func(s *command.Session) error) error {
	ctx, cancel := context.WithTimeout(s.Ctx, s.Flags.Timeout)
	defer cancel()
	limited := *s
	limited.Ctx = ctx
	return step(&limited)
}

func alterTopics(s *command.Session, names []string, a alteration) error {
	var topics []admin.Topic
	plan := &admin.ReplicationPlan{}
	err := timedStep(s, func(s *command.Session) (err error) {
		if topics, err = checkAlteration(s, names, a); err == nil && a.replicas > 0 {
			plan, err = s.Admin.Placement.PlanReplication(s.Ctx, names, int(a.replicas), a.configs)
		}
		return err
	})
	if err != nil {
		return err
	}
	var resources []admin.Resource
	for _, name := range names {
		resources = append(resources, admin.TopicResource(name))
	}
	report, err := a.approveConfigs(s, a.configs, resources...)
	if err == nil && !a.dryRun {
		err = applyAlteration(s, topics, a, plan)
	}
	if err != nil {
		return err
	}
	if a.dryRun {
		defer s.Notice("dry run: nothing was changed")
	}
	defer a.conclude(s, report)
	return printAlteredTopics(s, topics, a, plan.Moves)
}

// checkAlteration returns the topics, or an error if one of them cannot get the partitions or the configs.
func checkAlteration(s *command.Session, names []string, a alteration) ([]admin.Topic, error) {
	topics, err := s.Admin.Topics(s.Ctx, names...)
	for _, t := range topics {
		if now := len(t.Partitions); a.partitions > 0 && a.partitions < now {
			return nil, fmt.Errorf("topic %q already has %s, and partitions cannot be removed", t.Name, command.Plural(now, "partition"))
		}
		if !a.dryRun && a.replicas == 0 && len(topics) == 1 {
			break // the configs are the first change, so a refusal leaves nothing half done
		}
		if err := alterConfigs(s, admin.TopicResource(t.Name), a.configs, true); err != nil {
			return nil, err
		}
	}
	return topics, err
}

// applyAlteration changes the configs before it removes replicas, but after it adds them, so that min.insync.replicas
// is never above the number of replicas. It adds partitions last, because they get as many replicas as the others have.
func applyAlteration(s *command.Session, topics []admin.Topic, a alteration, plan *admin.ReplicationPlan) error {
	each := func(change func(s *command.Session, t admin.Topic) error) func() error {
		return func() (err error) {
			for i := 0; i < len(topics) && err == nil; i++ {
				err = timedStep(s, func(s *command.Session) error { return change(s, topics[i]) })
			}
			return err
		}
	}
	steps := []func() error{
		each(func(s *command.Session, t admin.Topic) error {
			return alterConfigs(s, admin.TopicResource(t.Name), a.configs, false)
		}),
	}
	if a.replicas > 0 {
		if steps = append(steps, func() error { return replicate(s, plan, !a.noWait) }); !plan.Shrinks() {
			slices.Reverse(steps)
		}
	}
	if a.partitions > 0 {
		steps = append(steps, each(func(s *command.Session, t admin.Topic) error {
			if len(t.Partitions) == a.partitions {
				return nil
			}
			return s.Admin.AddPartitions(s.Ctx, t.Name, a.partitions)
		}))
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// progressInterval is the shortest time between two reports of progress. The same report is repeated ten times as rarely.
const progressInterval = 2 * time.Second

// replicate starts the moves of a plan, and reports their progress if it waits for them.
func replicate(s *command.Session, plan *admin.ReplicationPlan, wait bool) error {
	if err := timedStep(s, func(s *command.Session) error { return s.Admin.Placement.StartReplication(s.Ctx, plan) }); err != nil || !wait {
		return err
	}
	last, reported := "", time.Now()
	return s.Admin.Placement.AwaitReplication(s.Ctx, plan, func(p admin.ReplicationProgress) {
		text := fmt.Sprintf("%d of %s done", p.Done, command.Plural(p.Partitions, "partition"))
		if len(p.Waiting) > 0 {
			text += "; waiting for " + nodesText(p.Waiting) + " to catch up"
		}
		if quiet := time.Since(reported); quiet > progressInterval && text != last || quiet > 10*progressInterval {
			s.Notice("%s", text)
			last, reported = text, time.Now()
		}
	})
}

func nodesText(ids []int32) string {
	text := strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ", ")
	if len(ids) == 1 {
		return "node " + text
	}
	return "nodes " + text
}

type alteredTopic struct {
	Topic       string           `json:"topic"`
	Partitions  int              `json:"partitions"`
	Set         []string         `json:"set"`
	Unset       []string         `json:"unset"`
	Replication int16            `json:"replication,omitempty"` // only with --replication, like Moves
	Moves       []placement.Move `json:"moves,omitzero"`
}

func printAlteredTopics(s *command.Session, topics []admin.Topic, a alteration, moves []placement.Move) error {
	var all []alteredTopic
	for _, t := range topics {
		one := alteredTopic{t.Name, max(a.partitions, len(t.Partitions)), []string{}, []string{}, a.replicas,
			slices.DeleteFunc(slices.Clone(moves), func(m placement.Move) bool { return m.Topic != t.Name })}
		for _, c := range a.configs {
			if c.Value == nil {
				one.Unset = append(one.Unset, c.Key)
			} else {
				one.Set = append(one.Set, c.Key)
			}
		}
		all = append(all, one)
	}
	text := func(w *strings.Builder) error {
		for _, t := range all {
			a.write(w, t)
		}
		if a.dryRun && len(moves) > 0 {
			return movesTable(moves).Write(w)
		}
		return nil
	}
	if len(all) == 1 {
		return s.Print(all[0], text)
	}
	return s.Print(all, text)
}

func (a alteration) write(w *strings.Builder, t alteredTopic) {
	has, replicas := "has", command.Plural(int(a.replicas), "replica")
	if a.dryRun {
		has = "would have"
	}
	if a.partitions > 0 {
		fmt.Fprintf(w, "topic %s %s %s\n", t.Topic, has, command.Plural(t.Partitions, "partition"))
	}
	if a.noWait && !a.dryRun && len(t.Moves) > 0 {
		fmt.Fprintf(w, "topic %s is changing to %s; see \"gregor partition moves\"\n", t.Topic, replicas)
	} else if a.replicas > 0 {
		fmt.Fprintf(w, "topic %s %s %s\n", t.Topic, has, replicas)
	}
	writeChanges(w, admin.TopicResource(t.Topic), a.configs)
}
