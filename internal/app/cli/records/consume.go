package records

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// consumeOptions holds the options of the consume command.
type consumeOptions struct {
	command.Connection
	format, null, offset, until, group, isolation string
	decode, registry, where                       string
	json, exitAtEnd, fromBeginning, regex         bool
	count                                         int64
	partitions, schemaContext                     string
	key                                           command.KeyFlags
	last, lenient                                 bool
	columnTypes                                   []string
	noFormulaGuard, inferTypes                    bool
	onGap                                         follow.Policy

	print   recordPrinter
	types   map[string]rows.Type
	decoder browse.Decoder
	filter  *browse.Filter // nil for none
	from    admin.Position
	to      *admin.Position // where to stop reading each partition; nil to wait for more records
	numbers []int32         // the partitions to read; nil for all
}

// Consume returns the command "gregor consume".
func Consume() *cobra.Command {
	o := &consumeOptions{}
	c := &cobra.Command{
		Use:   "consume TOPIC…",
		Short: "Read records from topics and print them",
		Long: `Each value is printed on its own line. The command waits for more records until you press Ctrl-C, unless
you give --exit-at-end, --until or --count.

A format (-f) can contain:

` + formatHelp + `

Nothing is added between records, so a format usually ends in \n.

Reading starts at --offset and stops before --until. Each is one of:

  beginning  the first record
  end        after the last record
  N          offset N, in every partition
  -N         N records before the end of every partition
  @TIME      the first record at or after this time

` + browse.TimeHelp + `

With --until or --exit-at-end, and without --group, times select each record by its own timestamp. Timestamps can be
in any order, so --until @TIME reads to the end of the topic.

With --decode, keys and values are shown in a different format:

  json    with -o json, as JSON instead of a string
  base64  as bytes in base64
  schema  as JSON, decoded with the schema registry, with Avro's and
          Protobuf's times in ISO 8601; Debezium's stay numbers

With --where, only the records that match a filter are printed. ` + browse.FilterHelp + ` With --decode schema, the
filter sees the decoded records, and compares times and decimals by their meaning: value.after.at > "2030-01-01".
If the filter fails for every record, the command exits with 1 and commits nothing. Test optional fields with has().

With --key, the command prints the committed records of one key, oldest first, and exits. The topic needs
key.index.enable=true. The offset of the last record is the key's version, for "produce --expect".

` + command.KeyHelp + `

With --group, the command reads as a member of a consumer group. It resumes where the group left off and commits the
offsets of the records it prints or filters out.

If records are deleted before they are read, the command says so on standard error and continues, unless it has
--on-gap stop. If a topic is deleted or created again, the command fails, unless it has --on-gap continue.

` + exportHelp + `

JSON fields, one object per line: topic, partition, offset, timestamp (ms since 1970), key, value, headers (key, value).
Keys and values that are not valid UTF-8 appear in key_base64 and value_base64.`,
		Example: `  gregor consume words
  gregor consume words -e > words.txt
  gregor consume orders --offset -10 -e -f '%p/%o %d %k=%v\n'
  gregor consume orders --offset @-2h --until @-1h -o json | jq .value
  gregor consume orders --decode schema
  gregor consume orders -e -o parquet > orders.parquet
  gregor consume orders -e -o csv --column-types 'price:decimal(10,2)'
  gregor consume orders -e --where 'value.amount > 500'
  gregor consume accounts --key ann -f '%o %v\n'
  gregor consume --regex 'orders-.*' -f '%t %v\n'
  gregor consume orders -g billing -n 100`,
		Args: command.AtLeast(1, "topic name"),
		RunE: func(cmd *cobra.Command, topics []string) error {
			if err := o.check(cmd); err != nil {
				return command.UsageError{Err: err}
			}
			if err := o.checkKey(cmd, topics); err != nil {
				return command.UsageError{Err: err}
			}
			return command.Interruptible(cmd, func(ctx context.Context) error { return o.run(ctx, cmd, topics) })
		},
		ValidArgsFunction: o.CompleteTopics,
	}
	o.Connection.Flags(c, c.Flags())
	f := c.Flags()
	f.StringVarP(&o.format, "format", "f", `%v\n`, "output `FORMAT` (default %v\\n)")
	f.Lookup("format").DefValue = ""
	f.StringVarP(&o.Output, "output", "o", "text", "output `FORMAT`: text, json, parquet or csv")
	f.StringArrayVar(&o.columnTypes, "column-types", nil, "for parquet and csv, the `TYPES` of fields, such as id:long,at:timestamptz")
	f.BoolVar(&o.inferTypes, "infer-types", false, "for parquet and csv, use integers, floats and timestamps, in the fields' own order")
	f.BoolVar(&o.noFormulaGuard, "no-formula-guard", false, "for csv, put no ' before text that starts with =, +, - or @")
	f.BoolVar(&o.json, "json", false, "same as -o json")
	f.StringVar(&o.decode, "decode", "text", "show keys and values as `FORMAT`: text, json, base64 or schema")
	f.StringVar(&o.where, "where", "", "print only records that match this `FILTER`: words or a CEL expression")
	f.BoolVar(&o.lenient, "lenient", false, "skip the records that --where fails for, and commit, even if none matches")
	o.key.Flags(c, "print the records of this `KEY`, and exit")
	f.BoolVar(&o.last, "last", false, "with --key, print only its last record")
	f.StringVar(&o.registry, "registry", "", command.RegistryHelp)
	f.StringVar(&o.schemaContext, "schema-context", "", "the registry's `CONTEXT` that the records' schema ids belong to")
	f.StringVar(&o.null, "null-value", "", "print this `TEXT` for a null key or value")
	f.StringVar(&o.offset, "offset", "beginning", "`WHERE` to start: beginning, end, N, -N or @TIME")
	f.StringVar(&o.until, "until", "", "`WHERE` to stop: end, N, -N or @TIME")
	f.Int64VarP(&o.count, "count", "n", 0, "stop after this `NUMBER` of records")
	f.BoolVarP(&o.exitAtEnd, "exit-at-end", "e", false, "stop at the current end of the topics; same as --until end")
	f.StringVarP(&o.group, "group", "g", "", "read as a member of this consumer `GROUP`")
	f.StringVarP(&o.partitions, "partitions", "p", "", "read only these `PARTITIONS`, such as 0,2")
	f.BoolVarP(&o.regex, "regex", "r", false,
		"read all topics whose full names match a regular expression, except internal ones")
	f.StringVar(&o.isolation, "isolation", "committed", "isolation `LEVEL` for transactions: committed, or uncommitted to include open and aborted ones")
	command.GapFlag(c, &o.onGap)
	f.BoolVar(&o.fromBeginning, "from-beginning", false, "same as --offset beginning")
	f.StringVar(&o.partitions, "partition", "", "same as --partitions")
	for _, name := range []string{"from-beginning", "partition"} {
		_ = f.MarkHidden(name)
	}
	_ = c.RegisterFlagCompletionFunc("group", o.CompleteGroups)
	command.CompleteValues(c, "output", "text", "json", "parquet", "csv")
	command.CompleteValues(c, "decode", browse.Formats...)
	command.CompleteValues(c, "offset", "beginning", "end", "@-1h", "@-1d")
	command.CompleteValues(c, "until", "end", "@-1h", "@-1d")
	command.CompleteValues(c, "isolation", "uncommitted", "committed")
	return command.ArgumentFlag(c, "topic", o.CompleteTopics)
}

func (o *consumeOptions) run(ctx context.Context, cmd *cobra.Command, topics []string) error {
	signals := ctx
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopWatching := watchReader(cmd.OutOrStdout(), cancel)
	defer stopWatching()
	c := newConsumption(o, cmd, topics)
	if command.IsTerminal(cmd.OutOrStdout()) && !o.writesAtEnd() {
		c.progress.shown = false // the progress line would be mixed with the records
	}
	run := c.run
	if o.exports() {
		run = c.runExport
	}
	err := run(ctx, cmd)
	if ctx.Err() != nil && (err == nil || errors.Is(err, context.Canceled) || errors.Is(err, command.ErrInterrupted)) {
		if signals.Err() != nil && (o.to != nil || o.count > 0) {
			return command.ErrInterrupted // Ctrl-C arrived before the requested end was reached
		}
		return nil // Ctrl-C stopped an open-ended command, or the pipe's reader exited
	}
	return o.Explain(err)
}

// check validates the flags and sets the fields derived from them.
func (o *consumeOptions) check(cmd *cobra.Command) (err error) {
	flags := cmd.Flags()
	if o.json && o.exports() {
		return fmt.Errorf("use either --json or -o %s", o.Output)
	}
	if o.json {
		o.Output = "json"
	}
	switch {
	case o.Output != "text" && o.Output != "json" && !o.exports():
		return fmt.Errorf("invalid output format %q: use text, json, parquet or csv", o.Output)
	case o.Output != "text" && flags.Changed("format"):
		return fmt.Errorf("use either --format or -o %s", o.Output)
	case flags.Changed("count") && o.count <= 0:
		return fmt.Errorf("--count must be at least 1 (got %d)", o.count)
	case o.group != "" && o.partitions != "":
		return errors.New("use either --group or --partitions: a group assigns partitions itself")
	case o.isolation != "uncommitted" && o.isolation != "committed":
		return fmt.Errorf("invalid --isolation %q: use uncommitted or committed", o.isolation)
	}
	if o.partitions != "" {
		if o.numbers, err = browse.ParsePartitions(o.partitions); err != nil {
			return err
		}
	}
	if err := o.positions(); err != nil {
		return err
	}
	if err := o.checkExport(cmd); err != nil {
		return err
	}
	if o.decoder.Format, err = browse.ParseFormat(o.decode); err != nil {
		return fmt.Errorf("--decode: %w", err)
	}
	if o.decoder.Format == browse.Schema {
		r := command.RegistryFlags{Connection: o.Connection, URL: o.registry}
		client, err := r.Client()
		if err != nil {
			return err
		}
		o.decoder.Schemas = func(ctx context.Context, of schema.Identity) (*schema.Schema, error) {
			s, err := command.FindSchema(ctx, client, of.In(o.schemaContext))
			if errors.Is(err, schema.ErrAmbiguous) {
				err = fmt.Errorf("%w; choose one with --schema-context, where . is the default context", err)
			}
			return s, err
		}
	}
	if o.filter, err = browse.ParseFilter(o.where, o.decoder.Schemas); err != nil {
		return fmt.Errorf("--where: %w", err)
	}
	o.print = o.decoder.AppendJSON
	if o.Output == "text" {
		o.print, err = newFormatPrinter(o.format, o.null, &o.decoder)
	}
	return err
}

// positions parses the flags that say where to start and stop reading.
func (o *consumeOptions) positions() (err error) {
	now := time.Now()
	if o.fromBeginning {
		o.offset = "beginning"
	}
	if o.from, err = browse.ParsePosition(o.offset, now); err != nil {
		return fmt.Errorf("--offset: %w", err)
	}
	if o.group != "" && o.from.Kind != admin.Earliest && o.from.Kind != admin.Latest {
		return errors.New("with --group, --offset must be beginning or end, and only applies to a new group; to change the offsets of a group, use \"gregor group reset\"")
	}
	if o.until == "" && o.exitAtEnd {
		o.until = "end"
	}
	if o.until == "" {
		return nil
	}
	to, err := browse.ParsePosition(o.until, now)
	if err != nil {
		return fmt.Errorf("--until: %w", err)
	}
	if to.Kind == admin.AtTime && to.N > now.UnixMilli() {
		return fmt.Errorf("--until %s is in the future", o.until)
	}
	o.to = &to
	return browse.CheckOrder(o.from, o.to)
}

// matchTopics returns the names of the topics to read, without duplicates. With --regex, these are all topics that match
// one of the patterns, except internal ones.
func (o *consumeOptions) matchTopics(s *command.Session, patterns []string) ([]string, error) {
	if !o.regex {
		return slices.Compact(slices.Sorted(slices.Values(patterns))), nil
	}
	topics, err := s.Admin.Topics(s.Ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, pattern := range patterns {
		expression, err := regexp.Compile("^(?:" + pattern + ")$")
		if err != nil {
			return nil, command.WrongUsage("invalid regular expression %q: %w", pattern, err)
		}
		for _, t := range topics {
			if expression.MatchString(t.Name) && !t.Internal {
				names = append(names, t.Name)
			}
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("no topic matches %q", patterns)
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), nil
}
