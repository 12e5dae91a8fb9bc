package serve

// A restored topic joins a cluster that has gone on without it, or that has never had it. So the command describes the backup
// and the cluster by the list of package inventory, and compares the two before it changes anything.

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/registry"
)

const inTheBackup = "in the backup"

// topicComparison compares a topic in the backup ("there") with what the cluster would make of it ("here").
type topicComparison struct {
	*command.Session
	snapshot    *backup.Snapshot
	state       *backup.TopicState
	planned     admin.NewTopic
	there, here inventory.Side
}

// differences takes the effective configs that the cluster would give the topic.
func (c *topicComparison) differences(effective map[string]*string) []wire.Difference {
	c.there.Topics = map[string]inventory.Topic{c.planned.Name: {Partitions: c.state.Ranges, Configs: c.configsThere()}}
	c.here.Topics = map[string]inventory.Topic{c.planned.Name: {Partitions: c.state.Ranges, Configs: valuesOf(effective)}}
	if len(effective) == 0 {
		c.here.Fail(inventory.TopicConfig, errors.New("you may not describe them"))
	}
	c.here.Remedies = map[inventory.Kind]string{inventory.Schemas: "restore the backup as a new cluster, or import the schema under that id"}
	c.here.Fail(inventory.NodeSetting, c.readSettings())
	c.here.Fail(inventory.Schemas, c.readSchemas())
	c.readGroups()
	c.here.Fail(inventory.ACL, c.readACLs())
	c.here.Fail(inventory.Quota, c.readQuotas())

	found := inventory.Compare(c.there, c.here)
	if _, known := c.snapshot.Image.BackedUpSettings(); !known {
		found = append(found, inventory.NotNoted)
	}
	return slices.Concat(found, c.expired(), c.redelivered(), c.leftBehind())
}

func valuesOf(configs map[string]*string) map[string]string {
	values := map[string]string{}
	for key, value := range configs {
		if value != nil {
			values[key] = *value
		}
	}
	return values
}

// nodesThere returns the configs of the nodes that were backed up. If complete is false, a default may have been overridden.
func (c *topicComparison) nodesThere() (_ config.Layers, complete bool) {
	if chosen, known := c.snapshot.Image.BackedUpSettings(); known {
		return inventory.LayersOf(chosen), true
	}
	return config.Layers{DefaultBroker: c.snapshot.Image.Configs(metadata.BrokerResource, "").Get}, false
}

// configsThere counts what --set has changed as wanted.
func (c *topicComparison) configsThere() map[string]string {
	l, complete := c.nodesThere()
	l.Topic = config.Static(valuesOf(c.planned.Configs)).Layer()
	configs := inventory.TopicConfigs(l)
	maps.DeleteFunc(configs, func(key, _ string) bool {
		return !complete && l.Values(config.TopicKey(key), true)[0].Source == config.FromDefault
	})
	return configs
}

func (c *topicComparison) configsHere(of admin.Resource) (map[string]string, error) {
	configs, err := c.Admin.Configs(c.Ctx, of)
	values := map[string]*string{}
	for _, one := range configs {
		values[one.Key] = one.Value
	}
	return valuesOf(values), err
}

func (c *topicComparison) readSettings() error {
	l, complete := c.nodesThere()
	if !complete {
		return nil
	}
	c.there.Settings = inventory.NodeSettings(l)
	node, err := c.Admin.AnyBroker(c.Ctx)
	if err == nil {
		c.here.Settings, err = c.configsHere(node)
	}
	return err
}

func (c *topicComparison) readSchemas() error {
	var there, here registry.Contents
	if err := c.snapshot.ReadRecords(registry.Topic, there.Add); err != nil {
		return err
	}
	all := there.ByID()
	if len(all) == 0 {
		return nil
	}
	err := c.readTopic(registry.Topic, func(records []*kgo.Record) {
		for _, r := range records {
			here.Add(r.Key, r.Value)
		}
	})
	c.here.Schemas = here.ByID()
	maps.DeleteFunc(all, func(id, text string) bool { return c.here.Schemas[id] == text })
	if err != nil || len(all) == 0 {
		return err
	}
	carried, err := c.carriedIDs(there.HighestID())
	c.there.Schemas = there.OfTopic(c.state.Name, carried)
	return err
}

// carriedIDs reads the whole topic for the schema ids in its keys and values, because a subject may have any name.
func (c *topicComparison) carriedIDs(highest int) (map[int]bool, error) {
	ids := map[int]bool{}
	note := func(r record.Record) error {
		for _, data := range [][]byte{r.Key, r.Value} {
			if len(data) >= 5 && data[0] == 0 && int(binary.BigEndian.Uint32(data[1:])) <= highest {
				ids[int(binary.BigEndian.Uint32(data[1:]))] = true
			}
		}
		return nil
	}
	var noting sync.Mutex
	return ids, c.snapshot.ReadTopic(c.state, func(some wire.Import) error {
		noting.Lock()
		defer noting.Unlock()
		return record.Split(some.Batches, func(b record.Batch) error {
			if b.Control() {
				return nil
			}
			return b.Records(record.Decompression{MaxBytes: 1 << 30}, note)
		})
	})
}

// readTopic reads a topic of the cluster to its end, if it exists.
func (c *topicComparison) readTopic(topic string, apply func([]*kgo.Record)) error {
	_, err := c.Admin.FreshTopics(c.Ctx, topic)
	if _, missing := errors.AsType[*admin.NotFoundError](err); missing {
		return nil
	} else if err != nil {
		return err
	}
	reader, err := admin.NewReader(func(options ...kgo.Opt) (*kgo.Client, error) { return c.Flags.Dial(c.Ctx, options...) }, apply)
	if err != nil {
		return err
	}
	reader.Follow(topic)
	ctx, stop := context.WithCancelCause(c.Ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		reader.Run(ctx, stop)
	}()
	err = reader.Sync(ctx)
	stop(err)
	if <-stopped; err != nil {
		return context.Cause(ctx)
	}
	return nil
}

// readGroups gives a group its positions here if the restore can set them.
func (c *topicComparison) readGroups() {
	if c.planned.Name != c.state.Name {
		return
	}
	nodes, _ := c.nodesThere()
	c.there.Groups, c.here.Groups = positionsOf(c.state), map[string]inventory.Group{}
	for name, there := range c.there.Groups {
		there.Configs = inventory.GroupConfigs(config.Group{Own: c.snapshot.Image.Configs(metadata.GroupResource, name).Get, Broker: nodes})
		c.there.Groups[name] = there

		configs, err := c.configsHere(admin.GroupResource(name))
		c.here.Fail(inventory.GroupConfig, err)
		here := inventory.Group{Share: there.Share, Configs: configs}
		if c.takesPositions(name, there.Share) {
			here.Positions = there.Positions
		}
		c.here.Groups[name] = here
	}
}

func (c *topicComparison) takesPositions(name string, share bool) bool {
	g, err := c.Admin.Groups.Describe(c.Ctx, name)
	if _, missing := errors.AsType[*admin.NotFoundError](err); missing {
		return true
	}
	return err == nil && len(g.Members) == 0 && share == (g.Type == admin.ShareType)
}

func (c *topicComparison) readACLs() error {
	for a := range c.snapshot.Image.ACLs {
		own := *a
		if own.Type == auth.Topic && covers(own, c.state.Name) && !covers(own, c.planned.Name) {
			own.Pattern, own.Name = auth.Literal, c.planned.Name
		}
		if c.concerns(own) && !slices.Contains(c.there.ACLs, own) {
			c.there.ACLs = append(c.there.ACLs, own)
		}
	}
	all, err := c.Admin.Access.ACLs(c.Ctx, auth.AnyResource)
	if errors.Is(err, kerr.SecurityDisabled) && len(c.there.ACLs) == 0 {
		return nil
	}
	c.here.ACLs = slices.DeleteFunc(all, func(a auth.ACL) bool { return !c.concerns(a) })
	return err
}

// concerns reports whether an ACL is about the topic or one of its groups.
func (c *topicComparison) concerns(a auth.ACL) bool {
	for group := range c.there.Groups {
		if a.Type == auth.Group && covers(a, group) {
			return true
		}
	}
	return a.Type == auth.Topic && covers(a, c.planned.Name)
}

func covers(a auth.ACL, name string) bool {
	if a.Pattern == auth.Prefixed {
		return strings.HasPrefix(name, a.Name)
	}
	return a.Name == name || a.Name == "*"
}

func (c *topicComparison) readQuotas() error {
	c.there.Quotas, c.here.Quotas = map[string]map[string]float64{}, map[string]map[string]float64{}
	c.snapshot.Image.ConfiguredResources(metadata.QuotaResource, func(entity string, limits *metadata.Configs) bool {
		c.there.Quotas[entity] = map[string]float64{}
		for key, value := range limits.All {
			c.there.Quotas[entity][key], _ = strconv.ParseFloat(value, 64) // the controller has checked it
		}
		return true
	})
	quotas, err := c.Admin.Access.Quotas(c.Ctx)
	for _, q := range quotas {
		entity := entityOf(q)
		if c.here.Quotas[entity] == nil {
			c.here.Quotas[entity] = map[string]float64{}
		}
		c.here.Quotas[entity][q.Key] = q.Value
	}
	return err
}

func entityOf(q admin.Quota) string {
	var entity quota.Entity
	parts := []quota.Component{{Type: quota.User, Name: q.User}, {Type: quota.ClientID, Name: q.ClientID}, {Type: quota.IP, Name: q.IP}}
	for _, part := range parts {
		if part.Name != nil && *part.Name == "" {
			entity = append(entity, quota.Component{Type: part.Type})
		} else if part.Name != nil {
			entity = append(entity, part)
		}
	}
	return entity.String()
}

// expired returns a difference if retention would delete all records, because the moment is so long ago.
func (c *topicComparison) expired() []wire.Difference {
	configs := c.here.Topics[c.planned.Name].Configs
	retention, err := strconv.ParseInt(configs["retention.ms"], 10, 64)
	deletes := err == nil && retention >= 0 && strings.Contains(configs["cleanup.policy"], "delete")
	hasRecords := slices.ContainsFunc(c.state.Ranges, func(r inventory.Range) bool { return r.End > r.Start })
	age := time.Since(c.snapshot.Cut.Time())
	if !deletes || !hasRecords || age.Milliseconds() <= retention || c.hasDefaultRetention() {
		return nil
	}
	return []wire.Difference{{Kind: inventory.TopicConfig, Topic: c.planned.Name, Name: "retention.ms", Effect: wire.Deletes,
		There: "records that are at least " + diagnose.Duration(age) + " old", Here: configs["retention.ms"]}}
}

// hasDefaultRetention reports whether the topic is known to get the built-in retention, which counts from the restore.
func (c *topicComparison) hasDefaultRetention() bool {
	node, err := c.Admin.AnyBroker(c.Ctx)
	if err != nil || c.planned.Configs["retention.ms"] != nil {
		return false
	}
	configs, _ := c.Admin.Configs(c.Ctx, node)
	return slices.ContainsFunc(configs, func(one admin.Config) bool { return one.Key == "log.retention.ms" && one.Source == "default" })
}
