//go:build !linux

package plugin

import "syscall"

// attributes puts a plugin's process in its own process group, so that it can be killed together with its children. If
// the worker's process is killed, plugins see EOF on their standard input.
func attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
