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

// define creates a link or changes its connection, once the source has shown that it will work.
func define(t *task, c wire.LinkCommand) error {
	old, exists := t.Image().Link(c.Name)
	link := metadata.Link{Name: c.Name, LinkSpec: c.Spec, Ticket: c.Ticket, State: wire.Copying}
	switch {
	case exists && old.Ticket == c.Ticket, !exists && c.Action == wire.UpdateLink:
		return nil
	case exists && c.Action == wire.CreateLink:
		return refuse("the link %s already exists", c.Name)
	case exists && cmp.Or(c.Spec.From, old.From) != old.From && c.Spec.Settings == nil && old.Settings["sasl.mechanism"] != "":
		return refuse("the stored login is not sent to a new address: give --source-config again")
	case exists:
		link.LinkSpec, link.State = old.LinkSpec, old.State
		if link.From = cmp.Or(c.Spec.From, old.From); c.Spec.Settings != nil {
			link.Settings = c.Spec.Settings
		}
	case len(t.Image().Links()) >= maxLinks:
		return refuse("the cluster has %d links, which is the limit", maxLinks)
	}
	err := checkSpec(link)
	if err == nil {
		link.Cluster, err = try(t, link.LinkSpec)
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
		return e.Need(metadata.LinkFeature)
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

// try checks the address, the login and the permissions, and returns the source's cluster id.
func try(t *task, spec wire.LinkSpec) (cluster string, err error) {
	source := t.Dial(spec)
	defer source.Close()
	l, err := describe(t, source, true)
	if err != nil {
		return "", err
	}
	names := selectTopics(spec, l)
	if l.cluster == t.Image().ClusterID() {
		return "", errors.New("the source has this cluster's own id")
	}
	for _, name := range spec.Topics {
		if kafka.CheckTopicName(name) == nil && l.topics[name] == nil {
			return "", fmt.Errorf("the source has no topic %s, or the link's user lacks the permission Describe for it", name)
		}
	}
	if len(names) == 0 {
		return "", errors.New("the source has no topic that the filters select, or the link's user lacks the permission Describe")
	}
	for _, need := range []auth.Operation{auth.Read, auth.DescribeConfigs} {
		lacking := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			rights := l.topics[name].AuthorizedOperations
			return rights == math.MinInt32 || rights&(1<<need) != 0
		})
		if len(lacking) > 0 {
			return "", fmt.Errorf("the link's user lacks the permission %v on the source, for the topics %s", need, list(lacking))
		}
	}
	if first := l.topics[names[0]]; first.ErrorCode == 0 && kafka.TopicID(first.TopicID).IsZero() {
		return "", errNoIDs
	}
	if _, err = sourceACLs(t, source, spec); err != nil {
		return "", err
	}
	return l.cluster, each(t, l.brokers, 16, func(t *task, broker kafka.NodeID) error { // it may advertise an address that is of no use here
		_, err := call[*kmsg.ListGroupsResponse](t, source.Call, broker, &kmsg.ListGroupsRequest{Version: 4})
		return err
	})
}
