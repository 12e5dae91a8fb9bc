package upstream

import (
	"context"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// sourceInterval is the time between two looks at the sources, which the worker answers from its memory.
const sourceInterval = 50 * time.Millisecond

// AwaitSources waits until the sources of change events that feed a topic, also through queries, have written all changes that their
// databases had committed at a moment. That is the cluster's time in milliseconds.
func AwaitSources(ctx context.Context, h host.Host, topic string, moment int64, onDelay func(Delay)) (hasSources bool, err error) {
	for pauses := backoff.New(sourceInterval, sourceInterval); err == nil; err = pauses.Wait(ctx) {
		sources, err := sourcesOf(h, topic)
		if err != nil {
			return false, err
		}
		i := slices.IndexFunc(sources, func(s host.ChangeSource) bool { return s.Reached < moment })
		if i < 0 {
			return len(sources) > 0, nil
		}
		source := host.StoredQuery{Name: sources[i].Name, State: sources[i].State}
		onDelay(Delay{Writer: Writer{source, topic}, IsSource: true, Waited: h.Now().Sub(time.UnixMilli(moment))})
	}
	return false, err
}

func sourcesOf(h host.Host, topic string) ([]host.ChangeSource, error) {
	sources, err := h.ChangeSources()
	if err != nil || len(sources) == 0 {
		return nil, err
	}
	queries, err := h.Queries()
	topics := host.TopicsBefore(queries, []string{topic})
	return slices.DeleteFunc(sources, func(s host.ChangeSource) bool { return !slices.ContainsFunc(topics, s.Writes) }), err
}
