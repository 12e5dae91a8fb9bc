// Package loss works out what a change destroys, whether that can be undone, and how. The command line and the console
// show its reports before and after each such change.
//
// A survey never fails, so that it cannot keep a user from making a change. What it could not find out is listed as not
// checked, and a loss counts as irreversible unless the way back is known.
package loss

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Loss is what one thing loses in a change.
type Loss struct {
	Of         string   `json:"of"`                    // such as "topic orders"
	What       string   `json:"what"`                  // such as "1,200 records"
	Details    []string `json:"details,omitempty"`     // clauses
	NotChecked []string `json:"not_checked,omitempty"` // phrases, each with its reason
	// Irreversible says why the loss cannot be undone. It is empty if it can.
	Irreversible string `json:"irreversible,omitempty"`
	// KeptMs is for how long the trash keeps the records.
	KeptMs int64 `json:"kept_ms,omitempty"`
	// Delayed counts the delayed records that are not due yet, in each partition that loses some.
	Delayed map[int32]diagnose.Amount `json:"-"`

	doubtful       bool              // the trash may not keep the records after all
	unanswered     bool              // the trash has not said whether it keeps them
	replaced       bool              // a new value takes the place of what is lost
	risky          bool              // the change does harm that its undo does not mend
	shortage       string            // why a restore would lack the room
	topic, topicID string            // if the loss is of a topic's records
	cause          wire.TrashCause   // of the entry that will keep them
	earlier        []wire.TrashEntry // the topic's entries before the change
	revert         []Command         // what undoes the change, apart from a restore
	covered        bool              // revert includes the restore
}

// Command holds the arguments of a gregor command.
type Command []string

// Irreversible returns a loss that cannot be undone, for changes that need no survey.
func Irreversible(of, what, why string, details ...string) Report {
	return Report{{Of: of, What: what, Irreversible: why, Details: details}}
}

func (l *Loss) detail(format string, args ...any) {
	l.Details = append(l.Details, fmt.Sprintf(format, args...))
}

func (l *Loss) skip(what, why string) {
	l.NotChecked = append(l.NotChecked, what+" ("+why+")")
}

// Tense is the verb with which a loss is described.
type Tense string

// The tenses for a dry run, for a question, for a change that has been made, and for any of these.
const (
	Would Tense = "would lose"
	Will  Tense = "will lose"
	Did   Tense = "lost"
	Does  Tense = "loses"
)

// Clauses describes the loss. The first clause says what is lost.
func (l Loss) Clauses(tense Tense) []string {
	clauses := append([]string{l.headline(tense)}, l.Details...)
	for _, phrase := range l.NotChecked {
		clauses = append(clauses, "not checked: "+phrase)
	}
	if fate := l.Fate(); fate != "" {
		clauses = append(clauses, fate)
	}
	return clauses
}

func (l Loss) headline(tense Tense) string {
	inTrash := tense == Did && l.KeptMs > 0 && l.Irreversible == "" && !l.doubtful
	if inTrash {
		return "the trash gets " + l.What + " from " + l.Of
	}
	if tense == Did && l.replaced {
		return "reset " + l.Of + ", which changed " + l.What
	}
	if tense == Did && l.unanswered {
		return l.Of + " may have lost " + l.What
	}
	return l.Of + " " + string(tense) + " " + l.What
}

// Fate says whether lost records can come back. It is empty for a loss that a command reverts.
func (l Loss) Fate() string {
	switch {
	case l.unanswered:
		return "this may be irreversible: " + l.Irreversible
	case l.Irreversible != "":
		return "this cannot be undone: " + l.Irreversible
	case l.doubtful:
		return "the trash is not certain to keep the records"
	case l.shortage != "":
		return "the trash keeps the records for " + duration(l.KeptMs) + ", but " + l.shortage
	case l.KeptMs > 0 && l.cause != wire.TopicDeleted:
		return "the trash keeps the records for " + duration(l.KeptMs) + ", and can restore them as a new topic"
	case l.KeptMs > 0:
		return "the trash keeps the topic for " + duration(l.KeptMs)
	}
	return ""
}

func duration(ms int64) string { return diagnose.Duration(time.Duration(ms) * time.Millisecond) }

// Report lists the losses of one change. It is empty if the change destroys nothing.
type Report []Loss

// Irreversible reports whether any of the losses cannot be undone.
func (r Report) Irreversible() bool {
	return slices.ContainsFunc(r, func(l Loss) bool { return l.Irreversible != "" })
}

// NeedsConsent reports whether any of the losses is not known to be reversible.
func (r Report) NeedsConsent() bool {
	return r.Irreversible() || slices.ContainsFunc(r, func(l Loss) bool { return l.doubtful || l.risky || l.shortage != "" })
}

// OfTopic returns the losses of a topic's records.
func (r Report) OfTopic(name string) Report {
	return slices.DeleteFunc(slices.Clone(r), func(l Loss) bool { return l.topic != name })
}

// Surveyor examines changes to one cluster.
type Surveyor struct {
	Admin *admin.Client
	// Patience limits the time of one survey.
	Patience time.Duration
	// Needs returns clauses about what depends on each topic, even while it is idle. With an error, there may be more. It may be nil.
	Needs func(context.Context) (map[string][]string, error)
}

// CheckCurrent returns an error if a name in the report has passed to another topic. Callers check that after a question,
// whose answer can take any time.
func (s Surveyor) CheckCurrent(ctx context.Context, r Report) error {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	var names, ids []string
	for _, l := range r {
		if l.topicID != "" {
			names, ids = append(names, l.topic), append(ids, l.topicID)
		}
	}
	if len(names) == 0 {
		return nil
	}
	topics, err := s.Admin.FreshTopics(ctx, names...)
	for i, now := range topics {
		if now.ID != ids[i] {
			return fmt.Errorf("nothing was changed: topic %s was created again while the command waited", now.Name)
		}
	}
	return err
}
