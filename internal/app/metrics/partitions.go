package metrics

import (
	"cmp"
	"slices"
	"strconv"
	"unicode/utf8"

	dto "github.com/prometheus/client_model/go"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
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
	offsetColumns = []column{
		{groupLag, "Records that a group has not read yet, if its coordinator has a replica of the partition."},
		{"gregor_consumer_group_offset", "Committed offset of a group."},
	}
)

const groupLag = "gregor_consumer_group_lag"

// row holds the values of a replica or of a committed offset, by column. If there are too many rows, those with the
// highest first value are kept. A negative value is unknown.
type row struct {
	group string
	kafka.TopicPartition
	values [4]int64
}

// partitions returns the metrics of up to limit replicas on this node, and of up to limit offsets of the groups that it
// coordinates. It also returns how many of both there are, and how many it has left out.
func (c *collector) partitions(limit int) (families []*dto.MetricFamily, total, omitted int) {
	var replicas []row
	c.Node.Replicas.Partitions(func(p *replica.Partition) {
		if log := p.Log(); log != nil && !log.Offline() {
			replicas = append(replicas, row{"", p.TopicPartition, [4]int64{log.Size(), log.LogStart(), log.End(), p.HighWatermark()}})
		}
	})
	var offsets []row
	if !c.Node.Replicas.Hang().Stuck { // the coordinators and the count of a lag may wait for the disk
		offsets = c.groupRows()
	}
	families = append(tabulate(replicaColumns, highest(replicas, limit), false), tabulate(offsetColumns, highest(offsets, limit), true)...)
	return families, len(replicas) + len(offsets), max(len(replicas)-limit, 0) + max(len(offsets)-limit, 0)
}

// maxUncommittedRows limits the rows for partitions in which a group has no commit.
const maxUncommittedRows = 200_000

// groupRows returns the lags and the committed offsets of the groups that this node coordinates, in the topics where they
// have commits.
func (c *collector) groupRows() (rows []row) {
	type groupTopic struct{ group, topic string }
	committed := map[groupTopic][]int32{}
	c.Node.Groups.Offsets(func(group string, tp kafka.TopicPartition, offset int64) {
		if utf8.ValidString(group) && utf8.ValidString(tp.Topic) { // one invalid label would fail the whole scrape
			rows = append(rows, row{group, tp, [4]int64{diagnose.Unknown, offset}})
			committed[groupTopic{group, tp.Topic}] = append(committed[groupTopic{group, tp.Topic}], tp.Partition)
		}
	})
	limit := len(rows) + maxUncommittedRows
	for key, numbers := range committed { // any order
		t := c.Node.Replicas.TopicNamed(key.topic)
		slices.Sort(numbers)
		for n := int32(0); t != nil && int(n) < t.Count() && len(rows) < limit; n++ {
			if _, found := slices.BinarySearch(numbers, n); !found && t.Partition(n) != nil {
				rows = append(rows, row{key.group, kafka.TopicPartition{Topic: key.topic, Partition: n}, [4]int64{diagnose.Unknown, diagnose.Unknown}})
			}
		}
	}
	budget := storage.NewCountBudget()
	for i := range rows {
		r := &rows[i]
		if p := c.Node.Replicas.TopicNamed(r.Topic).Partition(r.Partition); p != nil {
			if log := p.Log(); log != nil && !log.Offline() {
				cursor := diagnose.Cursor{Committed: r.values[1], Start: log.LogStart(), End: p.HighWatermark()}
				from, to := cursor.Unread()
				r.values[0] = cursor.Lag(diagnose.Amount{N: p.Count(from, to, budget).Records}).N
			}
		}
	}
	return rows
}

// highest returns up to limit rows, sorted by their labels. It reorders rows.
func highest(rows []row, limit int) []row {
	byLabels := func(a, b row) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}
	if len(rows) > limit {
		slices.SortFunc(rows, func(a, b row) int { return cmp.Or(cmp.Compare(b.values[0], a.values[0]), byLabels(a, b)) })
		rows = rows[:limit]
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

// withoutLag removes the lag of each partition. With names=cluster, the same name has the lag of each topic, and a sum
// over both would count every record twice.
func withoutLag(families []*dto.MetricFamily) []*dto.MetricFamily {
	return slices.DeleteFunc(slices.Clone(families), func(f *dto.MetricFamily) bool { return f.GetName() == groupLag })
}
