//go:build !linux

package daemon

func releaseStartup() {}
