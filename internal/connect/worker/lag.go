package worker

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// lagTimeout limits how long a request waits for a connector's lag.
const lagTimeout = 8 * time.Second

// lag is the number of records that a connector has yet to copy, from one partition or from all.
type lag struct {
	Records *int64 `json:"records"` // nil if it is unknown
	UpTo    bool   `json:"up_to"`
	Delayed int64  `json:"delayed,omitempty"` // how many of Records are not due yet
	Error   string `json:"error,omitempty"`   // why it is unknown
}

func lagOf(a diagnose.Amount, reason string) *lag {
	if a.Unknown {
		return &lag{Error: reason}
	}
	return &lag{Records: &a.N, UpTo: a.UpTo}
}

// measure runs a job of lagJob.
func (o *Options) measure(ctx context.Context, j job) ([]connect.Lag, error) {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	ctx, config, plugin, err := o.resolve(ctx, j.Config)
	if err != nil {
		return nil, err
	}
	return plugin.Lag(ctx, config, func(source map[string]any) (position map[string]any) {
		if stored := j.Positions[canonical(source)]; stored != nil {
			_ = parseNumbers(stored, &position) // the worker keeps only valid positions
		}
		return position
	})
}
