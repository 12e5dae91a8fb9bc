package host

import (
	"errors"
	"testing"
	"testing/fstest"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestLimitIsTheLowerOfMemoryMaxAndMemoryHigh(t *testing.T) {
	const (
		whole   = "30 25 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw\n"
		part    = `30 25 0:26 /system.slice /mnt/c\040g rw - cgroup2 cgroup2 rw` + "\n"
		version = "31 25 0:27 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n"
		service = "0::/system.slice/gregor.service\n"
		own     = "sys/fs/cgroup/system.slice/gregor.service"
	)
	for name, c := range map[string]struct {
		mounts, cgroup string
		high           map[string]string
		max, want      uint64 // 0 for no limit
	}{
		"only high":          {whole, service, map[string]string{own: "256\n"}, 0, 256},
		"high is lower":      {whole, service, map[string]string{own: "256\n"}, 512, 256},
		"max is lower":       {whole, service, map[string]string{own: "1024\n"}, 512, 512},
		"neither":            {whole, service, map[string]string{own: "max\n"}, 0, 0},
		"parent":             {whole, service, map[string]string{own: "max\n", "sys/fs/cgroup/system.slice": "300\n"}, 512, 300},
		"sibling":            {whole, service, map[string]string{"sys/fs/cgroup/system.slice/other.service": "1\n"}, 512, 512},
		"namespace":          {whole, "0::/\n", map[string]string{"sys/fs/cgroup": "256\n"}, 0, 256},
		"outside namespace":  {whole, "0::/../x\n", map[string]string{"sys/fs/cgroup": "256\n"}, 0, 0},
		"part is mounted":    {part, service, map[string]string{"mnt/c g/gregor.service": "256\n", "mnt": "1\n"}, 0, 256},
		"similar name":       {part, "0::/system.slice2/x\n", map[string]string{"mnt/c g": "256\n"}, 0, 0},
		"cgroups, version 1": {version, "4:memory:/docker/a\n", nil, 512, 512},
	} {
		root := fstest.MapFS{"proc/self/mountinfo": {Data: []byte(c.mounts)}, "proc/self/cgroup": {Data: []byte(c.cgroup)}}
		for directory, value := range c.high {
			root[directory+"/memory.high"] = &fstest.MapFile{Data: []byte(value)}
		}
		var maxErr error
		if c.max == 0 {
			maxErr = memlimit.ErrNoLimit
		}
		got, err := lowerToMemoryHigh(root, c.max, maxErr)
		if got != c.want || errors.Is(err, memlimit.ErrNoLimit) != (c.want == 0) || c.want != 0 && err != nil {
			t.Errorf("%s: got %d and the error %v, want %d", name, got, err, c.want)
		}
	}
}
