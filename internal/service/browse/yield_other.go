//go:build !linux

package browse

import "runtime"

func yield() { runtime.Gosched() }
