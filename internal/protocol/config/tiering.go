package config

import (
	"errors"
	"fmt"
	"slices"
)

// Tiered is the topic config that moves older records to the bucket (KIP-405).
const Tiered = "remote.storage.enable"

// Restoring is the topic config that closes a new topic to producers while it is restored from a backup.
const Restoring = "restore.in.progress"

// sameAsTotal is the local limit that stands for the limit of both tiers.
const sameAsTotal = -2

// LocalLimit returns a topic's limit for the local tier, or -1 for none. The unit is "ms" or "bytes".
func (l Layers) LocalLimit(unit string) int64 {
	if local := l.TopicInt("local.retention." + unit); local != sameAsTotal {
		return local
	}
	return l.TopicInt("retention." + unit)
}

// CopyLag returns how long an upload waits, or -1 for no limit (KIP-1241). The unit is as for LocalLimit.
func (l Layers) CopyLag(unit string) int64 {
	if lag := l.TopicInt("remote.copy.lag." + unit); lag >= 0 {
		return lag
	}
	return l.LocalLimit(unit)
}

// CheckTiering checks a change to the configs of a topic that is or becomes tiered. after holds the effective configs.
func CheckTiering(was bool, after Layers) error {
	switch is := after.TopicBool(Tiered); {
	case was && !is && !after.TopicBool("remote.log.delete.on.disable"):
		return errors.New("turning off " + Tiered + " deletes the topic's records in the bucket: to accept that, also set " +
			"remote.log.delete.on.disable=true; to keep them readable and stop uploads, set remote.log.copy.disable=true instead")
	case !is:
		return nil
	case slices.Contains(after.TopicList("cleanup.policy"), "compact"):
		return errors.New("a topic with " + Tiered + "=true cannot be compacted: use cleanup.policy=delete")
	}
	for _, unit := range []string{"bytes", "ms"} {
		switch total, local := after.TopicInt("retention."+unit), after.LocalLimit(unit); {
		case total >= 0 && (local < 0 || local > total):
			return fmt.Errorf("local.retention.%s=%d keeps more than retention.%[1]s=%[3]d, which covers both tiers", unit, local, total)
		case local >= 0 && after.CopyLag(unit) > local:
			return fmt.Errorf("remote.copy.lag.%s must not exceed the local retention of %d %[1]s", unit, local)
		case local != total && after.TopicBool("remote.log.copy.disable"):
			return fmt.Errorf("with remote.log.copy.disable=true, local.retention.%s must be -2 or equal to retention.%[1]s", unit)
		}
	}
	return nil
}
