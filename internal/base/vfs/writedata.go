package vfs

// WriteData prepares files for SyncFiles on a disk that is short of requests. The sync of a file that has grown writes the data,
// and then commits the new size to the file system's log. If all data is written first, one commit covers all files. That costs
// CPU time, and makes nothing durable. The kernel reports a failed write only once, so an error counts as that of a sync.
func WriteData(files []File) error {
	if _, isReal := unwatched(files[0]).(*osFile); !isReal {
		return nil
	}
	return inParallel(len(files), func(i int) error {
		if f, ok := files[i].(*watchedFile); ok {
			defer f.disk.begin(f.unsynced.Load() > bulkBytes).end()
		}
		return writeData(unwatched(files[i]))
	})
}
