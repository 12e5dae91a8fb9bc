package worker

// A source's replication slot outlives the source, and makes its database keep the log. Only a request of its own drops the slot: a
// parameter would be ignored by Kafka Connect and by a leader of version 0.9, which would then delete the connector alone.

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// dropSlotTimeout includes the time in which the task stops. It ends before a forwarded request does.
const dropSlotTimeout = 15 * time.Second

// reportedSlot is a slot in the REST API.
type reportedSlot struct {
	connect.Slot
	SharedWith []string `json:"shared_with,omitempty"` // the other connectors that name it
}

// slotOf returns nil if a connector has no slot. The result has placeholders as they are, because their values can be secrets.
func (a *api) slotOf(r *http.Request) (*reportedSlot, error) {
	configs := map[string]map[string]string{}
	if _, err := a.read(r, func(string, *connector) (answer, error) {
		for name, c := range a.state.connectors {
			if p := a.options.plugin(c.config); p != nil && p.Slot != nil {
				configs[name] = c.config
			}
		}
		return answer{}, nil
	}); err != nil {
		return nil, err
	}
	name := r.PathValue("name")
	config, p, _, _ := a.options.check(configs[name])
	if p == nil || p.Slot == nil || p.Slot(config) == (connect.Slot{}) {
		return nil, nil
	}
	own, found := p.Slot(config), &reportedSlot{}
	for _, other := range slices.Sorted(maps.Keys(configs)) {
		if config, p, _, _ := a.options.check(configs[other]); other != name && p != nil && p.Slot != nil && p.Slot(config) == own {
			found.SharedWith = append(found.SharedWith, other)
		}
	}
	for key, value := range configs[name] {
		if value != "" {
			config[key] = value
		}
	}
	found.Slot = p.Slot(config)
	return found, nil
}

func (a *api) getSlot(r *http.Request) (answer, error) {
	slot, err := a.slotOf(r)
	return answer{status: http.StatusOK, body: map[string]any{"slot": slot}}, err
}

// deleteWithSlot stops a connector, drops its slot, and only then deletes it. After a failure, the user can thus try again.
func (a *api) deleteWithSlot(r *http.Request) (answer, error) {
	name := r.PathValue("name")
	switch slot, err := a.slotOf(r); {
	case err != nil:
		return answer{}, err
	case slot == nil:
		return answer{}, httpapi.Errorf(http.StatusBadRequest, "the connector %s has no replication slot", name)
	case len(slot.SharedWith) > 0:
		return answer{}, httpapi.Errorf(http.StatusBadRequest,
			"the connector %s uses the replication slot %s too; delete %s without its slot", slot.SharedWith[0], slot.Name, name)
	}
	var before connector
	if err := a.change(r, name, func(c *connector) ([]*kgo.Record, error) {
		if c != nil {
			before.config, before.target = c.config, c.target
		}
		return nil, nil
	}); err != nil {
		return answer{}, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), 4*brokerTimeout) // a client that leaves must not leave it stopped
	defer cancel()
	r = r.WithContext(ctx)
	if _, err := a.setTarget(stopped, 0)(r); err != nil {
		return answer{}, err
	}
	if _, err := a.worker.do(ctx, job{Kind: dropSlotJob, Task: taskID{Connector: name}, Config: before.config}, nil); err != nil {
		reason := failureOf(err).Error()
		if _, err := a.setTarget(before.target, 0)(r); err != nil {
			reason += "; the connector stays stopped: " + err.Error()
		}
		return answer{}, httpapi.Errorf(http.StatusBadGateway, "cannot drop the replication slot, so %s was not deleted: %s", name, reason)
	}
	return a.deleteConnector(r)
}

func (o *Options) dropSlot(ctx context.Context, raw map[string]string) error {
	ctx, config, p, err := o.resolve(ctx, raw)
	if err != nil {
		return err
	} else if p.DropSlot == nil {
		return errors.New("the connector has been replaced by one without a slot")
	}
	ctx, cancel := context.WithTimeout(ctx, dropSlotTimeout)
	defer cancel()
	return p.DropSlot(ctx, config)
}
