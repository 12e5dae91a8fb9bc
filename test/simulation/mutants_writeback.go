package simulation

import (
	"bytes"
	"runtime/debug"
)

var writebackMutants = []Mutant{
	{
		Name: "replay-trusts-cache", Doc: "recovery takes the bytes that it can read for durable", First: 3, Seeds: 50, Nodes: 1,
		Disk: &DiskBug{TrustCache: true}, Fault: (*injector).failWriteback,
	},
	{
		Name: "trim-survives-sync", Doc: "a trim takes a failed sync for a full disk", First: 33, Seeds: 50, Nodes: 1,
		Trash: &TrashBug{}, Disk: &DiskBug{TrashIgnoresNoSpace: true}, Fault: (*injector).failWritebackBeforeTrim,
	},
}

func (f *buggyFile) ReadDisk(p []byte, offset int64) (int, error) {
	if f.bug.TrustCache {
		return f.File.ReadAt(p, offset)
	}
	return f.File.ReadDisk(p, offset)
}

// cacheHolds reports whether a read at the offset returns p.
func (f *buggyFile) cacheHolds(p []byte, offset int64) bool {
	cached := make([]byte, len(p))
	n, _ := f.File.ReadAt(cached, offset)
	return bytes.Equal(cached[:n], p)
}

func calledByTrash() bool { return bytes.Contains(debug.Stack(), []byte("storage.(*Trash).Keep")) }
