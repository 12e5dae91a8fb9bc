package serve

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// readAhead returns how many KiB the kernel reads ahead on a directory's block device, and the file with that setting.
// It returns 0 if the file system has no such device.
func readAhead(dir string) (kib int, setting string) {
	var info syscall.Stat_t
	if syscall.Stat(dir, &info) != nil {
		return 0, ""
	}
	major, minor := info.Dev>>8&0xfff, info.Dev&0xff|info.Dev>>12&0xfff00
	device, err := filepath.EvalSymlinks(fmt.Sprintf("/sys/dev/block/%d:%d", major, minor))
	if err != nil {
		return 0, ""
	}
	for _, disk := range []string{device, filepath.Dir(device)} { // a partition has its disk's queue
		setting = filepath.Join(disk, "queue", "read_ahead_kb")
		if text, err := os.ReadFile(setting); err == nil {
			kib, _ = strconv.Atoi(strings.TrimSpace(string(text))) // 0 after an error
			return kib, setting
		}
	}
	return 0, ""
}
