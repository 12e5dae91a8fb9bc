//go:build !unix

package daemon

import "github.com/gregorhq/gregor/internal/cluster/diagnose"

func cpuSeconds() float64 { return diagnose.Unknown }
