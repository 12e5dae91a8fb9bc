package node

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/txn"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// connectTransactions creates the transaction coordinator. It returns the verifier: before this node appends
// transactional records to a partition, the verifier makes sure that the transaction includes the partition.
func (n *Node) connectTransactions(static config.Layers, producers *txn.ProducerIDs, deleted *deletedTopics) *txn.Verifier {
	rt := n.o.Runtime
	cluster := coordinatorCluster{groupTopics{n.publisher}, n, rt.Loop("unreachable nodes")}
	transactions := txn.ConfigFrom(static)
	transactions.Memory = n.o.Memory.Groups
	transactions.FirstProducerID = func() int64 { return n.Image().Archive().FirstProducerID }
	transactions.Clock = &n.clock
	transactions.Trash = transactionTrash{cluster, deleted}
	transactions.LongestExpiration = func() int64 { return n.Agreement.Longest("transactional.id.expiration.ms") }
	n.Transactions = txn.NewService(rt, transactions, cluster, producers, n.logger)
	return txn.NewVerifier(rt, cluster, n.Transactions, func() bool {
		return n.layers.of(n.Image(), "").Bool("transaction.partition.verification.enable")
	})
}

// coordinatorCluster finds partition leaders, and carries the requests that partition leaders and
// coordinators send to each other.
type coordinatorCluster struct {
	groupTopics
	node *Node
	loop loop.Loop
}

func (c coordinatorCluster) Leader(tp kafka.TopicPartition) kafka.NodeID {
	if p := c.publisher.Image().Partition(tp.Topic, tp.Partition); p != nil {
		return p.Leader
	}
	return kafka.NoNode
}

func (c coordinatorCluster) Controller() kafka.NodeID {
	id, _ := c.node.quorum.Leader()
	return id
}

func (c coordinatorCluster) RoundTrip() time.Duration { return c.node.Agreement.RoundTrip() }

func (c coordinatorCluster) Send(to kafka.NodeID, request kmsg.Request, answered func(kmsg.Response, error)) {
	n := c.node
	if to == n.id {
		n.API.Call(request, answered)
		return
	}
	if b := n.Image().Broker(to); b != nil && n.o.Peers != nil {
		if address, ok := n.peers.address(b); ok {
			n.o.Peers.Call(address, classOf(request), request, answered)
			return
		}
	}
	c.loop.Do(func() { answered(nil, peer.ErrUnreachable) })
}

func classOf(request kmsg.Request) peer.Class {
	switch kmsg.Key(request.Key()) {
	case kmsg.WriteTxnMarkers:
		return peer.Markers
	case wire.KeyService:
		switch request.(*wire.ServiceRequest).Call {
		case wire.HandOver, wire.ReportLogEnds:
			return peer.Handovers
		case wire.CopyBatches:
			return peer.Copies
		case wire.RelayLinkCommand, wire.RelayErase, wire.RelayEraseBefore, wire.RelayPlacement, wire.DescribeLayout, wire.RelayRotation:
			return peer.LinkCommands
		case wire.ReportLink, wire.VerifyPartitions, wire.MarkKey, wire.ReportErasures, wire.ReadTombstones, wire.CheckKeys, wire.ReportLoad:
			return peer.Links
		case wire.RelayTrashCommand, wire.RelayTrashQuery, wire.KeepRecords:
			return peer.LinkCommands
		case wire.ReportTrash, wire.CheckTransactions, wire.RestorePositions:
			return peer.Links
		case wire.ReadTrash:
			return peer.Tails
		case wire.RelayCommand:
			return peer.Forwarded
		}
		return peer.Cuts
	case kmsg.ListGroups, kmsg.OffsetFetch, kmsg.OffsetCommit:
		return peer.Links
	case kmsg.Produce:
		return peer.DeadLetters
	case kmsg.InitializeShareGroupState, kmsg.ReadShareGroupState, kmsg.WriteShareGroupState,
		kmsg.DeleteShareGroupState,
		kmsg.ReadShareGroupStateSummary, kmsg.ListOffsets:
		return peer.ShareStates
	}
	return peer.Transactions
}
