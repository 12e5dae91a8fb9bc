package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const (
	shareGroup      = "queue"
	sharedTopic     = "plain"
	deadLetterTopic = "dlq.plain"

	// defaultBackoff is the default of share.redelivery.delay.ms. The group limits each wait to longestWait.
	defaultBackoff, longestWait = -ms, 300 * ms

	// sharedFinished counts each record once, when the group is done with it.
	sharedFinished = "shared records finished"
)

// queue configures the share group and holds its model (model_shares.go). After the last fault, it waits until the
// group has no lag, and checks that each record was either accepted or written to the dead letter topic.
type queue struct {
	*client
	lock, delay time.Duration
	limit       int16
	ordered     bool
	letterTopic string

	configured, finished bool
	records              map[sharedOffset]*sharedRecord
	keys                 map[sharedKey]keyProgress
}

// addQueue adds a share group to a run. It must be called before the nodes start.
func (s *simulation) addQueue() {
	q := &queue{client: newClient(s, "queue"), records: map[sharedOffset]*sharedRecord{},
		keys: map[sharedKey]keyProgress{},
		lock: time.Duration(1000+s.rand.IntN(1000)) * ms, delay: time.Duration(100*s.rand.IntN(2)) * ms,
		limit: int16(2 + s.rand.IntN(4)), ordered: s.rand.IntN(3) == 0, letterTopic: deadLetterTopic}
	if q.lock/ms%2 == 0 {
		q.delay = defaultBackoff
	}
	if q.lock/ms%3 == 0 {
		q.letterTopic = kafka.OwnLetterTopic(shareGroup)
	}
	for key, value := range map[string]any{ // any order
		"group.share.record.lock.duration.ms":                    q.lock.Milliseconds(),
		"group.share.delivery.count.limit":                       q.limit,
		"group.share.partition.max.record.locks":                 100 + s.rand.IntN(200),
		"group.share.heartbeat.interval.ms":                      500,
		"group.share.session.timeout.ms":                         3000,
		"share.coordinator.state.topic.num.partitions":           1 + s.rand.IntN(3),
		"share.coordinator.state.topic.replication.factor":       s.replicationFactor(),
		"share.coordinator.state.topic.min.isr":                  1,
		"share.coordinator.state.topic.prune.interval.ms":        500 + s.rand.IntN(5000),
		"share.coordinator.cold.partition.snapshot.interval.ms":  500 + s.rand.IntN(5000),
		"share.coordinator.snapshot.update.records.per.snapshot": s.rand.IntN(30),
	} {
		for _, h := range s.hosts {
			h.config[key] = fmt.Sprint(value)
		}
	}
	s.workloads = append(s.workloads, q)
	for i := range 2 + s.rand.IntN(3) {
		s.workloads = append(s.workloads, newShareMember(s, fmt.Sprintf("share-member%d", i), q))
	}
}

func (q *queue) idle() bool { return q.finished }

func (q *queue) start() {
	q.createTopic(q.letterTopic, 1, map[string]string{"errors.deadletterqueue.group.enable": "true"},
		func(kafka.TopicID) { q.configure() })
}

func (q *queue) configure() {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: shareGroup}
	configs := [][2]string{{"share.auto.offset.reset", "earliest"},
		{"share.key.ordering.enable", fmt.Sprint(q.ordered)},
		{"share.redelivery.delay.ms", fmt.Sprint(q.delay.Milliseconds())},
		{"share.redelivery.delay.max.ms", fmt.Sprint(longestWait.Milliseconds())}}
	if q.letterTopic == deadLetterTopic {
		configs = append(configs, [2]string{"errors.deadletterqueue.topic.name", deadLetterTopic})
	}
	for _, c := range configs {
		resource.Configs = append(resource.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c[0], Value: &c[1]})
	}
	q.callAny(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}},
		1, func(r kmsg.Response) {
			if response, ok := r.(*kmsg.IncrementalAlterConfigsResponse); ok && response.Resources[0].ErrorCode == 0 {
				q.awaitConfigs()
			} else {
				q.retry(q.configure)
			}
		})
}

// awaitConfigs lets the members start once all serving nodes know the group's configs.
func (q *queue) awaitConfigs() {
	q.configured = q.sim.model.hasCoordinator && !slices.ContainsFunc(q.sim.hosts, func(h *host) bool {
		if !h.serves() {
			return false
		}
		_, ok := h.process.node.Image().Configs(metadata.GroupResource, shareGroup).Get("share.auto.offset.reset")
		return !ok
	})
	if q.configured {
		q.awaitEnd()
	} else {
		q.retry(q.awaitConfigs)
	}
}

// awaitEnd waits until all other clients have finished and the group has no lag.
func (q *queue) awaitEnd() {
	s := q.sim
	again := func() { s.after(200*ms, q.awaitEnd) }
	if !s.healing || !s.serving() || s.outOfSync() != "" ||
		slices.ContainsFunc(s.workloads, func(w workload) bool { return w != q && !w.idle() }) {
		again()
		return
	}
	request := &kmsg.DescribeShareGroupOffsetsRequest{
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: shareGroup}}}
	q.call(s.coordinator(shareGroup), request, 1, func(r kmsg.Response) {
		response, ok := r.(*kmsg.DescribeShareGroupOffsetsResponse)
		if !ok || len(response.Groups[0].Topics) == 0 {
			again()
			return
		}
		partitions, letters := response.Groups[0].Topics[0].Partitions, q.deadLetters()
		if letters == nil || slices.ContainsFunc(partitions, q.lags) {
			again()
			return
		}
		for _, p := range partitions {
			for offset := range p.StartOffset {
				at := sharedOffset{p.Partition, offset}
				s.expect(letters[at] || q.record(at).accepting,
					"shared record %v is lost: it was neither accepted nor written to the dead letter topic", at)
			}
		}
		s.count("dead letters", len(letters))
		q.finished = true
	})
}

// lags reports whether the group has records left. As in Kafka, a partition that has never had any has no known lag.
func (q *queue) lags(p kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) bool {
	empty := q.sim.model.partition(kafka.TopicPartition{Topic: sharedTopic, Partition: p.Partition}).end() == 0
	return p.Lag > 0 || p.Lag < 0 && !empty
}

// deadLetters reads the log of the dead letter topic on its leader. It returns nil if that is not possible now.
func (q *queue) deadLetters() map[sharedOffset]bool {
	tp := kafka.TopicPartition{Topic: q.letterTopic}
	h := q.sim.leader(tp)
	if !h.serves() || !q.sim.isLeader(h.process, tp) {
		return nil
	}
	letters := map[sharedOffset]bool{}
	err := h.process.node.Replicas.TopicNamed(tp.Topic).Partition(0).MachineLog().Read(0,
		func(_ int64, batch []byte) error {
			return record.Batch(batch).Records(record.Decompression{}, func(r record.Record) error {
				partition, _ := strconv.Atoi(string(r.Headers()[1].Value))
				offset, err := strconv.ParseInt(string(r.Headers()[2].Value), 10, 64)
				letters[sharedOffset{int32(partition), offset}] = true
				return err
			})
		})
	if err != nil {
		return nil
	}
	return letters
}
