package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/service/admin"
)

func txnCommand() *cobra.Command {
	c := &connection{}
	txn := commandFamily(&cobra.Command{
		Use:   "txn",
		Short: "List, describe and abort transactions",
		Example: `  gregor txn list
  gregor txn describe billing-1
  gregor txn hanging --abort`,
	}, txnList(c), txnDescribe(c), txnAbort(c), txnHanging(c))
	c.flags(txn, txn.PersistentFlags())
	return txn
}

func txnList(c *connection) *cobra.Command {
	return c.command(&cobra.Command{
		Use:     "list [TEXT]",
		Aliases: []string{"ls"},
		Short:   "List transactional ids, or those that contain TEXT",
		Long: `STATE is the state of the latest transaction. Ongoing means that the transaction is still open.

JSON fields of each item: id, state, coordinator, producer.`,
		Example: `  gregor txn list
  gregor txn list billing -o json`,
		Args: atMost(1),
	}, func(s *session, args []string) error {
		transactions, err := s.admin.Transactions(s.ctx)
		if err = s.incomplete(err); err != nil {
			return err
		}
		list := []admin.Transaction{}
		for _, t := range transactions {
			if len(args) == 0 || strings.Contains(t.ID, args[0]) {
				list = append(list, t)
			}
		}
		return s.printList("transactions", len(list), list, func() *table {
			rows := newTable("ID", "STATE", "PRODUCER", "COORDINATOR")
			for _, t := range list {
				rows.add(t.ID, t.State, t.Producer, t.Coordinator)
			}
			return rows
		})
	})
}

func txnDescribe(c *connection) *cobra.Command {
	return c.command(&cobra.Command{
		Use:   "describe ID…",
		Short: "Show the latest transaction for each transactional id",
		Long:  `JSON fields of each item: id, state, coordinator, producer, epoch, timeout_ms, started, partitions (topic, partition).`,
		Example: `  gregor txn describe billing-1
  gregor txn describe billing-1 -o json | jq '.[0].partitions'`,
		Args:              atLeast(1, "transactional id"),
		ValidArgsFunction: c.completeTransactions,
	}, func(s *session, args []string) error {
		list := []admin.Transaction{}
		for _, id := range args {
			t, err := s.admin.Transaction(s.ctx, id)
			if err != nil {
				return err
			}
			list = append(list, t)
		}
		return s.print(list, func(w *strings.Builder) error {
			for i, t := range list {
				if i > 0 {
					w.WriteString("\n")
				}
				if err := writeTransaction(w, t); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

func writeTransaction(w *strings.Builder, t admin.Transaction) error {
	started := "-"
	if t.Started != nil {
		started = t.Started.Format(time.RFC3339)
	}
	fmt.Fprintf(w, "id           %s\nstate        %s\nstarted      %s\ntimeout      %s\nproducer     %d, epoch %d\ncoordinator  %d\n",
		cell(t.ID), t.State, started, time.Duration(t.TimeoutMs)*time.Millisecond, t.Producer, t.Epoch, t.Coordinator)
	if len(t.Partitions) == 0 {
		return nil
	}
	rows := newTable("TOPIC", "PARTITION")
	for _, p := range t.Partitions {
		rows.add(p.Topic, p.Partition)
	}
	w.WriteString("\n")
	return rows.write(w)
}

func txnAbort(c *connection) *cobra.Command {
	return c.command(&cobra.Command{
		Use:   "abort ID…",
		Short: "Abort the open transaction for each transactional id",
		Long: `Producers that use these ids are fenced and cannot write until they are restarted. Without this command,
a transaction whose producer has failed is aborted after its timeout.

JSON fields of each item: id, aborted, error.`,
		Example:           `  gregor txn abort billing-1`,
		Args:              atLeast(1, "transactional id"),
		ValidArgsFunction: c.completeTransactions,
	}, func(s *session, args []string) error {
		type outcome struct {
			ID      string `json:"id"`
			Aborted bool   `json:"aborted"`
			Error   string `json:"error,omitempty"`
		}
		outcomes, failures := []outcome{}, []error(nil)
		for _, id := range args {
			o := outcome{ID: id, Aborted: true}
			if err := c.explain(s.admin.AbortTransaction(s.ctx, id)); err != nil {
				o = outcome{ID: id, Error: err.Error()}
				failures = append(failures, err)
			}
			outcomes = append(outcomes, o)
		}
		err := s.print(outcomes, func(w *strings.Builder) error {
			for _, o := range outcomes {
				if o.Aborted {
					fmt.Fprintf(w, "%s no longer has an open transaction\n", cell(o.ID))
				}
			}
			return nil
		})
		return errors.Join(append(failures, err)...)
	})
}

func txnHanging(c *connection) *cobra.Command {
	quiet, abort := 15*time.Minute, false
	cmd := c.command(&cobra.Command{
		Use:   "hanging [TOPIC…]",
		Short: "Find transactions that no coordinator will ever complete",
		Long: `Consumers with isolation.level=read_committed cannot read past a hanging transaction. OFFSET is the
offset of the transaction's first record.

JSON fields of each item: topic, partition, producer, epoch, coordinator_epoch, offset, last_write.`,
		Example: `  gregor txn hanging
  gregor txn hanging orders --abort`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.completeTopics,
	}, func(s *session, args []string) error {
		list, err := s.admin.HangingTransactions(s.ctx, quiet, args...)
		if err != nil {
			return err
		}
		var failures []error
		if abort {
			for _, t := range list {
				if err := s.admin.AbortHanging(s.ctx, t); err != nil {
					failures = append(failures, err)
				}
			}
		}
		if err := s.printList("hanging transactions", len(list), list, func() *table {
			rows := newTable("TOPIC", "PARTITION", "OFFSET", "PRODUCER", "LAST WRITE")
			for _, t := range list {
				rows.add(t.Topic, t.Partition, t.Offset, t.Producer, t.LastWrite.Format(time.RFC3339))
			}
			return rows
		}); err != nil || !abort || len(list) == 0 {
			return errors.Join(append(failures, err)...)
		}
		s.notice("aborted %s", plural(len(list)-len(failures), "transaction"))
		return errors.Join(failures...)
	})
	cmd.Flags().DurationVar(&quiet, "quiet", quiet, "ignore transactions whose last write was less than `TIME` ago")
	cmd.Flags().BoolVar(&abort, "abort", false, "abort the hanging transactions")
	return cmd
}
