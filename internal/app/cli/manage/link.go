package manage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// Link returns the command "gregor link".
func Link() *cobra.Command {
	c := new(command.Connection)
	cmd := command.Family(&cobra.Command{Use: "link", Short: "Copy another cluster with the same offsets",
		Example: "  gregor link create old --from old:9092\n  gregor link status old\n  gregor link promote old"},
		linkCreate(c), linkUpdate(c), linkStatus(c), linkPause(c), linkResume(c), linkVerify(c), linkPromote(c), linkFailover(c), linkDelete(c))
	c.Flags(cmd, cmd.PersistentFlags())
	return cmd
}

// linkAction completes a command that sends a request for the link in its argument.
func linkAction(c *command.Connection, request *wire.LinkCommand, cmd *cobra.Command, run func(*command.Session, wire.LinkCommand) error) *cobra.Command {
	cmd.Args, cmd.ValidArgsFunction = command.Exactly(1, "link name"), completeLinks(c)
	if !slices.Contains([]wire.LinkAction{wire.CreateLink, wire.UpdateLink, wire.DeleteLink}, request.Action) {
		cmd.Flags().StringArrayVar(&request.Topics, "topic", nil, "only this `TOPIC`; can be repeated")
		_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteTopics)
	}
	return c.LongCommand(cmd, func(s *command.Session, args []string) error {
		request.Name = args[0]
		return run(s, *request)
	})
}

func completeLinks(c *command.Connection) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return c.Complete(cmd, func(ctx context.Context, brokers *admin.Client) (names []string) {
			links, _ := brokers.Links.List(ctx)
			for _, l := range links {
				names = append(names, l.Name)
			}
			return names
		})
	}
}

// controlLink carries out a request, and shows its progress.
func controlLink(s *command.Session, request wire.LinkCommand) (wire.Outcome, error) {
	bar := command.NewBar(s.Cmd.ErrOrStderr())
	bar.Say("waiting for the cluster")
	outcome, err := s.Admin.Links.ControlLink(s.Ctx, request, s.Flags.Timeout, func(o wire.Outcome) {
		switch {
		case o.Error != "":
			bar.Say("waiting: " + o.Error)
		case o.Verification != nil:
			bar.Say(comparedText(o.Verification))
		case o.Link != nil && len(o.Link.Obstacles) > 0:
			bar.Say("waiting: " + diagnose.ObstacleTexts(o.Link.Obstacles)[0])
		}
	})
	bar.End()
	for _, message := range outcome.Messages {
		s.Notice("%s", command.Cell(message))
	}
	return outcome, err
}

// changeLink carries out a request, and prints the link's state.
func changeLink(s *command.Session, request wire.LinkCommand) error {
	outcome, err := controlLink(s, request)
	if err != nil {
		return err
	}
	return s.Print(outcome.Link, func(w *strings.Builder) error { return writeLink(w, *outcome.Link) })
}

func linkPause(c *command.Connection) *cobra.Command {
	return linkAction(c, &wire.LinkCommand{Action: wire.PauseLink},
		&cobra.Command{Use: "pause NAME", Short: "Stop copying for a while", Example: "  gregor link pause old"}, changeLink)
}

func linkResume(c *command.Connection) *cobra.Command {
	var g guard
	request := &wire.LinkCommand{Action: wire.ResumeLink}
	cmd := linkAction(c, request, &cobra.Command{Use: "resume NAME", Short: "Resume copying paused or failed topics",
		Example: "  gregor link resume old\n  gregor link resume old --topic orders --discard"}, g.discarding(changeLink))
	g.flags(cmd, showLoss)
	cmd.Flags().BoolVar(&request.SkipGap, "skip-gap", false, "continue without what the source has deleted")
	cmd.Flags().BoolVar(&request.Discard, "discard", false, "delete the copy, and copy the topic again")
	cmd.MarkFlagsMutuallyExclusive("skip-gap", "discard")
	return cmd
}

func comparedText(v *wire.Verification) string {
	return fmt.Sprintf("compared %s of %s: %s %s, %s", diagnose.Number(v.Done), command.Plural(v.Partitions, "partition"),
		diagnose.Number(v.Batches), diagnose.Verb(v.Batches, "batch", "batches"), bytesize.Format(v.Bytes))
}

func linkVerify(c *command.Connection) *cobra.Command {
	return linkAction(c, &wire.LinkCommand{Action: wire.VerifyLink}, &cobra.Command{Use: "verify NAME", Short: "Compare both clusters, batch by batch",
		Long: `Compare both clusters, batch by batch. For compacted topics, compare the offsets that both hold, and each key's
last value. For topics that are not open, also compare configs, schemas, groups, ACLs and quotas. The exit status is 1
if records differ, or if another difference would skip, misread or delete records.

JSON fields: partitions, done, batches, bytes, behind, differences, other_differences (kind, topic, group, name, there,
here, effect, remedy).`,
		Example: "  gregor link verify old"}, func(s *command.Session, request wire.LinkCommand) error {
		outcome, err := controlLink(s, request)
		if err != nil {
			return err
		}
		v := outcome.Verification
		return failIf(len(v.Differences)+len(inventory.Obstacles(v.Others)) > 0, s.Print(v, func(w *strings.Builder) error {
			fmt.Fprintln(w, comparedText(v))
			if v.Behind > 0 {
				fmt.Fprintln(w, "not compared, because not copied yet or behind an open transaction:", command.Plural(v.Behind, "offset"))
			}
			if len(v.Differences)+len(v.Others) == 0 {
				w.WriteString("no differences\n")
			} else if len(v.Differences) == 0 {
				w.WriteString("the copied records are the same\n")
			}
			writeItems(w, "Differences", v.Differences)
			command.WriteDifferences(w, onSource, v.Others)
			return nil
		}))
	})
}

// failIf sets the exit status of a command whose output has said what is wrong.
func failIf(failed bool, err error) error {
	if failed && err == nil {
		return command.ExitError{Status: command.StatusFailed}
	}
	return err
}

func linkPromote(c *command.Connection) *cobra.Command {
	request := &wire.LinkCommand{Action: wire.PromoteLink}
	cmd := linkAction(c, request, &cobra.Command{Use: "promote NAME", Short: "Open the topics to producers, without loss",
		Long: `Open the topics to producers, once the source is quiet and the copy is complete. This cannot be undone. The
command waits for up to --timeout. It then names what is in the way, and its exit status is 1.

It prints what differs besides the records, with both values and the command that mends it. A difference that would
skip, misread or delete records is in the way.`,
		Example: "  gregor link promote old --dry-run\n  gregor link promote old --timeout 5m"}, promoteLink)
	cmd.Flags().BoolVar(&request.DryRun, "dry-run", false, "only name what is in the way")
	cmd.Flags().BoolVar(&request.IgnoreUsers, "ignore-users", false, "continue although users have no password here")
	cmd.Flags().BoolVar(&request.IgnoreDifferences, command.IgnoreDifferences, false, "continue although differences affect records")
	return cmd
}

func promoteLink(s *command.Session, request wire.LinkCommand) error {
	outcome, failure := controlLink(s, request)
	l := outcome.Link
	if l == nil {
		return failure
	}
	err := s.Print(l, func(w *strings.Builder) error {
		switch {
		case failure != nil || request.DryRun && len(l.Obstacles) > 0:
			writeItems(w, obstaclesTitle, diagnose.ObstacleTexts(l.Obstacles))
		case request.DryRun:
			w.WriteString("nothing is in the way of a promotion\n")
		case len(request.Topics) > 0:
			fmt.Fprintf(w, "promoted %s; start the clients with this cluster's address\n", diagnose.Names(request.Topics))
		default:
			fmt.Fprintf(w, "link %s is %s; start the clients with this cluster's address\n", l.Name, linkStateText(l.State))
		}
		command.WriteDifferences(w, onSource, l.Differences)
		writeItems(w, "Notes", l.Notes)
		return nil
	})
	if failure != nil {
		return failure
	}
	return failIf(request.DryRun && len(l.Obstacles) > 0, err)
}

func linkFailover(c *command.Connection) *cobra.Command {
	var g guard
	cmd := linkAction(c, &wire.LinkCommand{Action: wire.FailOverLink}, &cobra.Command{Use: "failover NAME", Short: "Open the topics at once, without the source",
		Long: `Open the topics at once, and abort their open transactions. What was not copied is lost. This cannot be undone.
The command prints what differed at the last contact, and never waits for it.
If the source still works, use "gregor link promote".`,
		Example: "  gregor link failover old"}, func(s *command.Session, request wire.LinkCommand) error {
		if g.dryRun || g.mayAsk(s.Cmd) { // a script's failover must not wait, and the result says the same
			if stop, err := g.stops(s, g.surveyor(s).Failover(s.Ctx, request.Name, request.Topics)); stop {
				return err
			}
		}
		outcome, err := controlLink(s, request)
		if err != nil {
			return err
		}
		return s.Print(outcome.Link, func(w *strings.Builder) error {
			err := writeLink(w, *outcome.Link)
			writeItems(w, "What may be lost", diagnose.FailoverLosses(*outcome.Link, request.Topics, time.Now()))
			command.WriteDifferences(w, onSource, outcome.Link.Differences)
			writeItems(w, "Notes", outcome.Link.Notes)
			return err
		})
	})
	return g.flags(cmd, showLoss)
}

// discarding guards a command that deletes copies if it has --discard.
func (g *guard) discarding(run func(*command.Session, wire.LinkCommand) error) func(*command.Session, wire.LinkCommand) error {
	return func(s *command.Session, request wire.LinkCommand) error {
		var report loss.Report
		if request.Discard {
			report = g.surveyor(s).Discard(s.Ctx, request.Name, request.Topics)
		}
		if stop, err := g.stops(s, report); stop {
			return err
		}
		if err := run(s, request); err != nil {
			return err
		}
		g.conclude(s, report)
		return nil
	}
}

func linkDelete(c *command.Connection) *cobra.Command {
	var g guard
	request := &wire.LinkCommand{Action: wire.DeleteLink}
	cmd := linkAction(c, request, &cobra.Command{Use: "delete NAME", Short: "Delete a link, and keep its open topics",
		Long: `"gregor apply --prune" keeps a link's topics, with their configs and schemas, while the link exists. If you use that
command, add them to its files first.`,
		Example: "  gregor link delete old"},
		g.discarding(func(s *command.Session, request wire.LinkCommand) error {
			if _, err := controlLink(s, request); err != nil {
				return doneIf(isMissing(err), err)
			}
			return s.Print(map[string]any{"name": request.Name, "deleted": true}, func(w *strings.Builder) error {
				_, err := fmt.Fprintln(w, "deleted link", request.Name)
				return err
			})
		}))
	g.flags(cmd, showLoss)
	cmd.Flags().BoolVar(&request.Discard, "discard", false, "also delete the copies that are not open")
	return ifExists("link", cmd)
}
