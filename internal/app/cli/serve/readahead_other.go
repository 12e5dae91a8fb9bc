//go:build !linux

package serve

// readAhead returns 0, because only Linux has the setting.
func readAhead(string) (kib int, setting string) { return 0, "" }
