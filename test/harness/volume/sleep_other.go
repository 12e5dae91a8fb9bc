//go:build !linux

package volume

import "time"

func sleepUntil(deadline time.Time) { time.Sleep(time.Until(deadline)) }
