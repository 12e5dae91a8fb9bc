// Package redrive returns dead letters to their topics, each exactly once. It is a Kafka client. Run returns those of a share
// group. A Replay copies chosen records of any topic with the same guards and rounds, and keeps its position in a cursor.
//
// The simple way is to produce some records and then commit the position in the dead letter topic. A kill between the two
// runs the jobs twice. A transaction does not help, because share groups deliver aborted records by default.
//
// So a run works in rounds. A round takes a new producer id, and first stores its intent with the position: that id, and for
// each partition the letters of one batch and the partition's end. Then it sends the batches. A run that finds an intent
// looks for that producer id after those ends. It sends the batches that it does not find with the same id and sequence
// number, so the broker drops one of the two if the first is still on its way. If the records that would tell are gone, the
// letters are in doubt, and the user decides. Runs exclude each other through the group that has the position: see lease.
//
// A letter that cannot be returned now does not hold up the others. The position lists it, and each run tries it again.
package redrive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Options configures a run.
type Options struct {
	Group   string
	Client  *kgo.Client // with acks=all
	Connect kit.Connect // for the client that reads the letters
	Timeout time.Duration
	DryRun  bool
	OnGap   follow.Policy
	// AnyTopic trusts the offsets in a topic that has another id than the letter names.
	AnyTopic bool
	Accept   []Risk
	// Skip lists letters of Result.Topic to give up. With SkipKept, so are all that would be kept.
	Skip     []Place
	SkipKept bool
	Notice   func(format string, args ...any)
}

// Place is where a letter is in the dead letter topic.
type Place struct {
	Partition int32
	Offset    int64
}

// Result counts the letters of a run.
type Result struct {
	Group    string `json:"group"`
	Topic    string `json:"topic"`
	Returned int    `json:"returned"`
	Skipped  int    `json:"skipped"`
	Kept     int    `json:"kept"`
	// Read lists the dead letter topics that exist. Topic is the one for new letters.
	Read []string `json:"-"`
	// OtherTopic means that some letters were skipped only because their topic has another id.
	OtherTopic bool `json:"-"`
}

// groupRun returns the letters of a share group, and keeps its positions in a consumer group.
type groupRun struct {
	*run
	lease     *lease // nil in a dry run
	positions map[int32]*position
	choice
}

func newGroupRun(o Options) *groupRun {
	r := &groupRun{run: newRun(o, groupLimits)}
	r.owner, r.Result.Group = r, o.Group
	return r
}

// Run returns the dead letters that have been written so far. The result also counts what a failed run has done.
func Run(ctx context.Context, o Options) (Result, error) {
	r := newGroupRun(o)
	r.again = "; run the command again"
	err := r.runTopics(ctx)
	return r.Result, err
}

func (r *groupRun) runTopics(ctx context.Context) error {
	topics, err := r.describeGroup(ctx)
	if err != nil {
		return err
	}
	for _, r.letters = range topics {
		r.Result.Read = append(r.Result.Read, r.letters.Name)
		if err := r.runTopic(ctx); err != nil {
			return err
		}
	}
	return nil
}

// runTopic returns the letters in r.letters.
func (r *groupRun) runTopic(ctx context.Context) error {
	r.source = browse.NewSource(r.Client, r.letters, r.Timeout)
	reader, err := r.plan(ctx)
	if err != nil || reader.Finished() && len(reader.Missed) == 0 && !r.hasUnfinished() {
		return err
	}
	if !r.DryRun {
		if r.lease, err = takeLease(ctx, r.Client, r.Group+kafka.RedriveSuffix, r.letters, r.Timeout); err != nil {
			return err
		}
		defer r.lease.release(ctx)
		if reader, err = r.plan(ctx); err != nil { // another run may have gone on until now
			return err
		}
	}
	if err := r.passGaps(ctx, reader.Missed); err != nil {
		return err
	}
	for _, partition := range slices.Sorted(maps.Keys(r.positions)) {
		if err := r.finishEarlierRuns(ctx, r.positions[partition]); err != nil {
			return err
		}
	}
	if reader.Finished() {
		return nil
	}
	if err := r.recall(ctx); err != nil {
		return err
	}
	if r.only != nil {
		return r.readChosenLetters(ctx)
	}
	return r.readNewLetters(ctx, reader)
}

var errNoShareGroup = errors.New("not a share group, so it has no dead letters")

// describeGroup finds the group's dead letter topics, and the topics that it reads.
func (r *groupRun) describeGroup(ctx context.Context) (letters []admin.Topic, _ error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	g, err := r.brokers.Groups.Describe(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	if g.Type != admin.ShareType {
		return nil, fmt.Errorf("group %q is %w", r.Group, errNoShareGroup)
	}
	r.topics.read = map[string][]int32{}
	for _, o := range g.Offsets {
		r.topics.read[o.Topic] = append(r.topics.read[o.Topic], o.Partition)
	}
	r.Result.Topic, letters, err = letterTopics(ctx, r.brokers, r.Group)
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return nil, explainConfigsDenial(ctx, r.brokers, r.Group, err)
	}
	if err == nil && len(letters) == 0 && !kafka.IsOwnLetterTopic(r.Result.Topic) {
		return nil, &admin.NotFoundError{Kind: "topic", Name: r.Result.Topic}
	}
	return letters, err
}

// plan reads the positions, and returns a reader for the letters after them.
func (r *groupRun) plan(ctx context.Context) (*browse.Reader, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	commits, err := r.brokers.Groups.Commits(ctx, r.Group+kafka.RedriveSuffix)
	if err != nil {
		return nil, err
	}
	r.positions = map[int32]*position{}
	resume := &follow.Cursor{ID: browse.TopicID(r.letters), Next: map[int32]int64{}}
	for tp, commit := range commits { // any order
		if tp.Topic != r.letters.Name {
			continue
		}
		if r.positions[tp.Partition], err = parsePosition(tp.Partition, commit); err != nil {
			return nil, fmt.Errorf("the position of group %s%s in %s-%d %w", r.Group, kafka.RedriveSuffix, tp.Topic, tp.Partition, err)
		}
		resume.Next[tp.Partition] = commit.Offset
	}
	return browse.Plan(ctx, r.brokers, browse.Query{Topics: []string{r.letters.Name}, To: &admin.Position{Kind: admin.Latest},
		Resume: resume, Timeout: r.Timeout})
}

func (r *groupRun) hasUnfinished() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(r.positions)), (*position).hasUnfinished)
}

func (r *groupRun) position(partition int32) *position {
	if r.positions[partition] == nil {
		r.positions[partition] = &position{partition: partition}
	}
	return r.positions[partition]
}

// store makes a position durable. It fails if another run has taken over.
func (r *groupRun) store(ctx context.Context, p *position) error {
	if r.DryRun {
		return nil
	}
	return r.lease.commit(ctx, p.partition, p.next, p.metadata())
}

// passGaps reports the gaps among the letters and moves past them, or returns the gap at which the user wants to stop.
func (r *groupRun) passGaps(ctx context.Context, events []follow.Event) error {
	for _, e := range events {
		if r.OnGap.StopsAt(e) {
			return fmt.Errorf("%w; stopped because of --on-gap stop", e)
		} else if e.EndsTopic() {
			return fmt.Errorf("%w: run the command again", e)
		}
		r.Notice("%v", e)
		if e.Moves() {
			p := r.position(e.Partition)
			r.noteVanished(e.Partition, span{e.From, e.To})
			p.moveTo(e.To)
			if err := r.store(ctx, p); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *groupRun) readNewLetters(ctx context.Context, reader *browse.Reader) error {
	if err := reader.Open(r.Connect); err != nil {
		return err
	}
	defer reader.Client().Close()
	for finished := false; !finished; {
		events, batches, err := reader.Poll(ctx)
		if err != nil {
			return err
		}
		if err := r.passGaps(ctx, events); err != nil {
			return err
		}
		for _, b := range batches {
			if err := r.handleNew(ctx, b); err != nil {
				return err
			}
		}
		if finished = reader.Finished(); len(batches) == 0 {
			if finished, err = reader.CheckEnd(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *groupRun) handleNew(ctx context.Context, b browse.Batch) error {
	round := &round{position: r.position(b.Partition)}
	for _, record := range b.Records {
		if err := r.handleNewLetter(ctx, round, parseLetter(record)); err != nil {
			return err
		}
	}
	return r.complete(ctx, round)
}

func (r *groupRun) handleNewLetter(ctx context.Context, round *round, l *letter) error {
	p := round.position
	if p.isFull() { // perhaps only with the round's letters
		if err := r.complete(ctx, round); err != nil {
			return err
		} else if p.isFull() {
			return errTooManyKept
		}
	}
	if l.group != r.Group {
		p.next = l.Offset + 1
		return nil
	}
	if first, twice := r.seen.add(l); twice {
		r.setAside(p, l, repeats(first))
		return nil
	}
	return r.handle(ctx, round, l)
}

// handle adds a letter to the round, or sets it aside.
func (r *groupRun) handle(ctx context.Context, round *round, l *letter) error {
	p := round.position
	if l.group != r.Group { // the topic was restored, and has another letter at this offset
		p.finish(l.Offset, l.Offset+1)
		return nil
	}
	if !r.isChosen(l) {
		p.keep(l.Offset)
		return nil
	}
	job, obstacle, err := r.judge(ctx, l, p.doubtful.has(l.Offset))
	if err != nil {
		return r.errorAt(l, err)
	}
	if obstacle != nil {
		r.setAside(p, l, obstacle)
		return nil
	}
	if r.judged != nil {
		r.judged(l, nil)
	}
	return r.enqueue(ctx, round, job)
}

// retry handles a letter that the position keeps.
func (r *groupRun) retry(ctx context.Context, round *round, k *kgo.Record) error {
	return r.handle(ctx, round, parseLetter(k))
}

// setAside tells the user why a letter is not returned, and notes in the position whether to try it again.
func (r *groupRun) setAside(p *position, l *letter, o *obstacle) {
	verb := "skipping"
	if o.fate == kept && !r.SkipKept {
		verb = "keeping"
		r.Result.Kept++
	} else {
		r.Result.Skipped++
	}
	why := o.why
	if o.risk != "" {
		why += fmt.Sprintf("; --accept %s returns it anyway", o.risk)
	}
	r.Notice("%s offset %d of %s-%d: %s", verb, l.Offset, r.letters.Name, l.Partition, why)
	if r.judged != nil && r.isChosen(l) {
		r.judged(l, o)
	}
	p.keep(l.Offset)
	if o.fate == final || r.SkipKept {
		p.finish(l.Offset, l.Offset+1)
	}
}
