package wire

const (
	// ServesConsumersTag is an empty tagged field of a follower's Fetch request. It says that consumers read from the follower,
	// which therefore needs each new high watermark at once.
	ServesConsumersTag = 10_001
	// LocalStartTag is a tagged field of a partition in a follower's Fetch request. It holds the first offset on the follower's
	// disk, an int64, if that is above the log start in the request.
	LocalStartTag = 10_001
)

// RackTraffic is what a node has sent since it started.
type RackTraffic struct {
	Consumers RackBytes `json:"consumers"`
	Followers RackBytes `json:"followers"`
}

// RackBytes counts the bytes of record batches by where their receiver is.
type RackBytes struct {
	SameRack  int64 `json:"same_rack"`
	OtherRack int64 `json:"other_rack"`
	// Unknown is for a sender or a receiver that states no rack.
	Unknown int64 `json:"unknown"`
}

// Add adds the traffic of another node.
func (t *RackTraffic) Add(more RackTraffic) {
	t.Consumers.add(more.Consumers)
	t.Followers.add(more.Followers)
}

func (b *RackBytes) add(more RackBytes) {
	b.SameRack += more.SameRack
	b.OtherRack += more.OtherRack
	b.Unknown += more.Unknown
}
