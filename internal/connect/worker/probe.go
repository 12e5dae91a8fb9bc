package worker

// Kafka Connect's validation may or may not connect to a connector's system. Gregor's does so only on request, so that a connector can
// be created while its database is down.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// probeTimeout limits connect.Plugin.Probe.
	probeTimeout = 10 * time.Second
	// probeGrace is how much longer the worker waits for the connector's own error, which says more.
	probeGrace = 2 * time.Second
)

var errNoAnswer = fmt.Errorf("the system has not answered within %v", probeTimeout)

// probed is the result of connect.Plugin.Probe. It is empty for a connector without one.
type probed struct {
	Checked string        `json:"checked,omitempty"`
	Failure *host.Failure `json:"failure,omitempty"`
}

// probe connects to the system of a valid configuration.
func (o *Options) probe(ctx context.Context, j job, ask func(question) (reply, error)) (probed, error) {
	ctx, config, p, err := o.resolve(ctx, j.Config)
	if err != nil || p.Probe == nil {
		return probed{}, err
	}
	ctx, cancel := context.WithTimeout(o.withSlotUsers(ctx, j, ask), probeTimeout)
	defer cancel()
	done := make(chan probed, 1)
	go func() { // not every library obeys the context
		var checked string
		err := host.Guard(func() (err error) {
			checked, err = p.Probe(ctx, config)
			return err
		})
		if err == nil {
			done <- probed{Checked: checked}
			return
		}
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = &host.Failure{Cause: fmt.Sprintf("%v: %v", errNoAnswer, err)}
		}
		done <- probed{Failure: failureOf(err)}
	}()
	select {
	case result := <-done:
		return result, nil
	case <-time.After(probeTimeout + probeGrace):
		return probed{Failure: failureOf(errNoAnswer)}, nil
	}
}
