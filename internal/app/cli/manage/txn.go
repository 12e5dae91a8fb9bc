package manage

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Txn returns the command "gregor txn".
func Txn() *cobra.Command {
	c := &command.Connection{}
	txn := command.Family(&cobra.Command{
		Use:   "txn",
		Short: "List, describe and abort transactions",
		Example: `  gregor txn list
  gregor txn describe billing-1
  gregor txn hanging --abort`,
	}, withAllowUnchecked(txnList(c)), txnDescribe(c), txnAbort(c), withAllowUnchecked(txnHanging(c)))
	c.Flags(txn, txn.PersistentFlags())
	return txn
}

func txnList(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:     "list [TEXT]",
		Aliases: []string{"ls"},
		Short:   "List transactional ids, or those that contain TEXT",
		Long: `STATE is the state of the latest transaction. Ongoing means that the transaction is still open.

JSON fields of each item: id, state, coordinator, producer.`,
		Example: `  gregor txn list
  gregor txn list billing -o json`,
		Args: command.AtMost(1),
	}, func(s *command.Session, args []string) error {
		transactions, err := s.Admin.Transactions.List(s.Ctx)
		missing, err := coordinated(s, diagnose.PartTransactions, err)
		if err != nil {
			return err
		}
		list := []admin.Transaction{}
		for _, t := range transactions {
			if len(args) == 0 || strings.Contains(t.ID, args[0]) {
				list = append(list, t)
			}
		}
		if err := noteUnchecked(s, len(list), missing); err != nil {
			return err
		}
		return s.PrintList(visible(s, "transactions", len(list)), len(list), list, func() *command.Table {
			rows := command.NewTable("ID", "STATE", "PRODUCER", "COORDINATOR")
			for _, t := range list {
				rows.Add(t.ID, t.State, t.Producer, t.Coordinator)
			}
			return rows
		})
	})
}

func txnDescribe(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:   "describe ID…",
		Short: "Show the latest transaction for each transactional id",
		Long:  `JSON fields of each item: id, state, coordinator, producer, epoch, timeout_ms, started, partitions (topic, partition).`,
		Example: `  gregor txn describe billing-1
  gregor txn describe billing-1 -o json | jq '.[0].partitions'`,
		Args:              command.AtLeast(1, "transactional id"),
		ValidArgsFunction: c.CompleteTransactions,
	}, func(s *command.Session, args []string) error {
		list := []admin.Transaction{}
		for _, id := range args {
			t, err := s.Admin.Transactions.Describe(s.Ctx, id)
			if err != nil {
				return err
			}
			list = append(list, t)
		}
		return s.Print(list, func(w *strings.Builder) error {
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
		command.Cell(t.ID), t.State, started, time.Duration(t.TimeoutMs)*time.Millisecond, t.Producer, *t.Epoch, t.Coordinator)
	if len(t.Partitions) == 0 {
		return nil
	}
	rows := command.NewTable("TOPIC", "PARTITION")
	for _, p := range t.Partitions {
		rows.Add(p.Topic, p.Partition)
	}
	w.WriteString("\n")
	return rows.Write(w)
}

func txnAbort(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:   "abort ID…",
		Short: "Abort the open transaction for each transactional id",
		Long: `Producers that use these ids are fenced and cannot write until they are restarted. Without this command,
a transaction whose producer has failed is aborted after its timeout.

JSON fields of each item: id, aborted, error.`,
		Example:           `  gregor txn abort billing-1`,
		Args:              command.AtLeast(1, "transactional id"),
		ValidArgsFunction: c.CompleteTransactions,
	}, func(s *command.Session, args []string) error {
		type outcome struct {
			ID      string `json:"id"`
			Aborted bool   `json:"aborted"`
			Error   string `json:"error,omitempty"`
		}
		outcomes, failures := []outcome{}, []error(nil)
		for _, id := range args {
			o := outcome{ID: id, Aborted: true}
			if err := c.Explain(s.Admin.Transactions.AbortTransaction(s.Ctx, id)); err != nil {
				o = outcome{ID: id, Error: err.Error()}
				failures = append(failures, err)
			}
			outcomes = append(outcomes, o)
		}
		err := s.Print(outcomes, func(w *strings.Builder) error {
			for _, o := range outcomes {
				if o.Aborted {
					fmt.Fprintf(w, "%s no longer has an open transaction\n", command.Cell(o.ID))
				}
			}
			return nil
		})
		return errors.Join(append(failures, err)...)
	})
}

func txnHanging(c *command.Connection) *cobra.Command {
	quiet, abort := 15*time.Minute, false
	cmd := c.Command(&cobra.Command{
		Use:   "hanging [TOPIC…]",
		Short: "Find transactions that no coordinator will ever complete",
		Long: `Consumers with isolation.level=read_committed cannot read past a hanging transaction. OFFSET is the
offset of the transaction's first record.

JSON fields of each item: topic, partition, producer, epoch, coordinator_epoch, offset, last_write.`,
		Example: `  gregor txn hanging
  gregor txn hanging orders --abort`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteTopics,
	}, func(s *command.Session, args []string) error {
		list, err := s.Admin.Transactions.HangingTransactions(s.Ctx, quiet, args...)
		if errors.Is(err, admin.ErrMayBeOpen) {
			if !allowsUnchecked(s) {
				return command.ExitError{Status: command.StatusUnchecked, Err: fmt.Errorf("%w; --%s accepts that", err, allowUncheckedFlag)}
			}
			s.Notice("%v", err)
		} else if err != nil {
			return err
		}
		var failures []error
		if abort {
			for _, t := range list {
				if err := s.Admin.Transactions.AbortHanging(s.Ctx, t); err != nil {
					failures = append(failures, err)
				}
			}
		}
		if err := s.PrintList(visible(s, "hanging transactions", len(list)), len(list), list, func() *command.Table {
			rows := command.NewTable("TOPIC", "PARTITION", "OFFSET", "PRODUCER", "LAST WRITE")
			for _, t := range list {
				rows.Add(t.Topic, t.Partition, t.Offset, t.Producer, t.LastWrite.Format(time.RFC3339))
			}
			return rows
		}); err != nil || !abort || len(list) == 0 {
			return errors.Join(append(failures, err)...)
		}
		s.Notice("aborted %s", command.Plural(len(list)-len(failures), "transaction"))
		return errors.Join(failures...)
	})
	cmd.Flags().Var((*command.Duration)(&quiet), "quiet", "ignore transactions whose last write was less than `TIME` ago")
	cmd.Flags().BoolVar(&abort, "abort", false, "abort the hanging transactions")
	return cmd
}
