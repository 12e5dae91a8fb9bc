package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/service/browse"
)

const exportHelp = `With -o parquet or -o csv, each record becomes a row, with a typed column for each field of its value, and with
_kafka_partition, _offset, _timestamp and _key. Values can be JSON, or have a schema in the registry. Nothing is rounded:
a value that fits no column goes to _rest as JSON. These formats default to --decode schema.

The records wait in TMPDIR until the end, so that every field gets its column. A group commits once the file is complete.
Parquet needs an end. Without one, CSV takes its columns from the first records.`

func (o *consumeOptions) exports() bool { return o.Output == "parquet" || o.Output == "csv" }

func (o *consumeOptions) hasEnd() bool { return o.to != nil || o.count > 0 || o.key.Given() }

// writesAtEnd reports whether the output, and thus a group's commit, waits until all records are read.
func (o *consumeOptions) writesAtEnd() bool { return o.exports() && o.hasEnd() }

// checkExport validates the flags for Parquet and CSV, and sets their defaults. It follows positions.
func (o *consumeOptions) checkExport(cmd *cobra.Command) (err error) {
	flags := cmd.Flags()
	isParquet := o.Output == "parquet"
	switch {
	case o.noFormulaGuard && o.Output != "csv":
		return errors.New("--no-formula-guard needs -o csv")
	case len(o.columnTypes) > 0 && !o.exports():
		return errors.New("--column-types needs -o parquet or -o csv")
	case o.inferTypes && !o.writesAtEnd():
		return errors.New("--infer-types needs -o parquet or -o csv, and an end: -e, --until or --count")
	case !o.exports():
		return nil
	case isParquet && !o.hasEnd():
		return errors.New("a Parquet file needs an end: add -e, --until or --count")
	case isParquet && command.IsTerminal(cmd.OutOrStdout()):
		return errors.New("a terminal cannot show Parquet: add > FILE.parquet")
	case isParquet && flags.Changed("null-value"):
		return errors.New("use either --null-value or -o parquet")
	case strings.ContainsAny(o.null, ",\"\r\n"):
		return fmt.Errorf("invalid --null-value %q for CSV: use no commas, quotes or line breaks", o.null)
	}
	if !flags.Changed("decode") {
		o.decode = string(browse.Schema)
	}
	if o.types, err = rows.ParseTypes(strings.Join(o.columnTypes, ",")); err != nil {
		return fmt.Errorf("--column-types: %w", err)
	}
	return nil
}

// emit prints a record, or adds it to the export.
func (c *consumption) emit(ctx context.Context, r *kgo.Record) (err error) {
	if c.export != nil {
		c.unwritten.Store(true)
		return c.export.add(ctx, r)
	}
	if c.line, err = c.o.print(ctx, c.line[:0], r); err != nil {
		return err
	}
	_, err = c.out.Write(c.line)
	return command.AsOutputError(err)
}

// flush writes what need not wait for the end.
func (c *consumption) flush(ctx context.Context) error {
	if c.o.writesAtEnd() {
		return c.checkKept()
	}
	if c.unwritten.Load() {
		if err := c.export.convert(context.WithoutCancel(ctx), func() {}); err != nil {
			return err
		}
		c.unwritten.Store(false)
	}
	return command.AsOutputError(c.out.Flush())
}

// noteLoss is called when the group takes partitions from this member.
func (c *consumption) noteLoss(partitions map[string][]int32) {
	if len(partitions) > 0 && c.unwritten.Load() {
		c.dispossessed.Store(true)
	}
}

// checkKept fails if records of the export could be read again, by this member or another.
func (c *consumption) checkKept() error {
	if c.dispossessed.Load() {
		return fmt.Errorf("the group %q has rebalanced, so nothing was written or committed; export as its only member", c.o.group)
	}
	return nil
}

// finishExport writes an export that has reached its end, and then lets the group commit.
func (c *consumption) finishExport(ctx context.Context, cmd *cobra.Command) error {
	if !c.o.writesAtEnd() {
		return nil
	}
	if err := c.checkKept(); err != nil {
		return err
	}
	if command.IsTerminal(cmd.OutOrStdout()) {
		c.progress.end()
	}
	if err := c.export.convert(ctx, func() { c.progress.converted.Add(1) }); err != nil {
		return err
	}
	if c.o.group != "" {
		if err := syncIfFile(cmd.OutOrStdout()); err != nil {
			return command.AsOutputError(err)
		}
	}
	c.unwritten.Store(false)
	return nil
}

func syncIfFile(out io.Writer) error {
	file, ok := out.(*os.File)
	if !ok {
		return nil
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	return file.Sync()
}

// runExport is like run, for Parquet and CSV.
func (c *consumption) runExport(ctx context.Context, cmd *cobra.Command) (err error) {
	if c.export, err = newExport(c.o, c.out, len(c.topics) > 1 || c.o.regex); err != nil {
		return err
	}
	defer c.export.spool.close()
	err = c.run(ctx, cmd)
	for _, text := range c.export.notices() {
		c.notice(text)
	}
	if err != nil && ctx.Err() == nil && c.unwritten.Load() {
		c.notice("the output is incomplete")
	}
	return err
}
