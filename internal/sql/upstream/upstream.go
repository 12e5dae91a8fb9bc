// Package upstream finds the continuous queries that write a topic, directly or through others, and waits until they have caught up.
//
// A busy query always has a lag, so "caught up" means that it has passed the end offsets of one moment. A record crosses one topic
// after the other, each in a commit of its own. So the ends are fixed step by step, the earliest query first: those of its inputs,
// and, once it has passed these, those of its repartition topics. A commit can be visible before its records, so each step first
// waits for the open transactions in what the step before it has written. A step can also have put off some of its work, in a queue.
package upstream

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// Writer is a query whose results reach a topic.
type Writer struct {
	host.StoredQuery
	Of string // that topic
}

// Writers returns the queries that the records of some topics come from. Each is after those whose results it reads.
func Writers(all []host.StoredQuery, topics []string) (found []Writer) {
	isFound := map[string]bool{}
	var visit func(topic, reached string)
	visit = func(topic, reached string) {
		for _, q := range all {
			if isFound[q.Name] || !slices.Contains(q.Outputs, topic) {
				continue
			}
			isFound[q.Name] = true
			for _, input := range q.Inputs {
				visit(input, reached)
			}
			found = append(found, Writer{q, reached})
		}
	}
	for _, topic := range topics {
		visit(topic, topic)
	}
	return found
}

// Delay is what a wait is for.
type Delay struct {
	Writer
	Offsets int64 // that it has yet to pass, in one of its steps
	Err     error // why its progress is unknown
	// IsStarting means that the query has not committed any offset yet.
	IsStarting bool
	// IsSource means that the writer is a source of change events. Only its name and state are set.
	IsSource bool
	Waited   time.Duration
}

// IsLasting reports whether the delay is longer than that of a writer which keeps up.
func (d Delay) IsLasting() bool { return d.State != "" || d.Waited > 5*time.Second }

// String returns a clause with the writer as its subject.
func (d Delay) String() string {
	subject := fmt.Sprintf("the query %s, which feeds %s,", d.Name, d.Of)
	if d.IsSource {
		subject = fmt.Sprintf("the source %s, which feeds %s,", d.Name, d.Of)
	}
	switch {
	case d.State == host.QueryFailed:
		return subject + " has failed"
	case d.State != "":
		return subject + " is " + d.State
	case d.IsSource:
		return subject + " is behind its database"
	case d.Err != nil:
		return fmt.Sprintf("%s may be behind (%v)", subject, d.Err)
	case d.Offsets == 0:
		return subject + " has an open transaction"
	}
	return fmt.Sprintf("%s is %d offsets behind", subject, d.Offsets)
}

// Remedy returns what ends the delay.
func (d Delay) Remedy() string {
	if d.IsSource {
		return "gregor connector status " + d.Name + " shows its state"
	}
	name := tables.QuoteTopic(d.Name)
	switch d.State {
	case "":
		return "DESCRIBE QUERY " + name + "; shows its lag"
	case host.QueryFailed:
		return "DESCRIBE QUERY " + name + "; shows its error"
	}
	return "RESUME QUERY " + name + "; continues it"
}

// Tracker follows the progress of queries. It is not safe for concurrent use.
type Tracker struct {
	Cluster *tables.Cluster
	// OnDelay is called again and again during a wait. Its error ends that.
	OnDelay func(Delay) error
	// SkipsParked means that a query has caught up although its lookups still wait for rows.
	SkipsParked bool
	// Until returns the offset beyond which the writers do not read a partition. It may be nil.
	Until func(topic string, partition int32) int64

	listings   map[string]listing // by application
	isStarting bool               // see Delay
}

// Await returns once the results for all records that the writers' inputs have now are visible.
func (t *Tracker) Await(ctx context.Context, writers []Writer) error {
	for _, w := range writers {
		if err := t.awaitQuery(ctx, w); err != nil {
			return err
		}
	}
	return nil
}

// AwaitWritten also waits for the records of the transactions that are open in a query's inputs.
func (t *Tracker) AwaitWritten(ctx context.Context, w Writer) error {
	if err := t.awaitTransactions(ctx, w, w.Inputs); err != nil {
		return err
	}
	return t.awaitQuery(ctx, w)
}

func (t *Tracker) awaitQuery(ctx context.Context, w Writer) error {
	if _, err := t.awaitStep(ctx, w, w.Inputs); err != nil {
		return err
	}
	var repartitions []string
	err := t.poll(ctx, w, func() (_ bool, _ int64, err error) {
		repartitions, err = t.repartitionsOf(ctx, w)
		return true, 0, err
	})
	if err == nil {
		err = t.awaitRepartitions(ctx, w, repartitions)
	}
	hadParked := !t.SkipsParked
	for i := 0; hadParked && err == nil && slices.ContainsFunc(repartitions, isOfStep(w, continuous.LookupStep(i))); i++ {
		if hadParked, err = t.awaitParked(ctx, w); hadParked && err == nil { // each lookup can park a record once
			err = t.awaitRepartitions(ctx, w, repartitions)
		}
	}
	if err != nil {
		return err
	}
	return t.awaitTransactions(ctx, w, w.Outputs)
}

func (t *Tracker) awaitRepartitions(ctx context.Context, w Writer, repartitions []string) (err error) {
	hadLag := true
	for step := 0; step < len(repartitions) && hadLag && err == nil; step++ { // no record crosses one of them twice
		if err = t.awaitTransactions(ctx, w, repartitions); err == nil {
			hadLag, err = t.awaitStep(ctx, w, repartitions)
		}
	}
	return err
}

// isOfStep returns a test for the topics of a query whose step begins with some text.
func isOfStep(w Writer, step string) func(topic string) bool {
	return func(topic string) bool { return strings.HasPrefix(topic, w.Application+"-"+step) }
}

// awaitParked waits for the records that the lookups of a query have parked so far.
func (t *Tracker) awaitParked(ctx context.Context, w Writer) (hadAny bool, err error) {
	var position continuous.Position
	err = t.poll(ctx, w, func() (_ bool, _ int64, err error) {
		position, err = t.positionOf(ctx, w)
		return true, 0, err
	})
	maps.DeleteFunc(position.Queues, func(p admin.TopicPartition, q streamcommit.Queue) bool {
		return q.Done == q.Queued || !isOfStep(w, continuous.LookupPrefix)(p.Topic)
	})
	if err != nil || len(position.Queues) == 0 {
		return false, err
	}
	return true, t.awaitQueues(ctx, w, position.Queues)
}

// AwaitPath returns once a query has taken all that an input has now through one of its repartition topics.
func (t *Tracker) AwaitPath(ctx context.Context, w Writer, input, repartition string) error {
	for _, topic := range []string{input, repartition} {
		if err := t.awaitTransactions(ctx, w, []string{topic}); err != nil {
			return err
		}
		if _, err := t.awaitStep(ctx, w, []string{topic}); err != nil {
			return err
		}
	}
	return nil
}

// poll repeats a check until it is done.
func (t *Tracker) poll(ctx context.Context, w Writer, check func() (isDone bool, offsets int64, err error)) error {
	began := time.Now()
	for pauses := backoff.New(20*time.Millisecond, 500*time.Millisecond); ; {
		isDone, offsets, err := check()
		if isDone && err == nil {
			return nil
		} else if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			clear(t.listings) // a reset deletes the topics
			err = admin.Explain(err, "")
		}
		if err := t.OnDelay(Delay{Writer: w, Offsets: offsets, Err: err, IsStarting: t.isStarting, Waited: time.Since(began)}); err != nil {
			return err
		}
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
	}
}

// awaitStep waits until a query has committed the present ends of some topics, and has done the work for them.
func (t *Tracker) awaitStep(ctx context.Context, w Writer, topics []string) (hadLag bool, err error) {
	var left []admin.Range
	var position continuous.Position
	err = t.poll(ctx, w, func() (_ bool, _ int64, err error) {
		position, err = t.positionOf(ctx, w) // before the ends, so that no lag means that nothing is on its way
		t.isStarting = err == nil && len(position.Offsets) == 0
		if err == nil && left == nil {
			left, err = t.ranges(ctx, topics, true)
			for i := 0; i < len(left) && t.Until != nil; i++ {
				left[i].To = min(left[i].To, t.Until(left[i].Topic, left[i].Partition))
			}
		}
		if err != nil {
			return false, 0, err
		}
		for i, r := range left {
			left[i].From = max(r.From, position.Offsets[r.TopicPartition])
		}
		unread := slices.DeleteFunc(slices.Clone(left), isEmpty)
		if len(unread) > 0 { // they may be only the markers of transactions
			unread, err = t.Cluster.Admin().Unread(ctx, unread, true)
		}
		hadLag = hadLag || len(unread) > 0
		return len(unread) == 0, browse.Length(unread), err
	})
	if err != nil {
		return hadLag, err
	}
	queues := position.Queues
	maps.DeleteFunc(queues, func(p admin.TopicPartition, q streamcommit.Queue) bool {
		return q.Done == q.Queued || !slices.Contains(topics, p.Topic) || isOfStep(w, continuous.LookupPrefix)(p.Topic)
	})
	if len(queues) == 0 {
		return hadLag, nil
	}
	return true, t.awaitQueues(ctx, w, queues)
}

// awaitQueues waits until the jobs that some queues had are done.
func (t *Tracker) awaitQueues(ctx context.Context, w Writer, queues map[admin.TopicPartition]streamcommit.Queue) error {
	return t.poll(ctx, w, func() (_ bool, jobs int64, err error) {
		position, err := t.positionOf(ctx, w)
		for partition, then := range queues {
			now := position.Queues[partition]
			jobs = max(jobs, min(then.Queued, now.Queued)-now.Done) // a reset empties the queue
		}
		return jobs == 0, jobs, err
	})
}

func isEmpty(r admin.Range) bool { return r.From >= r.To }

// awaitTransactions waits until all that has been written to some topics is committed or aborted.
func (t *Tracker) awaitTransactions(ctx context.Context, w Writer, topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	var written []admin.Range
	return t.poll(ctx, w, func() (_ bool, _ int64, err error) {
		if written == nil {
			if written, err = t.ranges(ctx, topics, false); err != nil {
				return false, 0, err
			}
		}
		stable, err := t.Cluster.Admin().StableOffsets(ctx, topics...)
		isOpen := func(r admin.Range) bool { return admin.OrUnknown(stable.Known(r.Topic, r.Partition)) < r.To }
		return !slices.ContainsFunc(written, isOpen), 0, err
	})
}

func (t *Tracker) ranges(ctx context.Context, names []string, committed bool) ([]admin.Range, error) {
	topics, err := t.Cluster.Admin().Topics(ctx, names...)
	if err != nil {
		return nil, err
	}
	var partitions []admin.TopicPartition
	for _, topic := range topics {
		all, err := browse.ChoosePartitions(topic, nil)
		if err != nil {
			return nil, err
		}
		partitions = append(partitions, all...)
	}
	return t.Cluster.Admin().Ranges(ctx, partitions, admin.Position{Kind: admin.Earliest}, nil, committed)
}

// positionOf also knows that of a query whose offsets have expired.
func (t *Tracker) positionOf(ctx context.Context, w Writer) (continuous.Position, error) {
	config := map[string]string{wire.QueryApplicationOption: w.Application, wire.QueryInputsOption: w.Inputs[0]}
	return continuous.PositionOf(ctx, t.Cluster, config)
}

// listInterval is how long a query's repartition topics are remembered, since finding them lists all topics of the cluster.
const listInterval = 5 * time.Minute

type listing struct {
	at      time.Time
	commits int
	names   []string
}

// repartitionsOf lists again when the query has committed further partitions, as it does when it starts.
func (t *Tracker) repartitionsOf(ctx context.Context, w Writer) ([]string, error) {
	application := w.Application
	position, err := t.positionOf(ctx, w)
	commits := position.Offsets
	if err != nil || len(commits) == 0 { // so it has written nothing
		return nil, err
	}
	if known := t.listings[application]; known.commits == len(commits) && time.Since(known.at) < listInterval {
		return known.names, nil
	}
	topics, err := t.Cluster.Admin().FreshTopics(ctx)
	if err != nil {
		return nil, err
	}
	found := listing{at: time.Now(), commits: len(commits)}
	for _, topic := range topics {
		if owner, _ := wire.QueryApplicationOf(topic.Name); owner == application && strings.HasSuffix(topic.Name, "-repartition") {
			found.names = append(found.names, topic.Name)
		}
	}
	if t.listings == nil {
		t.listings = map[string]listing{}
	}
	t.listings[application] = found
	return found.names, nil
}
