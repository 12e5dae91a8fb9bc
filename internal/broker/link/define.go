package link

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

const (
	maxLinks     = 20
	maxSpecBytes = 512 << 10
)

var errExists = errors.New("the link already exists")

// define creates a link or changes its connection, once the source has shown that it will work.
func define(t *task, c wire.LinkCommand) error {
	old, exists := t.Image().Link(c.Name)
	link := metadata.Link{Name: c.Name, LinkSpec: c.Spec, Ticket: c.Ticket, State: wire.Copying}
	switch {
	case exists && old.Ticket == c.Ticket, !exists && c.Action == wire.UpdateLink:
		return nil
	case exists && c.Action == wire.CreateLink:
		return errExists
	case exists && cmp.Or(c.Spec.From, old.From) != old.From && c.Spec.Settings == nil &&
		old.Settings["sasl.mechanism"]+old.Settings["sasl.jaas.config"] != "":
		return refuse("the stored credentials are not sent to a new address: give --source-config again")
	case exists:
		link.LinkSpec, link.State, link.WithSchemas = old.LinkSpec, old.State, old.WithSchemas
		if link.From = cmp.Or(c.Spec.From, old.From); c.Spec.Settings != nil {
			link.Settings = c.Spec.Settings
		}
	case len(t.Image().Links()) >= maxLinks:
		return refuse("the cluster has %d links, which is the limit", maxLinks)
	}
	err := checkSpec(link)
	var found layout
	if err == nil {
		found, err = try(t, link.LinkSpec)
	}
	if link.Cluster = found.cluster; err == nil && !exists {
		link.WithSchemas = followsSchemas(link.LinkSpec, found)
	}
	if err == nil && exists && link.Cluster != old.Cluster {
		err = fmt.Errorf("%s belongs to cluster %s, but the link copies %s", link.From, link.Cluster, old.Cluster)
	}
	if err != nil {
		return refuse("%v", err)
	}
	return t.edit(func(e *controller.Editor) error {
		if now, _ := e.Image().Link(c.Name); now.Ticket != old.Ticket || now.State != old.State {
			return errOutdated
		}
		e.Add(link.Record())
		return nil
	})
}

func checkSpec(l metadata.Link) error {
	if kafka.CheckTopicName(l.Name) != nil {
		return fmt.Errorf("invalid name %.100q for a link: use letters, digits, '.', '_' and '-'", l.Name)
	}
	if text, _ := json.Marshal(l); len(text) > maxSpecBytes {
		return fmt.Errorf("the link's settings exceed %d bytes", maxSpecBytes)
	}
	for _, name := range slices.Sorted(maps.Keys(l.Configs)) {
		if key := config.TopicKey(name); key == nil || name == config.Restoring {
			return fmt.Errorf("unknown topic config %q", name)
		} else if err := key.Check(l.Configs[name]); err != nil {
			return err
		}
	}
	_, topics := newFilter(l.Topics, l.ExcludeTopics)
	_, groups := newFilter(l.Groups, l.ExcludeGroups)
	return cmp.Or(topics, groups)
}

func permits(topic *kmsg.MetadataResponseTopic, need auth.Operation) bool {
	return topic.AuthorizedOperations == math.MinInt32 || topic.AuthorizedOperations&(1<<need) != 0
}

// followsSchemas reports whether a new link copies the schemas although its filters may not select them.
func followsSchemas(spec wire.LinkSpec, l layout) bool {
	f, _ := newFilter(nil, spec.ExcludeTopics)
	topic := l.topics[schemasTopic]
	return f.has(schemasTopic) && (topic == nil || permits(topic, auth.Read) && permits(topic, auth.DescribeConfigs))
}

// try checks the address, the login and the permissions, and returns the source's metadata.
func try(t *task, spec wire.LinkSpec) (layout, error) {
	source := t.Dial(spec)
	defer source.Close()
	l, err := describe(t, source, true)
	if err != nil {
		return l, err
	}
	names, _ := selectTopics(spec, l, true)
	if l.cluster == t.Image().ClusterID() {
		return l, errors.New("the source has this cluster's own id")
	}
	var gregor bool
	if slices.ContainsFunc(spec.Topics, holdsConnectors) {
		if gregor, err = givesStoredBatches(t, source); err != nil {
			return l, err
		}
	}
	mayWait := func(name string) bool { return gregor && auth.OwnedTopic(name) != nil } // the link's status prints the grant
	for _, name := range spec.Topics {
		if kafka.CheckTopicName(name) == nil && l.topics[name] == nil && !(mayWait(name) && holdsConnectors(name)) {
			return l, fmt.Errorf("the source has no topic %s, or the link's user lacks the permission Describe for it", name)
		}
	}
	if len(names) == 0 {
		return l, errors.New("the source has no topic that the filters select, or the link's user lacks the permission Describe")
	}
	for _, need := range []auth.Operation{auth.Read, auth.DescribeConfigs} {
		lacking := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return permits(l.topics[name], need) || mayWait(name) })
		if len(lacking) > 0 {
			return l, fmt.Errorf("the link's user lacks the permission %v on the source, for the topics %s", need, list(lacking))
		}
	}
	if first := l.topics[names[0]]; first.ErrorCode == 0 && kafka.TopicID(first.TopicID).IsZero() {
		return l, errNoIDs
	}
	if _, err = sourceACLs(t, source, spec); err != nil {
		return l, err
	}
	return l, each(t, l.brokers, 16, func(t *task, broker kafka.NodeID) error { // it may advertise an address that is of no use here
		_, err := call[*kmsg.ListGroupsResponse](t, source.Call, broker, &kmsg.ListGroupsRequest{Version: 4})
		return err
	})
}

// Limit returns how far the number of links is from its limit.
func Limit(image *metadata.Image) wire.Limit {
	return wire.Limit{Name: "links", What: "links", Used: int64(len(image.Links())), Max: maxLinks, Cluster: true,
		Effect: "At the limit, the cluster rejects further links.", Remedy: "Delete the links whose topics are promoted."}
}
