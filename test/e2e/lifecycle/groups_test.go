//go:build integration

package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// application uses a Kafka client, which behaves as it does with Kafka. So the application has to start a new client for
// a new topic, and learns of deleted records only because it has turned the automatic reset off.
type application struct {
	*cell
	options []kgo.Opt
	share   bool
	rejects int // how many of the first records a worker rejects

	client   *kgo.Client
	last     *kgo.Record
	newTopic bool // the client was started after the topic was recreated
	got      output
}

func classicGroup(c *cell) reader { return newMember(c) }

func consumerGroup(c *cell) reader { return newMember(c, kgo.ServerSideBalancer()) }

func newMember(c *cell, options ...kgo.Opt) *application {
	options = append(options, kgo.ConsumerGroup(c.topic), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	return &application{cell: c, options: options, got: output{lossWords: kerr.OffsetOutOfRange.Message}}
}

func shareGroup(c *cell) reader { return newWorker(c) }

func newWorker(c *cell) *application {
	c.Run("gregor config set --group %s share.auto.offset.reset=earliest share.record.lock.duration.ms=60000", c.topic)
	return &application{cell: c, options: []kgo.Opt{kgo.ShareGroup(c.topic)}, share: true,
		got: output{lossWords: "deleted before a share group read them"}}
}

func (a *application) start() {
	a.client = a.Client(append(a.options, kgo.ConsumeTopics(a.topic), kgo.MetadataMaxAge(time.Second),
		kgo.FetchMaxWait(200*time.Millisecond))...)
	a.Cleanup(a.client.CloseAllowingRebalance)
	a.newTopic = a.recreated
}

func (a *application) stop() { a.client.CloseAllowingRebalance() }

// hold has nothing to do, because the client fetches only once between two polls.
func (a *application) hold() func() { return func() {} }

func (a *application) poll() output {
	if a.recreated && !a.newTopic {
		if !a.share && a.client.CommitRecords(a.Context(), a.last) == nil {
			a.Error("an offset in the deleted topic was committed")
		}
		a.stop()
		a.start()
	}
	ctx, cancel := context.WithTimeout(a.Context(), 200*time.Millisecond)
	defer cancel()
	fetches := a.client.PollFetches(ctx)
	for r := range fetches.RecordsAll() {
		if a.share && len(a.got.values) < a.rejects {
			r.Ack(kgo.AckReject)
		} else if a.share {
			r.Ack(kgo.AckAccept)
		}
		a.got.values = append(a.got.values, string(r.Value))
		a.last = r
	}
	if a.share {
		a.Check(a.client.FlushAcks(a.Context()))
		a.got.warnings = linesWith(a.Nodes[0].Process.Log(), "WARN", "group="+a.topic)
		return a.got
	}
	defer a.client.AllowRebalance()
	if err := a.client.CommitUncommittedOffsets(a.Context()); !errors.Is(err, kerr.RebalanceInProgress) {
		a.Check(err)
	}
	for _, e := range fetches.Errors() {
		if errors.Is(e.Err, kerr.OffsetOutOfRange) {
			a.got.warnings = append(a.got.warnings, e.Err.Error())
			a.client.SetOffsets(map[string]map[int32]kgo.EpochOffset{a.topic: {0: {Epoch: -1, Offset: a.offset(earliest)}}})
		}
	}
	return a.got
}

// deadLetters checks that dead letters without copies lead back to their own records, or to a message.
func deadLetters(c *cell) {
	letters := "dlq." + c.topic
	c.Run("gregor config set --group %s errors.deadletterqueue.topic.name=%s", c.topic, letters)
	worker := newWorker(c)
	worker.rejects = before
	event := c.column.happen
	c.column.happen = func(c *cell) {
		c.Eventually("the dead letters are written", func() bool { return len(c.Read(letters)) == before })
		event(c)
	}
	c.readThroughEvent(worker)

	end := c.offset(latest)
	told := c.Run("gregor group redrive %s", c.topic)
	if _, remedy, has := strings.Cut(told, "with the same offsets, run: "); has && c.restored && !c.undeleted {
		remedy, _, _ = strings.Cut(remedy, "\n")
		told = c.Run("%s", remedy)
	}
	returned := strings.Fields(c.Run("gregor consume %s -e -p 0 --offset %d 2>/dev/null", c.topic, end))
	var want []string
	for _, r := range c.records[:before] {
		if r.fate == kept {
			want = append(want, r.value)
		}
	}
	slices.Sort(returned)
	if !slices.Equal(returned, want) || strings.Count(told, "skipping offset") != before-len(want) {
		c.Errorf("want %v and a message for each other dead letter, got %v and %q", want, returned, told)
	}
}

// redriver runs "gregor group redrive". The cell's topic has the dead letters, whose copies go to the topic "jobs".
type redriver struct {
	*cell
	jobs string // also the name of the share group
	got  output
}

func redrive(c *cell) reader {
	r := &redriver{cell: c, jobs: c.topic}
	c.topic = "dlq." + c.topic
	c.configs["errors.deadletterqueue.group.enable"] = "true"
	c.encode = func(letter *kgo.Record) {
		for name, value := range map[string]any{"group": r.jobs, "topic": r.jobs, "partition": 0, "offset": 0, "headers": 0} {
			letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__dlq.errors." + name, Value: fmt.Append(nil, value)})
		}
	}
	c.Run("gregor topic create %s -p 1 && gregor group reset %[1]s --topic %[1]s --to earliest --create --share", r.jobs)
	return r
}

func (r *redriver) start() {
	r.Run("gregor config set --group %s errors.deadletterqueue.topic.name=%s", r.jobs, r.topic)
}

func (r *redriver) stop()        {}
func (r *redriver) hold() func() { return func() {} }

func (r *redriver) poll() output {
	r.got.warnings = append(r.got.warnings, linesWith(r.Run("gregor group redrive %s 2>&1 >/dev/null", r.jobs))...)
	r.got.values = r.values(r.jobs)
	return r.got
}
