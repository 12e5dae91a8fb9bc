package host

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// Version 2 of cgroups has two limits. At memory.max, the kernel kills the process. At memory.high, which systemd's MemoryHigh sets,
// it throttles the process, and a node nearly stops. The library reads only the first.

// cgroupLimit returns the lowest memory limit of the node's cgroup and its parents, or memlimit.ErrNoLimit.
func cgroupLimit() (uint64, error) {
	hard, err := memlimit.FromCgroup()
	return lowerToMemoryHigh(os.DirFS("/"), hard, err)
}

// lowerToMemoryHigh corrects the result of reading memory.max.
func lowerToMemoryHigh(root fs.FS, limit uint64, limitErr error) (uint64, error) {
	if limitErr != nil && !errors.Is(limitErr, memlimit.ErrNoLimit) {
		return 0, limitErr
	}
	directories, err := cgroupDirectories(root)
	if err != nil {
		return 0, err
	}
	for _, directory := range directories {
		text, err := fs.ReadFile(root, path.Join(directory, "memory.high"))
		value := strings.TrimSpace(string(text))
		if errors.Is(err, fs.ErrNotExist) || value == "max" {
			continue
		}
		high, parseErr := strconv.ParseUint(value, 10, 64)
		if err != nil || parseErr != nil {
			return 0, fmt.Errorf("read memory.high in /%s: %w", directory, errors.Join(err, parseErr))
		}
		if limitErr != nil || high < limit {
			limit, limitErr = high, nil
		}
	}
	return limit, limitErr
}

// cgroupDirectories returns the directories of the process's cgroup of version 2, and of its parents as far as they are mounted.
func cgroupDirectories(root fs.FS) (directories []string, err error) {
	cgroups, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	mounts, err := fs.ReadFile(root, "proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	_, own, isMember := strings.Cut("\n"+string(cgroups), "\n0::")
	own, _, _ = strings.Cut(own, "\n")
	isOutsideNamespace := slices.Contains(strings.Split(own, "/"), "..")
	if !isMember || isOutsideNamespace {
		return nil, nil
	}
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		if !strings.Contains(line, " - cgroup2 ") || len(fields) < 5 {
			continue
		}
		mounted, mountPoint := unescapeMount(fields[3]), unescapeMount(fields[4])
		below, isVisible := strings.CutPrefix(own+"/", strings.TrimSuffix(mounted, "/")+"/")
		for below = path.Clean(below); isVisible; below = path.Dir(below) {
			directories = append(directories, path.Join(".", mountPoint, below))
			isVisible = below != "." && below != "/"
		}
	}
	return directories, nil
}

// unescapeMount decodes a path in mountinfo.
var unescapeMount = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace
