package records

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// consumption is a running consume command.
type consumption struct {
	o        *consumeOptions
	out      *bufio.Writer
	notices  io.Writer
	reader   *browse.Reader
	topics   []string
	progress *progress
	written  int64
	line     []byte
	hinted   []string // the hints on the filter that were printed

	export       *export     // nil unless the output is Parquet or CSV
	unwritten    atomic.Bool // the export holds records, so the group must not commit
	dispossessed atomic.Bool // the group has taken partitions meanwhile

	mu        sync.Mutex                           // guards the fields below, which client callbacks also use
	pending   map[admin.TopicPartition]*kgo.Record // last record read from each partition, if not yet committed
	committed time.Time                            // when offsets were last committed
	withheld  bool                                 // the filter seems wrong, so the group must not commit
}

func newConsumption(o *consumeOptions, cmd *cobra.Command, topics []string) *consumption {
	return &consumption{o: o, out: bufio.NewWriterSize(cmd.OutOrStdout(), 1<<18), topics: topics, progress: newProgress(cmd.ErrOrStderr()),
		notices: cmd.ErrOrStderr(), pending: map[admin.TopicPartition]*kgo.Record{}}
}

func (c *consumption) run(ctx context.Context, cmd *cobra.Command) error {
	if c.o.key.Given() {
		return c.readKey(ctx, cmd)
	}
	if err := c.plan(ctx, cmd); err != nil {
		return err
	}
	if err := c.report(c.reader.Missed); err != nil {
		return err
	}
	if c.reader.Finished() {
		c.reportHeldUp()
		return c.finishExport(ctx, cmd)
	}
	timeout := time.Duration(0)
	if c.o.to != nil {
		timeout = c.o.Timeout
	}
	size := newFetchSize(c.o.count)
	options := append(size.options(), kgo.WithHooks(newConnectionNotices(cmd.ErrOrStderr(), timeout)))
	// After Ctrl-C, a group member still has to commit offsets, so its client does not use ctx.
	alive, disconnect := context.WithCancel(context.WithoutCancel(ctx))
	defer disconnect()
	if c.o.group != "" {
		options = append(options, kgo.WithContext(alive))
		revoked := func(ctx context.Context, _ *kgo.Client, partitions map[string][]int32) {
			c.noteLoss(partitions)
			_ = c.commit(ctx, true)
			c.dropWithheld(partitions)
		}
		options = append(options, kgo.OnPartitionsRevoked(revoked), kgo.OnPartitionsLost(c.lost))
	}
	err := c.reader.Open(func(all ...kgo.Opt) (*kgo.Client, error) { return c.o.Dial(ctx, all...) }, options...)
	if err != nil {
		return err
	}
	defer c.close(ctx, disconnect)
	c.progress.start()
	defer c.progress.end()
	err = c.read(ctx, size)
	if err == nil || ctx.Err() != nil && !c.o.hasEnd() {
		err = cmp.Or(c.checkFilter(), err)
	}
	if err == nil {
		err = c.finishExport(ctx, cmd)
	}
	if unwritten := command.AsOutputError(c.out.Flush()); unwritten != nil {
		return cmp.Or(err, unwritten) // do not commit, so that the group rereads the records
	}
	if committed := c.commit(ctx, err == nil || ctx.Err() != nil); err == nil {
		err = committed
	}
	if err == nil && ctx.Err() == nil {
		c.progress.summary("consumed")
	}
	c.reportFailures()
	if err == nil {
		c.reportHeldUp()
	}
	return err
}

// close leaves the consumer group and closes the client. disconnect cancels all of the client's requests.
//
// A client that is joining a group cannot leave until the rebalance completes. After Ctrl-C, the process would exit
// before then, and the group would wait for the missing member until its session timed out. To avoid this, close uses a
// second client to ask the coordinator to remove the member.
func (c *consumption) close(ctx context.Context, disconnect func()) {
	member := ""
	if ctx.Err() != nil {
		member, _ = c.reader.Client().GroupMetadata()
		disconnect()
	}
	c.reader.Client().CloseAllowingRebalance()
	if member == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), command.InterruptGrace/4)
	defer cancel()
	client, err := c.o.Dial(ctx)
	if err != nil {
		return // the group waits until the session times out
	}
	defer client.Close()
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group, request.MemberID = c.o.group, member
	one := kmsg.NewLeaveGroupRequestMember()
	one.MemberID = member
	request.Members = append(request.Members, one)
	_, _ = request.RequestWith(ctx, client)
}

// read fetches and prints records until the command is finished or ctx is canceled.
func (c *consumption) read(ctx context.Context, size *fetchSize) error {
	size.last = transfer.Start(c.reader.Client())
	for {
		events, batches, err := c.reader.Poll(ctx)
		if err == nil {
			err = c.report(events)
		}
		if err != nil {
			return err
		}
		for _, b := range batches {
			if finished, err := c.write(ctx, b); finished || err != nil {
				return err
			}
		}
		if len(batches) > 0 {
			size.adapt(c.reader.Client())
			c.warnEarly()
		}
		if err := c.flush(ctx); err != nil {
			return err
		}
		err = c.commit(ctx, len(events) > 0 || len(batches) == 0 && c.o.to != nil)
		if follow.IsDropped(err) {
			c.notice("the group has rejected a commit during a rebalance, so some records may be read again")
		} else if err != nil {
			return err
		}
		finished := c.reader.Finished()
		if len(batches) == 0 {
			finished, err = c.reader.CheckEnd(ctx)
			if err != nil && c.o.writesAtEnd() {
				return err
			}
			if err != nil {
				return fmt.Errorf("%w; %s printed", err, command.Plural(c.written, "record"))
			}
		}
		if finished {
			return nil
		}
		c.reader.Client().AllowRebalance()
	}
}

// report prints what has happened to the topics, or returns the gap at which the user wants to stop. A group commits
// past a gap only if the command continues.
func (c *consumption) report(events []follow.Event) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range events {
		if e.EndsTopic() {
			maps.DeleteFunc(c.pending, func(tp admin.TopicPartition, _ *kgo.Record) bool { return tp.Topic == e.Topic })
		}
		if c.o.onGap.StopsAt(e) {
			return fmt.Errorf("%w; stopped because of --on-gap stop", e)
		}
		if e.EndsTopic() && c.o.onGap != follow.Continue {
			return fmt.Errorf("%w; add --on-gap continue to follow a new topic with its name", e)
		}
		if e.Moves() && c.o.group != "" {
			last := &kgo.Record{Topic: e.Topic, Partition: e.Partition, Offset: e.To - 1, LeaderEpoch: -1}
			c.pending[admin.TopicPartition{Topic: e.Topic, Partition: e.Partition}] = last
		}
		fmt.Fprintf(c.notices, "gregor: %s%s\n", command.Cell(e.Error()), nextSteps[e.Kind])
	}
	return nil
}

// nextSteps says how the command continues after an event.
var nextSteps = map[follow.Kind]string{
	follow.Deleted:    "; waiting for a topic with this name",
	follow.Recreated:  "; reading the new topic from its start",
	follow.Unreadable: "; retrying",
	follow.HeldUp:     `; waiting for it, which "gregor txn list" shows`,
}

// reportHeldUp says what a read with an end has left out, unless the user has got all the records that --count asks for.
func (c *consumption) reportHeldUp() {
	if c.o.count > 0 && c.written == c.o.count {
		return
	}
	for _, e := range c.reader.HeldUp {
		c.notice(command.Cell(e.Error()) + ", so the output lacks them; read again when it has ended, or add --isolation uncommitted")
	}
}

// write prints the records in a batch, skipping control records. It reports whether the --count limit has been reached.
func (c *consumption) write(ctx context.Context, b browse.Batch) (finished bool, err error) {
	size, before := 0, c.written
	defer func() { c.progress.add(c.written-before, int64(size)) }()
	for _, r := range b.Records {
		matches := !r.Attrs.IsControl()
		if matches {
			if matches, err = c.o.filter.MatchKafka(ctx, r); err != nil {
				return false, err
			}
		}
		if matches {
			if err := c.emit(ctx, r); err != nil {
				return false, err
			}
			c.written++
			size += len(r.Key) + len(r.Value)
			finished = c.o.count > 0 && c.written == c.o.count
		}
		if c.o.group != "" && (finished || r == b.Records[len(b.Records)-1]) {
			c.mu.Lock()
			c.pending[b.TopicPartition] = r
			c.withheld = c.isFilterWrong()
			c.mu.Unlock()
		}
		if finished {
			return true, nil
		}
	}
	return false, nil
}

// lost forgets the offsets that the member can no longer commit, because another member may be past them.
func (c *consumption) lost(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	c.noteLoss(partitions)
	c.mu.Lock()
	clear(c.pending)
	c.mu.Unlock()
	if len(partitions) > 0 {
		c.notice("lost the partitions in the group, so some records may be read again")
	}
}

// notice prints a line for the user. The client's callbacks may call it too.
func (c *consumption) notice(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprintf(c.notices, "gregor: %s\n", text)
}

// commit commits the offsets of the records that a group member has printed. Unless the now argument is true, it does
// so at most once a second. After Ctrl-C, it uses a short timeout, so that the command can exit quickly.
func (c *consumption) commit(ctx context.Context, now bool) error {
	c.mu.Lock()
	if len(c.pending) == 0 || c.withheld || c.unwritten.Load() || !now && time.Since(c.committed) < time.Second {
		c.mu.Unlock()
		return nil
	}
	var records []*kgo.Record
	for _, r := range c.pending { // any order
		records = append(records, r)
	}
	clear(c.pending)
	c.committed = time.Now()
	c.mu.Unlock()
	limit := min(c.o.Timeout, 10*time.Second)
	if ctx.Err() != nil {
		limit = command.InterruptGrace / 2
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	err := c.reader.Client().CommitRecords(ctx, records...)
	deleted := errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.UnknownTopicOrPartition) // the reader reports that
	if err != nil && !deleted {
		return fmt.Errorf("commit offsets of group %q: %w", c.o.group, admin.Explain(err, ""))
	}
	return nil
}
