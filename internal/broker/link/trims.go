package link

// A stream application trims its own topics every few seconds (see package streamcommit). Each trim is right only together with the
// commit before it, and with the rows that the application has written until then. The copies of those arrive separately.
//
// So the copy of such a topic does not follow its source's start at once. The pilot takes a checkpoint of the application: the starts of
// its topics, then their ends, and then its commits. Once this cluster has all of those ends and commits, it lets the leaders trim up to
// those starts, and takes the next checkpoint.
//
// A copy that was behind meets a gap. If the application's commits explain it, the pilot stores its end in LinkedTopic.Gaps, and the leader
// continues there, but keeps its older rows. The application's state is incomplete until a checkpoint has let the leader trim past the gap.

import (
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// gapPhrase ends the reason of a topic that has stopped at a gap. Earlier versions have stored the same.
const gapPhrase = "before they were copied"

func isGap(reason string) bool { return strings.HasSuffix(reason, gapPhrase) }

// trimLimits says for each partition of some topics how far its leader may trim it.
type trimLimits map[string][]int64

// checkpoint is the state of an application on the source.
type checkpoint struct {
	starts, ends map[string][]int64
	commits      offsets
	takenIn      uint64 // the round
}

// application is a group of the source whose commits are those of a stream application, with its topics that are not open.
type application struct {
	*round
	name    string
	group   *seenGroup
	commits map[int32][]streamcommit.Commit // by partition
	own     []metadata.LinkedTopic
}

// internalTopics returns the topics that are not open, and may belong to an application.
func (r *round) internalTopics() []metadata.LinkedTopic {
	return slices.DeleteFunc(r.topics(), func(t metadata.LinkedTopic) bool { return t.State.Open() || !streamcommit.MayBeInternal(t.Name) })
}

// readStarts notes where the internal topics start. It leaves out those that it cannot read, for which readEnds reports an error.
func (r *round) readStarts(t *task) {
	places := map[string][]place{}
	var all []place
	for _, topic := range r.internalTopics() {
		found, err := r.layout.find(r.link, &topic)
		for n := 0; err == nil && n < len(found.Partitions); n++ {
			places[topic.Name] = append(places[topic.Name], placeOf(found, int32(n)))
		}
		all = append(all, places[topic.Name]...)
	}
	offsets, _ := listOffsets(t, r.source, all, replica.EarliestTimestamp, 0)
	r.starts = map[string][]int64{}
	for name, partitions := range places { // any order
		var starts []int64
		for _, p := range partitions {
			if start, ok := offsets[p.TopicPartition]; ok {
				starts = append(starts, start)
			}
		}
		if len(starts) == len(partitions) {
			r.starts[name] = starts
		}
	}
}

// followTrims passes or fails the gaps in internal topics, and raises their trim limits. The round has read the groups.
func (r *round) followTrims(t *task) {
	earlier := r.trimLimits
	r.trimLimits = trimLimits{}
	byName := map[string]*application{}
	var all []*application
	for _, topic := range r.internalTopics() {
		r.trimLimits[topic.Name] = earlier[topic.Name]
		name, isKnown := r.ownerOf(topic.Name)
		switch {
		case !isKnown || r.layout.refuses(topic.Name):
		case name == "":
			r.trimLimits[topic.Name] = slices.Repeat([]int64{math.MaxInt64}, int(r.Cluster.PartitionCount(topic.Name)))
			r.judgeGaps(t, topic, nil)
		default:
			if byName[name] == nil {
				byName[name] = &application{round: r, name: name, group: r.groups[name], commits: r.groups[name].taskCommits()}
				all = append(all, byName[name])
			}
			byName[name].own = append(byName[name].own, topic)
		}
	}
	for _, a := range all {
		a.advance()
		for _, topic := range a.own {
			r.judgeGaps(t, topic, a)
		}
	}
}

// ownerOf returns the application that a topic's name points to, or "". isKnown is false if this round could not read its group.
func (r *round) ownerOf(topic string) (name string, isKnown bool) {
	for name := range streamcommit.Applications(topic) {
		switch g := r.groups[name]; {
		case g == nil || g.share:
		case g.readIn != r.number:
			return "", false
		case g.isApplication():
			return name, true
		}
	}
	return "", r.groupsListed
}

func (g *seenGroup) isApplication() bool {
	for _, one := range g.theirs { // any order
		if one.metadata == nil {
			continue
		}
		if _, ok := streamcommit.Parse(*one.metadata); ok {
			return true
		}
	}
	return false
}

func (g *seenGroup) taskCommits() map[int32][]streamcommit.Commit {
	all := map[int32][]streamcommit.Commit{}
	for _, tp := range g.theirs.partitions() {
		if one := g.theirs[tp]; one.metadata != nil && one.code == kafka.None {
			commit := streamcommit.Commit{Topic: tp.Topic, Partition: tp.Partition, Offset: one.at, Metadata: *one.metadata}
			all[tp.Partition] = append(all[tp.Partition], commit)
		}
	}
	return all
}

// advance raises the trim limits to the last checkpoint that this cluster has reached.
func (a *application) advance() {
	for _, c := range []*checkpoint{a.group.checkpoint, a.takeCheckpoint()} {
		if c == nil {
			continue
		}
		if a.group.checkpoint = c; !a.hasReached(c) {
			return
		}
		a.group.checkpoint = nil
		for _, topic := range a.own {
			if starts, ok := c.starts[topic.Name]; ok {
				a.trimLimits[topic.Name] = starts
			}
		}
	}
}

// takeCheckpoint returns nil if this round has not seen all of the application's topics.
func (a *application) takeCheckpoint() *checkpoint {
	c := &checkpoint{starts: map[string][]int64{}, ends: map[string][]int64{}, commits: a.group.theirs, takenIn: a.number}
	for _, topic := range a.own {
		if _, err := a.layout.find(a.link, &topic); err != nil {
			continue // the application no longer has it
		}
		if a.starts[topic.Name] == nil || a.unseen[topic.Name] != nil {
			return nil
		}
		c.starts[topic.Name], c.ends[topic.Name] = a.starts[topic.Name], a.topic(topic.Name).ends
	}
	return c
}

func (a *application) hasReached(c *checkpoint) bool {
	for _, topic := range a.own {
		reports, whole := reportsOf(a.Image(), a.reports, topic)
		_, err := a.layout.find(a.link, &topic)
		if isBehind := !whole || lag(c.ends[topic.Name], endsOf(reports)) > 0; isBehind && err == nil {
			return false
		}
	}
	if slices.Contains(a.found.MovedGroups, a.name) { // its commits here no longer follow
		return true
	}
	for tp, wanted := range c.commits { // any order
		topic, isLinked := a.Image().LinkedTopic(tp.Topic)
		latest, isCommitted := a.group.theirs[tp]
		if !isLinked || topic.Link != a.link.Name || topic.State.Open() || !isCommitted {
			continue
		}
		if end, isKnown := a.sourceEnd(tp); isKnown && wanted.at > end && c.takenIn != a.number {
			continue // the source does not have that offset either
		}
		if own, has := a.group.own[tp]; !has || !own.includes(wanted) && !own.includes(latest) {
			return false
		}
	}
	return true
}

// includes reports whether a commit is the given one, or a later one. A task also commits a new floor without a new offset.
func (o offset) includes(other offset) bool {
	return o.at > other.at || o.at == other.at && reflect.DeepEqual(o.metadata, other.metadata)
}

// explains reports whether the application's commits allow a partition to start at an offset. a may be nil.
func (a *application) explains(topic string, partition int32, start int64) bool {
	if a == nil {
		return false
	}
	floor, ok := streamcommit.Floor(a.name, topic, partition, a.commits[partition])
	return ok && start <= floor
}

// judgeGaps lets a topic continue after the gaps that its application explains, and stops it at any other. It also notes when the gaps
// have been trimmed away. a is nil if the topic has no application. The next round repeats what fails.
func (r *round) judgeGaps(t *task, topic metadata.LinkedTopic, a *application) {
	reports, whole := reportsOf(r.Image(), r.reports, topic)
	starts, hasFailed := r.starts[topic.Name], topic.State == wire.Failed && isGap(topic.Reason)
	if topic.State != wire.Copying && !hasFailed || !whole || len(starts) < len(reports) {
		return
	}
	gaps, passes, isClosed := make([]int64, len(reports)), false, true
	copy(gaps, topic.Gaps)
	for n, p := range reports {
		isClosed = isClosed && p.Start >= gaps[n]
		hasBegun := p.End > 0 || p.Partition < topic.Begun
		isStuck := (hasFailed || p.Failed && isGap(p.Problem)) && hasBegun && starts[n] > p.End
		switch {
		case !isStuck:
		case a.explains(topic.Name, p.Partition, starts[n]):
			gaps[n], passes = starts[n], true
		case hasFailed:
			return
		default:
			r.fail(t, topic, p.failure())
			return
		}
	}
	switch {
	case passes:
		r.Logger.Info("a linked topic continues after records that its application has trimmed", "link", r.name, "topic", topic.Name,
			"application", a.name)
		r.hurry.Store(true)
		_ = t.change([]metadata.LinkedTopic{topic}, func(_ *controller.Editor, now *metadata.LinkedTopic) error {
			now.Move(wire.Copying, "")
			now.Gaps, now.Application = gaps, a.name
			return nil
		})
	case isClosed && len(topic.Gaps) > 0:
		_ = t.change([]metadata.LinkedTopic{topic}, func(_ *controller.Editor, now *metadata.LinkedTopic) error {
			now.Gaps, now.Application = nil, ""
			return nil
		})
	}
}

// lacksState reports whether a topic has passed a gap or stands at one, and may belong to an application.
func (r *round) lacksState(topic metadata.LinkedTopic) bool {
	if !streamcommit.MayBeInternal(topic.Name) {
		return false
	}
	reports, _ := reportsOf(r.Image(), r.reports, topic)
	standsAtGap := isGap(topic.Reason) || slices.ContainsFunc(reports, func(p report) bool { return isGap(p.Problem) })
	return standsAtGap || len(topic.Gaps) > 0
}

// addStates reports the topics with which an application would give wrong results here.
func (s *sides) addStates() {
	for _, topic := range s.internalTopics() {
		if !s.lacksState(topic) {
			continue
		}
		remedy := "wait until the link has caught up; after a failover, reset the application"
		if topic.State == wire.Failed {
			remedy = "no commit in the link's groups explains the gap; after a failover, reset the application"
		}
		s.extra = append(s.extra, wire.Difference{Kind: inventory.Records, Topic: topic.Name, There: "a stream application's state",
			Here: "incomplete", Effect: wire.Skips, Remedy: remedy})
	}
}

// warnOfMissingState is for a failover.
func (o *order) warnOfMissingState() {
	incomplete := map[string][]string{}
	var applications []string
	for _, topic := range o.current() {
		if len(topic.Gaps) > 0 {
			incomplete[topic.Application] = append(incomplete[topic.Application], topic.Name)
			applications = append(applications, topic.Application)
		}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(applications))) {
		reset := diagnose.ResetRemedy(name)
		o.say("the state of the stream application %s is incomplete in %s. %s Run: %s", name, list(incomplete[name]), reset.Text, reset.Command)
	}
}

// trimTarget returns the offset up to which a leader trims its copy.
func (c *copier) trimTarget(p *partition) int64 {
	skipsGap := p.topic.SkipGap || p.jump > 0 && !p.keepsRows
	if skipsGap || !streamcommit.MayBeInternal(p.Topic) {
		return p.start
	}
	if limits, n := c.trimLimits[p.Topic], int(p.TopicPartition.Partition); n < len(limits) {
		return min(p.start, limits[n])
	}
	return 0
}

// mayPass reports whether the pilot has allowed a gap up to an offset.
func (p *partition) mayPass(start int64) bool {
	n := int(p.TopicPartition.Partition)
	return n < len(p.topic.Gaps) && start <= p.topic.Gaps[n]
}
