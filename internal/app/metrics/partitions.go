package metrics

import (
	"cmp"
	"slices"
	"strconv"
	"unicode/utf8"

	dto "github.com/prometheus/client_model/go"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A node can have tens of thousands of series for its partitions. A Prometheus registry would validate, hash and sort
// each of them on every scrape, so this file builds the families itself. The series of one partition share their labels.

// column describes one of the gauges that each row has.
type column struct{ name, help string }

var (
	replicaColumns = []column{
		{"gregor_log_size_bytes", "Size of a partition's log in bytes."},
		{"gregor_log_start_offset", "First offset of a partition."},
		{"gregor_log_end_offset", "Offset after the last record of a partition."},
		{"gregor_high_watermark", "Offset below which records are committed."},
	}
	offsetColumns = []column{{"gregor_consumer_group_offset", "Committed offset of a group."}}
)

// row holds the values of a replica or of a committed offset, by column. A negative value is unknown.
type row struct {
	group string
	kafka.TopicPartition
	values [4]int64
}

// partitions returns the metrics of the replicas on this node, and of the offsets of the groups that it coordinates.
func (c *collector) partitions() []*dto.MetricFamily {
	var replicas []row
	c.Node.Replicas.Partitions(func(p *replica.Partition) {
		if log := p.Log(); log != nil && !log.Offline() {
			replicas = append(replicas, row{"", p.TopicPartition, [4]int64{log.Size(), log.LogStart(), log.End(), p.HighWatermark()}})
		}
	})
	var offsets []row
	if !c.Node.Replicas.Hang().Stuck { // the coordinators may wait for the disk
		c.Node.Groups.Offsets(func(group string, tp kafka.TopicPartition, offset int64) {
			if utf8.ValidString(group) && utf8.ValidString(tp.Topic) { // one invalid label would fail the whole scrape
				offsets = append(offsets, row{group, tp, [4]int64{offset}})
			}
		})
	}
	return append(tabulate(replicaColumns, sorted(replicas), false), tabulate(offsetColumns, sorted(offsets), true)...)
}

// sorted orders rows by their labels, in place.
func sorted(rows []row) []row {
	byLabels := func(a, b row) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}
	slices.SortFunc(rows, byLabels)
	// A group can be in two partitions of the offsets topic if partitions were added.
	return slices.CompactFunc(rows, func(a, b row) bool { return byLabels(a, b) == 0 })
}

// tabulate returns a family for each column that has values.
func tabulate(columns []column, rows []row, withGroup bool) (families []*dto.MetricFamily) {
	group, partition, topic := "group", "partition", "topic"
	labels := make([][]*dto.LabelPair, len(rows))
	for i := range rows {
		r := &rows[i]
		labels[i] = []*dto.LabelPair{{Name: &partition, Value: new(strconv.Itoa(int(r.Partition)))}, {Name: &topic, Value: &r.Topic}}
		if withGroup {
			labels[i] = slices.Insert(labels[i], 0, &dto.LabelPair{Name: &group, Value: &r.group})
		}
	}
	for n, c := range columns {
		f := &dto.MetricFamily{Name: &c.name, Help: &c.help, Type: dto.MetricType_GAUGE.Enum()}
		for i := range rows {
			if value := rows[i].values[n]; value >= 0 {
				f.Metric = append(f.Metric, &dto.Metric{Label: labels[i], Gauge: &dto.Gauge{Value: new(float64(value))}})
			}
		}
		if len(f.Metric) > 0 {
			families = append(families, f)
		}
	}
	return families
}
