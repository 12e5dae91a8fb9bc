package manifest

// These entries in the metadata of a commit say what its task waits for. They count only if OffsetEntry is the commit's offset.
const (
	OffsetEntry    = "~at"
	WaitSinceEntry = "~wait.since" // in milliseconds, by the instance's clock
	WaitTaskEntry  = "~wait.task"  // the subtopology in the upper 32 bits, and the partition in the lower ones
)
