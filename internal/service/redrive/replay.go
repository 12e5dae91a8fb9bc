package redrive

// A replay copies chosen records of a topic: a dead letter back to its origin, and any other record to the topic itself or to
// one that the user names. Count judges each record and returns a cursor, which fixes what the user confirms. Later records, and
// those that had an obstacle, are never sent with it.
//
// The position cannot be in a consumer group, for which the user would need another permission, nor in a node, whose restart
// is the usual reason for a cut connection. So it travels in the cursor, and the client stores it: a step sends the round that
// its cursor intends, prepares the next one, and ends where a redrive would commit. It sends nothing else. If the answer is
// lost, the client repeats the step, on any node, and the brokers drop the batches that they already have.
//
// A share group's letters are the exception. Its redrives must learn of them, so a step hands them to one.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

const (
	// CopiedFrom is the header that names the original of a copy, as TOPIC/PARTITION/OFFSET. A returned dead letter has none.
	CopiedFrom = "gregor.replayed-from"
	// maxTargets limits the topics that a replay writes to.
	maxTargets = 100
	// maxReasons limits Replay.LeftOut.
	maxReasons = 20
	// producerMemory is how long brokers are trusted to know a producer. Their default is a day.
	producerMemory = time.Hour
	// groupStep is about how long a step with a share group's letters takes at its rate.
	groupStep = 5 * time.Second
)

var replayLimits = limits{jobs: 10_000, batches: 256}

// Replay describes a replay. It is used for one request.
type Replay struct {
	Client *kgo.Client // with acks=all
	// Observer has rights that the user may lack. It only looks for obstacles: no record that it reads is sent.
	Observer *kgo.Client
	Timeout  time.Duration
	Topic    admin.Topic
	Source   *browse.Source // of that topic
	// Request describes the selection, To and Accept. A cursor works only with the same one.
	Request string
	To      string // the topic for all copies; "" for the default
	Accept  []Risk
	Rate    float64 // records per second; 0 for no limit
	// Select visits the selected records in a range, including those of open transactions.
	Select func(admin.Range, func(*browse.Record) error) error
	// Permit returns an error unless the user may copy from one topic to another.
	Permit func(from, to string) error

	// The fields from here on are results. Letters counts the planned dead letters, and Copies the planned copies of copies.
	Letters, Copies int64
	LeftOut         []Reason
	Notices         []string
}

// Reason is why some selected records are not sent.
type Reason struct {
	Why     string
	Risk    Risk // set if the user can overrule the reason
	IsKept  bool // the records could be sent once the cause is gone
	Records int64
	First   Place
}

type replayRun struct {
	*run
	replay    *Replay
	cursor    *Cursor
	permitted map[[2]string]bool
	observed  topics // as the observer sees them
	// resumed is the intent of the cursor. If pauses is set, any other intent ends the step.
	resumed intent
	pauses  bool
}

func (r *Replay) newRun(c *Cursor) *replayRun {
	run := &replayRun{run: newRun(r.options(""), replayLimits), replay: r, cursor: c, permitted: map[[2]string]bool{}}
	run.owner, run.letters, run.source = run, r.Topic, r.Source
	run.observed = newTopics(r.Observer, r.Timeout)
	run.topics.rulesFrom = run.observed.brokers
	if r.Rate > 0 {
		run.pace = &pace{rate: r.Rate, due: c.due}
	}
	return run
}

func (r *Replay) options(group string) Options {
	return Options{Group: group, Client: r.Client, Timeout: r.Timeout, Accept: r.Accept, Notice: func(string, ...any) {}}
}

// errPaused ends a step.
var errPaused = errors.New("the client has to store the cursor")

// Send sends all that a cursor has left, and keeps its counts current. After an error, the cursor cannot be used again.
func (r *Replay) Send(ctx context.Context, c *Cursor) error {
	for run := r.newRun(c); !c.IsFinished(); {
		if err := run.advance(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Step advances a cursor by one round. The same cursor can be given again, after an error too: no record is sent twice.
func (r *Replay) Step(ctx context.Context, c *Cursor) error {
	run := r.newRun(c)
	run.pauses = true
	var err error
	if len(c.stretch) == 0 && !c.IsFinished() {
		err = run.advance(ctx)
	}
	for err == nil && len(c.stretch) > 0 {
		err = run.advance(ctx)
	}
	if run.pace != nil {
		c.due = run.pace.due
	}
	if errors.Is(err, errPaused) {
		c.written = time.Now()
		return nil
	}
	return err
}

// advance sends the first stretch, or else some letters of the first group.
func (r *replayRun) advance(ctx context.Context) error {
	c := r.cursor
	if len(c.stretch) == 0 {
		return r.sendGroupShare(ctx)
	}
	s := c.stretch[0]
	c.current = cmp.Or(c.current, &position{partition: s.partition, next: s.from})
	err := r.sendStretch(ctx, s, c.current)
	r.noteSent()
	if err == nil {
		c.stretch, c.current = c.stretch[1:], nil
	}
	return err
}

func (r *replayRun) noteSent() {
	r.cursor.Sent += int64(r.Result.Returned) + r.recovered
	r.Result.Returned, r.recovered = 0, 0
}

func (r *replayRun) sendStretch(ctx context.Context, s stretch, p *position) error {
	r.resumed, r.trustsIntent = p.intent, time.Since(r.cursor.written) < producerMemory
	r.topics.read = map[string][]int32{} // where to look for an intent's batches
	for _, name := range r.cursor.Topics {
		r.topics.read[name] = []int32{}
	}
	r.source.Gap = nil // the end of the replay accounts for deleted records
	if err := r.finishEarlierRuns(ctx, p); err != nil {
		return err
	}
	round := &round{position: p}
	rest := admin.Range{TopicPartition: admin.TopicPartition{Topic: r.letters.Name, Partition: s.partition}, From: p.next, To: s.to}
	err := r.replay.Select(rest, func(record *browse.Record) error {
		if record.Transaction != "" || s.excluded.has(record.Offset) {
			return nil
		}
		k, err := record.Kafka(r.letters.Name)
		if err != nil {
			return err
		}
		return r.retry(ctx, round, k)
	})
	if err != nil {
		return err
	}
	return r.complete(ctx, round)
}

// sendGroupShare has a redrive return the next letters of a share group. Its position makes a repeated step harmless.
func (r *replayRun) sendGroupShare(ctx context.Context) error {
	share := &r.cursor.groups[0]
	most := int64(replayLimits.jobs)
	if r.pace != nil {
		most = max(int64(min(r.pace.rate*groupStep.Seconds(), float64(most))), 1)
	}
	letters := share.letters.first(most)
	left := letters.count()
	g := r.newGroupRun(share.group, map[int32]offsets{share.partition: letters})
	g.pace = r.pace
	g.judged = func(l *letter, o *obstacle) {
		if o != nil {
			r.replay.leaveOut(l.Place, o, 1)
			r.cursor.missed++
			left--
		}
	}
	g.vanished = func(letters int64) { left -= letters }
	if err := g.runChosen(ctx); err != nil {
		return err
	}
	r.cursor.Sent += left
	if share.letters.remove(0, letters.end()); len(share.letters) == 0 {
		r.cursor.groups = r.cursor.groups[1:]
	}
	return r.report()
}

func (r *replayRun) newGroupRun(group string, only map[int32]offsets) *groupRun {
	g := newGroupRun(r.replay.options(group))
	g.letters, g.only, g.topics.rulesFrom = r.letters, only, r.observed.brokers
	return g
}

// report lets the caller show the progress, and end the replay.
func (r *replayRun) report() error {
	if r.source.Fetched == nil {
		return nil
	}
	return r.source.Fetched()
}

// retry adds a planned record to the round, unless it has an obstacle now.
func (r *replayRun) retry(ctx context.Context, round *round, k *kgo.Record) error {
	p, l := round.position, r.asLetter(k)
	j, obstacle, err := r.judge(ctx, l, k, p.doubtful.has(k.Offset))
	if err != nil {
		return err
	} else if obstacle != nil {
		r.setAside(p, l, obstacle)
		return nil
	}
	for _, b := range round.resumes.batches { // the topic may have gained partitions since
		if b.letters.has(k.Offset) && int(b.partition) < len(j.topic.Partitions) {
			j.partition = b.partition
		}
	}
	return r.enqueue(ctx, round, j)
}

func (r *replayRun) setAside(p *position, l *letter, o *obstacle) {
	r.replay.leaveOut(l.Place, o, 1)
	r.cursor.missed++
	p.keep(l.Offset)
	p.finish(l.Offset, l.Offset+1)
}

func (r *replayRun) noteVanished(int32, span) {} // Cursor.Deleted counts them

func (r *replayRun) store(_ context.Context, p *position) error {
	if r.pauses && len(p.intent.batches) > 0 && (len(r.resumed.batches) == 0 || p.intent.producer != r.resumed.producer) {
		return errPaused
	}
	r.noteSent()
	return r.report()
}

func (r *Replay) leaveOut(first Place, o *obstacle, records int64) {
	why := cmp.Or(o.kind, o.why)
	i := slices.IndexFunc(r.LeftOut, func(one Reason) bool { return one.Why == why })
	switch {
	case i >= 0:
		r.LeftOut[i].Records += records
	case len(r.LeftOut) == maxReasons:
		r.LeftOut[maxReasons-1].Why, r.LeftOut[maxReasons-1].Risk = "it has one of several other obstacles", ""
		r.LeftOut[maxReasons-1].Records += records
	default:
		r.LeftOut = append(r.LeftOut, Reason{Why: why, Risk: o.risk, IsKept: o.fate == kept, Records: records, First: first})
	}
}

// asLetter returns the dead letter that a record is. For a record that is copied as it is, the letter has only a place. A dead
// letter that is copied within its topic has still failed, so it is one of those.
func (r *replayRun) asLetter(k *kgo.Record) *letter {
	l := recognize(k)
	if l == nil || r.replay.To == r.letters.Name && l.origin.topic != r.letters.Name {
		return &letter{Place: Place{k.Partition, k.Offset}, isPlain: true}
	}
	return l
}

// judge returns the job for a record, or the obstacle.
func (r *replayRun) judge(ctx context.Context, l *letter, k *kgo.Record, doubtful bool) (*job, *obstacle, error) {
	if !l.isPlain && l.origin.topic == "" {
		return nil, nameless, nil
	}
	t, err := r.target(ctx, r.letters.Name, cmp.Or(r.replay.To, l.origin.topic, r.letters.Name))
	if err != nil {
		return nil, nil, err
	}
	o, partition, returns := l.copy, int32(-1), t.Name == l.origin.topic
	switch {
	case l.isPlain:
		if o = r.plainCopy(k); t.Name == r.letters.Name { // the original's producer may have used another partitioner
			partition = k.Partition
		}
	case l.hasExpired():
		return nil, expired, nil
	case l.isValid:
		var obstacle *obstacle
		if o, obstacle, err = r.findOriginal(ctx, l, t); o == nil {
			return nil, obstacle, err
		}
	case o == nil:
		return nil, nameless, nil
	}
	mayBeCompacted := t.rules.KeyRequired || t.rules.Unknown != nil && o.key != nil
	if obstacle := r.weigh(o, mayBeCompacted && (returns || t.Name == r.letters.Name), doubtful); obstacle != nil {
		return nil, obstacle, nil
	}
	if returns {
		partition = l.origin.partition
	}
	return newJob(t, partition, l, o), nil, nil
}

// target returns the topic for some copies, if the user may make them.
func (r *replayRun) target(ctx context.Context, from, to string) (*topic, error) {
	if err := r.permit(from, to); err != nil {
		return nil, err
	}
	t, err := r.topics.named(ctx, to)
	if t == nil && err == nil {
		err = &admin.NotFoundError{Kind: "topic", Name: to}
	}
	return t, err
}

func (r *replayRun) permit(from, to string) error {
	if r.permitted[[2]string{from, to}] {
		return nil
	}
	if err := r.replay.Permit(from, to); err != nil {
		return err
	}
	r.permitted[[2]string{from, to}] = true
	if !slices.Contains(r.cursor.Topics, to) {
		r.cursor.Topics = append(r.cursor.Topics, to)
	}
	if len(r.cursor.Topics) > maxTargets {
		return LimitError(fmt.Sprintf("the records came from more than %d topics", maxTargets))
	}
	return nil
}

// LimitError means that a selection is too varied for one replay.
type LimitError string

func (e LimitError) Error() string { return string(e) }

// findOriginal returns the record that a letter stands for, to be written to a topic.
func (r *replayRun) findOriginal(ctx context.Context, l *letter, to *topic) (*original, *obstacle, error) {
	if l.copy != nil {
		if err := r.inspect(ctx, l); err != nil {
			return nil, nil, r.errorAt(l, err)
		} else if l.copy.hasHeaders || l.copy.erased {
			return l.copy, nil, nil
		}
	}
	from, err := r.topics.named(ctx, l.origin.topic)
	switch {
	case err != nil:
		return nil, nil, err
	case from == nil && l.copy == nil:
		return nil, keep("topic %s does not exist or you may not read it, and the dead letter has no copy", l.origin.topic), nil
	case from == nil:
		return l.copy, nil, nil
	case from != to:
		if err := r.permit(from.Name, to.Name); err != nil {
			return nil, nil, err
		}
	}
	o, obstacle, err := r.find(ctx, from, l)
	if err != nil {
		err = r.errorAt(l, err)
	}
	return o, obstacle, err
}

// inspect notes in a letter's copy whether its record has been erased, and what has become of its transaction.
func (r *replayRun) inspect(ctx context.Context, l *letter) error {
	from, err := r.observed.named(ctx, l.origin.topic)
	if from == nil {
		return err
	}
	stored, isHole, err := r.observed.recordAt(ctx, from, l.origin.partition, l.origin.offset)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		r.Notice("not checked whether the records of topic %s have been erased or aborted: %v", from.Name, err)
		return nil
	}
	l.copy.erased = isHole && l.copy.key != nil
	if stored != nil && bytes.Equal(stored.key, l.copy.key) && bytes.Equal(stored.value, l.copy.value) {
		l.copy.transaction = stored.transaction
	}
	return err
}

// plainCopy returns a record with a header that says where it is from.
func (r *replayRun) plainCopy(k *kgo.Record) *original {
	headers := slices.DeleteFunc(headersOf(k.Headers), func(h record.Header) bool { return h.Key == CopiedFrom })
	from := record.Header{Key: CopiedFrom, Value: fmt.Appendf(nil, "%s/%d/%d", k.Topic, k.Partition, k.Offset)}
	return &original{key: k.Key, value: k.Value, headers: append(headers, from), hasHeaders: true, codec: record.Snappy}
}
