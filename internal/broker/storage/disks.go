package storage

import (
	"math"
	"path"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs/device"
	planner "github.com/gregorhq/gregor/internal/cluster/placement"
)

// Disk is a file system with at least one working log directory.
type Disk struct {
	Directories []*Directory
	Free        int64 // what records can still take
	Deleting    int64 // the size of the files that wait for their removal
	Cordoned    bool  // all of its directories are
}

// Disks measures the node's disks. It returns nil if it cannot measure all of them.
func (s *Directories) Disks() (disks []*Disk) {
	byDevice := map[device.ID]*Disk{}
	for _, d := range s.Online() {
		total, free, err := d.Usage()
		if err != nil || total == 0 || total == math.MaxInt64 {
			return nil
		}
		disk := byDevice[d.device]
		if disk == nil || d.device == device.Unknown {
			disk = &Disk{Free: free, Cordoned: true}
			byDevice[d.device] = disk
			disks = append(disks, disk)
		}
		// A whole reserve is a file, and so not free. Until it is whole again, the directory refuses records.
		if d.reserve.Short() {
			disk.Free = 0
		}
		disk.Directories = append(disk.Directories, d)
		disk.Free += d.TrashBytes() // it gives way
		disk.Deleting += d.deletions.size()
		disk.Cordoned = disk.Cordoned && s.Cordoned(d)
	}
	return disks
}

// size returns the size of the files that are still to be removed.
func (d *deletions) size() (bytes int64) {
	d.mu.Lock()
	items := slices.Clone(d.pending)
	d.mu.Unlock()
	for _, item := range items {
		if item.directory {
			bytes += d.directorySize(item.name)
		} else {
			bytes += d.fileSize(item.name)
		}
	}
	return bytes
}

func (d *deletions) directorySize(directory string) (bytes int64) {
	names, _ := d.fs.List(directory) // it may be gone by now
	for _, name := range names {
		bytes += d.fileSize(path.Join(directory, name))
	}
	return bytes
}

func (d *deletions) fileSize(name string) int64 {
	size, err := d.fs.Size(name)
	if err != nil {
		return 0 // it may be gone by now
	}
	return size
}

// withMostRoom leaves out the directories whose disks are nearly full, as long as another has more room. The levels are
// those at which the controller begins to move replicas off a disk, and stops bringing any.
func withMostRoom(candidates []*Directory) []*Directory {
	for _, level := range []planner.Fill{planner.Filling, planner.Tight} {
		roomy := slices.DeleteFunc(slices.Clone(candidates), func(d *Directory) bool {
			total, free, err := d.Room()
			return err != nil || free < total/100*level.FreePercent()
		})
		if len(roomy) > 0 {
			return roomy
		}
	}
	return candidates
}
