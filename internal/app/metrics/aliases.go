package metrics

import (
	_ "embed"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

//go:embed aliases.txt
var aliasTable string

// alias is a row of aliasTable. The comments in aliases.txt explain the fields.
type alias struct {
	name, source, where string
	labels              []string
}

// aliasesFor returns the rows that belong to any of the sets.
func aliasesFor(sets []string) (all []alias) {
	wanted := false
	for line := range strings.Lines(aliasTable) {
		switch fields := strings.Fields(line); {
		case len(fields) == 0 || fields[0] == "#":
		case fields[0] == "for":
			wanted = slices.ContainsFunc(fields[1:], func(set string) bool { return slices.Contains(sets, set) })
		case wanted:
			source, where, _ := strings.Cut(fields[1], "?")
			all = append(all, alias{fields[0], source, where, fields[2:]})
		}
	}
	return all
}

// rename gathers the metrics from the sources, and returns those that have an alias under their alias names.
func rename(aliases []alias, sources []prometheus.Gatherer) ([]*dto.MetricFamily, error) {
	from, to := map[string]*dto.MetricFamily{}, map[string]*dto.MetricFamily{}
	for _, source := range sources {
		families, err := source.Gather()
		if err != nil {
			return nil, err
		}
		for _, f := range families {
			from[f.GetName()] = f
		}
	}
	for _, a := range aliases {
		source := from[a.source]
		metrics := a.convert(source.GetMetric())
		if len(metrics) == 0 {
			continue
		}
		if to[a.name] == nil {
			to[a.name] = &dto.MetricFamily{Name: &a.name, Help: source.Help, Type: dto.MetricType_UNTYPED.Enum()}
			if source.GetType() == dto.MetricType_HISTOGRAM {
				to[a.name].Type = source.Type
			}
		}
		to[a.name].Metric = append(to[a.name].Metric, metrics...)
	}
	return slices.Collect(maps.Values(to)), nil
}

// convert selects and relabels series. It sums those that end up with the same labels.
func (a alias) convert(source []*dto.Metric) (converted []*dto.Metric) {
	byLabels := map[string]*dto.Metric{}
	for _, m := range source {
		value := func(name string) string {
			if i := slices.IndexFunc(m.Label, func(l *dto.LabelPair) bool { return l.GetName() == name }); i >= 0 {
				return m.Label[i].GetValue()
			}
			return ""
		}
		if name, want, _ := strings.Cut(a.where, "="); value(name) != want {
			continue
		}
		labels, key := []*dto.LabelPair{}, ""
		for _, label := range a.labels {
			name, text, given := strings.Cut(label, "=")
			if other, ok := strings.CutPrefix(text, "$"); ok {
				text = value(other)
			} else if !given {
				text = value(name)
			}
			labels, key = append(labels, &dto.LabelPair{Name: &name, Value: &text}), key+text+"\xff"
		}
		if m.Histogram != nil {
			converted = append(converted, &dto.Metric{Label: labels, Histogram: m.Histogram})
			continue
		}
		if byLabels[key] == nil {
			byLabels[key] = &dto.Metric{Label: labels, Untyped: &dto.Untyped{Value: new(float64)}}
			converted = append(converted, byLabels[key])
		}
		*byLabels[key].Untyped.Value += m.GetCounter().GetValue() + m.GetGauge().GetValue()
	}
	return converted
}

// forAliases reports values that are needed only by dashboards written for other Kafka implementations. These values
// are served only under their alias names.
func (c *collector) forAliases(e *emitter) {
	n := c.Node
	quorum := n.Quorum()
	e.emit("uptime", "Seconds since the node started.", time.Since(c.Started).Seconds())
	e.emit("quorum_leader", "Id of the active controller, or -1.", float64(quorum.LeaderNode))
	e.emit("quorum_committed", "Offset below which metadata is committed.", float64(quorum.Committed))
	e.emit("quorum_end", "End offset of this node's metadata log.", float64(quorum.End))
	e.emit("metadata_behind_ms", "How long this node has lagged behind the committed metadata.",
		float64(n.MetadataBehind().Milliseconds()))
	for _, t := range n.Replicas.Topics() {
		for name, counts := range map[string]map[kafka.ErrorCode]int64{ // any order
			"failed_produce": t.Traffic.ProduceErrors.Load(), "failed_fetch": t.Traffic.FetchErrors.Load(),
		} {
			sum := int64(0)
			for _, count := range counts { // any order
				sum += count
			}
			e.emit(name, "Errors that clients got for a topic.", float64(sum), "topic", t.Name)
		}
	}
	c.leaderMetrics(e)
}

// leaderMetrics reports the partitions that this node leads. On the active controller, it also reports cluster-wide
// counts. As in Kafka, no other node reports these counts, because dashboards sum them over all nodes.
func (c *collector) leaderMetrics(e *emitter) {
	n := c.Node
	image, counts := n.Image(), map[string]float64{}
	image.Topics(func(t *metadata.Topic) bool {
		minimum := image.MinISR(n.API.Layers(image, t.Name))
		for number := int32(0); t.Partition(number) != nil; number++ {
			p := t.Partition(number)
			counts["offline"] += bit(p.Leader == kafka.NoNode)
			counts["imbalance"] += bit(slices.Index(p.Replicas, p.Leader) != 0)
			if p.Leader != n.ID() {
				continue
			}
			labels := []string{"topic", t.Name, "partition", strconv.Itoa(int(number))}
			spare := len(p.ISR) - minimum.Needed(p)
			e.emit("under_min_isr", "1 if too few replicas are in sync for acks=all.", bit(spare < 0), labels...)
			e.emit("at_min_isr", "1 if just enough replicas are in sync for acks=all.", bit(spare == 0), labels...)
			e.emit("replicas", "Replicas of a partition.", float64(len(p.Replicas)), labels...)
			e.emit("in_sync", "Replicas in sync.", float64(len(p.ISR)), labels...)
			e.emit("out_of_sync", "Replicas out of sync.", float64(len(p.Replicas)-len(p.ISR)), labels...)
		}
		return true
	})
	counts["topics"], counts["partitions"] = float64(image.TopicCount()), float64(image.PartitionCount())
	image.Brokers(func(b *metadata.Broker) bool {
		counts["nodes"]++
		counts["fenced"] += bit(b.Fenced)
		counts["active"] += bit(!b.Fenced)
		return true
	})
	for _, name := range []string{"offline", "imbalance", "topics", "partitions", "nodes", "fenced", "active"} {
		if n.Quorum().Leads {
			e.emit("controller", "A count from the active controller's metadata.", counts[name], "count", name)
		}
	}
}
