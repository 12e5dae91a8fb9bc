package wire

const (
	// OldestPeer is the oldest version that a node works with, and OldestPeerLevel is the ConnectorLevel of that version. Nothing else
	// that a node sends tells 0.9 from 0.8.
	OldestPeer      = "0.9"
	OldestPeerLevel = 5
	// TooOld completes a message that begins with a node.
	TooOld = "runs a version before " + OldestPeer + ", and such a cluster must be stopped for its upgrade: " +
		"stop all nodes, and then start them with the new version"
)
