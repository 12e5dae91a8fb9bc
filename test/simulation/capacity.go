package simulation

import (
	"path"
	"strings"
)

// Usage reports the host's capacity, if it has one. Only segments count against it, and writes beyond it still succeed.
func (fs *processFS) Usage(dir string) (total, free int64, err error) {
	h := fs.process.host
	if h.capacity == 0 {
		return fs.FS.Usage(dir)
	}
	if h.measuredAt != h.faults.changes {
		h.measured, h.measuredAt = h.segmentBytes(), h.faults.changes
	}
	return h.capacity, max(h.capacity-h.measured, 0), nil
}

// segmentBytes returns the size of the segments of all replicas on the host's disk.
func (h *host) segmentBytes() (bytes int64) {
	root := path.Join(dataDir, "logs")
	dirs, _ := h.disk.List(root) // a new disk has none
	for _, dir := range dirs {
		names, _ := h.disk.List(path.Join(root, dir)) // fails for a file
		for _, name := range names {
			if strings.HasSuffix(name, ".log") {
				size, err := h.disk.Size(path.Join(root, dir, name))
				h.sim.expect(err == nil, "measure %s: %v", name, err)
				bytes += size
			}
		}
	}
	return bytes
}
