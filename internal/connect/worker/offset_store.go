package worker

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// offsetStore is the worker's access to the offsets of connectors: the offsets topic with the transactions that write to it, and
// the consumer groups.
type offsetStore struct {
	options *Options
	logger  *slog.Logger
	client  *kgo.Client
	state   *state
	do      func(context.Context, job, *Activity) (outcome, error) // only a source knows its lag
	topics  *admin.Reader                                          // nil until the worker runs
}

func (s *offsetStore) changePositions(ctx context.Context, name string, entries []offsetEntry) error {
	var changed []*kgo.Record
	for _, e := range entries {
		if e.Partition == nil {
			return httpapi.Errorf(http.StatusBadRequest, `an entry of "offsets" has no "partition"`)
		}
		key, err := s.state.positionKey(name, convert.Integers(e.Partition).(map[string]any))
		if err != nil {
			return err
		}
		record := &kgo.Record{Topic: s.options.OffsetTopic, Key: key}
		if e.Offset != nil {
			if record.Value, err = marshal(e.Offset); err != nil {
				return err
			}
		}
		changed = append(changed, record)
	}
	if err := s.client.ProduceSync(ctx, kit.StampAll(changed)...).FirstErr(); err != nil {
		return err
	}
	return s.topics.AwaitRecords(ctx, changed)
}

// fence makes sure that the tasks of the previous configuration can no longer write. A worker that has not read the new
// configuration yet may still be running them.
func (s *offsetStore) fence(ctx context.Context, connector string, tasks int) error {
	if !s.options.ExactlyOnce {
		return nil
	}
	for i := range tasks {
		if err := s.initProducer(ctx, s.options.transactionalID(taskID{connector, i})); err != nil {
			return fmt.Errorf("stop the previous tasks: %w", err)
		}
	}
	return nil
}

func (s *offsetStore) initProducer(ctx context.Context, id string) error {
	return admin.New(s.client, brokerTimeout).Transactions.Fence(ctx, id)
}
