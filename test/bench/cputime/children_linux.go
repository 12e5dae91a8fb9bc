package cputime

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Children returns the ids of a process's children.
func Children(pid int) (children []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is valid
	for _, list := range lists {
		text, _ := os.ReadFile(list) // the thread may have ended
		for field := range strings.FieldsSeq(string(text)) {
			child, _ := strconv.Atoi(field) // the kernel lists only numbers
			children = append(children, child)
		}
	}
	return children
}

// ReapedSeconds returns the CPU time of the children whose exit a process has waited for, in steps of 10 ms. It returns 0 if there is no
// such process.
func ReapedSeconds(pid int) float64 {
	const user, system, ticksPerSecond = 13, 14, 100 // cutime and cstime of proc_pid_stat(5), counted from after the name
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0
	}
	_, afterName, _ := strings.CutLast(string(stat), ")")
	fields := strings.Fields(afterName)
	userTicks, _ := strconv.Atoi(fields[user])
	systemTicks, _ := strconv.Atoi(fields[system])
	return float64(userTicks+systemTicks) / ticksPerSecond
}
