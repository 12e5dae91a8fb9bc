package manage

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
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
The erasure also removes the key's dead letters, and discards the topic's entries in the trash, even if the topic is
gone.

` + command.KeyHelp + ` Without a VERSION, the command erases the key in all versions.

The command waits for the result, and names the copies that it cannot reach. It fails if nothing makes progress for
--timeout, as when a node is down. An erasure that the cluster has recorded then continues by itself.
If it could not check or reach all of the key's records, it exits with status 4, and done is false.

JSON fields: recorded, done, key_hash (as in the audit log), other_key_hashes (of further versions), found_in
(partitions), dead_letters (topics), earlier_entries (of earlier topics in the trash that had the key),
tombstones_until_ms, waiting, unreached, not_checked.`,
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
		keys, unfit, err := flags.AllVersions(ctx, command.RegistryFlags{Connection: *c, URL: registry}, topic)
		if err != nil {
			return err
		}
		entries = append(entries, lossOfLetters(s, &g, findDeadLetters(s, topic, keys))...)
		if stop, err := approveErasure(s, &g, topic, keys[0], entries, missing == nil); stop {
			return err
		}
		e := erasure{Session: s, topic: topic, keys: keys, exists: missing == nil, left: unfit}
		e.earlier = g.surveyor(s).EarlierEntries(s.Ctx, topic)
		return e.run()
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

// lossOfLetters returns what the erasure takes from dead letter topics, and from their entries in the trash.
func lossOfLetters(s *command.Session, g *guard, letters *letterSearch) (report loss.Report) {
	for _, topic := range letters.topics() {
		report = append(report, loss.Irreversible("topic "+topic, "the dead letters of the key", "erased records are not kept")...)
		report = append(report, g.surveyor(s).Erasure(s.Ctx, topic)...)
	}
	return report
}
