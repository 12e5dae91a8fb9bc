//go:build !linux

package loop

import "time"

// alarm cannot wake the sleeper on these systems, so it sleeps only briefly.
type alarm struct{}

func (*alarm) sleep(d time.Duration) { time.Sleep(min(d, 100*time.Microsecond)) }
func (*alarm) ring()                 {}
