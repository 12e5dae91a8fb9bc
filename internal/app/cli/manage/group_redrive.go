package manage

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
)

func groupRedrive(c *command.Connection) *cobra.Command {
	dryRun, anyTopic := false, false
	var onGap follow.Policy
	cmd := c.LongCommand(&cobra.Command{
		Use:   "redrive GROUP",
		Short: "Return the dead letters of a share group to their topics",
		Long: `For each new dead letter of the group, the command appends the original record to its partition again,
with its key, value and headers. All groups that read the topic receive the new record.

If the original record has been deleted, the command uses the copy in the dead letter, or skips the dead letter if it has
no copy. It also skips records that have expired. It stores its progress in the consumer group GROUP-redrive, so a
second run returns only newer dead letters. If it is interrupted, the next run may return some records twice.

JSON fields: group, topic (of the dead letters), returned, skipped.`,
		Example: `  gregor group redrive workers --dry-run
  gregor group redrive workers`,
		Args:              command.Exactly(1, "group name"),
		ValidArgsFunction: c.CompleteGroups,
	}, func(s *command.Session, args []string) error {
		r := &redrive{session: s, Group: args[0], dryRun: dryRun, anyTopic: anyTopic, onGap: onGap, otherTopic: map[int32]int64{}}
		if err := r.run(); err != nil {
			return err
		}
		r.noticeCopy()
		if dryRun {
			s.Notice("dry run: nothing was changed")
		}
		return s.Print(r, func(w *strings.Builder) error {
			fmt.Fprintf(w, "returned %s from %s\n", command.Plural(r.Returned, "record"), r.Topic)
			if r.Skipped > 0 {
				fmt.Fprintf(w, "skipped %s\n", command.Plural(r.Skipped, "dead letter"))
			}
			return nil
		})
	})
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "count the records without returning them")
	cmd.Flags().BoolVar(&anyTopic, "ignore-topic-id", false, "trust the offsets in a topic that is a copy of the original")
	command.GapFlag(cmd, &onGap)
	return command.ArgumentFlag(cmd, "group", c.CompleteGroups)
}

// redrive is one run of "gregor group redrive".
type redrive struct {
	Group    string `json:"group"`
	Topic    string `json:"topic"`
	Returned int    `json:"returned"`
	Skipped  int    `json:"skipped"`

	session  *command.Session
	dryRun   bool
	onGap    follow.Policy
	anyTopic bool // --ignore-topic-id
	reader   *browse.Reader
	// sources contains the partitions that the group reads. Dead letters that name other partitions are skipped.
	// Otherwise, a client with write access to the dead letter topic could make this command write to any topic.
	sources map[admin.TopicPartition]bool
	batch   []*kgo.Record // the most recently read batch of original records
	batchID follow.ID     // of the topic that batch is from
	targets kit.Destinations
	// otherTopic has the first dead letter of each partition that was skipped because its topic has another id.
	otherTopic map[int32]int64
}

// noticeCopy says how to return the dead letters that were skipped, if their topic has only been restored or moved.
func (r *redrive) noticeCopy() {
	if len(r.otherTopic) == 0 {
		return
	}
	var steps []string
	for _, partition := range slices.Sorted(maps.Keys(r.otherTopic)) {
		if !r.dryRun {
			steps = append(steps, diagnose.Command("group", "reset", r.progressGroup(), "--topic", fmt.Sprint(r.Topic, ":", partition),
				"--to", fmt.Sprint(r.otherTopic[partition])))
		}
	}
	steps = append(steps, diagnose.Command("group", "redrive", r.Group, "--ignore-topic-id"))
	r.session.Notice("if the topic was restored, or is another copy with the same offsets, run: %s", strings.Join(steps, " && "))
}

func (r *redrive) progressGroup() string { return r.Group + "-redrive" }

func (r *redrive) run() error {
	s := r.session
	reader, err := r.plan()
	if err != nil || reader.Finished() && len(reader.Missed) == 0 {
		return err
	}
	dial := func(options ...kgo.Opt) (*kgo.Client, error) { return s.Flags.Dial(s.Ctx, options...) }
	if err := reader.Open(dial, kgo.RecordPartitioner(kit.ExplicitPartitioner{Partitioner: kgo.StickyKeyPartitioner(nil)}),
		kgo.RecordDeliveryTimeout(max(s.Flags.Timeout, time.Second))); err != nil {
		return err
	}
	defer reader.Client().Close()
	r.reader = reader
	err = r.report(reader.Missed)
	for finished := reader.Finished(); !finished && err == nil; {
		var batches []browse.Batch
		var events []follow.Event
		if events, batches, err = reader.Poll(s.Ctx); err != nil {
			return err
		}
		if err := r.report(events); err != nil {
			return err
		}
		for _, b := range batches {
			if err := r.returnAll(reader.Client(), b); err != nil {
				return err
			}
		}
		if finished = reader.Finished(); len(batches) == 0 {
			finished, err = reader.CheckEnd(s.Ctx)
		}
	}
	return err
}

// report prints the gaps among the dead letters and commits past them, or returns the gap at which the user wants to stop.
func (r *redrive) report(events []follow.Event) error {
	for _, e := range events {
		if r.onGap.StopsAt(e) {
			return fmt.Errorf("%w; stopped because of --on-gap stop", e)
		}
		r.session.Notice("%v", e)
		if e.Moves() && !r.dryRun {
			if err := r.commit(admin.TopicPartition{Topic: e.Topic, Partition: e.Partition}, e.To); err != nil {
				return err
			}
		}
	}
	return nil
}

// plan finds the dead letters that earlier runs have not redriven.
func (r *redrive) plan() (*browse.Reader, error) {
	s := r.session
	ctx, cancel := context.WithTimeout(s.Ctx, s.Flags.Timeout)
	defer cancel()
	g, err := s.Admin.Groups.Describe(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	if g.Type != admin.ShareType {
		return nil, fmt.Errorf("group %q is not a share group, so it has no dead letters", r.Group)
	}
	r.sources = map[admin.TopicPartition]bool{}
	for _, o := range g.Offsets {
		r.sources[admin.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = true
	}
	const key = "errors.deadletterqueue.topic.name"
	configs, err := s.Admin.Configs(ctx, admin.GroupResource(r.Group))
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(configs, func(c admin.Config) bool { return c.Key == key && c.Value != nil }); i >= 0 {
		r.Topic = *configs[i].Value
	}
	if r.Topic == "" {
		return nil, fmt.Errorf("group %q has no dead letter topic: set its config %s", r.Group, key)
	}
	committed, err := s.Admin.Groups.Committed(ctx, r.progressGroup())
	if err != nil {
		return nil, err
	}
	resume := map[int32]int64{}
	for tp, offset := range committed { // any order
		if tp.Topic == r.Topic {
			resume[tp.Partition] = offset
		}
	}
	return browse.Plan(ctx, s.Admin, browse.Query{Topics: []string{r.Topic}, To: &admin.Position{Kind: admin.Latest},
		Resume: &follow.Cursor{Next: resume}, Timeout: s.Flags.Timeout})
}

// returnAll redrives a batch of dead letters: it produces each original record to its topic again, and then commits the
// progress.
func (r *redrive) returnAll(producer *kgo.Client, letters browse.Batch) error {
	s := r.session
	var records []*kgo.Record
	for _, letter := range letters.Records {
		original, err := r.original(letter)
		if err != nil {
			return err
		}
		if original != nil {
			if err := r.targets.Fit(s.Ctx, s.Client, original); err != nil {
				return err
			}
			records = append(records, original)
		}
	}
	if r.Returned += len(records); r.dryRun || len(letters.Records) == 0 {
		return nil
	}
	if err := producer.ProduceSync(s.Ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("return records to their topic: %w", admin.Explain(err, ""))
	}
	return r.commit(letters.TopicPartition, letters.Records[len(letters.Records)-1].Offset+1)
}

// commit stores the offset of the next dead letter to return.
func (r *redrive) commit(tp admin.TopicPartition, next int64) error {
	s := r.session
	ctx, cancel := context.WithTimeout(s.Ctx, s.Flags.Timeout)
	defer cancel()
	if err := r.reader.Verify(ctx, tp.Topic); err != nil {
		return err
	}
	return s.Admin.Groups.Commit(ctx, r.progressGroup(), map[admin.TopicPartition]admin.Commit{tp: {Offset: next}})
}

// original returns the record to produce for a dead letter, or nil if there is none.
func (r *redrive) original(letter *kgo.Record) (*kgo.Record, error) {
	s, headers := r.session, map[string]string{}
	for _, h := range letter.Headers {
		headers[h.Key] = string(h.Value)
	}
	if headers[kafka.DeadLetterGroup] != r.Group {
		return nil, nil
	}
	skip := func(why string) (*kgo.Record, error) {
		s.Notice("skipping offset %d of %s-%d: %s", letter.Offset, letter.Topic, letter.Partition, why)
		r.Skipped++
		return nil, nil
	}
	number, invalid := strconv.ParseInt(headers[kafka.DeadLetterPartition], 10, 32)
	offset, err := strconv.ParseInt(headers[kafka.DeadLetterOffset], 10, 64)
	tp := admin.TopicPartition{Topic: headers[kafka.DeadLetterTopic], Partition: int32(number)}
	if invalid != nil || err != nil || !r.sources[tp] {
		return skip("it does not name a partition that the group reads")
	}
	from := &kgo.Record{Key: letter.Key, Value: letter.Value}
	if at, err := strconv.ParseInt(headers[kafka.DeadLetterExpiresAt], 10, 64); err == nil {
		if at <= time.Now().UnixMilli() {
			return skip("the original record has expired")
		}
		from.Headers = []kgo.RecordHeader{{Key: kafka.ExpiresAt, Value: strconv.AppendInt(nil, at, 10)}}
	}
	wanted := func(one *kgo.Record) bool {
		return one.Offset == offset && one.Partition == tp.Partition && one.Topic == tp.Topic
	}
	if !slices.ContainsFunc(r.batch, wanted) {
		ctx, cancel := context.WithTimeout(s.Ctx, s.Flags.Timeout)
		defer cancel()
		if r.batch, r.batchID, err = s.Admin.BatchAt(ctx, tp, offset); err != nil {
			return nil, err
		}
	}
	// In a topic that was created again, the offset belongs to another record. The dead letters of Kafka and of earlier
	// releases have no topic id, so only their copy can show that.
	id, _ := kafka.ParseTopicID(headers[kafka.DeadLetterTopicID])
	hasCopy := letter.Key != nil || letter.Value != nil
	i := slices.IndexFunc(r.batch, wanted)
	switch {
	case hasCopy:
		if i >= 0 && bytes.Equal(r.batch[i].Key, letter.Key) && bytes.Equal(r.batch[i].Value, letter.Value) {
			from = r.batch[i]
		}
	case r.batchID.Differs(follow.ID(id)) && !r.anyTopic:
		if _, has := r.otherTopic[letter.Partition]; !has {
			r.otherTopic[letter.Partition] = letter.Offset
		}
		return skip(fmt.Sprintf("topic %q was deleted and created again, and the dead letter has no copy", tp.Topic))
	case i >= 0:
		from = r.batch[i]
	default:
		return skip("the original record has been deleted or has expired, and the dead letter has no copy")
	}
	// Copy the bytes, so that the batch can be freed while this record waits to be produced.
	again := &kgo.Record{Topic: tp.Topic, Partition: tp.Partition, Key: slices.Clone(from.Key),
		Value: slices.Clone(from.Value)}
	for _, h := range from.Headers {
		again.Headers = append(again.Headers, kgo.RecordHeader{Key: h.Key, Value: slices.Clone(h.Value)})
	}
	return again, nil
}
