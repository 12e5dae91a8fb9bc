// Package records has the commands that write and read records: produce, consume and bench.
package records

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// produceOptions holds the options of the produce command.
type produceOptions struct {
	command.Connection
	key, keyDelimiter, format, null  string
	headers, files                   []string
	json, tombstones, create, whole  bool
	codec, acks                      string
	partition                        int32
	keyGiven, nullGiven, formatGiven bool
	keySchema, valueSchema, registry string
	delay, expires                   deadline
	expect                           string
	conditional                      bool // --expect is given
	expected                         int64
	lenient                          bool
	csv                              csvOptions
}

// Produce returns the command "gregor produce".
func Produce() *cobra.Command {
	o := &produceOptions{}
	c := &cobra.Command{
		Use:   "produce TOPIC [VALUE…]",
		Short: "Write records to a topic, from arguments, standard input or files",
		Long: `Each VALUE is a record. Without values, each line of standard input is a record, unless a flag says otherwise:

  --key-delimiter D  the text before the first D is the key
  -f FORMAT          the input has this format
  --json             records are JSON objects, as "consume -o json" writes them
  --csv              the input is a table with a header
  --whole            the whole input, or each file, is one record

A format can contain:

` + formatHelp + `

Each field ends at the text that follows it in the format, such as \t, or at the end of the line if nothing follows. If
a key or value is preceded by its length (%K or %V), exactly that many bytes are read. %t and %o are ignored.

A line that does not fit the delimiter or the format is an error, and so are a workbook and a timestamp in seconds.
--lenient turns these checks off.

` + csvHelp + `

Lines may end with CRLF. A byte order mark is dropped, and UTF-16 that has one is converted to UTF-8. --whole and
formats with lengths keep every byte.

With --value-schema, each value is read as JSON and encoded with an Avro, Protobuf or JSON schema. Give either a schema
file, which is registered under the subject TOPIC-value, or a SUBJECT, whose latest schema is used. --key-schema does
the same for keys.

--delay and --expires need a topic with timed.delivery.enable=true. Each takes a duration from now, such as 10m, or a
time, such as 2030-01-02T15:04:05Z.

With --expect, all records must have the same key. They are written together if the key's last record is at that
offset, or with "none", if the key has no records. Otherwise, nothing is written, and the exit status is 1. The topic
needs key.index.enable=true.

The command exits once all records are acknowledged. If it fails, it reports how many records were acknowledged.`,
		Example: `  gregor produce words hello world
  gregor produce words < /usr/share/dict/words
  gregor produce people 'ann:{"age":7}' --key-delimiter :
  gregor produce people --file people.tsv -f '%k\t%h\t%v\n'
  gregor produce people --csv --file people.csv --key-column id
  gregor produce images --file cat.png --file dog.png --whole
  gregor consume old -e --json | gregor produce new --json
  gregor produce orders '{"id":7}' --value-schema order.avsc
  gregor produce reminders 'call Ann' --delay 10m --expires 1h
  gregor produce accounts -k ann opened 'paid 5' --expect none
  gregor produce people -k ann -Z ''   # deletes ann from a compacted topic`,
		Args: command.AtLeast(1, "topic name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return command.Interruptible(cmd, func(ctx context.Context) error { return o.run(ctx, cmd, args[0], args[1:]) })
		},
		ValidArgsFunction: o.CompleteOneTopic,
	}
	o.Connection.Flags(c, c.Flags())
	f := c.Flags()
	f.StringVarP(&o.key, "key", "k", "", "`KEY` for records without a key")
	f.StringVar(&o.keyDelimiter, "key-delimiter", "", "`TEXT` between key and value; \\t is a tab")
	f.StringArrayVarP(&o.headers, "header", "H", nil, "add the header `KEY=VALUE`; can be repeated")
	f.StringArrayVarP(&o.files, "file", "F", nil, "read records from `FILE`; can be repeated")
	f.BoolVar(&o.whole, "whole", false, "the whole input, or each file, is one record")
	f.StringVarP(&o.format, "format", "f", "", "`FORMAT` of the input, such as '%k\\t%v\\n'")
	f.BoolVar(&o.json, "json", false, "the input is JSON")
	f.StringVarP(&o.codec, "compress", "z", "none", "`CODEC`: none, gzip, snappy, lz4 or zstd")
	f.StringVar(&o.acks, "acks", "all", "`REPLICAS` that must acknowledge a record: all, 1 or 0")
	f.Int32VarP(&o.partition, "partition", "p", -1, "`PARTITION` for all records (default: chosen by key)")
	command.HideDefaults(f, "partition")
	f.BoolVarP(&o.tombstones, "tombstones", "Z", false, "send an empty value as null, which deletes the key in a compacted topic")
	f.StringVar(&o.null, "null-value", "", "send null for a key or value equal to this `TEXT`")
	f.Var(&o.delay, "delay", "deliver the records after a `DURATION|TIME`")
	f.Var(&o.expires, "expires", "do not deliver the records after a `DURATION|TIME`")
	f.StringVar(&o.expect, "expect", "", "write only if the key's version is `OFFSET|none`")
	f.BoolVar(&o.create, "create", false, "create the topic if it does not exist")
	f.StringVar(&o.keySchema, "key-schema", "", "`FILE|SUBJECT` with the key schema")
	f.StringVar(&o.valueSchema, "value-schema", "", "`FILE|SUBJECT` with the value schema")
	f.StringVar(&o.registry, "registry", "", command.RegistryHelp)
	f.BoolVar(&o.lenient, "lenient", false, "accept lines that do not fit --key-delimiter or --format, and totals in CSV")
	o.csv.flags(c)
	command.CompleteValues(c, "compress", codecNames...)
	command.CompleteValues(c, "acks", "all", "1", "0")
	return command.ArgumentFlag(c, "topic", o.CompleteTopics)
}

func (o *produceOptions) run(ctx context.Context, cmd *cobra.Command, topic string, values []string) error {
	f := cmd.Flags()
	o.keyGiven, o.nullGiven, o.formatGiven = f.Changed("key"), f.Changed("null-value"), f.Changed("format")
	options, err := o.options(cmd, values)
	if err != nil {
		return command.UsageError{Err: err}
	}
	reading, stopReading := context.WithCancel(ctx)
	defer stopReading()
	in, err := o.open(reading, cmd, values)
	if err != nil {
		return err
	}
	defer in.close()
	rules, err := o.prepare(ctx, cmd, topic)
	if err != nil {
		return err
	}
	// This must follow prepare, so that a misspelled topic name fails before any schema is registered.
	keys, encodedValues, err := o.encoders(ctx, cmd, topic)
	if err != nil {
		return err
	}
	source, err := o.source(in, rules.MaxBytes)
	if err != nil {
		return command.UsageError{Err: err}
	}
	options = append(options, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(int32(rules.MaxBytes)),
		kgo.WithHooks(newConnectionNotices(cmd.ErrOrStderr(), o.Timeout)))
	client, err := o.Dial(ctx, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	p := &production{o: o, topic: topic, rules: rules, keys: keys, values: encodedValues, client: client, progress: newProgress(cmd.ErrOrStderr()), notices: cmd.ErrOrStderr(), stopReading: stopReading}
	p.progress.shown = p.progress.shown && !in.terminal // the progress line would be mixed with the text that the user types
	if o.csv.on {
		return p.runCSV(ctx, in)
	}
	if o.conditional {
		return p.appendAll(ctx, source)
	}
	return p.run(ctx, source)
}

var codecs = map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}

var codecNames = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// producerOptions returns the client options that produce and bench share.
func producerOptions(codec, acks string) ([]kgo.Opt, error) {
	c, ok := codecs[codec]
	if !ok {
		return nil, fmt.Errorf("invalid codec %q%s", codec, cmp.Or(command.DidYouMean(codec, codecNames), ": use none, gzip, snappy, lz4 or zstd"))
	}
	options := []kgo.Opt{kgo.ProducerBatchCompression(c), kgo.MaxBufferedRecords(1 << 18), kgo.MaxBufferedBytes(64 << 20)}
	switch acks {
	case "all", "-1":
		return append(options, kgo.RequiredAcks(kgo.AllISRAcks())), nil
	case "1":
		return append(options, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), nil
	case "0":
		return append(options, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite()), nil
	}
	return nil, fmt.Errorf("invalid --acks %q: use all, 1 or 0", acks)
}

// options checks the flags, and returns the client options that they require. It neither reads the input nor connects.
func (o *produceOptions) options(cmd *cobra.Command, values []string) ([]kgo.Opt, error) {
	options, err := producerOptions(o.codec, o.acks)
	if err = cmp.Or(err, o.checkExpect(cmd), o.checkCSV(cmd), o.checkExpiry()); err != nil {
		return nil, err
	}
	ways := 0
	for _, flag := range []string{"json", "format", "key-delimiter", "whole"} {
		if cmd.Flags().Changed(flag) {
			ways++
		}
	}
	switch {
	case ways > 1:
		return nil, errors.New("use only one of --json, --format, --key-delimiter or --whole")
	case o.csv.on && ways > 0:
		return nil, errors.New("--csv does not work with --json, --format, --key-delimiter or --whole")
	case o.csv.on && len(values) > 0:
		return nil, fmt.Errorf("--csv reads files and standard input, not arguments: use --file %s", values[0])
	case len(values) > 0 && len(o.files) > 0:
		return nil, errors.New("give records either as arguments or with --file")
	case len(values) > 0 && (o.formatGiven || o.whole):
		return nil, errors.New("--format and --whole apply to files and standard input, not to arguments")
	}
	for _, h := range o.headers {
		if key, _, ok := strings.Cut(h, "="); !ok || key == "" {
			return nil, fmt.Errorf("invalid header %q: use KEY=VALUE", h)
		}
	}
	if _, err := o.source(&produceInput{Reader: strings.NewReader("")}, 0); err != nil {
		return nil, err
	}
	if o.acks == "all" || o.acks == "-1" {
		// The whole command fails if a record cannot be written in time, so the client may abandon a record even if it
		// does not know whether the broker has written it.
		options = append(options, kgo.AllowIdempotentProduceCancellation())
	}
	switch {
	case cmd.Flags().Changed("partition"):
		if o.partition < 0 {
			return nil, fmt.Errorf("--partition must be at least 0 (got %d)", o.partition)
		}
		options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	case o.json || strings.Contains(o.format, "%p"):
		options = append(options, kgo.RecordPartitioner(kit.ExplicitPartitioner{Partitioner: kgo.StickyKeyPartitioner(nil)}))
	}
	return options, nil
}

func (o *produceOptions) source(in *produceInput, limit int) (recordSource, error) {
	delimiter, err := unescape(o.keyDelimiter)
	if err != nil {
		return nil, err
	}
	s := &scanner{in: in, limit: limit}
	keys := keySplitter{delimiter: delimiter, lenient: o.lenient, optional: o.keyGiven}
	switch {
	case o.json:
		return newJSONSource(in, o.keySchema != "", o.valueSchema != "", o.lenient), nil
	case in.values != nil:
		return &valueSource{values: in.values, keys: keys}, nil
	case o.whole:
		return &wholeSource{in.parts, limit}, nil
	case o.format != "":
		format, err := newFormatSource(s, o.format)
		if err != nil {
			return nil, err
		}
		format.lenient = o.lenient
		if !o.lenient {
			format.checkLines()
		}
		return format, nil
	}
	return &lineSource{scanner: s, keys: keys, skipBlank: o.valueSchema != "" && !o.tombstones}, nil
}

// produceInput is the source of the records: arguments, a sequence of files, or standard input.
type produceInput struct {
	io.Reader
	values   []string    // arguments
	parts    []io.Reader // each file, or standard input
	again    []io.Reader // those parts that can be read a second time
	files    []*os.File
	terminal bool
}

func (in *produceInput) close() {
	for _, f := range in.files {
		_ = f.Close()
	}
}

// add adds a file, or standard input.
func (in *produceInput) add(ctx context.Context, part io.Reader) {
	if f, ok := part.(*os.File); ok {
		info, statErr := f.Stat()
		start, seekErr := f.Seek(0, io.SeekCurrent)
		if statErr == nil && seekErr == nil && info.Mode().IsRegular() {
			in.again = append(in.again, io.NewSectionReader(f, start, info.Size()-start))
		}
	}
	in.parts = append(in.parts, newInterruptibleReader(ctx, part))
}

func (o *produceOptions) open(ctx context.Context, cmd *cobra.Command, values []string) (*produceInput, error) {
	in := &produceInput{values: values}
	if len(values) > 0 {
		in.Reader = strings.NewReader(strings.Join(values, "\n"))
		for _, v := range values {
			if info, err := os.Stat(v); err == nil && info.Mode().IsRegular() {
				fmt.Fprintf(cmd.ErrOrStderr(), "gregor: sending the text %q; use --file %s to send the content of that file\n", v, v)
			}
		}
		return in, nil
	}
	in.values = nil
	for _, name := range o.files {
		f, err := os.Open(name)
		if err != nil {
			in.close()
			return nil, err
		}
		in.files = append(in.files, f)
		in.add(ctx, f)
	}
	if len(in.parts) == 0 {
		in.add(ctx, cmd.InOrStdin())
		if in.terminal = command.IsTerminal(cmd.InOrStdin()); in.terminal {
			fmt.Fprintln(cmd.ErrOrStderr(), "gregor: type one record per line; press Ctrl-D to finish")
		}
	}
	if mode, isText := o.textMode(); isText {
		for i, part := range in.parts {
			if !o.lenient {
				part = textfile.RefuseWorkbook(part)
			}
			in.parts[i] = textfile.NewReader(part, mode)
		}
	}
	in.Reader = io.MultiReader(in.parts...)
	return in, nil
}

// textMode returns how to read the input as text. Input whose bytes are counted is not text.
func (o *produceOptions) textMode() (mode textfile.Mode, isText bool) {
	switch {
	case o.whole, o.csv.on: // package csvfile decodes its own input
		return 0, false
	case o.json:
		return textfile.Strict, true
	case o.format == "":
		return textfile.Lines, true
	}
	format, _ := newFormatSource(nil, o.format) // options has checked the format
	var literals []byte
	for _, s := range format.steps {
		if s.sized {
			return 0, false
		}
		literals = append(literals, s.after...)
	}
	if bytes.HasSuffix(literals, newline) && !bytes.ContainsRune(literals, '\r') {
		mode = textfile.Lines
	}
	return mode, !bytes.ContainsRune(literals, 0)
}

const defaultMaxBatch = 1 << 20

// prepare makes sure that the topic exists and looks up the rules that its records must satisfy.
func (o *produceOptions) prepare(ctx context.Context, cmd *cobra.Command, topic string) (rules admin.RecordRules, err error) {
	client, err := o.Dial(ctx)
	if err != nil {
		return rules, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	s := &command.Session{Ctx: ctx, Cmd: cmd, Flags: &o.Connection, Admin: admin.New(client, o.Timeout), Client: client}
	if o.create {
		wanted := admin.NewTopic{Name: topic, Partitions: -1, Replication: -1}
		if o.timed() {
			wanted.Configs = map[string]*string{config.TimedDelivery: new("true")}
		} else if o.conditional {
			wanted.Configs = map[string]*string{config.KeyIndex: new("true")}
		}
		created, err := s.Admin.CreateTopic(ctx, wanted)
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return rules, o.Explain(err)
		}
		if err == nil {
			s.Notice("created topic %s with %s", topic, command.Plural(created.Partitions, "partition"))
			s.NoticeHistoryLoss(topic, created.Configs)
		}
	}
	topics, err := s.Admin.Topics(ctx, topic)
	if err != nil {
		return rules, o.Explain(err)
	}
	if int(o.partition) >= len(topics[0].Partitions) {
		return rules, browse.NoPartition(topics[0], o.partition)
	}
	rules = s.Admin.RecordRules(ctx, topic)
	if o.timed() {
		for errors.As(rules.Unknown, new(*admin.NotFoundError)) && ctx.Err() == nil { // a broker has yet to learn of a new topic
			time.Sleep(100 * time.Millisecond)
			rules = s.Admin.RecordRules(ctx, topic)
		}
		if err := checkTimed(s.Notice, topic, rules); err != nil {
			return rules, err
		}
		if o.delay.isPast() {
			s.Notice("warning: --delay %s has passed, so the records are delivered at once", o.delay.text)
		}
	}
	if rules.MaxBytes == 0 {
		rules.MaxBytes = defaultMaxBatch
		if o.json || o.formatGiven { // only these can be copies
			if rules.Indexed, err = s.Admin.HasKeyIndex(ctx, topic); err != nil {
				return rules, o.Explain(err)
			}
		}
	}
	rules.MaxBytes = min(max(rules.MaxBytes, 1024), kit.LargestBatch)
	return rules, nil
}
