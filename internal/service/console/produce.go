package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/loss"
)

func (c *call) produce(n *NewRecord) (result Produced, err error) {
	name := c.r.PathValue("topic")
	if httpapi.IsConditional(c.r) {
		return result, invalid("", httpapi.NoConditions)
	}
	var numbers []int32
	if n.Partition != nil {
		numbers = []int32{*n.Partition}
	}
	if err = c.need(auth.Write, auth.Topic, name); err == nil {
		err = c.enter(c.calls, nil)
	}
	if err != nil {
		return result, err
	}
	topic, _, err := c.choosePartitions(name, numbers)
	if err != nil {
		return result, err
	}
	r, fits, err := c.newRecord(name, n)
	if err != nil {
		return result, err
	}
	result = Produced{Change: c.change(produceCommand(r), "One record is written to %s.", name), Fits: fits,
		Partition: n.Partition}
	if r.Value == nil {
		result.warn("A record without a value deletes its key from a compacted topic.")
	}
	if !c.dryRun {
		c.readLimit(name)
		err = admin.New(c.kafka, timeout).ExplainRefusal(c.ctx, c.kafka.ProduceSync(c.ctx, kit.StampForTimeout(r)).FirstErr(), name)
		result.Partition, result.Offset = &r.Partition, &r.Offset
	} else if r.Key != nil && n.Partition == nil {
		result.Partition = new(int32(kgo.StickyKeyPartitioner(nil).ForTopic(name).Partition(r, len(topic.Partitions))))
	}
	return result, err
}

// readLimit lets the request's client write batches that are as large as a topic allows, if the user may read its configs.
func (c *call) readLimit(topic string) {
	c.limits.Set(topic, admin.New(c.kafka, timeout).RecordRules(c.ctx, topic).MaxBytes)
}

func (c *call) newRecord(topic string, n *NewRecord) (r *kgo.Record, fits string, err error) {
	r = &kgo.Record{Topic: topic, Partition: *cmp.Or(n.Partition, new(int32(-1)))}
	if r.Key, _, err = c.encode(topic, "key", n.Key); err != nil {
		return nil, "", err
	} else if r.Value, fits, err = c.encode(topic, "value", n.Value); err != nil {
		return nil, "", err
	}
	for _, h := range n.Headers {
		header := kgo.RecordHeader{Key: h.Key}
		if h.Value != nil && !h.Base64 {
			header.Value = append([]byte{}, *h.Value...)
		} else if h.Value != nil {
			if header.Value, err = base64.StdEncoding.AppendDecode([]byte{}, []byte(*h.Value)); err != nil {
				return nil, "", invalid("headers", "the header %q is not base64: %v", h.Key, err)
			}
		}
		r.Headers = append(r.Headers, header)
	}
	return r, fits, nil
}

// produceCommand returns the command that writes a record. The command includes the record if it is short and simple.
func produceCommand(r *kgo.Record) string {
	arguments := []string{"produce", r.Topic}
	if len(r.Key)+len(r.Value) > 200 || len(r.Value) == 0 || r.Value[0] == '-' || len(r.Headers) > 0 ||
		!isText(r.Key) || !isText(r.Value) || bytes.ContainsAny(r.Value, "\r\n") {
		return diagnose.Command(append(arguments, "--json")...) + " < record.json"
	} else if r.Key != nil {
		arguments = append(arguments, "-k", string(r.Key))
	}
	if r.Partition >= 0 {
		arguments = append(arguments, "-p", fmt.Sprint(r.Partition))
	}
	return diagnose.Command(append(arguments, string(r.Value))...)
}

func (c *call) deleteRecords() (Change, error) {
	name := c.r.PathValue("topic")
	before, err := pastPosition("before", c.parameter("before"))
	numbers, err2 := c.partitionParameter()
	if err = cmp.Or(err, err2, c.need(auth.Delete, auth.Topic, name)); err != nil {
		return Change{}, err
	}
	brokers, err := c.connect()
	if err != nil {
		return Change{}, err
	}
	_, partitions, err := c.choosePartitions(name, numbers)
	if err != nil {
		return Change{}, err
	}
	if err := browse.CheckTrimUnit(c.ctx, brokers, partitions, c.parameter("before")); err != nil {
		return Change{}, invalid("before", "%v", err)
	}
	plan, err := brokers.PlanTrim(c.ctx, partitions, before)
	if err != nil {
		return Change{}, err
	}
	total, target := diagnose.Amount{}, name
	for _, t := range plan {
		total = total.Add(t.Records)
	}
	if numbers != nil {
		target += ":" + c.parameter("partition")
	}
	amount := total.Records()
	return c.destroy(c.change(diagnose.Command("topic", "trim", target, "--before", c.parameter("before")),
		"%s of %s %s deleted.", strings.ToUpper(amount[:1])+amount[1:], name, diagnose.Verb(total.N, "is", "are")),
		func(s loss.Surveyor) loss.Report { return s.Trim(c.ctx, plan, false) },
		func(brokers *admin.Client) error {
			done, err := brokers.Trim(c.ctx, plan)
			if i := slices.IndexFunc(done, func(t admin.Trim) bool { return t.Error != "" }); i >= 0 {
				return conflict("refused", "", "delete records in partition %d: %s", done[i].Partition, done[i].Error)
			}
			return err
		}, nil)
}

const (
	// replayedHeader is the header that identifies the original of a replayed record, as TOPIC/PARTITION/OFFSET.
	replayedHeader = "gregor.replayed-from"
	// maxTargets limits the number of topics that one replay writes to.
	maxTargets = 100
	// maxReplayBuffer is how many bytes a replay may have on their way.
	maxReplayBuffer = 8 << 20
)

// replaying is a replay in progress.
type replaying struct {
	stream
	Replay
	*selection
	started, reported time.Time
	targets           kit.Destinations
	partitionCounts   map[string]int // of the targets

	mu     sync.Mutex // guards the fields below, which the Kafka client's callbacks also use
	line   ReplayLine
	failed error
}

func (c *call) replay() (err error) {
	r := &replaying{stream: stream{call: c, mediaType: ndjson}, line: ReplayLine{Topics: []string{}}}
	r.partitionCounts = map[string]int{}
	err = c.decode(&r.Replay)
	if c.finish(); err != nil { // releases the body, because a replay can take hours
		return err
	} else if r.Rate != 0 && r.Rate < 0.01 {
		return invalid("rate", "the rate must be at least 0.01 (got %v)", r.Rate)
	} else if r.selection, err = c.selectRecords(r.Q, r.From, r.Until, r.Partitions); err != nil {
		return err
	} else if err = c.refuseMasked(r.name, "ask an administrator for the role unmasked"); err != nil {
		return err
	}
	r.key, r.keyOf = r.Key, r.KeyOf
	if err = c.enter(c.searches, nil); err == nil {
		err = c.open(r.selection)
	}
	if err == nil && r.Topic != "" {
		err = r.addTarget(r.Topic)
	}
	if err != nil {
		return err
	}
	r.source.Mask.RefusesLetters = true
	r.started, r.reported, r.line.Of, r.source.Fetched = time.Now(), time.Now(), browse.Length(r.ranges), r.report
	err = c.eachMatch(r.selection, r.copy)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), timeout)
	defer cancel()
	err = cmp.Or(err, c.kafka.Flush(ctx))
	line, failed := r.state()
	line.Warnings = r.filter.Warnings()
	if err = cmp.Or(err, failed); err == nil {
		line.Done = true
		err = r.send(line)
	} else if line.Sent > 0 { // start the stream, so that the user learns how far the replay got
		_, _ = r.Write(nil)
	}
	err = admin.New(c.kafka, timeout).ExplainRefusal(c.ctx, err, line.Topics...)
	return r.end(err, func(e *Error) any { line.Error = e; return line })
}

func (r *replaying) state() (ReplayLine, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.line.Read = r.source.Read
	return r.line, r.failed
}

func (r *replaying) report() error {
	line, err := r.state()
	if err != nil || time.Since(r.reported) < progressInterval {
		return err
	}
	r.reported = time.Now()
	line.Warnings = r.filter.Warnings()
	return r.send(line)
}

// addTarget adds a topic to the replay's destinations, after checking that the user may write to it.
func (r *replaying) addTarget(topic string) error {
	if slices.Contains(r.line.Topics, topic) {
		return nil
	} else if len(r.line.Topics) == maxTargets {
		return invalid("topic", "the records came from more than %d topics: narrow the search", maxTargets)
	} else if strings.HasPrefix(topic, "_") && r.Topic == "" { // the topic may come from a record's header
		return invalid("topic", "%s looks like an internal topic: name it in the request if you mean it", topic)
	} else if err := r.need(auth.Write, auth.Topic, topic); err != nil {
		return err
	}
	_, partitions, err := r.choosePartitions(topic, nil)
	r.partitionCounts[topic] = len(partitions)
	r.line.Topics = append(r.line.Topics, topic)
	r.readLimit(topic)
	return err
}

// copy produces a copy of a record, or only counts it in a dry run.
func (r *replaying) copy(original *browse.Record) error {
	k, err := original.Kafka(r.name)
	if err != nil {
		return err
	}
	origin := originOf(k.Headers)
	target := cmp.Or(r.Topic, origin.topic, r.name)
	if err := r.addTarget(target); err != nil {
		return err
	}
	copied := &kgo.Record{Topic: target, Partition: -1, Key: bytes.Clone(k.Key), Value: bytes.Clone(k.Value)}
	switch { // the original's producer may have used another partitioner
	case target == r.name:
		copied.Partition = k.Partition
	case target == origin.topic && origin.partition >= 0 && int(origin.partition) < r.partitionCounts[target]:
		copied.Partition = origin.partition
	}
	// A copy in the same retry or dead letter topic is still a failed record.
	startsOver := origin.topic != "" && (target != r.name || target == origin.topic)
	isCopy := false
	for _, h := range k.Headers {
		switch {
		case h.Key == replayedHeader:
			isCopy = true
		case strings.HasPrefix(h.Key, connectHeaders):
		case startsOver && origin.isSpring && isSpringHeader(h.Key):
		default:
			copied.Headers = append(copied.Headers, kgo.RecordHeader{Key: h.Key, Value: bytes.Clone(h.Value)})
		}
	}
	copied.Headers = append(copied.Headers, kgo.RecordHeader{Key: replayedHeader,
		Value: fmt.Appendf(nil, "%s/%d/%d", r.name, k.Partition, k.Offset)})
	r.line.DeadLetters += int64(count(startsOver))
	if r.line.Matches, r.line.Copies = r.line.Matches+1, r.line.Copies+int64(count(isCopy)); r.dryRun {
		return nil
	}
	if err := r.pace(); err != nil {
		return err
	} else if err := r.targets.Fit(r.ctx, r.kafka, copied); err != nil {
		return err
	}
	r.kafka.Produce(r.ctx, kit.StampForTimeout(copied), func(_ *kgo.Record, err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.line.Sent, r.failed = r.line.Sent+int64(count(err == nil)), cmp.Or(r.failed, err)
	})
	if r.kafka.BufferedProduceBytes() > maxReplayBuffer { // the client's own limit would refuse a larger record
		return r.kafka.Flush(r.ctx)
	}
	return nil
}

// pace waits until the next record is due. It returns an error if an earlier record could not be produced.
func (r *replaying) pace() error {
	for {
		if err := r.report(); err != nil || r.Rate == 0 {
			return err
		}
		wait := float64(r.line.Matches-1)/r.Rate - time.Since(r.started).Seconds()
		if wait <= 0 {
			return nil
		} else if err := r.sleep(time.Duration(min(wait, progressInterval.Seconds()) * float64(time.Second))); err != nil {
			return err
		}
	}
}
