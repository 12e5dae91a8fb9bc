package tablesink

// The group of a host.TableSink has a copy of each stored position. That shows the lag. Its metadata also names the table, which
// is the only evidence if the table is later dropped, replaced, out of reach, or older.

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// wholeTopics subscribes a task only to its own topics, so that it gets all their partitions. While tasks.max changes, two tasks
// can share a topic for a moment. The table then lets one of them commit.
type wholeTopics struct {
	kgo.GroupBalancer
	config connect.Config
	task   int
}

func (b wholeTopics) JoinGroupMetadata(topics []string, current map[string][]int32, generation int32) []byte {
	return b.GroupBalancer.JoinGroupMetadata(b.own(topics), current, generation)
}

func (b wholeTopics) own(topics []string) []string {
	listed := b.config.List("topics")
	slices.Sort(listed)
	numbered := connect.Config{"tasks.max": b.config["tasks.max"], host.TaskOption: strconv.Itoa(b.task)}
	return slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		if place, isListed := slices.BinarySearch(listed, topic); isListed {
			return place%b.config.Int("tasks.max") != b.task
		}
		return !host.Owns(numbered, topic, 0)
	})
}

func (t *openTable) label() host.TableLabel {
	return host.TableLabel{Table: t.state.Name, UUID: t.state.UUID, Commit: t.state.Commit, WholeAt: t.stored.WholeAt}
}

// groupOffset is an offset of the group. Its label is zero if a user or another kind of sink has committed it.
type groupOffset struct {
	next  int64
	label host.TableLabel
}

func (o groupOffset) isForeign() bool { return o.label.Table == "" }

// offsetsFor returns a topic's offsets by partition, without those of another table, and their latest label.
func offsetsFor(table string, committed map[int32]kadm.OffsetResponse) (offsets map[int32]groupOffset, latest host.TableLabel) {
	offsets = map[int32]groupOffset{}
	for partition, c := range committed {
		o := groupOffset{c.At, host.ParseTableLabel(c.Metadata)}
		if o.next >= 0 && (o.isForeign() || o.label.Table == table) {
			offsets[partition] = o
		}
		if o.label.Table == table && o.label.Commit >= latest.Commit {
			latest = o.label
		}
	}
	return offsets, latest
}

// copyToGroup commits the stored positions that the group lacks. After an error, the next call tries again.
func (r *Run) copyToGroup(ctx context.Context) {
	labels := map[string]*string{}
	for topic, t := range r.open {
		if !t.isCopied && !t.isUrgent {
			text, _ := json.Marshal(t.label()) // it has only plain fields
			labels[topic] = new(string(text))
		}
	}
	if len(labels) == 0 {
		return
	}
	if err := r.commitLabelled(ctx, labels); err != nil {
		r.task.Logger.Warn("cannot commit offsets, so the connector's lag is out of date", "error", err)
		return
	}
	for topic := range labels {
		r.open[topic].isCopied = true
	}
}

func (r *Run) commitLabelled(ctx context.Context, labels map[string]*string) error {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	gone, err := r.reader.Gone(ctx, slices.Collect(maps.Keys(labels))) // see verifyTopics
	if err != nil {
		return err
	}
	var last []*kgo.Record
	for topic := range labels {
		t := r.open[topic]
		if slices.Contains(gone, topic) || t.id.Differs(r.reader.ID(topic)) {
			continue
		}
		for partition, mark := range t.stored.Partitions {
			last = append(last, &kgo.Record{Topic: topic, Partition: int32(partition), Offset: mark.Next - 1, LeaderEpoch: -1})
		}
	}
	label := func(request *kmsg.OffsetCommitRequest) error {
		for _, topic := range request.Topics {
			for i := range topic.Partitions {
				topic.Partitions[i].Metadata = labels[topic.Topic]
			}
		}
		return nil
	}
	return r.reader.Client().CommitRecords(kgo.PreCommitFnContext(ctx, label), last...)
}
