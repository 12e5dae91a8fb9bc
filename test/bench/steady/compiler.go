package steady

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// CompilerSeconds returns how long the JIT compiler threads of a JVM have had work. That includes the time in which
// they waited for a core, because a load can starve them. It returns 0 for other processes, and on systems other than
// Linux. The value falls if the JVM ends an idle compiler thread.
func CompilerSeconds(pid int) float64 { return compilerSeconds(fmt.Sprintf("/proc/%d/task", pid)) }

func compilerSeconds(tasks string) (seconds float64) {
	threads, _ := os.ReadDir(tasks)
	for _, thread := range threads {
		name, _ := os.ReadFile(filepath.Join(tasks, thread.Name(), "comm"))
		if !strings.Contains(string(name), " CompilerThre") { // Linux keeps 15 bytes of "C2 CompilerThread0"
			continue
		}
		text, _ := os.ReadFile(filepath.Join(tasks, thread.Name(), "schedstat"))
		var running, waiting float64
		if _, err := fmt.Sscan(string(text), &running, &waiting); err == nil {
			seconds += (running + waiting) / 1e9
		}
	}
	return seconds
}
