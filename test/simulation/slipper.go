package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// slipper is an administrator who deletes a topic, trims it or shortens its retention while it is in use, and then undoes that.
// It reads the entries from the committed metadata, and uses requests for all else.
type slipper struct {
	*client
	topic     *slipTopic // nil between two names
	names     int
	recreates bool   // the writers have a missing topic created
	doing     string // "" while it rests
	since     time.Time
	answer    string // the last one that has made it wait
}

func (p *slipper) idle() bool { return p.doing == "" }

func (p *slipper) String() string { return fmt.Sprintf("%s (%s: %s)", p.name, p.doing, p.answer) }

func (p *slipper) say(format string, args ...any) {
	p.doing, p.answer = fmt.Sprintf(format, args...), ""
	p.sim.logf("%s: %s", p.name, p.doing)
}

// start creates a topic with a new name.
func (p *slipper) start() {
	s := p.sim
	if p.topic, p.doing = nil, ""; s.healing {
		return
	}
	p.names++
	t := &slipTopic{name: fmt.Sprintf("%s-%d", p.name, p.names), partitions: 1 + s.rand.IntN(2), starts: map[int32]int64{}, byValue: map[string]*slipRecord{}}
	t.kind = []topicKind{plainKind, plainKind, compactedKind, timedKind, indexedKind}[s.rand.IntN(5)]
	configs := map[string]string{}
	if t.kind == plainKind || t.kind == indexedKind {
		configs = s.topicConfigs(t.name)
	}
	if configs == nil {
		configs = map[string]string{}
	}
	switch t.kind {
	case compactedKind:
		configs["cleanup.policy"] = "compact"
	case timedKind:
		configs[config.TimedDelivery] = "true"
	case indexedKind:
		configs[config.KeyIndex], configs["delete.retention.ms"] = "true", "500"
	}
	p.say("creates the %s topic %s with %v", t.kind, t.name, configs)
	p.createTopic(t.name, t.partitions, configs, func(id kafka.TopicID) {
		p.topic, t.lineage = t, []kafka.TopicID{id}
		p.rest()
	})
}

// rest lets the writers work, and then begins the next slip.
func (p *slipper) rest() {
	s, t := p.sim, p.topic
	p.doing = ""
	s.after(s.between(300*ms, 3*time.Second), func() {
		if s.healing {
			return
		}
		number := int32(s.rand.IntN(t.partitions))
		kept := slices.DeleteFunc(t.acknowledged(number), func(r *slipRecord) bool { return r.offset < t.starts[number] })
		if len(kept) == 0 {
			p.rest()
			return
		}
		p.since, p.recreates = s.world.Now(), s.rand.IntN(2) == 0
		erases := t.kind == indexedKind && s.rand.IntN(2) == 0
		switch n := s.rand.IntN(6); {
		case n < 3 || t.kind == compactedKind || t.kind == timedKind:
			p.say("deletes %s, with id %v", t.name, t.current())
			p.deleteTopic(t.current(), false, func() { p.linger(erases, p.undoDeletion) })
		case n < 5:
			starts := p.knownStarts()
			starts[number] = kept[s.rand.IntN(len(kept))].offset + 1
			p.trim(number, starts[number], func() { p.linger(erases, func() { p.undoTrims(starts, p.rest) }) })
		default:
			p.shortenRetention()
		}
	})
}

// linger waits before the undoing, or erases a key instead.
func (p *slipper) linger(erases bool, undo func()) {
	if erases {
		undo = p.erase
	}
	p.sim.after(p.sim.between(0, 1500*ms), undo)
}

// await calls next once the committed metadata satisfies a condition.
func (p *slipper) await(ok func(*metadata.Image) bool, next func()) {
	if !ok(p.sim.latestImage()) {
		p.retry(func() { p.await(ok, next) })
		return
	}
	next()
}

func (p *slipper) deleteTopic(id kafka.TopicID, permanent bool, done func()) {
	if p.sim.latestImage().TopicByID(id) == nil {
		done()
		return
	}
	request := &kmsg.DeleteTopicsRequest{TimeoutMillis: 2000, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}}
	if permanent {
		wire.SetTag(&request.UnknownTags, wire.PermanentTag, true)
	}
	p.callAny(request, 6, func(kmsg.Response) { p.retry(func() { p.deleteTopic(id, permanent, done) }) })
}

// abandon gives up the name.
func (p *slipper) abandon() {
	t := p.topic
	p.topic = nil
	p.say("abandons %s", t.name)
	p.deleteTopic(t.current(), true, p.start)
}

func (p *slipper) undoDeletion() {
	s, t := p.sim, p.topic
	e := s.latestImage().TrashedTopic(t.current())
	if e == nil {
		p.giveUpMissing()
		return
	}
	t.frozen = true
	p.restore(e, wire.TrashCommand{Replace: s.rand.IntN(2) == 0}, func(id kafka.TopicID) {
		t.lineage = append(t.lineage, id)
		s.count("deletions undone", 1)
		p.audit(func() {
			t.frozen = false
			p.rest()
		})
	})
}

// audit checks the records and positions of the topic that has the name.
func (p *slipper) audit(done func()) {
	t := p.topic
	spans := func(n int32) (must, may span) {
		all := span{t.starts[n], math.MaxInt64}
		return all, span{0, all.to}
	}
	p.survey(t.name, t.current(), 0, spans, func() { p.checkPositions([]string{plainGroup, transactionalGroup, sharingGroup}, done) })
}

// survey checks the partitions from the given one on.
func (p *slipper) survey(name string, id kafka.TopicID, number int32, spans func(int32) (must, may span), done func()) {
	if int(number) == p.topic.partitions {
		done()
		return
	}
	v := &survey{client: p.client, model: p.topic, tp: kafka.TopicPartition{Topic: name, Partition: number}, id: id}
	v.must, v.may = spans(number)
	v.lacksOutcomes = p.lacksOutcomes(id)
	v.done = func() { p.survey(name, id, number+1, spans, done) }
	p.say("reads %s", v.tp)
	v.start()
}

// lacksOutcomes reports whether the restore of a trim has said that it does not know how some transactions ended, with a reason. Their
// markers were in a later trim, which a full or faulty disk can keep out of the trash.
func (p *slipper) lacksOutcomes(restored kafka.TopicID) bool {
	saysSo := func(note string) bool { return strings.HasPrefix(note, "The outcome of") }
	return slices.ContainsFunc(p.sim.latestImage().TrashEntries(), func(e *metadata.TrashEntry) bool {
		isOfTrim := e.Cause != wire.TopicDeleted && e.Restore != nil && e.Restore.TopicID == restored
		return isOfTrim && slices.ContainsFunc(e.Restore.Notes, saysSo) && p.sim.bin.explains(e, p.since)
	})
}

func (p *slipper) checkPositions(groups []string, done func()) {
	s, t := p.sim, p.topic
	if len(groups) == 0 || groups[0] == sharingGroup && !s.options.Shares {
		done()
		return
	}
	group := t.name + groups[0]
	p.say("asks for the position of %s", group)
	var request kmsg.Request = &kmsg.OffsetFetchRequest{Group: group, RequireStable: true,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: t.name, Partitions: []int32{0}}}}
	version := int16(7)
	if groups[0] == sharingGroup {
		version, request = 0, &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group,
			Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: t.name, Partitions: []int32{0}}}}}}
	}
	to := s.coordinator(group)
	current := to.serves() && s.isCoordinator(to.process, group) && to.process.node.Image().WithoutTrashRestores().TopicByID(t.current()) != nil
	p.call(to, request, version, func(r kmsg.Response) {
		offset, ok := positionIn(r)
		if !ok || !current || !s.isCoordinator(p.from.process, group) {
			p.retry(func() { p.checkPositions(groups, done) })
			return
		}
		t.checkPosition(s, group, offset)
		p.checkPositions(groups[1:], done)
	})
}

func positionIn(r kmsg.Response) (offset int64, ok bool) {
	switch r := r.(type) {
	case *kmsg.OffsetFetchResponse:
		if r.ErrorCode == 0 && len(r.Topics) == 1 {
			return r.Topics[0].Partitions[0].Offset, r.Topics[0].Partitions[0].ErrorCode == 0
		}
	case *kmsg.DescribeShareGroupOffsetsResponse:
		if g := r.Groups[0]; g.ErrorCode == 0 && len(g.Topics) == 1 {
			return g.Topics[0].Partitions[0].StartOffset, g.Topics[0].Partitions[0].ErrorCode == 0
		}
	}
	return 0, false
}

func (p *slipper) trim(number int32, before int64, done func()) {
	tp := kafka.TopicPartition{Topic: p.topic.name, Partition: number}
	p.say("trims %s before offset %d", tp, before)
	request := &kmsg.DeleteRecordsRequest{TimeoutMillis: 2000, Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: tp.Topic,
		Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: number, Offset: before}}}}}
	leader := p.sim.leader(tp)
	p.sim.beforeTrim(leader, tp.String())
	p.call(leader, request, 2, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.DeleteRecordsResponse); !ok || response.Topics[0].Partitions[0].ErrorCode != 0 {
			p.retry(func() { p.trim(number, before, done) })
			return
		}
		done()
	})
}

// shortenRetention ends with a new name, because a late copy of its request could hit a later slip.
func (p *slipper) shortenRetention() {
	s, t := p.sim, p.topic
	key := []string{"retention.ms", "retention.bytes"}[s.rand.IntN(2)]
	p.say("sets %s=0 for %s", key, t.name)
	request := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: new("0")},
			{Name: "local." + key, Op: kmsg.IncrementalAlterConfigOpDelete}}}}}
	p.callAny(request, 1, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.IncrementalAlterConfigsResponse); !ok || response.Resources[0].ErrorCode != 0 {
			p.retry(p.shortenRetention)
			return
		}
		expired := func(*metadata.Image) bool { return !slices.Equal(p.logStarts(), p.knownStarts()) }
		p.await(expired, func() { p.linger(false, func() { p.undoTrims(p.logStarts(), p.abandon) }) })
	})
}

func (p *slipper) knownStarts() (starts []int64) {
	for n := range int32(p.topic.partitions) {
		starts = append(starts, p.topic.starts[n])
	}
	return starts
}

// logStarts returns the highest start of each partition on any node.
func (p *slipper) logStarts() []int64 {
	starts := p.knownStarts()
	for _, h := range p.sim.hosts {
		for n := 0; n < len(starts) && h.serves(); n++ {
			r := h.process.node.Replicas.TopicByID(p.topic.current()).Partition(int32(n))
			if r == nil || r.Log() == nil {
				continue
			}
			// A follower that has not seen the newest objects takes the start of its local log for that of the partition.
			missesObjects := h.process.node.Image().Tier(r.ID()).End < p.sim.latestImage().Tier(r.ID()).End
			if !missesObjects || r.CheckLeader(-1) == kafka.None {
				starts[n] = max(starts[n], r.LogStart())
			}
		}
	}
	return starts
}

// undoTrims restores each entry that has some of the records which the topic has lost before its new starts.
func (p *slipper) undoTrims(starts []int64, done func()) {
	s, t := p.sim, p.topic
	lost := make([]span, t.partitions)
	for n, start := range starts {
		lost[n] = span{t.starts[int32(n)], start}
	}
	var next func()
	next = func() {
		n := slices.IndexFunc(lost, func(s span) bool { return s.from < s.to })
		if n < 0 {
			s.count("trims and retentions undone", 1)
			done()
			return
		}
		entries := s.latestImage().TrashOf(t.current())
		i := slices.IndexFunc(entries, func(e *metadata.TrashEntry) bool {
			return n < len(e.Partitions) && span{e.Partitions[n].From, e.Partitions[n].To}.has(lost[n].from)
		})
		if i < 0 {
			p.giveUpMissing()
			return
		}
		p.restoreBeside(entries[i], func() {
			for n, part := range entries[i].Partitions {
				if part.From <= lost[n].from {
					lost[n].from = max(lost[n].from, min(part.To, lost[n].to))
				}
				t.starts[int32(n)] = lost[n].from
			}
			next()
		})
	}
	next()
}

// restoreBeside restores an entry of a trim to a new topic, checks that, and deletes it.
func (p *slipper) restoreBeside(e *metadata.TrashEntry, done func()) {
	s := p.sim
	p.names++
	name := fmt.Sprintf("%s-copy-%d", p.name, p.names)
	p.restore(e, wire.TrashCommand{As: name}, func(id kafka.TopicID) {
		grown := cmp.Or(s.latestImage().TrashEntry(e.ID), e)
		spans := func(n int32) (must, may span) {
			return span{e.Partitions[n].From, e.Partitions[n].To}, span{grown.Partitions[n].From, grown.Partitions[n].To}
		}
		p.survey(name, id, 0, spans, func() { p.deleteTopic(id, true, done) })
	})
}

// restore repeats a command until it has restored an entry, and passes on the new topic's id. It gives up the name instead
// if the faults explain a refusal.
func (p *slipper) restore(e *metadata.TrashEntry, c wire.TrashCommand, done func(kafka.TopicID)) {
	s := p.sim
	if c.Ticket == 0 {
		c.Action, c.ID, c.Ticket = wire.RestoreTrash, e.ID, s.rand.Uint64()
		p.say("restores entry %s of %s", e.ID, e.Topic)
	}
	p.commandTrash(c, func(o wire.TrashOutcome) {
		now := s.latestImage().TrashEntry(e.ID)
		s.expect(now != nil, "entry %s of %s has left the trash before its time", e.ID, e.Topic)
		switch p.answer = fmt.Sprintf("%s %+v", o.Error, o.Restore); {
		case o.Restore != nil && o.Restore.Stage == wire.RestoreDone:
			p.await(func(i *metadata.Image) bool { return !i.TrashEntry(e.ID).Restoring() }, func() {
				s.logf("%s: restored %v", p.name, maps.Collect(s.latestImage().Configs(metadata.TrashResource, e.ID).All))
				done(s.latestImage().TrashEntry(e.ID).Restore.TopicID)
			})
			return
		case o.Refusal == wire.AlreadyExists && c.As == "":
			s.count("namesakes replaced", 1)
			c.Replace = true
		case o.Again || o.Error == "" && (o.Restore == nil || o.Restore.Stage != wire.RestoreFailed):
		case now.Restoring(): // a late copy of a refused command has begun it
			c.Ticket = now.Restore.Ticket
		case s.bin.explains(now, p.since):
			s.logf("%s: gives up: %s", p.name, p.answer)
			s.count("restores refused after disk faults", 1)
			p.abandon()
			return
		default: // a node may be down; if the refusal lasts, the slipper does not finish
			s.logf("%s: refused: %s", p.name, p.answer)
			if o.Restore != nil && o.Restore.Stage == wire.RestoreFailed {
				s.count("restores failed and repeated", 1)
				c.Ticket = s.rand.Uint64()
			}
		}
		s.after(s.between(50*ms, 300*ms), func() { p.restore(e, c, done) })
	})
}

// giveUpMissing handles records that no entry has. Only a full disk may have made one give way.
func (p *slipper) giveUpMissing() {
	s, t := p.sim, p.topic
	gone := slices.ContainsFunc(s.latestImage().TrashEntries(), func(e *metadata.TrashEntry) bool {
		return e.TopicID == t.current() && e.Gone != "" && s.bin.explains(e, p.since)
	})
	s.expect(gone, "%s: the trash lacks the records of %s after it %s: %+v", p.name, t.name, p.doing, s.latestImage().TrashOf(t.current()))
	s.count("entries gone after disk faults", 1)
	p.abandon()
}

// erase erases a key whose records are in the trash, and ends with a new name.
func (p *slipper) erase() {
	s, t := p.sim, p.topic
	var victim *slipRecord
	for _, r := range t.records {
		if victim == nil && r.offset >= 0 && slices.Contains(t.lineage, r.topic) {
			victim = r
		}
	}
	p.topic = nil // which stops the writers
	var values []string
	for _, r := range t.records {
		if r.key == victim.key && r.offset >= 0 && slices.Contains(t.lineage, r.topic) {
			values = append(values, r.value)
		}
	}
	p.say("erases %s", victim.key)
	p.eraseKey(wire.Erase{Topic: t.name, Key: []byte(victim.key), Ticket: s.rand.Uint64()}, func(state wire.Erased) {
		s.bin.erased(values, state.Unreached)
		p.topic = t
		p.abandon()
	})
}

func (p *slipper) eraseKey(command wire.Erase, done func(wire.Erased)) {
	request := kmsg.NewPtrDeleteRecordsRequest()
	wire.SetTag(&request.UnknownTags, wire.EraseTag, command)
	p.callAny(request, 2, func(r kmsg.Response) {
		var state wire.Erased
		if response, ok := r.(*kmsg.DeleteRecordsResponse); ok {
			wire.Tag(&response.UnknownTags, wire.EraseTag, &state)
		}
		if p.answer = fmt.Sprintf("%+v", state); state.Done {
			done(state)
			return
		}
		p.sim.after(200*ms, func() { p.eraseKey(command, done) })
	})
}
