package config

// RetentionFromArrival reports whether a topic has the built-in retention.ms. That counts from a record's arrival if this is later
// than its timestamp. A value that is set anywhere, even to a week, counts from the timestamp, as in Kafka.
func (l Layers) RetentionFromArrival() bool {
	return l.Values(TopicKey("retention.ms"), true)[0].Source == FromDefault
}
