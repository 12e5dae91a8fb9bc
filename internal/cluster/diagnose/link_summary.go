package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Links returns the cluster's links, which only the active controller's node reports.
func (s *Snapshot) Links() []wire.LinkStatus {
	links, _ := s.links()
	return links
}

// links also returns the time on the reporting node's clock.
func (s *Snapshot) links() (links []wire.LinkStatus, now time.Time) {
	for _, n := range s.Nodes {
		if len(n.Health.Links) > 0 && (links == nil || n.ID == s.Controller) {
			links, now = n.Health.Links, s.Time.Add(n.ClockAhead)
		}
	}
	return links, now
}

// LinkSummary sums up the topics of a link.
type LinkSummary struct {
	Name    string         `json:"name"`
	From    string         `json:"from"`
	State   wire.LinkState `json:"state"`
	Topics  int            `json:"topics"`
	Stopped int            `json:"stopped"` // topics that are failed, unlinked or refused
	Lag     *int64         `json:"lag"`     // in offsets; null if it is unknown for a copy
	Error   string         `json:"error,omitempty"`
}

// SumUpLink returns a link's summary. Once the link is open, a source that does not answer is no error.
func SumUpLink(l wire.LinkStatus) LinkSummary {
	s := LinkSummary{Name: l.Name, From: l.From, State: l.State, Topics: len(l.Topics), Lag: new(int64)}
	if !l.State.Open() {
		s.Error = l.Error
	}
	for _, t := range l.Topics {
		if t.State == wire.Failed || t.State == wire.Unlinked || isRefused(t) {
			s.Stopped++
		}
		if t.Lag < 0 && t.State != wire.Unlinked {
			s.Lag = nil
		} else if s.Lag != nil {
			*s.Lag += max(t.Lag, 0)
		}
	}
	return s
}

func isRefused(t wire.LinkedTopic) bool { return strings.Contains(t.Reason, wire.RefusedState) }

// LeftBehind reports whether the old cluster has something of a topic that the link will never copy.
func LeftBehind(l wire.LinkStatus, t wire.LinkedTopic) bool {
	return t.State.Open() && (t.Lag > 0 || t.Reason != "") || t.State == wire.Unlinked && l.State.Open()
}

// ObstacleTexts returns a phrase for each obstacle. Topics that have the same one share a phrase.
func ObstacleTexts(obstacles []wire.Obstacle) []string {
	texts, topics := []string{}, map[string][]string{}
	for _, o := range obstacles {
		if topics[o.Text] == nil {
			texts, topics[o.Text] = append(texts, o.Text), []string{}
		}
		if o.Topic != "" {
			topics[o.Text] = append(topics[o.Text], o.Topic)
		}
	}
	for i, text := range texts {
		if len(topics[text]) > 0 {
			texts[i] = Names(topics[text]) + ": " + text
		}
	}
	return texts
}

// FailoverLosses returns sentences about what a failover may lose of some topics, or of all if none is named.
func FailoverLosses(l wire.LinkStatus, topics []string, now time.Time) (sentences []string) {
	var lag, aborted int64
	var known, unknown, unlinked []string
	for _, t := range l.Topics {
		switch {
		case t.State == wire.Promoted || len(topics) > 0 && !slices.Contains(topics, t.Topic):
			continue
		case t.State == wire.Unlinked:
			unlinked = append(unlinked, t.Topic)
		case t.Lag < 0 || l.ContactAt == 0:
			unknown = append(unknown, t.Topic)
		default:
			lag, known = lag+t.Lag, append(known, t.Topic)
		}
		aborted += t.Aborted
	}
	say := func(applies bool, format string, args ...any) {
		if applies {
			sentences = append(sentences, fmt.Sprintf(format, args...))
		}
	}
	say(known != nil, "At the last contact with the source, %s ago, the copy lacked %s. What was written there since may be lost, too.",
		Duration(max(now.Sub(time.UnixMilli(l.ContactAt)), 0)), Count(lag, "offset"))
	say(unknown != nil, "It is unknown how much is missing from %s.", Names(unknown))
	say(unlinked != nil, "There is no copy of %s.", Names(unlinked))
	say(aborted > 0, "Open transactions were aborted, with %s.", Count(aborted, "marker"))
	say(known != nil || unknown != nil, "A transaction may be split: committed in one partition, and aborted or missing in another.")
	say(l.Groups > 0 && (known != nil || unknown != nil), "A group's offsets may be ahead of its copied output: rewind the applications that read and write.")
	return sentences
}

// LinkedTopicNote returns what an operator should know about a topic besides its state and lag, or "".
func LinkedTopicNote(t wire.LinkedTopic) string {
	var notes []string
	if t.Reason != "" {
		notes = append(notes, t.Reason)
	}
	if t.State.Open() && t.Lag > 0 {
		notes = append(notes, "the old cluster has records that were not copied")
	}
	if t.IncompleteState != "" {
		notes = append(notes, "the state of "+t.IncompleteState+" is incomplete")
	}
	if t.AtRisk {
		notes = append(notes, "the source may soon remove tombstones that are not copied")
	}
	if len(t.LeftOut) > 0 {
		notes = append(notes, "configs left out: "+strings.Join(t.LeftOut, ", "))
	}
	return strings.Join(notes, "; ")
}
