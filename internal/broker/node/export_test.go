package node

import "github.com/gregorhq/gregor/internal/protocol/peer"

func (n *Node) Verifier() peer.Verifier { return n.contacts }
