package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/keyed"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// checkKey validates the flags for reading one key. It follows check.
func (o *consumeOptions) checkKey(cmd *cobra.Command, topics []string) error {
	if o.last && !o.key.Given() {
		return errors.New("--last needs --key; for the last record of each partition, use --offset -1")
	}
	if err := o.key.Check(); err != nil || !o.key.Given() {
		return err
	}
	flags := cmd.Flags()
	for _, name := range []string{"group", "partitions", "partition", "regex"} {
		if flags.Changed(name) {
			return fmt.Errorf("use either --key or --%s", name)
		}
	}
	switch o.to = cmp.Or(o.to, &admin.Position{Kind: admin.Latest}); {
	case len(topics) > 1:
		return errors.New("--key reads one topic at a time")
	case flags.Changed("isolation") && o.isolation != "committed":
		return errors.New("--key reads only committed records")
	case o.from.Kind != admin.Earliest && o.from.Kind != admin.AtOffset || o.to.Kind != admin.Latest:
		return errors.New("with --key, --offset must be beginning or an offset, and --until must be end; use --where for other ranges")
	case o.last && o.from.Kind != admin.Earliest:
		return errors.New("use either --last or --offset")
	}
	return nil
}

// readKey prints the records of one key.
func (c *consumption) readKey(ctx context.Context, cmd *cobra.Command) (err error) {
	o := c.o
	q := keyed.Query{Topic: c.topics[0], From: o.from.N, Last: o.last}
	if q.Key, err = o.key.Bytes(ctx, command.RegistryFlags{Connection: o.Connection, URL: o.registry}, q.Topic); err != nil {
		return err
	}
	client, err := o.Dial(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	for keys, finished := keyed.New(client), false; !finished && q.From >= 0; {
		limited, cancel := transfer.WithTimeout(ctx, client, o.Timeout)
		page, err := keys.Read(limited, q)
		if cancel(); errors.Is(err, keyed.ErrNoIndex) || errors.Is(err, keyed.ErrUnsupported) {
			return fmt.Errorf(`%w; without an index, scan the topic with -e --where 'key == "KEY"'`, err)
		} else if err != nil {
			return err
		}
		if !q.Last && page.MayLack(q.From-1) {
			fmt.Fprintf(cmd.ErrOrStderr(), "gregor: warning: the key may have had more records before offset %d of partition %d, "+
				"which retention, a trim, compaction or a loss has removed\n", page.WholeFrom, page.Partition)
		}
		finished, err = c.write(ctx, browse.Batch{Records: page.Records})
		if err = cmp.Or(err, command.AsOutputError(c.out.Flush())); err != nil {
			return err
		}
		if q.From = page.Next; q.From < 0 && page.Version == keyed.None && command.IsTerminal(cmd.ErrOrStderr()) {
			fmt.Fprintln(cmd.ErrOrStderr(), "gregor: the key has no records")
		}
	}
	if err := c.checkFilter(); err != nil {
		return err
	}
	c.reportFailures()
	return c.finishExport(ctx, cmd)
}
