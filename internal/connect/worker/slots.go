package worker

// A source's replication slot outlives the source, and makes its database keep the log. Only a request of its own drops the slot: a
// parameter would be ignored by Kafka Connect and by a leader of version 0.9, which would then delete the connector alone.

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// dropSlotTimeout includes the time in which the task stops. It ends before a forwarded request does.
const dropSlotTimeout = 15 * time.Second

const slotOption = "slot.name"

// reportedSlot is a slot in the REST API.
type reportedSlot struct {
	connect.Slot
	SharedWith []string `json:"shared_with,omitempty"` // the other connectors that name it
}

// slotNamedBy returns the zero Slot if a configuration names none.
func (o *Options) slotNamedBy(raw map[string]string) connect.Slot {
	if p := o.plugin(raw); p == nil || p.Slot == nil {
		return connect.Slot{}
	}
	config, p, _, _ := o.check(raw)
	if p == nil || p.Slot == nil {
		return connect.Slot{}
	}
	return p.Slot(config)
}

// areNamesakes reports whether two slots are the same if their servers are.
func areNamesakes(a, b connect.Slot) bool {
	return a.Name != "" && a.Name == b.Name && a.Database == b.Database
}

func areSameSlot(a, b connect.Slot) bool {
	return areNamesakes(a, b) && strings.EqualFold(a.Server, b.Server)
}

// sharersOf returns the connectors, except one, that name a slot. planned is as in wire.Planned. The caller holds s.mu.
func (o *Options) sharersOf(s *state, slot connect.Slot, except string, planned map[string]map[string]string) []string {
	configs := map[string]map[string]string{}
	for name, c := range s.connectors {
		configs[name] = c.config
	}
	maps.Copy(configs, planned)
	maps.DeleteFunc(configs, func(name string, config map[string]string) bool {
		return name == except || !areSameSlot(slot, o.slotNamedBy(config))
	})
	return slices.Sorted(maps.Keys(configs))
}

// takenSlot returns a problem if a configuration would make its connector consume the changes of another. A connector that
// already shares its slot may keep it. The caller holds s.mu.
func (o *Options) takenSlot(s *state, raw map[string]string, planned map[string]map[string]string) problems {
	slot := o.slotNamedBy(raw)
	if c := s.connectors[raw["name"]]; slot.Name == "" || c != nil && areSameSlot(slot, o.slotNamedBy(c.config)) {
		return nil
	}
	others := o.sharersOf(s, slot, raw["name"], planned)
	if len(others) == 0 {
		return nil
	}
	found := problems{}
	found.add(slotOption, cmp.Or(raw[slotOption], slot.Name), "the connector "+others[0]+" uses this replication slot, and each would "+
		"miss the changes that the other reads; set "+slotOption+" to another name, or delete that connector")
	return found
}

// slotJob returns a job that knows which connectors may have the slot of a configuration.
func (a *api) slotJob(kind string, raw map[string]string) job {
	j := job{Kind: kind, Task: taskID{Connector: raw["name"]}, Config: raw, Namesakes: map[string]map[string]string{}}
	slot := a.options.slotNamedBy(raw)
	a.state.mu.Lock()
	defer a.state.mu.Unlock()
	for name, c := range a.state.connectors {
		if areNamesakes(slot, a.options.slotNamedBy(c.config)) {
			j.Namesakes[name] = c.config
		}
	}
	return j
}

// withSlotUsers completes the Host in ctx for a result of slotJob.
func (o *Options) withSlotUsers(ctx context.Context, j job, ask func(question) (reply, error)) context.Context {
	h := host.Of(ctx)
	h.Slots.Namesakes = map[string]connect.Config{}
	for name, raw := range j.Namesakes {
		h.Slots.Namesakes[name], _, _, _ = o.check(raw)
	}
	h.Slots.Position = func(source map[string]any) (map[string]any, error) {
		if _, err := ask(question{Kind: askCatchUp}); err != nil {
			return nil, err
		}
		return (&task{ask: ask}).position(source), nil
	}
	return host.With(ctx, h)
}

// slotOf returns nil if a connector has no slot. The result has placeholders as they are, because their values can be secrets.
func (a *api) slotOf(r *http.Request) (found *reportedSlot, err error) {
	_, err = a.read(r, func(name string, c *connector) (answer, error) {
		slot := a.options.slotNamedBy(c.config)
		if slot.Name == "" {
			return answer{}, nil
		}
		config, p, _, _ := a.options.check(c.config)
		for key, value := range c.config {
			if value != "" {
				config[key] = value
			}
		}
		found = &reportedSlot{Slot: p.Slot(config), SharedWith: a.options.sharersOf(a.state, slot, name, nil)}
		return answer{}, nil
	})
	return found, err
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
	if _, err := a.worker.do(ctx, a.slotJob(dropSlotJob, before.config), nil); err != nil {
		reason := failureOf(err).Error()
		if _, err := a.setTarget(before.target, 0)(r); err != nil {
			reason += "; the connector stays stopped: " + err.Error()
		}
		return answer{}, httpapi.Errorf(http.StatusBadGateway, "cannot drop the replication slot, so %s was not deleted: %s", name, reason)
	}
	return a.deleteConnector(r)
}

func (o *Options) dropSlot(ctx context.Context, j job, ask func(question) (reply, error)) error {
	ctx, config, p, err := o.resolve(ctx, j.Config)
	if err != nil {
		return err
	} else if p.DropSlot == nil {
		return errors.New("the connector has been replaced by one without a slot")
	}
	ctx, cancel := context.WithTimeout(o.withSlotUsers(ctx, j, ask), dropSlotTimeout)
	defer cancel()
	return p.DropSlot(ctx, config)
}
