package child

import (
	"fmt"
	"os"
	"syscall"
)

// attributes puts a process in its own process group, so that it can be killed together with its children. The kernel
// also kills it when this process exits for any reason.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// executable returns a path to the running program. It leads to this version even if an upgrade has replaced the file.
func executable() (string, error) {
	const self = "/proc/self/exe"
	if _, err := os.Stat(self); err != nil {
		return programOnDisk()
	}
	return self, nil
}

// volunteer asks the kernel to kill this process rather than its parent if the machine runs out of memory.
func volunteer() { _ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) }

// ownMemory leaves out the pages of the program, which the processes share. It returns 0 for one that has ended.
func ownMemory(pid int) int64 {
	var size, resident, shared int64
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	_, _ = fmt.Sscan(string(text), &size, &resident, &shared)
	return (resident - shared) * int64(os.Getpagesize())
}
