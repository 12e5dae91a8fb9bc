//go:build !linux

package browse

func yield() {}
