package console

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// summarize returns the facts about a topic that do not depend on groups or schemas.
func summarize(t *diagnose.Topic) Topic {
	records, bytes := monitor.TopicRates(t)
	s := Topic{Name: t.Name, Internal: t.Internal, Partitions: len(t.Partitions), RecordsIn: known(records),
		BytesIn: known(bytes), Compacted: strings.Contains(t.Config["cleanup.policy"], "compact")}
	if t.Config != nil {
		s.KeyIndex = strings.EqualFold(t.Config["key.index.enable"], "true")
		s.RemoteStorage = strings.EqualFold(t.Config["remote.storage.enable"], "true")
		ms, err := strconv.ParseInt(t.Config["retention.ms"], 10, 64)
		if s.RetentionMs = &ms; err != nil || !strings.Contains(t.Config["cleanup.policy"], "delete") {
			ms = -1
		}
	}
	for i := range t.Partitions {
		p := &t.Partitions[i]
		s.Replicas, s.Size = max(s.Replicas, len(p.Replicas)), s.Size+p.TotalSize
		s.Records, s.Deleted = s.Records+p.Records.N, s.Deleted+max(p.Start, 0)
		s.RecordsUpTo, s.RecordsUnknown = s.RecordsUpTo || p.Records.UpTo, s.RecordsUnknown || p.Records.Unknown
		s.Offline, s.UnderReplicated = s.Offline+count(p.Leader < 0), s.UnderReplicated+count(p.UnderReplicated())
	}
	return s
}

func (t Topic) amount() diagnose.Amount {
	return diagnose.Amount{N: t.Records, UpTo: t.RecordsUpTo, Unknown: t.RecordsUnknown}
}

// readersByTopic returns the groups that read each topic.
func (c *call) readersByTopic(v *monitor.View) map[string][]Reader {
	readers, behind := make(map[string][]Reader, len(v.Topics)), c.behind(v)
	for _, g := range v.Groups {
		for topic, p := range g.Topics() {
			readers[topic] = append(readers[topic], readerOf(v, &g, p, behind[g.Name]))
		}
	}
	return readers
}

// readerOf describes a group's progress in one topic. behind says whether the group's lag is a problem.
func readerOf(v *monitor.View, g *diagnose.Group, p diagnose.Progress, behind bool) Reader {
	return Reader{g.Name, g.State, len(g.Members), p.Lag, LagAccuracy{p.LagUpTo, p.LagUnknown}, seconds(p.Waiting),
		behind && p.Waiting >= v.LagLimit}
}

// behind returns the groups whose lag is a problem.
func (c *call) behind(v *monitor.View) map[string]bool {
	groups := map[string]bool{}
	problems, _ := c.split(v.Found)
	for _, p := range problems {
		if p.Subject.Kind == "group" {
			groups[p.Subject.Name] = true
		}
	}
	return groups
}

// problemsByTopic returns the problems that mark each topic.
func (c *call) problemsByTopic(v *monitor.View) map[string][]diagnose.Problem {
	byTopic := map[string][]diagnose.Problem{}
	problems, _ := c.split(v.Found)
	for _, p := range problems {
		needsAttention := p.Severity == diagnose.Warning || p.Severity == diagnose.Critical
		if p.Subject.Kind == "topic" && needsAttention {
			byTopic[p.Subject.Name] = append(byTopic[p.Subject.Name], p)
		}
	}
	return byTopic
}

// topicOf returns a topic without its trend and its problems.
func topicOf(v *monitor.View, t *diagnose.Topic, readers []Reader) Topic {
	s := summarize(t)
	if s.Groups, s.Schema = len(readers), subject(v, t.Name+"-value"); s.Groups > 0 {
		s.Slowest = new(slices.MaxFunc(readers, func(a, b Reader) int {
			return cmp.Compare(orUnknown(a.LagSeconds), orUnknown(b.LagSeconds))
		}))
	}
	return s
}

// subject returns name if the registry has a subject with that name, and "" otherwise.
func subject(v *monitor.View, name string) string {
	if _, found := slices.BinarySearch(v.Subjects, name); found {
		return name
	}
	return ""
}

func (c *call) topics() (List[Topic], error) {
	internal, err := c.flag("internal")
	if err != nil {
		return List[Topic]{}, err
	}
	fold, err := c.flag("fold")
	if err != nil {
		return List[Topic]{}, err
	}
	v, err := c.view()
	if err != nil {
		return List[Topic]{}, err
	}
	c.dependsOn(v, diagnose.PartSizes, diagnose.PartConfigs, diagnose.PartGroups)
	readers, links := c.readersByTopic(v), copyingLinks(v)
	all := convert(v.Topics, func(t *diagnose.Topic) Topic { return topicOf(v, t, readers[t.Name]) })
	apps := c.applications(listPatience)
	all = keep(all, func(t *Topic) bool {
		t.Application = c.ownerOf(apps, t.Name)
		isFolded := fold && (t.Application != "" || isOfQuery(t.Name))
		return !isFolded && (internal || !t.Internal)
	})
	list, err := page(c, all, ordering[Topic]{
		func(t *Topic) string { return t.Name }, "name", map[string]func(*Topic) float64{
			"name":        nil,
			"records_in":  func(t *Topic) float64 { return orUnknown(t.RecordsIn) },
			"bytes_in":    func(t *Topic) float64 { return orUnknown(t.BytesIn) },
			"size":        func(t *Topic) float64 { return float64(t.Size) },
			"records":     func(t *Topic) float64 { return float64(t.Records) },
			"partitions":  func(t *Topic) float64 { return float64(t.Partitions) },
			"lag_seconds": func(t *Topic) float64 { return orUnknown(cmp.Or(t.Slowest, &Reader{}).LagSeconds) },
			"retention_ms": func(t *Topic) float64 {
				if t.RetentionMs != nil && *t.RetentionMs < 0 {
					return math.MaxFloat64
				}
				return orUnknown(t.RetentionMs)
			},
		}})
	problems := c.problemsByTopic(v)
	for i := range list.Items {
		if !c.may(auth.DescribeConfigs, auth.Topic, list.Items[i].Name) {
			c.notChecked.Add(diagnose.PartConfigs, admin.ConfigsReason(kerr.TopicAuthorizationFailed))
		}
		list.Items[i].Problems = problems[list.Items[i].Name]
		list.Items[i].Link = links[list.Items[i].Name]
		list.Items[i].Trend = c.trend(v, "topic", list.Items[i].Name, "records_in")
	}
	return list, err
}

func (c *call) topic() (TopicDetail, error) {
	v, t, err := c.viewTopic()
	if err != nil {
		return TopicDetail{}, err
	}
	nodes := map[int32]bool{}
	for _, p := range t.Partitions {
		for _, id := range p.Replicas {
			nodes[id] = true
		}
	}
	c.dependsOn(v, diagnose.PartSizes, diagnose.PartConfigs)
	d := TopicDetail{Topic: topicOf(v, t, c.readersByTopic(v)[t.Name]), ID: t.ID, Nodes: len(nodes),
		KeySchema: subject(v, t.Name+"-key"), Tiered: v.Tiered(t.Name),
		May: c.operations(auth.Topic, t.Name, auth.Read, auth.Write, auth.Alter, auth.Delete, auth.DescribeConfigs, auth.AlterConfigs)}
	d.Problems = c.problemsByTopic(v)[t.Name]
	d.Link = copyingLinks(v)[t.Name]
	if streamsapp.LooksInternal(t.Name) {
		d.Application = c.ownerOf(c.applications(listPatience), t.Name)
	}
	d.Trend = c.trend(v, "topic", t.Name, "records_in")
	return d, nil
}

func (c *call) partitions() (List[Partition], error) {
	_, t, err := c.viewTopic()
	if err != nil {
		return List[Partition]{}, err
	}
	all := make([]Partition, len(t.Partitions))
	for i, p := range t.Partitions {
		all[i] = Partition{int32(i), p.Leader, append([]int32{}, p.Replicas...), append([]int32{}, p.InSync...),
			known(p.Start), known(p.End), p.Records.N, RecordsAccuracy{p.Records.UpTo, p.Records.Unknown}, p.Size, known(p.Rate)}
	}
	return page(c, all, ordering[Partition]{func(p *Partition) string { return strconv.Itoa(int(p.Partition)) },
		"partition", map[string]func(*Partition) float64{
			"partition":  func(p *Partition) float64 { return float64(p.Partition) },
			"size":       func(p *Partition) float64 { return float64(p.Size) },
			"records":    func(p *Partition) float64 { return float64(p.Records) },
			"records_in": func(p *Partition) float64 { return orUnknown(p.RecordsIn) },
		}})
}

func (c *call) readers() (List[Reader], error) {
	v, t, err := c.viewTopic()
	if err != nil {
		return List[Reader]{}, err
	}
	c.dependsOn(v, diagnose.PartGroups)
	return page(c, c.readersByTopic(v)[t.Name], ordering[Reader]{func(r *Reader) string { return r.Group }, "-lag_seconds",
		map[string]func(*Reader) float64{"group": nil,
			"lag_seconds": func(r *Reader) float64 { return orUnknown(r.LagSeconds) }}})
}

func (c *call) createTopic(t *NewTopic) (result CreatedTopic, err error) {
	if err := kafka.CheckTopicName(t.Name); err != nil {
		return result, invalid("name", "%v", err)
	} else if t.Partitions < 0 || t.Replicas < 0 {
		return result, invalid("partitions", "partitions and replicas must be at least 1")
	} else if !c.may(auth.Create, auth.Cluster, auth.ClusterName) {
		if err := c.need(auth.Create, auth.Topic, t.Name); err != nil {
			return result, err
		}
	}
	command, configs := []string{"topic", "create", t.Name}, map[string]*string{}
	if t.Partitions > 0 {
		command = append(command, "-p", strconv.Itoa(int(t.Partitions)))
	}
	if t.Replicas > 0 {
		command = append(command, "-r", strconv.Itoa(int(t.Replicas)))
	}
	for _, key := range slices.Sorted(maps.Keys(t.Config)) {
		value := config.PlainValue(key, t.Config[key])
		command, configs[key] = append(command, "-c", key+"="+value), &value
	}
	brokers, err := c.connect()
	if err != nil {
		return result, err
	}
	created, err := brokers.CreateTopic(c.ctx, admin.NewTopic{Name: t.Name, Partitions: cmp.Or(t.Partitions, -1),
		Replication: cmp.Or(t.Replicas, -1), Configs: configs, DryRun: c.dryRun})
	if err != nil {
		return result, err
	}
	c.settle(func(v *monitor.View) bool { return v.Topic(t.Name) != nil })
	result = CreatedTopic{c.change(diagnose.Command(command...),
		"%s has %s with %s%s. Up to %s of a group can read it.",
		t.Name, diagnose.Count(created.Partitions, "partition"), diagnose.Count(int(created.Replication), "replica"),
		diagnose.Verb(created.Partitions, "", " each"), diagnose.Count(created.Partitions, "consumer")),
		t.Name, created.Partitions, created.Replication}
	if v, err := c.Monitor.View(c.ctx); err == nil && created.Replication == 1 && len(v.Nodes) > 1 {
		result.warn("With one replica, a partition is unavailable whenever its node is down.")
	}
	if limits := admin.HistoryLoss(created.Configs); limits != nil {
		result.warn("With %s, keys lose their oldest records. The value -1 keeps them.", strings.Join(limits, " and "))
	}
	return result, nil
}

func (c *call) addPartitions(change *TopicChange) (Change, error) {
	_, t, err := c.viewTopic()
	if err == nil {
		err = c.need(auth.Alter, auth.Topic, t.Name)
	}
	if err != nil {
		return Change{}, err
	} else if change.Partitions <= len(t.Partitions) || change.Partitions > math.MaxInt32 {
		return Change{}, invalid("partitions", "the topic %s has %s, and partitions can only be added (got %d)", t.Name,
			diagnose.Count(len(t.Partitions), "partition"), change.Partitions)
	}
	result := c.change(diagnose.Command("topic", "alter", t.Name, "-p", strconv.Itoa(change.Partitions)),
		"%s grows from %d to %d partitions. This cannot be undone.", t.Name, len(t.Partitions), change.Partitions)
	if s := summarize(t); s.Records > 0 || s.RecordsUnknown {
		result.warn("Most keys move to other partitions, so consumers may see a key's new records before its old ones.")
	}
	return c.apply(result, func(brokers *admin.Client) error {
		return brokers.AddPartitions(c.ctx, t.Name, change.Partitions)
	}, func(v *monitor.View) bool { return v.Partition(t.Name, int32(change.Partitions-1)) != nil })
}

func (c *call) deleteTopic() (Change, error) {
	v, t, err := c.viewTopic()
	if err == nil {
		err = c.need(auth.Delete, auth.Topic, t.Name)
	}
	if err != nil {
		return Change{}, err
	}
	result := c.change(diagnose.Command("topic", "delete", t.Name), "%s (%s) is deleted.", t.Name, bytesize.Format(summarize(t).Size))
	if groups := convert(c.readersByTopic(v)[t.Name], func(r *Reader) string { return r.Group }); len(groups) > 0 {
		result.warn("%s %s it.", diagnose.Names(groups), diagnose.Verb(len(groups), "reads", "read"))
	}
	if tiered := v.Tiered(t.Name); tiered != nil && tiered.Bytes > 0 {
		result.warn("Its %s in the bucket are deleted too.", bytesize.Format(tiered.Bytes))
	}
	if t.Internal {
		result.warn("The cluster keeps its own state in this topic.")
	}
	return c.destroy(result, func(s loss.Surveyor) loss.Report { return s.Deletion(c.ctx, []string{t.Name}, false) },
		func(brokers *admin.Client) error { return brokers.DeleteTopic(c.ctx, t.Name) },
		func(v *monitor.View) bool { return v.Topic(t.Name) == nil })
}

func (c *call) delayed() (List[Delayed], error) {
	name := c.r.PathValue("topic")
	if c.Host == nil {
		return List[Delayed]{}, unsupported("counting delayed records")
	} else if err := c.need(auth.Describe, auth.Topic, name); err != nil {
		return List[Delayed]{}, err
	}
	brokers, err := c.connect()
	if err != nil {
		return List[Delayed]{}, err
	}
	topic, _, err := c.choosePartitions(name, nil)
	if err != nil {
		return List[Delayed]{}, err
	}
	var all []Delayed
	found := brokers.Delayed(c.ctx, topic)
	for _, p := range topic.Partitions {
		if d, known := found[p.Partition]; !known {
			all = append(all, Delayed{Partition: p.Partition})
		} else if d.Pending > 0 {
			all = append(all, Delayed{p.Partition, &d.Pending, d.NextDue})
		}
	}
	return whole(all), nil
}
