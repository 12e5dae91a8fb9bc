package console

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/flow"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// FlowMap says how data flows.
type FlowMap struct{ flow.Map }

// maxFlowDepth limits the parameter depth.
const maxFlowDepth = 1000

func (c *call) flow() (FlowMap, error) {
	internal, err := c.flag("internal")
	if err != nil {
		return FlowMap{}, err
	}
	chains, err := c.flag("chains")
	if err != nil {
		return FlowMap{}, err
	}
	depth, err := c.number("depth", 0, maxFlowDepth)
	if err != nil {
		return FlowMap{}, err
	}
	around := c.parameter("around")
	topic, aroundTopic := strings.CutPrefix(around, flow.TopicID(""))
	var all *monitor.View
	v, err := c.viewWith(func(v *monitor.View) bool { return !aroundTopic || v.Topic(topic) != nil })
	if err == nil {
		all, err = c.Monitor.View(c.ctx)
	}
	if err != nil {
		return FlowMap{}, err
	}
	facts, err := c.gatherFlowFacts(all)
	if err != nil {
		return FlowMap{}, err
	}
	internal = internal || aroundTopic && v.Topic(topic) != nil && v.Topic(topic).Internal
	shown, _ := c.split(v.Found)
	m := flow.Build(&v.Snapshot, shown, c.visibleFacts(facts), internal)
	if chains {
		m = m.Chained()
	}
	isHidden := func(g diagnose.Group) bool { return !c.may(auth.Describe, auth.Group, g.Name) }
	if slices.ContainsFunc(all.Groups, isHidden) {
		m.Incomplete = append(m.Incomplete, "Not checked: groups: you may not describe every group.")
	}
	if !c.r.URL.Query().Has("around") && !c.r.URL.Query().Has("q") {
		return FlowMap{m}, nil
	}
	return FlowMap{m.Around(depth, chosenBoxes(m, around, c.parameter("q"))...)}, nil
}

// topicNeeds implements loss.Surveyor.Needs.
func (c *call) topicNeeds(ctx context.Context) (map[string][]string, error) {
	all, err := c.Monitor.View(ctx)
	if err != nil {
		return nil, err
	}
	facts, err := c.gatherFlowFacts(all)
	if err != nil {
		return nil, err
	}
	return flow.Needs(&c.visible(all).Snapshot, c.visibleFacts(facts))
}

// chosenBoxes returns the box with an id, and those whose names contain a text.
func chosenBoxes(m flow.Map, id, text string) (ids []string) {
	if box := m.Box(id); box != nil {
		ids = append(ids, box.ID)
	}
	text = strings.ToLower(strings.TrimSpace(text))
	for _, box := range m.Boxes {
		if text != "" && strings.Contains(strings.ToLower(box.Name), text) {
			ids = append(ids, box.ID)
		}
	}
	return ids
}

// visibleFacts returns the facts without the applications and the clients that the user may not see.
func (c *call) visibleFacts(f flow.Facts) flow.Facts {
	f.Applications = keep(f.Applications, func(a *streamsapp.Summary) bool { return c.may(auth.Describe, auth.Group, a.Name) })
	if !c.may(auth.Describe, auth.Cluster, auth.ClusterName) {
		f.Uses = admin.Uses{Topics: f.Uses.Topics, ClientsDenied: true}
	}
	return f
}

// flowFacts shares the facts of the map among all users, as the monitor does its snapshot.
type flowFacts struct {
	mu       sync.Mutex
	facts    flow.Facts
	gathered time.Time
}

// flowFactsAge is for how long the facts are reused.
const flowFactsAge = 2 * time.Second

// gatherFlowFacts returns the facts for a snapshot from which nothing is hidden.
func (c *Console) gatherFlowFacts(v *monitor.View) (flow.Facts, error) {
	f := &c.flowFacts
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.gathered) < flowFactsAge {
		return f.facts, nil
	}
	client, err := c.Monitor.Client()
	if err != nil {
		return flow.Facts{}, err
	}
	f.facts = flow.Gather(c.closing, client, &v.Snapshot, c.listApplications)
	f.gathered = time.Now()
	return f.facts, nil
}

// listApplications implements flow.ListApplications. All users see its error, so that names no group and no topic.
func (c *Console) listApplications(ctx context.Context, client *kgo.Client, s *diagnose.Snapshot) ([]streamsapp.Summary, error) {
	found := c.apps.Find(ctx, client, s)
	if found.Err != nil {
		return found.Summaries(), errors.New(`"gregor flow" says why`)
	}
	return found.Summaries(), nil
}
