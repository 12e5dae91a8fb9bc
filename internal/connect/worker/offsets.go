package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker/tablesink"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// offsetEntry is one offset of a connector. For a source connector, it holds a source partition and its source offset.
// For a sink connector, it holds a Kafka partition and its committed offset. In requests, a null offset removes the
// entry.
type offsetEntry struct {
	Partition map[string]any `json:"partition"`
	Offset    map[string]any `json:"offset"`
	Lag       *lag           `json:"lag,omitempty"` // only in responses
}

// getOffsets returns a connector's offsets. With expand=lag, which only Gregor knows, it adds the lag of each partition and
// the total, and lists the partitions that have no stored offset yet.
func (w *Worker) getOffsets(r *http.Request) (answer, error) {
	entries, j, err := w.storedOffsets(r)
	if err != nil {
		return answer{}, err
	}
	entries = slices.DeleteFunc(entries, offsetEntry.isPrivate)
	var total *lag
	expand := slices.Contains(r.URL.Query()["expand"], "lag")
	if p := w.options.plugin(j.Config); p != nil && p.Lag != nil {
		entries, total = w.sourceLag(r.Context(), j, entries, expand)
	} else if expand && kindOf(p) == "sink" {
		entries, total = w.sinkLag(r.Context(), j.Task.Connector, j.Config, entries)
	}
	if expand && total != nil {
		return ok(map[string]any{"offsets": entries, "lag": total})
	}
	for i := range entries {
		entries[i].Lag = nil
	}
	return ok(map[string]any{"offsets": entries})
}

// storedOffsets returns a connector's offsets, and the job that finds the lag of a source at those offsets.
func (w *Worker) storedOffsets(r *http.Request) ([]offsetEntry, job, error) {
	entries, j := []offsetEntry{}, job{Kind: lagJob, Task: taskID{Connector: r.PathValue("name")}, Positions: map[string][]byte{}}
	if _, err := w.read(r, func(name string, c *connector) (answer, error) {
		j.Config = c.config
		for _, key := range slices.Sorted(maps.Keys(w.state.positions[name])) {
			if p := w.state.positions[name][key]; p.position != nil {
				entries, j.Positions[key] = append(entries, offsetEntry{Partition: p.source, Offset: withoutPrivate(p.position)}), p.value
			}
		}
		return answer{}, nil
	}); err != nil || w.kind(j.Config) != "sink" {
		return entries, j, err
	}
	committed, err := kadm.NewClient(w.client).FetchOffsets(r.Context(), "connect-"+j.Task.Connector)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, j, admin.Explain(err, "")
	}
	for _, o := range committed.Sorted() {
		entries = append(entries, offsetEntry{Partition: map[string]any{"kafka_topic": o.Topic, "kafka_partition": o.Partition}, Offset: map[string]any{"kafka_offset": o.At}})
	}
	return entries, j, nil
}

// prepareChange prepares a change to a connector's offsets, and returns the connector's kind: "source" or "sink". It
// returns an error if the connector is not stopped.
//
// A worker that has not read the stop command yet may still commit positions, and so undo the change. For a source
// connector, prepareChange therefore fences the tasks, and then reads the positions that they have committed.
func (w *Worker) prepareChange(r *http.Request) (kind string, err error) {
	tasks := 0
	_, err = w.read(r, func(name string, c *connector) (answer, error) {
		if w.options.isTableSink(c.config) {
			return answer{}, httpapi.Errorf(http.StatusBadRequest, "the offsets of %s cannot be changed, because %s", name, tablesink.TableWins)
		}
		if c.target != stopped {
			return answer{}, httpapi.Errorf(http.StatusBadRequest, "Connectors must be in the STOPPED state before their offsets can be modified. "+
				"This can be done for the specified connector by issuing a 'PUT' request to the '/connectors/%s/stop' endpoint", name)
		}
		kind, tasks = w.kind(c.config), len(c.written)
		return answer{}, nil
	})
	if err != nil || kind == "sink" {
		return kind, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), brokerTimeout)
	defer cancel()
	if err := w.fence(ctx, r.PathValue("name"), tasks); err != nil {
		return kind, err
	}
	return kind, w.topics.Sync(ctx)
}

func (w *Worker) patchOffsets(r *http.Request) (answer, error) {
	var request struct {
		Offsets []offsetEntry `json:"offsets"`
	}
	if err := decodeBody(r, &request); err != nil {
		return answer{}, err
	}
	if len(request.Offsets) == 0 {
		return answer{}, httpapi.Errorf(http.StatusBadRequest, "Partitions / offsets need to be provided for an alter offsets request")
	}
	for i := range request.Offsets {
		e := &request.Offsets[i]
		e.Partition, _ = convert.Integers(e.Partition).(map[string]any)
		e.Offset, _ = convert.Integers(e.Offset).(map[string]any)
	}
	kind, err := w.prepareChange(r)
	if err != nil {
		return answer{}, err
	}
	return w.changeOffsets(r, kind, request.Offsets, "The offsets for this connector have been altered successfully")
}

func (w *Worker) deleteOffsets(r *http.Request) (answer, error) {
	kind, err := w.prepareChange(r)
	if err != nil {
		return answer{}, err
	}
	entries, _, err := w.storedOffsets(r)
	if err != nil {
		return answer{}, err
	}
	for i := range entries {
		entries[i].Offset = nil
	}
	return w.changeOffsets(r, kind, entries, "The offsets for this connector have been reset successfully")
}

func (w *Worker) changeOffsets(r *http.Request, kind string, entries []offsetEntry, message string) (_ answer, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), brokerTimeout)
	defer cancel()
	if kind == "sink" {
		err = w.changeGroup(ctx, "connect-"+r.PathValue("name"), entries)
	} else {
		err = w.changePositions(ctx, r.PathValue("name"), entries)
	}
	if err != nil {
		return answer{}, err
	}
	return ok(map[string]any{"message": message})
}

func (w *Worker) changePositions(ctx context.Context, name string, entries []offsetEntry) error {
	var changed []*kgo.Record
	for _, e := range entries {
		if e.Partition == nil {
			return httpapi.Errorf(http.StatusBadRequest, `an entry of "offsets" has no "partition"`)
		}
		key, err := w.state.positionKey(name, convert.Integers(e.Partition).(map[string]any))
		if err != nil {
			return err
		}
		record := &kgo.Record{Topic: w.options.OffsetTopic, Key: key}
		if e.Offset != nil {
			if record.Value, err = marshal(e.Offset); err != nil {
				return err
			}
		}
		changed = append(changed, record)
	}
	if err := w.client.ProduceSync(ctx, kit.StampAll(changed)...).FirstErr(); err != nil {
		return err
	}
	return w.topics.AwaitRecords(ctx, changed)
}

func (w *Worker) changeGroup(ctx context.Context, group string, entries []offsetEntry) error {
	set, remove := kadm.Offsets{}, kadm.TopicsSet{}
	for _, e := range entries {
		topic, isText := e.Partition["kafka_topic"].(string)
		partition, err := number(e.Partition["kafka_partition"])
		if !isText || err != nil {
			return httpapi.Errorf(http.StatusBadRequest, "a sink partition must include kafka_topic and kafka_partition")
		}
		if e.Offset == nil {
			remove.Add(topic, int32(partition))
			continue
		}
		offset, err := number(e.Offset["kafka_offset"])
		if err != nil {
			return httpapi.Errorf(http.StatusBadRequest, "a sink offset must include kafka_offset")
		}
		set.AddOffset(topic, int32(partition), offset, -1)
	}
	cluster := kadm.NewClient(w.client)
	if len(set) > 0 {
		if err := cluster.CommitAllOffsets(ctx, group, set); err != nil {
			return admin.Explain(err, "")
		}
	}
	if len(remove) > 0 {
		removed, err := cluster.DeleteOffsets(ctx, group, remove)
		if err == nil {
			err = removed.Error()
		}
		if err != nil {
			return admin.Explain(err, "")
		}
	}
	return nil
}

// number converts a value to an integer. It returns an error if the value is not a number, or has a fractional part.
func number(value any) (int64, error) {
	switch n := value.(type) {
	case float64:
		if n == float64(int64(n)) {
			return int64(n), nil
		}
	case int32:
		return int64(n), nil
	case int64:
		return n, nil
	}
	return 0, fmt.Errorf("%v is not an integer", value)
}

func withoutPrivate(position map[string]any) map[string]any {
	position = maps.Clone(position)
	maps.DeleteFunc(position, func(name string, _ any) bool { return strings.HasPrefix(name, host.PrivateField) })
	return position
}

// isPrivate reports whether an entry is Gregor's own state, such as a snapshot, and no position in the other system.
func (e offsetEntry) isPrivate() bool { return len(withoutPrivate(e.Partition)) < len(e.Partition) }
