package daemon

import (
	"bytes"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// releaseStartup drops the executable's pages from this process's resident memory. Most of them hold code that runs
// only during startup. The kernel keeps them in the page cache as long as nothing else needs the memory, and faults a
// page back in on next use, which takes less than a microsecond.
func releaseStartup() {
	executable, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return
	}
	// A mapping begins with a line such as "00400000-00c4f000 r-xp 00000000 08:01 1234 /usr/bin/gregor". It is followed
	// by one line per property, such as "Anonymous: 0 kB".
	mappings, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		return
	}
	var from, to uintptr // the current mapping, or 0 if it must stay resident
	for line := range bytes.Lines(mappings) {
		var first, end uintptr
		var permissions string
		if n, _ := fmt.Sscanf(string(line), "%x-%x %s", &first, &end, &permissions); n == 3 {
			from, to = 0, 0
			if permissions[1] != 'w' && bytes.HasSuffix(line, []byte(" "+executable+"\n")) {
				from, to = first, end
			}
			continue
		}
		// Drop only mappings without anonymous pages. Such pages have been modified, so they cannot be read back from
		// the file.
		if to > 0 && string(bytes.Join(bytes.Fields(line), nil)) == "Anonymous:0kB" {
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_DONTNEED)
		}
	}
}
