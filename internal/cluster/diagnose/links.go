package diagnose

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxSourceSilence is how long a link may fail to reach its source, which covers the restart of a broker.
const maxSourceSilence = 30 * time.Second

// linkReport is a link, and the problems that have been found with it.
type linkReport struct {
	wire.LinkStatus
	snapshot *Snapshot
	problems []*Problem
}

// linkProblems reports what is wrong with the links. Topics with the same trouble share a problem.
func (s *Snapshot) linkProblems() (problems []*Problem) {
	links, now := s.links()
	for _, l := range links {
		r := &linkReport{LinkStatus: l, snapshot: s}
		r.incompleteState()
		r.leftBehind()
		if !l.State.Open() {
			r.unreachable(now)
			r.staleOffsets(now)
			r.refused()
			r.stopped()
			r.slow()
		}
		problems = append(problems, r.problems...)
	}
	return problems
}

func (r *linkReport) where(holds func(wire.LinkedTopic) bool) []wire.LinkedTopic {
	return slices.DeleteFunc(slices.Clone(r.Topics), func(t wire.LinkedTopic) bool { return !holds(t) })
}

// add adds a problem whose sentence ends with the names of topics.
func (r *linkReport) add(kind string, severity Severity, highlight string, topics []wire.LinkedTopic, cause string, remedies ...Remedy) {
	var names []string
	for _, t := range topics {
		names = append(names, t.Topic)
	}
	p := r.snapshot.problem(kind, severity, Subject{"link", r.Name}, "The link "+r.Name+" ", highlight, strings.TrimRight(" "+Names(names), " "))
	p.Cause, p.Remedies = cause, append(remedies, Remedy{Text: "See the link's topics.", Command: CommandFor("link status", r.Name)})
	for _, t := range topics[:min(len(topics), 5)] {
		if t.Lag > 0 {
			p.fact("The copy of %s lacks %s.", t.Topic, Count(t.Lag, "offset"))
		}
	}
	r.problems = append(r.problems, p)
}

func reasonOf(t wire.LinkedTopic) string {
	return "For " + t.Topic + ": " + sentence(cmp.Or(t.Reason, "it has records there that were not copied"))
}

func (r *linkReport) leftBehind() {
	topics := r.where(func(t wire.LinkedTopic) bool { return LeftBehind(r.LinkStatus, t) })
	if len(topics) == 0 {
		return
	}
	cause := "The old cluster was changed after the move."
	if r.State == wire.FailedOver || topics[0].State == wire.FailedOver {
		cause = "Records were lost in the failover, or written to the old cluster afterwards."
	}
	var remedies []Remedy
	if erased := r.where(missesErasure); len(erased) > 0 {
		topics = append(erased, slices.DeleteFunc(topics, missesErasure)...)
		remedies = append(remedies, Remedy{Text: "Erase each key here that was erased on the old cluster. Its tombstone there has the key.",
			Command: CommandFor("topic erase", erased[0].Topic, "--key", "KEY")})
	}
	remedies = append(remedies,
		Remedy{Text: "Move the clients that still use the old cluster. Then find the missing offsets, and produce their records here.",
			Command: CommandFor("link verify", r.Name, "--topic", topics[0].Topic)},
		Remedy{Text: "Delete the link once the old cluster no longer matters.", Command: CommandFor("link delete", r.Name)})
	r.add("link_source_written", Critical, "has not copied the old cluster's writes to", topics, cause+" "+reasonOf(topics[0]), remedies...)
}

func (r *linkReport) incompleteState() {
	const highlight = "has an incomplete copy of the state in"
	topics := r.where(func(t wire.LinkedTopic) bool { return t.IncompleteState != "" })
	var toReset []string
	var resets []Remedy
	for _, t := range topics {
		if t.State.Open() && !slices.Contains(toReset, t.IncompleteState) {
			toReset, resets = append(toReset, t.IncompleteState), append(resets, ResetRemedy(t.IncompleteState))
		}
	}
	switch {
	case len(toReset) > 0:
		r.add("link_state_incomplete", Critical, highlight, topics,
			"The failover came before the copy had caught up with the trims of "+Names(toReset)+". Their results would be wrong.", resets...)
	case len(topics) > 0:
		r.add("link_state_incomplete", Warning, highlight, topics,
			"The stream application "+topics[0].IncompleteState+" trimmed records while the link was behind. A failover now would lose state.",
			Remedy{Text: "Wait until the link has copied the application's inputs, changelogs and offsets."})
	}
}

// ResetRemedy says how to make a stream application or a continuous query compute its state again.
func ResetRemedy(application string) Remedy {
	if isQuery := strings.HasPrefix(application, "sql-"); isQuery {
		return Remedy{Text: "Reset the query of " + application + " with RESET QUERY. It does not start until then.",
			Command: Command("sql", "SHOW QUERIES")}
	}
	return Remedy{Text: "Reset " + application + " before you start it here.", Command: CommandFor("streams reset", application)}
}

func missesErasure(t wire.LinkedTopic) bool { return strings.HasPrefix(t.Reason, wire.MissedErasure) }

func (r *linkReport) unreachable(now time.Time) {
	if silence := now.Sub(time.UnixMilli(r.FailingSince)); r.Error != "" && r.FailingSince > 0 && silence > maxSourceSilence {
		r.add("link_unreachable", Warning, "cannot reach its source", nil, "The source has been out of reach for "+Duration(silence)+": "+sentence(r.Error),
			Remedy{Text: `Check the source. If its address or credentials have changed, use "gregor link update".`},
			Remedy{Text: `If the source is lost for good, "gregor link failover" opens the topics without it.`})
	}
}

func (r *linkReport) staleOffsets(now time.Time) {
	lasted := now.Sub(time.UnixMilli(r.GroupsFailingSince))
	isLasting := lasted > 2*maxSourceSilence || strings.Contains(r.GroupsError, wire.RefusedState)
	if r.Error == "" && r.GroupsError != "" && isLasting {
		r.add("link_offsets_stale", Warning, "does not copy all groups' offsets", nil,
			"A group that moves now may repeat records. For "+Duration(lasted)+": "+sentence(r.GroupsError),
			Remedy{Text: "Check the source's coordinators, and that the link's user may describe the groups."})
	}
}

func (r *linkReport) refused() {
	if topics := r.where(isRefused); len(topics) > 0 {
		r.add("link_state_refused", Critical, "may not read the state in", topics,
			"After a failover, connectors and queries would lack it. "+reasonOf(topics[0]),
			Remedy{Text: "Run that command on the source, as an admin. The link then continues by itself."})
	}
}

func (r *linkReport) stopped() {
	if topics := r.where(func(t wire.LinkedTopic) bool { return t.State == wire.Failed }); len(topics) > 0 {
		topic := topics[0].Topic
		r.add("link_topic_failed", Critical, "has stopped copying", topics, reasonOf(topics[0]),
			Remedy{Text: `The copy may hold records that the source has lost. Compare the two, and then see "gregor link resume --help".`,
				Command: CommandFor("link verify", r.Name, "--topic", topic)},
			Remedy{Text: "If the source has what you need, delete the copy, and copy the topic again.",
				Command: CommandFor("link resume", r.Name, "--topic", topic, "--discard")},
			Remedy{Text: "If the source has only deleted records before they were copied, continue without them.",
				Command: CommandFor("link resume", r.Name, "--topic", topic, "--skip-gap")},
			Remedy{Text: "Or keep the copy as it is, and open it to producers.", Command: CommandFor("link failover", r.Name, "--topic", topic)})
	}
	if topics := r.where(func(t wire.LinkedTopic) bool { return t.State == wire.Unlinked && !isRefused(t) }); len(topics) > 0 {
		r.add("link_topic_unlinked", Warning, "cannot copy", topics, reasonOf(topics[0]),
			Remedy{Text: "Remove the cause. The link then starts to copy by itself."})
	}
}

func (r *linkReport) slow() {
	held := r.where(func(t wire.LinkedTopic) bool { return t.Reason != "" && (t.State == wire.Copying || t.State.Sealed()) })
	held = slices.DeleteFunc(held, isRefused)
	if len(held) > 0 && r.Error == "" {
		r.add("link_topic_held", Warning, "is held up on", held, reasonOf(held[0]), Remedy{Text: "Remove the cause. The link retries by itself."})
	}
	if topics := r.where(func(t wire.LinkedTopic) bool { return t.AtRisk && t.State != wire.Failed && !t.State.Open() }); len(topics) > 0 {
		r.add("link_at_risk", Warning, "may soon miss deletions in", topics,
			"The copy has been behind for half of delete.retention.ms. After that time, compaction on the source may remove tombstones.",
			Remedy{Text: "Let the link catch up, or raise delete.retention.ms on the source."})
	}
}
