package node

import "github.com/gregorhq/gregor/internal/protocol/peer"

func (n *Node) Verifier() peer.Verifier { return n.contacts }

// StallMetadata keeps an idle node from applying the metadata that it receives, as a slow disk does.
func (n *Node) StallMetadata() (resume func()) {
	n.publisher.busy, n.publisher.busySince = true, n.o.Runtime.Now()
	return n.publisher.next
}
