package worker

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/httpapi"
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
func (a *api) getOffsets(r *http.Request) (answer, error) {
	k, c, err := a.readProgress(r)
	if err != nil {
		return answer{}, err
	}
	entries, err := k.offsets(r.Context(), a.offsets, c)
	if err != nil {
		return answer{}, err
	}
	entries = slices.DeleteFunc(entries, offsetEntry.isPrivate)
	expand := slices.Contains(r.URL.Query()["expand"], "lag")
	entries, total := k.lag(r.Context(), a.offsets, c, entries, expand)
	if expand && total != nil {
		return ok(map[string]any{"offsets": entries, "lag": total})
	}
	for i := range entries {
		entries[i].Lag = nil
	}
	return ok(map[string]any{"offsets": entries})
}

// readProgress returns the kind and the progress of the request's connector.
func (a *api) readProgress(r *http.Request) (k kind, p progress, err error) {
	_, err = a.read(r, func(name string, c *connector) (answer, error) {
		k, p = a.options.kind(c.config), a.state.progressOf(name, c)
		return answer{}, nil
	})
	return k, p, err
}

// prepareChange prepares a change to the offsets of the request's connector, and returns its kind.
func (a *api) prepareChange(r *http.Request) (kind, error) {
	k, c, err := a.readProgress(r)
	if err != nil {
		return nil, err
	}
	return k, k.prepareChange(r.Context(), a.offsets, c)
}

func (a *api) patchOffsets(r *http.Request) (answer, error) {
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
	k, err := a.prepareChange(r)
	if err != nil {
		return answer{}, err
	}
	return a.changeOffsets(r, k, request.Offsets, "The offsets for this connector have been altered successfully")
}

func (a *api) deleteOffsets(r *http.Request) (answer, error) {
	k, err := a.prepareChange(r)
	if err != nil {
		return answer{}, err
	}
	_, c, err := a.readProgress(r) // now with the last positions of its tasks
	if err != nil {
		return answer{}, err
	}
	if _, isQuery := k.(queryKind); isQuery {
		message, err := a.worker.resetQuery(r.Context(), c.config)
		if err != nil {
			return answer{}, err
		}
		return ok(map[string]any{"message": message})
	}
	entries, err := k.offsets(r.Context(), a.offsets, c)
	if err != nil {
		return answer{}, err
	}
	for i := range entries {
		entries[i].Offset = nil
	}
	return a.changeOffsets(r, k, entries, "The offsets for this connector have been reset successfully")
}

func (a *api) changeOffsets(r *http.Request, k kind, entries []offsetEntry, message string) (answer, error) {
	ctx, cancel := context.WithTimeout(r.Context(), brokerTimeout)
	defer cancel()
	if err := k.changeOffsets(ctx, a.offsets, r.PathValue("name"), entries); err != nil {
		return answer{}, err
	}
	return ok(map[string]any{"message": message})
}

func withoutPrivate(position map[string]any) map[string]any {
	position = maps.Clone(position)
	maps.DeleteFunc(position, func(name string, _ any) bool { return strings.HasPrefix(name, host.PrivateField) })
	return position
}

// isPrivate reports whether an entry is Gregor's own state, such as a snapshot, and no position in the other system.
func (e offsetEntry) isPrivate() bool { return len(withoutPrivate(e.Partition)) < len(e.Partition) }
