//go:build !linux

package child

import "syscall"

// attributes puts a process in its own process group, so that it can be killed together with its children. If this
// process is killed, the child notices that its input has ended.
func attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func executable() (string, error) { return programOnDisk() }

func volunteer() {}

func ownMemory(int) int64 { return 0 }
