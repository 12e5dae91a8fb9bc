package main

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// procValue returns what follows a key in a file that has one key per line, or "".
func procValue(file, key string) string {
	text, _ := os.ReadFile(file)
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, key); ok {
			return strings.Trim(rest, ": \t\n")
		}
	}
	return ""
}

func procNumber(file, key string) (n float64) {
	_, _ = fmt.Sscan(procValue(file, key), &n)
	return n
}

func peakMB(pid int) float64 { return procNumber(fmt.Sprintf("/proc/%d/status", pid), "VmHWM:") / 1024 }
func residentMB(pid int) float64 {
	return procNumber(fmt.Sprintf("/proc/%d/status", pid), "VmRSS:") / 1024
}

// dirtyLimit returns how many bytes of the page cache the kernel lets wait for the disk.
func dirtyLimit() float64 {
	return procNumber("/proc/vmstat", "nr_dirty_threshold ") * float64(os.Getpagesize())
}

// firstLine returns the first line that a command prints.
func firstLine(name string, args ...string) string {
	out, err := exec.Command(name, args...).Output()
	if err != nil {
		return "unknown"
	}
	line, _, _ := strings.Cut(string(out), "\n")
	return line
}

func describeMachine(dir string) string {
	return fmt.Sprintf("%d cores of %s, %.0f GiB of memory, %s, %s", runtime.NumCPU(), procValue("/proc/cpuinfo", "model name"),
		procNumber("/proc/meminfo", "MemTotal:")/(1<<20), fileSystemOf(dir), firstLine("uname", "-sr"))
}

func fileSystemOf(dir string) string { return firstLine("findmnt", "-no", "FSTYPE", "-T", dir) }

// checkDisk returns an error if dir is in memory, where Gregor's syncs would cost nothing.
func checkDisk(dir string) error {
	const tmpfs = 0x01021994
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) == nil && fs.Type == tmpfs {
		return fmt.Errorf("%s is in memory: set TMPDIR to a directory on a disk", dir)
	}
	return nil
}

// diskCounters returns the fields of the block device's stat file for the disk that holds dir. It returns nil if the
// file system has no such device.
func diskCounters(dir string) []string {
	var s unix.Stat_t
	if unix.Stat(dir, &s) != nil {
		return nil
	}
	text, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(uint64(s.Dev)), unix.Minor(uint64(s.Dev))))
	if fields := strings.Fields(string(text)); len(fields) > inFlightField {
		return fields
	}
	return nil
}

const sectorsReadField, sectorsWrittenField, inFlightField = 2, 6, 8

// diskBytes returns how many bytes the disk that holds dir has read or written, depending on the field.
func diskBytes(dir string, field int) (bytes float64, known bool) {
	counters := diskCounters(dir)
	if counters == nil {
		return 0, false
	}
	sectors, err := strconv.ParseFloat(counters[field], 64)
	return sectors * 512, err == nil
}

// settle writes all dirty pages, so that one system's data does not reach the disk in the next one's turn. Then it
// waits briefly for the disk to become idle, because a file system may discard deleted blocks after the sync.
func (c config) settle() {
	unix.Sync()
	awaitIdle(c.scratch)
	for _, dir := range c.volumes {
		awaitIdle(dir)
	}
}

func awaitIdle(dir string) {
	for deadline := time.Now().Add(time.Second); time.Now().Before(deadline); {
		before := diskCounters(dir)
		time.Sleep(10 * time.Millisecond)
		if before == nil || before[inFlightField] == "0" && slices.Equal(before, diskCounters(dir)) {
			return
		}
	}
}
