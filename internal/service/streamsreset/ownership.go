package streamsreset

// Which topics belong to an application?
//
// The simple answer is all that start with "APP-" and end like an internal topic. But ids and store names both contain
// hyphens: orders-v2-counts-changelog is the store "v2-counts" of "orders", or the store "counts" of "orders-v2", whose
// group may have expired long ago. And nothing stops a user from calling an input orders-price-changelog.
//
// So a name only makes a topic a candidate. The lists in a manifest or a streams group decide first. A topic that no list
// has is deleted only if a library seems to have created it, no other known application can own it, and either its name
// has no room for a longer id, or the group's offsets tie it to the application. The user decides about the rest.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// Action is what a reset does with a topic.
type Action string

// The actions.
const (
	Delete    Action = "delete"
	Keep      Action = "keep"
	Undecided Action = "undecided" // the reset does not start until the user decides
)

// Topic is a topic that is named like one of the application's internal topics.
type Topic struct {
	Name string          `json:"topic"`
	ID   string          `json:"id"`
	Kind streamsapp.Kind `json:"kind"`
	Verdict
	Deleted bool `json:"deleted"`
}

// Verdict is an action with the evidence for it.
type Verdict struct {
	Action Action `json:"action"`
	Reason string `json:"reason"`

	protected bool // the topic is known not to be internal to the application, so not even the user's choice deletes it
}

func verdict(action Action, format string, args ...any) Verdict {
	return Verdict{Action: action, Reason: fmt.Sprintf(format, args...)}
}

func protect(format string, args ...any) Verdict {
	return Verdict{Action: Keep, Reason: fmt.Sprintf(format, args...), protected: true}
}

// judgeAll returns the candidates with their verdicts, in the order of deletion.
func (s *survey) judgeAll(ctx context.Context) []Topic {
	topics := []Topic{}
	for name, t := range s.topics {
		kind, stem := streamsapp.ParseName(s.app.id, name)
		if kind == "" && s.app.internal[name] {
			kind = streamsapp.Repartition
			if strings.HasSuffix(name, "-changelog") {
				kind = streamsapp.Changelog
			}
		}
		if kind == "" || manifest.IsJournal(name) {
			continue
		}
		v, err := s.judge(ctx, name, kind, stem)
		if err != nil {
			v = verdict(Undecided, "not checked: %v", err)
		}
		topics = append(topics, Topic{Name: name, ID: t.ID, Kind: kind, Verdict: v})
	}
	slices.SortFunc(topics, func(a, b Topic) int {
		byKind := cmp.Compare(slices.Index(deletionOrder, a.Kind), slices.Index(deletionOrder, b.Kind))
		return cmp.Or(byKind, cmp.Compare(a.Name, b.Name))
	})
	return topics
}

func (s *survey) judge(ctx context.Context, topic string, kind streamsapp.Kind, stem string) (Verdict, error) {
	listed := s.app.internal[topic]
	switch {
	case s.app.inputs[topic]:
		return protect("it is an input"), nil
	case topic == s.app.id+manifestSuffix:
		return verdict(Delete, "it is the application's manifest"), nil
	case topic == s.app.id+positionsSuffix:
		return verdict(Delete, "it has the positions of the application's stores"), nil
	case kind == streamsapp.Positions:
		return protect("it belongs to application %q", strings.TrimSuffix(topic, positionsSuffix)), nil
	case kind == streamsapp.Manifest:
		return protect("it belongs to application %q", strings.TrimSuffix(topic, manifestSuffix)), nil
	case !strings.HasPrefix(topic, s.app.id+"-"):
		return verdict(Undecided, "the application lists it, but its name has another prefix"), nil
	}
	rivals, err := s.rivals(ctx, topic)
	if err != nil {
		return Verdict{}, err
	}
	for _, rival := range rivals {
		switch {
		case listed && rival.internal[topic]:
			return verdict(Undecided, "application %q lists it, too", rival.id), nil
		case rival.internal[topic]:
			return protect("it belongs to application %q", rival.id), nil
		}
	}
	if listed {
		return verdict(Delete, "the application lists it"), nil
	}
	v, err := s.judgeUnlisted(ctx, topic, kind, stem, rivals)
	if v.Action == Undecided && s.app.declared {
		// Whichever application owns the topic, it has no part in this one's results.
		v = verdict(Keep, "the application does not list it, and %s", v.Reason)
	}
	return v, err
}

// judgeUnlisted decides about a topic that no application lists as internal.
func (s *survey) judgeUnlisted(ctx context.Context, topic string, kind streamsapp.Kind, stem string,
	rivals []*application) (Verdict, error) {
	if kind == streamsapp.Changelog && s.app.committed[topic] { // the libraries commit no offsets in changelogs
		return verdict(Keep, "the group reads it as an input"), nil
	}
	tied := streamsapp.IsTied(s.app.id, topic, s.app.committed)
	generated := streamsapp.IsGenerated(stem)
	for _, rival := range rivals {
		_, rivalStem := streamsapp.ParseName(rival.id, topic)
		rivalTied := streamsapp.IsTied(rival.id, topic, rival.committed) || streamsapp.IsGenerated(rivalStem)
		hasUnknownTopics := !rival.declared && canBeApplication(rival.group)
		hasLongerID := len(rival.id) > len(s.app.id)
		switch {
		case rivalTied && hasLongerID && !tied:
			return verdict(Keep, "it belongs to application %q", rival.id), nil
		case rivalTied, hasUnknownTopics && !tied && !generated:
			return verdict(Undecided, "it may belong to group %q", rival.id), nil
		}
	}
	fromLibrary, err := s.client.hasLibraryConfigs(ctx, topic)
	switch {
	case err != nil:
		return Verdict{}, err
	case !fromLibrary:
		return verdict(Undecided, "it lacks the configs of an internal topic"), nil
	case tied:
		return verdict(Delete, "its configs and the group's offsets match"), nil
	case generated || !strings.Contains(stem, "-"):
		return verdict(Delete, "its name and configs match"), nil
	}
	first, _, _ := strings.Cut(stem, "-")
	return verdict(Undecided, "it may belong to an application such as %q", s.app.id+"-"+first), nil
}

// applyChoices replaces verdicts with the user's.
func (s *survey) applyChoices(topics []Topic) error {
	const noCandidate = "invalid %s %q: application %q has no such internal topic"
	candidates := map[string]*Topic{}
	for i, t := range topics {
		candidates[t.Name] = &topics[i]
	}
	for _, name := range s.request.Keep {
		if candidates[name] == nil {
			return fmt.Errorf(noCandidate, "--keep-topic", name, s.app.id)
		}
		candidates[name].Verdict = protect("--keep-topic names it")
	}
	for _, name := range s.request.Delete {
		_, exists := s.topics[name]
		t := candidates[name]
		switch {
		case !exists: // an earlier run may have deleted it
		case t == nil:
			return fmt.Errorf(noCandidate, "--delete-topic", name, s.app.id)
		case t.protected:
			return fmt.Errorf("invalid --delete-topic %q: %s", name, t.Reason)
		default:
			t.Verdict = verdict(Delete, "--delete-topic names it")
		}
	}
	return nil
}
