package main

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"
)

const (
	distantTopic    = "distant"
	distantRequests = 40 // in a transfer, of 1 MB each
	distantInFlight = 5
	// distantInterval limits what a cell writes to the disk.
	distantInterval = 2 * time.Second
	// baselineTransfers measure the rate before the crowd arrives.
	baselineTransfers = 4
	// targetRatio is how much of its rate the producer should keep. Rates vary too much for a miss to be a failure.
	targetRatio = 0.7
)

// distantProducer sends 40 MB at a time as fast as it can, over a link with latency. Each transfer has a new connection,
// which cannot rely on a receive buffer that it got before the crowd arrived.
type distantProducer struct {
	target         *target
	write          write
	before, during []time.Duration // of each transfer
}

func newDistantProducer(ctx context.Context, n *node, t *target) (*bystander, error) {
	c, err := connectWithTopic(ctx, t, onLimitedNode(distantTopic, 1))
	if err != nil {
		return nil, err
	}
	c.Close()
	d := &distantProducer{target: t.through(n.site.distant.Dial), write: newWrite(distantTopic, 0, 1_000_000)}
	for range 1 + baselineTransfers {
		if _, err := d.step(ctx); err != nil {
			return nil, err
		}
	}
	d.before = d.during[1:] // the first transfer warms the node up
	d.during = nil
	return &bystander{name: "distant producer", interval: distantInterval, step: d.step, close: func() {}, summary: d.summary}, nil
}

// step makes one transfer. Connecting counts as a request.
func (d *distantProducer) step(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	c, err := d.target.connect(ctx)
	connecting := time.Since(began)
	if err != nil {
		return connecting, err
	}
	defer c.Close()
	began = time.Now()
	slowest, err := d.transfer(c)
	if err == nil {
		d.during = append(d.during, time.Since(began))
	}
	return max(connecting, slowest), err
}

// transfer sends the requests, and returns the latency of the slowest.
func (d *distantProducer) transfer(c net.Conn) (slowest time.Duration, err error) {
	var inFlight []time.Time // when each request began
	for sent := 0; sent < distantRequests || len(inFlight) > 0; {
		allow(c, requestTimeout)
		maySend := sent < distantRequests && len(inFlight) < distantInFlight
		if maySend {
			inFlight = append(inFlight, time.Now())
			sent++
			_, err = c.Write(d.write.encoded)
		} else {
			err = awaitAcknowledgement(c, d.write.request)
			slowest = max(slowest, time.Since(inFlight[0]))
			inFlight = inFlight[1:]
		}
		if err != nil {
			return slowest, err
		}
	}
	return slowest, nil
}

func (d *distantProducer) summary() string {
	if len(d.during) == 0 {
		return "no transfer finished"
	}
	before := d.rate(d.before...)
	during := d.rate(d.during...)
	lowest := d.rate(slices.Max(d.during))
	return fmt.Sprintf("%.0f MB/s before, %.0f during (lowest %.0f): %.2f of its rate, target %.1f",
		before, during, lowest, during/before, targetRatio)
}

// rate returns the throughput of some transfers in MB/s.
func (d *distantProducer) rate(transfers ...time.Duration) float64 {
	var total time.Duration
	for _, took := range transfers {
		total += took
	}
	bytes := len(transfers) * distantRequests * len(d.write.encoded)
	return float64(bytes) / 1e6 / total.Seconds()
}
