package main

import "syscall"

// childAttributes returns the attributes for child processes. Each child runs in its own process group, so that Ctrl-C
// reaches only this process. The kernel kills the children when this process exits.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
