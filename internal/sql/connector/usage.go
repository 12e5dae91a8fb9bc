package connector

import (
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/streams"
)

// The times between two measurements, each of which holds up the application.
const (
	busyUsageInterval = 3 * time.Second
	idleUsageInterval = time.Minute
)

// usageWatch measures the state of each step, and the bytes written to internal topics.
type usageWatch struct {
	app   *streams.App
	steps []continuous.Meaning

	latest     streamhook.UsageOf
	measuredAt time.Time
	activity   int64 // at that time
	wasBusy    bool  // before it, so that the commit of that work may have come after it
}

func (u *usageWatch) addTo(s *host.QueryStatus) {
	activity := s.Read + s.Written + s.StateBytes
	isBusy, interval := activity != u.activity, idleUsageInterval
	if isBusy || u.wasBusy {
		interval = busyUsageInterval
	}
	if u.steps != nil && time.Since(u.measuredAt) >= interval {
		u.latest, u.measuredAt, u.activity, u.wasBusy = streamhook.Usage(u.app), time.Now(), activity, isBusy
	}
	s.InternalBytes = u.latest.InternalBytes
	for _, m := range u.steps {
		i := slices.IndexFunc(s.Steps, func(step host.QueryStep) bool { return step.Step == m.Step })
		if i < 0 {
			i, s.Steps = len(s.Steps), append(s.Steps, host.QueryStep{Step: m.Step})
		}
		step := &s.Steps[i]
		step.IsStateless = false
		for store, size := range u.latest.Stores {
			if store == m.Step || strings.HasPrefix(store, m.Step+"-") {
				step.StateBytes += size
			}
		}
	}
}
