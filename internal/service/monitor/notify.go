package monitor

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// Only one node sends notifications at a time, and the failures that need reporting can also move that job to another
// node. If each node knew only what it had sent itself, the node that takes over would report an ongoing problem again,
// and would never report the end of a problem that is already gone. The list of reported problems is therefore part of
// the cluster's metadata. A node updates the list only after the webhook has accepted a notification. If the node fails
// between these two steps, the notification is repeated rather than lost.

const (
	// maxReported limits the number of problems that have been reported and have not ended.
	maxReported    = 20
	webhookTimeout = 10 * time.Second
)

// Notification is the body of a request to the webhook.
type Notification struct {
	Event   string           `json:"event"` // started or ended
	Cluster string           `json:"cluster"`
	Text    string           `json:"text"` // a human-readable summary; Slack and similar services show this field
	Problem diagnose.Problem `json:"problem"`
}

// Notifier reports the start and the end of each critical problem to a webhook. It is not safe for concurrent use.
type Notifier struct {
	URL     string
	Cluster string
	// Delay is how long a problem has to last before its start is reported, and how long it has to be gone before its
	// end is reported.
	Delay time.Duration
	// Load and Store read and write the encoded list of reported problems, which all nodes share.
	Load  func() string
	Store func(ctx context.Context, text string) error

	reported map[string]diagnose.Problem // by id
	loaded   string                      // the text from which the reported field was last decoded
	unsaved  bool
	differs  map[string]time.Time // by id: when the problem started or ended, if that is not reported yet
}

// Pause tells the notifier that another node now sends the notifications. Pause stores any unsaved changes to the list
// of reported problems, so that the other node can load them.
func (n *Notifier) Pause(ctx context.Context) error {
	n.differs = nil
	return n.save(ctx)
}

// Observe reports the problems that have started or ended. A problem has not ended if the snapshot lacks the
// answers that would show it. If Observe returns an error, the next call tries again.
func (n *Notifier) Observe(ctx context.Context, s *diagnose.Snapshot, problems []diagnose.Problem) error {
	if text := n.Load(); n.reported == nil || text != n.loaded && !n.unsaved {
		n.reported, n.loaded = map[string]diagnose.Problem{}, text
		var list []diagnose.Problem
		_ = json.Unmarshal([]byte(text), &list) // the text is empty at first
		for _, p := range list {
			n.reported[p.ID] = p
		}
	}
	changed := map[string]diagnose.Problem{}
	for id, p := range n.reported {
		if !s.CouldMiss(p) {
			changed[id] = p
		}
	}
	for _, p := range problems {
		if _, known := n.reported[p.ID]; p.Severity == diagnose.Critical && known {
			delete(changed, p.ID)
		} else if p.Severity == diagnose.Critical {
			changed[p.ID] = p
		}
	}
	differs := map[string]time.Time{}
	var err error
	for _, id := range slices.Sorted(maps.Keys(changed)) {
		since, ok := n.differs[id]
		if !ok {
			since = s.Time
		}
		if differs[id] = since; s.Time.Sub(since) >= n.Delay && err == nil {
			if err = n.report(ctx, changed[id]); err == nil {
				delete(differs, id)
			}
		}
	}
	n.differs = differs
	return errors.Join(err, n.save(ctx))
}

// report sends a notification that a problem has started, or that it has ended if its start was already reported.
func (n *Notifier) report(ctx context.Context, p diagnose.Problem) error {
	_, ended := n.reported[p.ID]
	note := Notification{"started", n.Cluster, fmt.Sprintf("%s: %s. %s", n.Cluster, p.Sentence, p.Cause), p}
	if ended {
		note.Event, note.Text = "ended", fmt.Sprintf("%s: resolved: %s.", n.Cluster, p.Sentence)
	} else if len(n.reported) >= maxReported || len(p.ID) > 300 {
		return nil
	}
	// Chat services interpret <…> as links and mentions, and the text can contain names that Kafka clients have chosen.
	note.Text = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(note.Text)
	if err := n.post(ctx, note); err != nil {
		return err
	}
	if n.unsaved = true; ended {
		delete(n.reported, p.ID)
	} else {
		p.Cause, p.Evidence, p.Remedies = "", []diagnose.Evidence{}, []diagnose.Remedy{}
		n.reported[p.ID] = p
	}
	return nil
}

func (n *Notifier) post(ctx context.Context, note Notification) error {
	ctx, cancel := context.WithTimeout(ctx, webhookTimeout)
	defer cancel()
	body, err := json.Marshal(note)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, n.URL, bytes.NewReader(body))
	var response *http.Response
	if err == nil {
		request.Header.Set("Content-Type", "application/json")
		response, err = http.DefaultClient.Do(request)
	}
	if withURL := new(url.Error); errors.As(err, &withURL) {
		err = withURL.Err // the URL is a secret
	}
	if err != nil {
		return fmt.Errorf("call the webhook: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the webhook answered %s", response.Status)
	}
	return nil
}

func (n *Notifier) save(ctx context.Context) error {
	if !n.unsaved {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	text, err := json.Marshal(slices.Collect(maps.Values(n.reported)))
	if err == nil {
		err = n.Store(ctx, string(text))
	}
	if err != nil {
		return fmt.Errorf("store the list of reported problems: %w", err)
	}
	n.unsaved = false
	return nil
}
