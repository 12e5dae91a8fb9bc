package link

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// pilot steers a link, while this node's controller is the active one.
type pilot struct {
	*worker
	name   string
	source Source
	memory

	wish  atomic.Pointer[wish]
	hurry atomic.Bool
	last  atomic.Pointer[summary]

	// requests counts the commands that have asked for a thorough round. tickets has the last of them, for the commands' loop.
	requests atomic.Uint64
	tickets  []uint64
	handover atomic.Pointer[handover]
}

// memory is what a pilot knows from earlier rounds. It is lost when the controller changes.
type memory struct {
	since                   time.Time
	contactAt, failingSince int64
	sight                   *bool // whether the link's user may describe any topic; nil until that is known
	configuredAt            time.Time
	seen                    map[string]*seenTopic
	groups                  map[string]*seenGroup
	groupsKnown             bool  // a pass has read all groups
	offsetsAt               int64 // see wire.LinkStatus.GroupOffsetsAt
	groupsFailingSince      int64
	answered                uint64 // the requests that a thorough round has followed
	gregor                  *bool  // whether the source runs Gregor; nil until that is known
	facts                   facts
	erasures                sourceErasures
	number                  uint64 // of the round
	trimLimits              trimLimits
}

// seenTopic is what the source has last shown of a topic.
type seenTopic struct {
	ends         []int64
	stillSince   time.Time
	written      bool // the ends were seen to move
	differsSince time.Time
	configs      map[string]string // effective values; nil until they were read
	unsynced     error             // why the topic or its configs cannot be copied
}

// round is one pass over a link.
type round struct {
	*pilot
	link    metadata.Link
	wish    *wish // may be nil
	began   time.Time
	layout  layout
	reports map[kafka.TopicPartition]report
	unseen  map[string]error   // the topics whose ends this round lacks
	starts  map[string][]int64 // of the internal topics, read before their ends
	found   wire.LinkStatus

	thorough        bool // it also reads the source's configs and quotas
	groupsListed    bool // memory.groups lacks none of the source's groups
	unreadPositions error
}

func startPilot(e *env, l metadata.Link) *pilot {
	p := &pilot{worker: e.newWorker("link pilot"), name: l.Name}
	p.start(func(t *task) {
		p.source = p.Dial(l.LinkSpec)
		defer p.source.Close()
		for {
			p.steer(t)
			t.Sleep(tick)
			for rest := p.interval - tick; rest > 0 && !p.hurry.Swap(false); rest -= tick {
				t.Sleep(tick)
			}
		}
	})
	return p
}

func (p *pilot) steer(t *task) {
	link, ok := p.Image().Link(p.name)
	if !ok || !p.Controller.Active() {
		p.memory = memory{}
		p.last.Store(nil)
		return
	}
	r := &round{pilot: p, link: link, wish: p.wish.Load(), began: p.Runtime.Now(), unseen: map[string]error{}}
	if p.seen == nil {
		p.memory = memory{since: r.began, seen: map[string]*seenTopic{}, groups: map[string]*seenGroup{}}
		r.recallStateGroups()
	}
	p.number++
	requests := p.requests.Load()
	if r.thorough = requests != p.answered || r.began.Sub(p.configuredAt).Abs() > p.interval*3/2; r.thorough {
		p.configuredAt, p.answered = r.began, requests
	}
	err := r.look(t)
	r.block("source", "", r.followErasures(t))
	r.reports = gather(t, r.name, r.trimLimits)
	finishFailover(t, r.name, r.reports)
	if r.heed(t); r.layout.cluster == link.Cluster && link.State != wire.Paused {
		r.noteGroups(r.syncGroups(t, false))
		r.followTrims(t)
		r.block("source", "", r.syncAccess(t))
		r.block("source", "", r.readFacts(t))
	} else {
		r.readOwnPositions(t)
	}
	if err == nil {
		p.failingSince = 0
	} else if r.found.Error = err.Error(); p.failingSince == 0 {
		p.failingSince = p.now()
		p.Logger.Warn("cannot reach all of a link's source, retrying", "link", p.name, "error", err)
	}
	if r.layout.topics == nil {
		r.block("source", "", err)
	}
	r.sumUp()
	r.judge()
	r.promote(t)
	p.last.Store(&summary{r.found, r.wish, r.began.Sub(p.since) > p.quiet(), p.answered})
}

func (r *round) topics() []metadata.LinkedTopic { return r.Image().LinkedTopics(r.name) }

func (r *round) topic(name string) *seenTopic {
	if r.seen[name] == nil {
		r.seen[name] = new(seenTopic)
	}
	return r.seen[name]
}

// look copies the source's topics, and notes where they end.
func (r *round) look(t *task) (err error) {
	if r.layout, err = describe(t, r.source, false); err != nil {
		return err
	}
	if slices.ContainsFunc(slices.Sorted(maps.Keys(r.layout.topics)), holdsConnectors) {
		r.block("source", "", r.identify(t))
	}
	r.block("source", "", r.findRefused(t))
	if r.layout.cluster == r.link.Cluster && r.link.State == wire.Copying {
		r.block("source", "", r.syncTopics(t, r.outdatedTopics()))
	}
	r.readStarts(t)
	return r.readEnds(t)
}

func (r *round) readEnds(t *task) error {
	var places []place
	topics := r.topics()
	for _, topic := range topics {
		found, err := r.layout.find(r.link, &topic)
		if r.unseen[topic.Name] = err; err != nil && !topic.State.Open() {
			r.topic(topic.Name).ends = nil // so that its lag is unknown, and not an old one
		}
		for n := 0; err == nil && n < len(found.Partitions); n++ {
			places = append(places, placeOf(found, int32(n)))
		}
	}
	offsets, err := listOffsets(t, r.source, places, replica.LatestTimestamp, 0)
	for _, topic := range topics {
		var ends []int64
		for n := 0; r.unseen[topic.Name] == nil && n < len(r.layout.topics[topic.Name].Partitions); n++ {
			end, ok := offsets[kafka.TopicPartition{Topic: topic.Name, Partition: int32(n)}]
			if ends = append(ends, end); !ok {
				r.unseen[topic.Name] = cmp.Or(err, errNoLeader)
			}
		}
		if seen := r.topic(topic.Name); r.unseen[topic.Name] == nil && !slices.Equal(ends, seen.ends) {
			seen.ends, seen.written, seen.stillSince = ends, seen.ends != nil, r.Runtime.Now()
		}
	}
	if err == nil {
		r.contactAt = r.now()
	}
	return err
}

// gather returns the reports of the current leaders. It passes limits on to them, unless that is nil.
func gather(t *task, link string, limits trimLimits) map[kafka.TopicPartition]report {
	all := askLeaders[report](t, wire.ReportLink, question{Link: link, LimitsTrims: true, TrimLimits: limits})
	reports := make(map[kafka.TopicPartition]report, len(all))
	for _, r := range all {
		if p := t.Image().Partition(r.Topic, r.Partition); p != nil && p.LeaderEpoch == r.Epoch {
			reports[kafka.TopicPartition{Topic: r.Topic, Partition: r.Partition}] = r
		}
	}
	return reports
}

// reportsOf returns the reports about a topic's current run, and whether all its partitions have one.
func reportsOf(image *metadata.Image, reports map[kafka.TopicPartition]report, topic metadata.LinkedTopic) (own []report, whole bool) {
	local := image.TopicByID(topic.ID)
	for n := 0; local != nil && n < len(local.Partitions); n++ {
		r, ok := reports[kafka.TopicPartition{Topic: topic.Name, Partition: int32(n)}]
		if ok && r.Run == topic.Run && r.Epoch == local.Partitions[n].LeaderEpoch {
			own = append(own, r)
		}
	}
	return own, local != nil && len(own) == len(local.Partitions)
}

func (r *round) fail(t *task, topic metadata.LinkedTopic, reason string) {
	r.Logger.Error("a linked topic has stopped", "link", r.name, "topic", topic.Name, "reason", reason)
	_ = t.move(wire.Failed, reason, topic) // the next round repeats it
}

// heed stores what the reports and the source say about the topics that are being copied. The next round repeats what fails.
func (r *round) heed(t *task) {
	for _, topic := range r.topics() {
		reports, whole := reportsOf(r.Image(), r.reports, topic)
		seen, reason, caughtUp := r.topic(topic.Name), "", r.now()
		if err := r.unseen[topic.Name]; !isDifference(err) {
			seen.differsSince = time.Time{}
		} else if seen.differsSince = cmp.Or(seen.differsSince, r.began); r.began.Sub(seen.differsSince) >= r.interval {
			reason = err.Error()
		}
		for _, p := range reports {
			caughtUp, whole = min(caughtUp, p.CaughtUp), whole && !p.Unchecked
			if mayBeTrim := isGap(p.Problem) && streamcommit.MayBeInternal(topic.Name); p.Failed && !mayBeTrim { // see judgeGaps
				reason = p.failure()
			}
		}
		compacted := topic.TombstoneMs >= 0
		switch {
		case topic.State != wire.Copying:
		case reason != "":
			r.fail(t, topic, reason)
		case whole && int(topic.Begun) < len(reports):
			_ = t.change([]metadata.LinkedTopic{topic}, func(_ *controller.Editor, now *metadata.LinkedTopic) error {
				now.Begun = int32(len(reports))
				return nil
			})
		case whole && (topic.SkipGap && (!compacted || caughtUp > 0) || compacted && caughtUp-topic.CaughtUp > topic.TombstoneMs/10):
			_ = t.change([]metadata.LinkedTopic{topic}, func(_ *controller.Editor, now *metadata.LinkedTopic) error {
				now.SkipGap, now.CaughtUp = false, max(caughtUp, now.CaughtUp)
				return nil
			})
		}
	}
	maps.DeleteFunc(r.seen, func(name string, seen *seenTopic) bool {
		return seen.ends == nil && r.layout.topics[name] == nil && r.unseen[name] == nil
	})
}
