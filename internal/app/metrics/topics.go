package metrics

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// otherLabel stands for the topics or groups beyond metrics.series.max. It is not a valid topic name.
const otherLabel = "(other)"

func (c *collector) seriesLimit() int {
	return int(c.Node.API.Layers(c.Node.Image(), "").Int("metrics.series.max"))
}

// series identifies one of the metrics of a topic or a group.
type series struct{ name, help, error string }

// labelled is a topic or a group with its metrics.
type labelled struct {
	name   string
	weight int64
	values map[series]int64
}

// overflow limits how many topics or groups have series of their own. Those with the highest weights get their own
// series, and the rest are summed under otherLabel. A plain sum of counters would decrease whenever a topic drops out
// of the sum, and Prometheus would mistake that for a restart. So each summed counter instead grows by what its topics
// or groups have added since the previous scrape.
type overflow struct {
	previous map[string]map[series]int64 // the values at the previous scrape, by topic or group
	rest     map[series]int64
}

func (o *overflow) report(e *emitter, label string, limit int, all []labelled) {
	send := func(name string, values map[series]int64) {
		for s, value := range values { // any order
			if s.error == "" {
				e.count(s.name, s.help, value, label, name)
			} else {
				e.count(s.name, s.help, value, label, name, "error", s.error)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b labelled) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.name, b.name))
	})
	current, rest := map[string]map[series]int64{}, map[series]int64{}
	for s, value := range o.rest { // any order
		if strings.HasSuffix(s.name, "_total") {
			rest[s] = value
		}
	}
	for i, one := range all {
		if current[one.name] = one.values; i < limit && one.name != otherLabel {
			send(one.name, one.values)
			continue
		}
		for s, value := range one.values { // any order
			if before := o.previous[one.name][s]; strings.HasSuffix(s.name, "_total") && before <= value {
				value -= before
			}
			rest[s] += value
		}
	}
	o.previous, o.rest = current, rest
	send(otherLabel, rest)
}

// topicTraffic reports the topics that have replicas on this node. A topic has counters once it has had traffic.
func (c *collector) topicTraffic(e *emitter) {
	sizes, offline := map[string]int64{}, int64(0)
	c.Node.Replicas.Partitions(func(p *replica.Partition) {
		if log := p.Log(); log == nil || log.Offline() {
			offline++
		} else {
			sizes[p.Topic] += log.Size()
		}
	})
	e.count("offline_partitions", "Partitions on this node that cannot be served.", offline)
	var all []labelled
	for _, t := range c.Node.Replicas.Topics() {
		traffic, values := &t.Traffic, map[series]int64{}
		set := func(name, help string, value int64) { values[series{name: name, help: help}] = value }
		set("topic_size_bytes", "Size of a topic's replicas on this node.", sizes[t.Name])
		in, out := traffic.BytesIn.Load(), traffic.BytesOut.Load()
		if in+out > 0 {
			set("topic_records_in_total", "Records that producers have written.", traffic.RecordsIn.Load())
			set("topic_batches_in_total", "Record batches that producers have written.", traffic.BatchesIn.Load())
			set("topic_bytes_in_total", "Bytes of record batches that producers have written.", in)
			set("topic_bytes_out_total", "Bytes of record batches that were sent to consumers.", out)
		}
		for _, errors := range []map[kafka.ErrorCode]int64{traffic.ProduceErrors.Load(), traffic.FetchErrors.Load()} {
			for code, n := range errors { // any order
				values[series{"topic_errors_total", "Errors that producers and consumers got.", code.Error()}] += n
			}
		}
		all = append(all, labelled{t.Name, in + out, values})
	}
	c.topics.report(e, "topic", c.seriesLimit(), all)
}

// rebalances reports the groups that this node coordinates.
func (c *collector) rebalances(e *emitter) {
	var all []labelled
	s := series{name: "consumer_group_rebalances_total", help: "Number of a group's rebalances (generation or epoch)."}
	seen := map[string]bool{} // a group can be in two partitions of the offsets topic if partitions were added
	c.Node.Groups.Epochs(func(group string, epoch int32) {
		if !seen[group] {
			seen[group], all = true, append(all, labelled{group, int64(epoch), map[series]int64{s: int64(epoch)}})
		}
	})
	c.groups.report(e, "group", c.seriesLimit(), all)
}
