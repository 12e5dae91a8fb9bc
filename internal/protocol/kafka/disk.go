package kafka

// minFreeBytes is the free space below which a disk counts as full. A full disk often has a little space left, but not
// enough for the next write.
const minFreeBytes = 1 << 20

// DiskFull reports whether a disk has no space left for records. A negative total or free means that the value is
// unknown, and then the disk does not count as full.
func DiskFull(total, free int64) bool { return total > 0 && free >= 0 && free < minFreeBytes }
