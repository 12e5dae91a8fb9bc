package metadata

import "strconv"

// FirstGeneration is the generation of a cluster whose metadata quorum has never been recovered.
const FirstGeneration = 1

// RecoveryEpochStep is how much a recovery of the metadata quorum raises each partition's epochs.
const RecoveryEpochStep = 1 << 16

// The configs of QuorumResource, which only a recovery sets. Configs need no new record type, so every version can
// read them.
const (
	generationKey     = "generation"
	recoveryOffsetKey = "recovery.offset"
)

// Generation identifies the history that the image belongs to. After a recovery of the metadata quorum, it is the time
// of that recovery in Unix milliseconds. It is 0 for the empty image.
func (i *Image) Generation() int64 {
	if i.offset < 0 {
		return 0
	}
	return max(i.quorumConfig(generationKey), FirstGeneration)
}

// RecoveryOffset returns the offset at which the metadata was last recovered, or 0 if it never was. Changes before that
// offset may have been lost.
func (i *Image) RecoveryOffset() int64 { return i.quorumConfig(recoveryOffsetKey) }

func (i *Image) quorumConfig(key string) int64 {
	text, ok := i.Config(QuorumResource, "", key)
	if !ok {
		return 0
	}
	value, _ := strconv.ParseInt(text, 10, 64) // RecoveryRecords has written it
	return value
}

// RecoveryRecords returns the records that set Generation and RecoveryOffset.
func RecoveryRecords(generation, offset int64) []Record {
	set := func(key string, value int64) Record {
		return &ConfigRecord{Resource: Resource{Type: QuorumResource}, Key: key, Value: new(strconv.FormatInt(value, 10))}
	}
	return []Record{set(generationKey, generation), set(recoveryOffsetKey, offset)}
}
