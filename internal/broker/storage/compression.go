package storage

// When the journal compresses.
//
// The journal's second copy takes half of a network volume's bandwidth. Most producers send text and do not compress it,
// so that copy can shrink to less than half. But compression takes a core's time and lengthens each round, which is a loss
// unless the disk's bandwidth is the limit. So a round compresses only if both of these hold:
//
//   - The disk is a network volume that has looked saturated lately (load.go). Compression may end the saturation. It then
//     stops after a while, and begins again if the saturation returns.
//   - Recent records have shrunk. While they do not, an occasional round tries again.
//
// Rounds that ran one at a time would leave the disk idle while they compress, and be no faster than before. They overlap
// under a light load, and that is measured in the bytes that the journal is expected to write. So records that shrink
// can have more bytes in flight, and others are treated as if there were no compression.

const (
	// minCompressed is the least data of a log that a round compresses. Less has too few repetitions.
	minCompressed = 4 << 10
	// minSaving is the share of the journal's bytes that compression must save to go on.
	minSaving = 0.2
	// maxSaving is the most that a round counts on, which bounds the harm if its records turn out not to shrink.
	maxSaving = 2.0 / 3
	// retryRounds is the interval between attempts while records do not shrink.
	retryRounds = 64
	// savingMemory is about how many compressing rounds the expected saving is based on.
	savingMemory = 8
)

// compression decides which rounds compress their frames. Only the round that is collecting uses it.
type compression struct {
	forced       func() bool // see DirectoryConfig.ForceCompression
	bytes, saved float64     // of the recent rounds that compressed, with less weight for older ones
	skip         int         // how many more rounds go without an attempt
}

// plan returns journal.Draft.CompressFrom for a round, and the most bytes of records in flight that are a light load.
func (c *compression) plan(bandwidthIsShort bool) (compressFrom int, light int64) {
	saving := c.saved / max(c.bytes, 1)
	switch {
	case c.forced != nil && c.forced():
		return 1, lightLoad
	case !bandwidthIsShort:
		return 0, lightLoad
	case saving >= minSaving:
		return minCompressed, int64(lightLoad / (1 - min(saving, maxSaving)))
	case c.skip > 0:
		c.skip--
		return 0, lightLoad
	}
	c.skip = retryRounds
	return minCompressed, lightLoad
}

// learn notes how many of a round's bytes compression has saved.
func (c *compression) learn(bytes int64, saved int) {
	c.bytes += float64(bytes) - c.bytes/savingMemory
	c.saved += float64(saved) - c.saved/savingMemory
}
