package main

import "syscall"

// childAttributes returns the attributes for child processes. Each runs in its own process group, so that Ctrl-C
// reaches only this process, and the kernel kills it when this process exits.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
