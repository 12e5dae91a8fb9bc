package link

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// summary is the result of a round.
type summary struct {
	wire.LinkStatus
	wish     *wish  // that the round has begun with
	watched  bool   // for long enough to tell whether the source is quiet
	answered uint64 // see pilot.requests
}

// quiet is how long the source must stand still before a promotion.
func (e *env) quiet() time.Duration { return e.interval * 5 / 3 }

// block notes an obstacle, unless the error is nil.
func (r *round) block(kind, topic string, err error) {
	if err != nil && !r.link.State.Open() {
		r.found.Obstacles = append(r.found.Obstacles, wire.Obstacle{Kind: kind, Topic: topic, Text: err.Error()})
	}
}

func (r *round) note(sentence string, names []string) {
	if len(names) > 0 {
		r.found.Notes = append(r.found.Notes, sentence+": "+list(names)+".")
	}
}

// list joins the first of some values.
func list[T cmp.Ordered](values []T) string {
	const most = 20
	var words []string
	values = slices.Compact(slices.Sorted(slices.Values(values)))
	for _, v := range values[:min(len(values), most)] {
		words = append(words, fmt.Sprint(v))
	}
	if len(values) > most {
		words = append(words, fmt.Sprintf("and %d more", len(values)-most))
	}
	return strings.Join(words, ", ")
}

// lag returns how many of the source's offsets a copy lacks, or -1 if that is unknown.
func lag(source, own []int64) (sum int64) {
	if source == nil || own == nil {
		return -1
	}
	for i, end := range source {
		if i < len(own) {
			end -= own[i]
		}
		sum += max(end, 0)
	}
	return sum
}

func endsOf(reports []report) (ends []int64) {
	for _, r := range reports {
		ends = append(ends, r.End-r.Aborted)
	}
	return ends
}

func (r *round) sumUp() {
	r.found.ContactAt, r.found.FailingSince = r.contactAt, r.failingSince
	r.found.GroupOffsetsAt = r.offsetsAt
	linked := map[string]bool{}
	for _, topic := range r.topics() {
		s := wire.LinkedTopic{Topic: topic.Name, State: topic.State, Lag: lag(r.topic(topic.Name).ends, topic.Ends)}
		if linked[topic.Name] = true; !topic.State.Open() {
			r.examine(topic, &s)
		} else if name, missed := r.erasures.missed[topic.ID]; missed {
			s.Reason = wire.MissedErasure + name
		} else if err := r.unseen[topic.Name]; isDifference(err) {
			s.Reason = err.Error()
		}
		r.found.Topics = append(r.found.Topics, s)
	}
	for _, name := range r.selected() {
		// An earlier release may have promoted the link, and that copied no such topics.
		excused := r.link.State.Open() && strings.HasPrefix(name, "_connect-")
		if !linked[name] && !excused {
			err := cmp.Or(r.topic(name).unsynced, fmt.Errorf("it is new on the source, and the link is %s", r.link.State))
			r.addUnlinked(name, len(r.layout.topics[name].Partitions), r.explainTopic(name, err))
		}
	}
	for _, name := range r.facts.refused {
		r.addUnlinked(name, 0, r.needGrant())
	}
	if sentence := trimNote(r.link); sentence != "" {
		r.found.Notes = append(r.found.Notes, sentence)
	}
	if r.link.State == wire.Paused {
		r.block("state", "", errors.New("the link is paused"))
	}
}

func (r *round) addUnlinked(topic string, partitions int, reason error) {
	r.block("state", topic, reason)
	r.found.Topics = append(r.found.Topics,
		wire.LinkedTopic{Topic: topic, State: wire.Unlinked, Lag: -1, Reason: reason.Error(), Partitions: partitions})
}

// trimNote returns a sentence if a link sets a retention, which its user may expect to keep records.
func trimNote(l metadata.Link) string {
	if l.State.Open() || l.Configs["retention.ms"]+l.Configs["retention.bytes"] == "" {
		return ""
	}
	return "The link's retention applies only once a topic is open. Until then, a copy is trimmed with its source."
}

// examine finds the lag of a topic that is not open, and what is in the way of its promotion.
func (r *round) examine(topic metadata.LinkedTopic, s *wire.LinkedTopic) {
	reports, whole := reportsOf(r.Image(), r.reports, topic)
	seen, checked := r.topic(topic.Name), whole
	var open, producers []int64
	problem := cmp.Or(r.unseen[topic.Name], seen.unsynced)
	for _, p := range reports {
		if open, producers, checked = append(open, p.Open...), append(producers, p.Producers...), checked && !p.Unchecked; p.Problem != "" {
			problem = cmp.Or(problem, fmt.Errorf("partition %d: %s", p.Partition, p.Problem))
		}
		s.AtRisk = s.AtRisk || topic.TombstoneMs >= 0 && r.now()-max(p.CaughtUp, topic.CaughtUp) > max(topic.TombstoneMs/2, r.quiet().Milliseconds())
	}
	if s.Lag = -1; whole {
		s.Lag = lag(seen.ends, endsOf(reports))
	}
	if problem = r.explainTopic(topic.Name, problem); problem != nil {
		s.Reason = problem.Error()
	}
	block := func(kind, format string, args ...any) { r.block(kind, topic.Name, fmt.Errorf(format, args...)) }
	switch {
	case topic.State == wire.Failed || topic.State == wire.Paused:
		block("state", "%s", cmp.Or(topic.Reason, "it is paused"))
		return
	case topic.State.Sealed():
		r.block("source", topic.Name, problem)
		return
	case problem != nil:
		r.block("source", topic.Name, problem)
	case s.Lag > 0:
		block("lag", "the copy is %s behind", diagnose.Count(int(s.Lag), "offset"))
	case len(topic.Gaps) > 0:
		block("lag", "the state of the stream application %s is still incomplete", topic.Application)
	case !checked || lag(endsOf(reports), seen.ends) < 0:
		block("lag", "not every partition has been compared with the source yet")
	}
	if len(open) > 0 {
		block("transactions", "transactions are open; producer ids: %s; if one hangs, run \"gregor txn hanging --abort\" on the source",
			list(open))
	}
	switch moving := r.began.Sub(seen.stillSince) < r.quiet(); {
	case moving && seen.written || whole && lag(endsOf(reports), seen.ends) > 0:
		block("producers", "producers still write to the source; producer ids: %s", cmp.Or(list(producers), "unknown"))
	case moving:
		block("producers", "the source has not been watched for %v yet", r.quiet().Round(time.Millisecond))
	}
}

// status returns the last round's result, with the current states. It may be called from any goroutine.
func (p *pilot) status() wire.LinkStatus {
	image, rest := p.Image(), map[string]wire.LinkedTopic{}
	first := summary{LinkStatus: wire.LinkStatus{Obstacles: []wire.Obstacle{{Kind: "source", Text: "the source has not been asked yet"}}}}
	s := cmp.Or(p.last.Load(), &first).LinkStatus
	link, _ := image.Link(p.name)
	wasOpen := map[string]bool{}
	for _, t := range s.Topics {
		if wasOpen[t.Topic] = t.State.Open(); t.State != wire.Unlinked {
			t.State = "" // unless the link still has it
		}
		rest[t.Topic] = t
	}
	s.Name, s.From, s.Cluster, s.State = link.Name, link.From, link.Cluster, link.State
	s.NoACLs = link.NoACLs
	for _, topic := range image.LinkedTopics(p.name) {
		t, ok := rest[topic.Name]
		if !ok || t.State == wire.Unlinked {
			t = wire.LinkedTopic{Topic: topic.Name, Lag: -1}
		}
		if local := image.TopicByID(topic.ID); local != nil {
			t.Partitions = len(local.Partitions)
		}
		if wasOpen[topic.Name] != topic.State.Open() {
			t.Reason = "" // it was about the copying
		}
		t.State, t.Reason, t.Aborted, t.LeftOut = topic.State, cmp.Or(topic.Reason, t.Reason), topic.Aborted, topic.LeftOut
		if t.IncompleteState = ""; image.TopicByID(topic.ID) != nil { // a reset deletes the topic
			t.IncompleteState = topic.Application
		}
		if topic.State.Open() {
			t.Opened = &wire.Opening{ID: topic.ID.String(), SourceID: topic.SourceID.String(), Ends: topic.Ends, CaughtUp: topic.CaughtUp}
		}
		rest[topic.Name] = t
	}
	s.Topics = []wire.LinkedTopic{}
	for _, name := range slices.Sorted(maps.Keys(rest)) {
		if rest[name].State != "" {
			s.Topics = append(s.Topics, rest[name])
		}
	}
	s.Obstacles = slices.DeleteFunc(append([]wire.Obstacle{}, s.Obstacles...), func(o wire.Obstacle) bool { return link.State.Open() || rest[o.Topic].State.Open() })
	s.Differences = slices.DeleteFunc(append([]wire.Difference{}, s.Differences...), func(d wire.Difference) bool {
		return link.State.Open() || rest[d.Topic].State.Open() || isLag(d)
	})
	s.MovedGroups, s.Notes = append([]string{}, s.MovedGroups...), append([]string{}, s.Notes...)
	return s
}
