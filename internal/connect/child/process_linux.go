package plugin

import "syscall"

// attributes puts a plugin's process in its own process group, so that it can be killed together with its children. The
// kernel also kills the plugin when the worker's process exits for any reason.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
