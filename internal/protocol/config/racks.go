package config

// FetchFromFollower is the broker config that sends consumers to the replicas in their own racks (KIP-392).
const FetchFromFollower = "fetch.from.follower.enable"

// rackAwareSelector is the only replica selector with which Kafka chooses followers. Any other is a user's Java class.
const rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

// FetchesFromFollowers reports whether a leader sends consumers to the replicas in their own racks. clusterDefault applies
// where nothing is set.
func (l Layers) FetchesFromFollowers(clusterDefault bool) bool {
	if l.String(FetchFromFollower) != "" {
		return l.Bool(FetchFromFollower)
	}
	if selector := l.String("replica.selector.class"); selector != "" {
		return selector == rackAwareSelector
	}
	return clusterDefault
}
