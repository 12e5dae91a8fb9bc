package soak

import (
	"fmt"
	"strings"
	"testing"
)

// A region is a run of adjacent mappings without a file.
type region struct {
	start, end uint64
	kB         float64 // resident
}

// arenaSize is the unit in which Go reserves addresses for its heap, on 64-bit Linux.
const arenaSize = 64 << 20

// splitMemory divides the resident anonymous memory in the text of /proc/PID/smaps, in MB, between Go's heap and all the rest.
//
// The heap's address is random, and few kernels name mappings. But it is the lowest region that consists of whole arenas.
// If there is no such region, heap is 0.
func splitMemory(smaps string) (heap, rest float64) {
	var regions []region
	var total float64
	hasFile := false
	for line := range strings.Lines(smaps) {
		var start, end uint64
		var kB float64
		if _, err := fmt.Sscanf(line, "%x-%x", &start, &end); err == nil {
			hasFile = strings.Fields(line)[4] != "0" // the inode
			if last := len(regions) - 1; !hasFile && last >= 0 && regions[last].end == start {
				regions[last].end = end
			} else if !hasFile {
				regions = append(regions, region{start: start, end: end})
			}
		} else if _, err := fmt.Sscanf(line, "Anonymous: %f kB", &kB); err == nil {
			total += kB
			if !hasFile {
				regions[len(regions)-1].kB += kB
			}
		}
	}
	for _, r := range regions {
		if r.start%arenaSize == 0 && r.end%arenaSize == 0 {
			return r.kB / 1000, (total - r.kB) / 1000
		}
	}
	return 0, total / 1000
}

func TestMemoryOutsideTheHeapIsToldApart(t *testing.T) {
	const smaps = `05277000-0547d000 rw-p 04e77000 fe:00 9987400 /bin/gregor
Rss: 2000 kB
Anonymous: 400 kB
0547d000-074e3000 rw-p 00000000 00:00 0
Anonymous: 600 kB
3f227c000000-3f227f400000 ---p 00000000 00:00 0
Anonymous: 0 kB
3f227f400000-3f2282800000 rw-p 00000000 00:00 0 [anon: Go: heap]
Anonymous: 47000 kB
AnonHugePages: 2048 kB
3f2282800000-3f2284000000 ---p 00000000 00:00 0
Anonymous: 0 kB
7f4c40000000-7f4c44000000 rw-p 00000000 00:00 0
Anonymous: 60000 kB
`
	if heap, rest := splitMemory(smaps); heap != 47 || rest != 61 {
		t.Errorf("got %v MB in the heap and %v outside, want 47 and 61", heap, rest)
	}
}
