package streamsreset

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// survey is what a cluster knows about an application, and about those with similar ids.
type survey struct {
	client  *Client
	request Request
	topics  map[string]admin.Topic
	groups  []string
	app     *application
	others  map[string]*application // by id; filled on demand

	// Only the plan of a reset sets these.
	commits map[admin.TopicPartition]admin.Commit
	journal *journal // of a run that was cut off, or nil
}

// application is the evidence about one application id.
type application struct {
	id        string
	group     admin.Group
	hasGroup  bool
	committed map[string]bool // the topics in which the group has offsets
	timed     bool            // the offsets carry stream time
	marked    map[string]bool // the topics whose offsets carry the tableMark

	declared bool // a manifest or the topology of a streams group lists the topics below
	inputs   map[string]bool
	internal map[string]bool

	manifest      manifest.Manifest
	ownChangelogs map[string]bool // the inputs that serve as the changelogs of their tables
}

func (c *Client) survey(ctx context.Context, r Request) (*survey, error) {
	s := &survey{client: c, request: r, topics: map[string]admin.Topic{}, others: map[string]*application{}}
	topics, err := c.currentTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the topics: %w", err)
	}
	for _, t := range topics {
		s.topics[t.Name] = t
	}
	groups, err := c.admin.Groups.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the groups: %w", err)
	}
	for _, g := range groups {
		s.groups = append(s.groups, g.Group)
	}
	if err := s.lookUp(ctx, r.Application+manifestSuffix); err != nil {
		return nil, err
	}
	s.app, err = s.describe(ctx, r.Application)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Concat(r.Inputs, r.Tables, r.Streams, r.Skip) {
		if s.app.internal[name] {
			return nil, fmt.Errorf("invalid input topic %q: the application lists it as an internal topic", name)
		}
		if _, err := c.admin.FreshTopics(ctx, name); err != nil {
			return nil, err
		}
		s.app.inputs[name] = true
	}
	named := slices.Concat(slices.Sorted(maps.Keys(s.app.inputs)), slices.Sorted(maps.Keys(s.app.internal)), r.Delete)
	return s, s.lookUp(ctx, named...)
}

// currentTopics lists all topics. The Kafka client may have cached an earlier listing, which the first request replaces.
func (c *Client) currentTopics(ctx context.Context) ([]admin.Topic, error) {
	if _, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.kafka); err != nil {
		return nil, err
	}
	return c.admin.Topics(ctx)
}

// lookUp asks for the topics that the listing lacks. A listing silently omits the topics that the user may not describe,
// whereas a request by name fails.
func (s *survey) lookUp(ctx context.Context, names ...string) error {
	for _, name := range names {
		_, listed := s.topics[name]
		if listed || kafka.CheckTopicName(name) != nil {
			continue
		}
		found, err := s.client.admin.FreshTopics(ctx, name)
		if isNotFound(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("check whether topic %q exists: %w", name, admin.Explain(err, ""))
		}
		s.topics[name] = found[0]
	}
	return nil
}

// rivals returns the other groups and applications that can own a topic with this name, longest id first.
func (s *survey) rivals(ctx context.Context, topic string) ([]*application, error) {
	var rivals []*application
	for _, id := range streamsapp.PossibleOwners(topic) {
		_, hasManifest := s.topics[id+manifestSuffix]
		exists := hasManifest || slices.Contains(s.groups, id)
		if id == s.app.id || !exists {
			continue
		}
		if s.others[id] == nil {
			other, err := s.describe(ctx, id)
			if err != nil {
				return nil, err
			}
			s.others[id] = other
		}
		rivals = append(rivals, s.others[id])
	}
	return rivals, nil
}

// describe collects the evidence about an application, which need not exist.
func (s *survey) describe(ctx context.Context, id string) (*application, error) {
	a := &application{id: id, committed: map[string]bool{}, inputs: map[string]bool{}, internal: map[string]bool{},
		marked: map[string]bool{}, ownChangelogs: map[string]bool{}}
	group, err := s.client.admin.Groups.Describe(ctx, id)
	switch {
	case err == nil:
		a.group, a.hasGroup = group, true
	case !isNotFound(err):
		return nil, err
	case slices.Contains(s.groups, id):
		return nil, fmt.Errorf("group %q exists, but cannot be described: check that you may describe all of its topics", id)
	}
	for _, o := range a.group.Offsets {
		a.committed[o.Topic] = true
		a.timed = a.timed || streamsapp.HoldsStreamTime(o.Metadata)
		a.marked[o.Topic] = a.marked[o.Topic] || o.Metadata == tableMark
	}
	if a.group.Type == admin.StreamsType {
		if err := s.client.addTopology(ctx, a); err != nil {
			return nil, fmt.Errorf("read the topology of group %q: %w", id, err)
		}
	}
	if _, ok := s.topics[id+manifestSuffix]; !ok {
		return a, nil
	}
	err = s.client.addManifest(ctx, a)
	switch {
	case err == nil:
	case id != s.request.Application:
		return nil, fmt.Errorf("read the manifest of application %q: %w", id, err)
	case !slices.Contains(s.request.Delete, id+manifestSuffix):
		return nil, fmt.Errorf("read the manifest of application %q: %w; to reset without it, add --delete-topic %s",
			id, err, id+manifestSuffix)
	}
	return a, nil
}

// addTopology adds the topics that the members of a streams group have reported (KIP-1071).
func (c *Client) addTopology(ctx context.Context, a *application) error {
	coordinator := kit.NewCoordinator(c.kafka, a.id)
	response, err := coordinator.Request(ctx, &kmsg.StreamsGroupDescribeRequest{Groups: []string{a.id}})
	if err != nil {
		return err
	}
	groups := response.(*kmsg.StreamsGroupDescribeResponse).Groups
	if len(groups) != 1 {
		return errors.New("the broker's response does not contain the group")
	}
	if err := coordinator.Check(groups[0].ErrorCode, groups[0].ErrorMessage); err != nil {
		return err
	}
	a.add(streamsapp.TopicsOfGroup(groups[0].Topology))
	return nil
}

// add notes the topics that an application declares.
func (a *application) add(declared streamsapp.Topics) {
	a.declared = a.declared || declared.Complete
	maps.Copy(a.inputs, declared.Inputs)
	maps.Copy(a.internal, declared.Internal)
	maps.Copy(a.ownChangelogs, declared.OwnChangelogs)
}

// commits returns the offsets of a group, which need not exist.
func (c *Client) commits(ctx context.Context, group string) (map[admin.TopicPartition]admin.Commit, error) {
	commits, err := c.admin.Groups.Commits(ctx, group)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	return commits, err
}

// canBeApplication reports whether a stream application can have a group of this type. A group that has only ever had
// offsets has no type.
func canBeApplication(g admin.Group) bool {
	return g.Type == "" || g.Type == "consumer" || g.Type == admin.StreamsType
}

// hasLibraryConfigs reports whether a topic has the configs that both libraries set on each internal topic. Users seldom
// set the timestamp type to CreateTime, since that is the default.
func (c *Client) hasLibraryConfigs(ctx context.Context, topic string) (bool, error) {
	own, err := c.ownConfigs(ctx, topic)
	timestamps := own["message.timestamp.type"]
	return timestamps != nil && *timestamps == "CreateTime" && own["cleanup.policy"] != nil, err
}

// ownConfigs returns the configs that are set on a topic itself.
func (c *Client) ownConfigs(ctx context.Context, topic string) (map[string]*string, error) {
	configs, err := c.admin.Configs(ctx, admin.TopicResource(topic))
	own := map[string]*string{}
	for _, config := range configs {
		if config.Source == "topic" && config.Value != nil {
			own[config.Key] = config.Value
		}
	}
	return own, err
}
