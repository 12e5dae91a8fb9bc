package config

// TrashRetention is the topic and broker config that says how long the trash keeps deleted records.
const TrashRetention = "trash.retention.ms"

// TrashMs returns how long the trash keeps a topic's deleted records, or 0 if it is off. clusterDefault applies where nothing is
// set. Whoever has chosen a delay for deleted files expects them to be gone after it.
func (l Layers) TrashMs(clusterDefault int64) int64 {
	isSet := func(key string) bool { return l.Values(TopicKey(key), true)[0].Source != FromDefault }
	switch {
	case isSet(TrashRetention):
		return l.TopicInt(TrashRetention)
	case isSet("file.delete.delay.ms"):
		return 0
	}
	return clusterDefault
}
