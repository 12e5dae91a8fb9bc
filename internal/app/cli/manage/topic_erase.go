package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/loss"
)

func topicErase(c *command.Connection) *cobra.Command {
	var flags command.KeyFlags
	var g guard
	registry := ""
	cmd := c.LongCommand(&cobra.Command{
		Use:   "erase TOPIC --key KEY",
		Short: "Remove all records of one key from every replica",
		Long: `The records are removed from the disks of all nodes, and from tiered storage. No offset changes. A tombstone
tells consumers to delete their copies, and is itself erased after delete.retention.ms. This cannot be undone.
The erasure also discards the entries of the trash that have the topic's name, even if the topic is gone.

` + command.KeyHelp + `

The command waits for the result, and names the copies that it cannot reach. It fails if nothing makes progress for
--timeout, as when a node is down. An erasure that the cluster has recorded then continues by itself.

JSON fields: recorded, done, key_hash (as in the audit log), found_in (partitions), tombstones_until_ms, waiting,
unreached.`,
		Example: `  gregor topic erase accounts --key ann
  gregor topic erase accounts --key-base64 AAAAKg== --yes
  gregor topic erase orders --key '{"id":7}' --key-schema orders-key`,
		Args:              command.Exactly(1, "topic name"),
		ValidArgsFunction: c.CompleteOneTopic,
		PreRunE: func(*cobra.Command, []string) error {
			if !flags.Given() {
				return command.WrongUsage("name the key to erase with --key or --key-base64")
			}
			return flags.Check()
		},
	}, func(s *command.Session, args []string) error {
		ctx, cancel := context.WithTimeout(s.Ctx, c.Timeout)
		defer cancel()
		topic := args[0]
		_, missing := s.Admin.Topics(ctx, topic)
		if missing != nil && !isMissing(missing) {
			return missing
		}
		entries := g.surveyor(s).Erasure(s.Ctx, topic)
		if missing != nil && len(entries) == 0 {
			return missing
		}
		key, err := flags.Bytes(ctx, command.RegistryFlags{Connection: *c, URL: registry}, topic)
		if err != nil {
			return err
		}
		if stop, err := approveErasure(s, &g, topic, key, entries, missing == nil); stop {
			return err
		}
		bar := command.NewBar(s.Cmd.ErrOrStderr())
		state, err := s.Admin.Erase(s.Ctx, topic, key, func(state wire.Erased) { bar.Say("waiting for: " + waitingFor(state)) })
		if bar.End(); err != nil && s.Ctx.Err() == nil {
			return fmt.Errorf("erase from topic %s: %w", topic, err)
		}
		state.Unreached = slices.Concat(state.Unreached, tablesOfTopic(s, topic), queriesOfTopic(s, topic))
		return errors.Join(s.Print(state, func(w *strings.Builder) error {
			if missing != nil && state.Done {
				fmt.Fprintf(w, "discarded the trash's entries of topic %s\n", topic)
				writeUnreached(w, state)
			} else if missing == nil {
				writeErased(w, topic, state)
			}
			return nil
		}), cmp.Or(unfinishedErasure(state), uncheckedErasure(s, state)))
	})
	flags.Flags(cmd, "the `KEY` to erase")
	cmd.Flags().StringVar(&registry, "registry", "", command.RegistryHelp)
	g.flags(cmd, showLoss)
	return command.ArgumentFlag(withAllowUnchecked(cmd), "topic", c.CompleteTopics)
}

// approveErasure reports whether the command must end here. It says beforehand which entries of the trash go.
func approveErasure(s *command.Session, g *guard, topic string, key []byte, entries loss.Report, exists bool) (stop bool, err error) {
	report, summary := entries, fmt.Sprintf("Topic %s does not exist, so the erasure only discards its entries in the trash.", topic)
	if exists {
		report = append(loss.Irreversible("topic "+topic, fmt.Sprintf("all records with the key %.200q", key), "erased records are not kept"), entries...)
		summary = fmt.Sprintf("All records with the key %.200q will be erased from topic %s. Consumers get a tombstone, "+
			"which stops sinks that reject null values. This cannot be undone.", key, topic)
	}
	switch {
	case g.dryRun:
		return g.stops(s, report)
	case g.yes:
		g.show(s.Cmd, entries, loss.Will)
	default:
		err = g.insist(s.Cmd, entries, summary)
	}
	return err != nil, err
}

func waitingFor(state wire.Erased) string {
	return cmp.Or(strings.Join(state.Waiting, "; "), "the reports of the nodes")
}

// unfinishedErasure returns nil if the erasure is done.
func unfinishedErasure(state wire.Erased) error {
	switch {
	case state.Done:
		return nil
	case state.Recorded:
		return fmt.Errorf(`the erasure is not done, and continues by itself (see "gregor status"); waiting for: %s`, waitingFor(state))
	}
	return fmt.Errorf("the cluster has not confirmed the erasure, but may have written its tombstone, so run the command again; waiting for: %s", waitingFor(state))
}

// uncheckedErasure returns an error if the bucket may have copies that the erasure has not named.
func uncheckedErasure(s *command.Session, state wire.Erased) error {
	isUnchecked := func(phrase string) bool { return strings.HasPrefix(phrase, wire.UncheckedCopy) }
	if !slices.ContainsFunc(state.Unreached, isUnchecked) || allowsUnchecked(s) {
		return nil
	}
	err := errors.New("the bucket could not be searched for other copies; --" + allowUncheckedFlag + " accepts that")
	return command.ExitError{Status: command.StatusUnchecked, Err: err}
}

func writeErased(w *strings.Builder, topic string, state wire.Erased) {
	where := fmt.Sprintf("topic %s, partition %s", topic, command.Cell(state.Found))
	switch {
	case !state.Recorded:
		return
	case len(state.Found) == 0:
		fmt.Fprintf(w, "the key was not found in topic %s\n", topic)
		fmt.Fprintln(w, "keys are compared byte by byte: a binary key needs --key-base64 or --key-schema")
	case state.Done:
		fmt.Fprintf(w, "erased the key from %s\n", where)
	default:
		fmt.Fprintf(w, "the key's records in %s, are hidden, but not yet erased everywhere\n", where)
	}
	if state.TombstonesUntil != 0 {
		fmt.Fprintf(w, "a tombstone holds the key until %s\n", time.UnixMilli(state.TombstonesUntil).UTC().Format(time.RFC3339))
	}
	fmt.Fprintf(w, "the key's hash for the audit log is %s\n", command.Cell(state.KeyHash))
	writeUnreached(w, state)
}

func writeUnreached(w *strings.Builder, state wire.Erased) {
	for _, phrase := range state.Unreached {
		fmt.Fprintf(w, "not reached: %s\n", command.Cell(phrase))
	}
	fmt.Fprintln(w, "not checked: sinks, dead letters, other topics, consumers and disk snapshots")
}
