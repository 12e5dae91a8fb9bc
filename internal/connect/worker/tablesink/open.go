package tablesink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

// assign implements follow.Options.Assigned. It opens the tables of new topics, and starts each partition at its table's position.
func (r *Run) assign(_ context.Context, _ *kgo.Client, offsets follow.Offsets) error {
	r.task.Putting.Lock()
	defer r.task.Putting.Unlock()
	r.fail(host.Guard(func() error { return r.openAll(slices.Sorted(maps.Keys(offsets))) }))
	for topic, partitions := range offsets {
		if s := r.stopped[topic]; s != nil {
			for number := range partitions {
				s.assigned[number] = true
			}
			delete(offsets, topic)
			continue
		}
		for number := range partitions {
			if len(r.failures) == 0 {
				r.fail(r.open[topic].grow(int(number) + 1))
			}
			if len(r.failures) > 0 {
				clear(offsets)
				return nil
			}
			t := r.open[topic]
			t.assigned[number] = true
			partitions[number] = kgo.NewOffset().At(t.position.Partitions[number].Next)
		}
	}
	return nil
}

// openAll opens or stops the tables that are new to the task.
func (r *Run) openAll(topics []string) error {
	if len(r.failures) > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.opening, brokerTimeout)
	defer cancel()
	// The group is read before the tables and written after them, so it is never ahead of a sound table.
	committed, err := kadm.NewClient(r.reader.Client()).FetchOffsets(ctx, "connect-"+r.task.Connector)
	if err = errors.Join(err, committed.Error()); err != nil {
		return &RestartError{fmt.Errorf("read the offsets of the connector's group: %w", err)}
	}
	topics = slices.DeleteFunc(topics, func(topic string) bool { return r.assignedOf(topic) != nil })
	for some := range slices.Chunk(topics, parallelTables) {
		evidence := make([]*tableEvidence, len(some))
		errs := eachTable(some, func(i int, topic string) (err error) {
			evidence[i], err = r.gather(topic, committed[topic])
			return err
		})
		for i, topic := range some {
			if errs[i] == nil {
				errs[i] = r.decide(topic, evidence[i])
			}
			r.stop(topic, errs[i])
		}
		if len(r.failures) > 0 {
			break
		}
	}
	return nil
}

// gather opens a table. It can be called concurrently.
func (r *Run) gather(topic string, committed map[int32]kadm.OffsetResponse) (*tableEvidence, error) {
	state, err := r.writer.Open(r.opening, topic)
	if err != nil {
		return nil, err
	}
	if err := r.checkDirectory(state); err != nil {
		return nil, err
	}
	e := &tableEvidence{table: state, isRenamed: r.task.Config[host.TableOption(topic)] != ""}
	e.group, e.label = offsetsFor(state.Name, committed)
	if remembered := r.task.Labels[topic]; remembered.Commit > e.label.Commit {
		e.label = remembered
	}
	if err := r.examine(topic, e); err != nil {
		return nil, &RestartError{fmt.Errorf("compare table %s with topic %q: %w", state.Name, topic, err)}
	}
	return e, nil
}

// decide adds a table to the open ones, or returns why it stops.
func (r *Run) decide(topic string, e *tableEvidence) error {
	state, stop := e.table, e.stop()
	if err := stop.Check(r.task.Config, state); err != nil {
		return err
	}
	t := e.resume()
	for partition, log := range e.logs {
		if err := r.skip(t, int32(partition), log.Start); err != nil {
			return err
		}
	}
	if stop != nil {
		r.task.Logger.Warn("a table continues after an accepted event", "table", state.Name, "reason", stop.Reason, "risk", stop.Risk)
	} else if e.wasGroupReset() {
		host.Of(r.opening).Warn("the offsets of group connect-" + r.task.Connector + " were changed, which has no effect: " +
			TableWins + "; restart the connector to end this warning")
	}
	hasNewID := state.Position != nil && state.Position.TopicID != e.own.TopicID // the trash does not remember the old one for ever
	t.hasMoved = t.hasMoved || stop != nil || hasNewID
	t.isUrgent = t.hasMoved
	r.open[topic] = t
	r.watchTable(t, e.logs)
	if !t.hasMoved {
		r.noteStored(t)
	}
	return nil
}

// examine adds what the brokers know.
func (r *Run) examine(topic string, e *tableEvidence) error {
	leaders, err := r.describe(topic, e)
	if err != nil || e.table.Position == nil {
		return err
	}
	marks := e.table.Position.Partitions
	e.likeness = make([]likeness, len(marks))
	for i, mark := range marks {
		var log follow.Log // empty for a partition that is gone
		if i < len(e.logs) {
			log = e.logs[i]
		}
		p := direct.Partition{Topic: topic, TopicID: kafka.TopicID(e.id), Number: int32(i), Leader: leaders[int32(i)].Leader}
		if e.likeness[i], err = r.compare(mark, p, log); err != nil {
			return err
		}
	}
	return nil
}

// describe adds the topic's identity and logs, and returns its partitions.
func (r *Run) describe(topic string, e *tableEvidence) (kadm.PartitionDetails, error) {
	ctx, cancel := context.WithTimeout(r.opening, brokerTimeout)
	defer cancel()
	now, err := follow.Describe(ctx, r.reader.Client(), follow.Cursor{Topic: topic})
	if err != nil {
		return nil, err
	}
	if !now.Exists() {
		return nil, errors.New("the topic does not exist")
	}
	for partition := range now.Partitions {
		log, isKnown := now.Logs[partition]
		if !isKnown {
			return nil, fmt.Errorf("the leader of partition %d does not answer", partition)
		}
		e.logs = append(e.logs, log)
	}
	cluster, err := kadm.NewClient(r.reader.Client()).Metadata(ctx, topic)
	if err != nil {
		return nil, err
	}
	e.id = now.ID
	topicID := kafka.TopicID(now.ID).String()
	e.own = host.TablePosition{Cluster: cluster.Cluster, Connector: r.task.Connector, Topic: topic, TopicID: topicID}
	if stored := e.table.Position; stored != nil {
		e.lineage, err = r.brokers().Trash.Lineage(ctx, topic, stored.TopicID, e.own.TopicID)
	}
	return cluster.Topics[topic].Partitions, err
}
