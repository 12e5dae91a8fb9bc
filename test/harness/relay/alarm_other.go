//go:build !linux

package relay

import "time"

type alarm struct{}

func (*alarm) sleepUntil(due time.Time) { time.Sleep(time.Until(due)) }

func (*alarm) close() {}
