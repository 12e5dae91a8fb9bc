//go:build !unix

package web

import "github.com/gregorhq/gregor/internal/cluster/diagnose"

func cpuSeconds() float64 { return diagnose.Unknown }
