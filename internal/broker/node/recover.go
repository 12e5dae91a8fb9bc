package node

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// Stopped is the data directory of a node that is not running, opened to recover its cluster from the loss of most
// voters. No node can start on the directory until Close.
type Stopped struct {
	o      Options
	quorum *raft.Stopped
	image  *metadata.Image
	logs   storage.Meta // zero if the log directory is lost
}

// OpenStopped opens a data directory. It uses the options Runtime, FS, Dir and MoreDirs. It returns vfs.ErrLocked if a
// node is using the directory.
func OpenStopped(o Options) (*Stopped, error) {
	follower := metadata.NewFollower()
	quorum, err := raft.OpenStopped(raft.Options{Runtime: o.Runtime, FS: o.FS, Dir: path.Join(o.Dir, "metadata"),
		Machine: follower, Log: slog.New(slog.DiscardHandler)})
	if errors.Is(err, vfs.ErrNotExist) {
		return nil, fmt.Errorf("%s is not the data directory of a node, or has lost its metadata: give the directory of a surviving node with --data-dir", o.Dir)
	} else if err != nil {
		return nil, err
	}
	s := &Stopped{o: o, quorum: quorum, image: follower.Image()}
	if s.logs, _, err = storage.ReadMeta(o.FS, o.logDirs()[0]); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close unlocks the directory.
func (s *Stopped) Close() error { return s.quorum.Close() }

// Inventory describes what a stopped node has. With the inventories of the other survivors, a recovery can choose the
// best replica of each partition.
type Inventory struct {
	Cluster    string         `json:"cluster"`
	Node       kafka.NodeID   `json:"node"`
	Generation int64          `json:"generation"`
	Epoch      int32          `json:"metadata_epoch"`
	Offset     int64          `json:"metadata_offset"` // 0 if the node has no copy of the metadata
	Directory  string         `json:"directory_id"`
	Logs       []InventoryLog `json:"logs"`
}

// InventoryLog is the end of one log.
type InventoryLog struct {
	TopicID   string `json:"topic_id"`
	Partition int32  `json:"partition"`
	Epoch     int32  `json:"leader_epoch"`
	End       int64  `json:"end_offset"`
}

// Identity returns the node's inventory without its logs.
func (s *Stopped) Identity() Inventory {
	return Inventory{Cluster: s.quorum.Cluster, Node: s.quorum.Node, Generation: s.image.Generation(), Epoch: s.quorum.Epoch,
		Offset: s.quorum.Last, Directory: s.logs.DirectoryID.String(), Logs: []InventoryLog{}}
}

// Inventory returns the node's inventory. It reads the last segment of each log.
func (s *Stopped) Inventory() (Inventory, error) {
	all := s.Identity()
	for _, dir := range s.o.logDirs() {
		logs, err := storage.InspectEnds(s.o.FS, dir)
		if err != nil {
			return all, err
		}
		for _, l := range logs {
			all.Logs = append(all.Logs, InventoryLog{l.TopicID.String(), l.Partition, l.Epoch, l.End})
		}
	}
	return all, nil
}

func (i Inventory) survivor() (controller.Survivor, error) {
	directory, err := kafka.ParseTopicID(i.Directory)
	s := controller.Survivor{Node: i.Node, Directory: metadata.DirectoryID(directory), Logs: map[metadata.PartitionID]controller.LogEnd{}}
	for _, l := range i.Logs {
		topic, invalid := kafka.ParseTopicID(l.TopicID)
		err = cmp.Or(err, invalid)
		s.Logs[metadata.PartitionID{Topic: topic, Partition: l.Partition}] = controller.LogEnd{Epoch: l.Epoch, Offset: l.End}
	}
	return s, err
}

// Member is a registered node.
type Member struct {
	Node    kafka.NodeID
	Address peer.Address
	Voter   bool
}

// Members returns the registered nodes.
func (s *Stopped) Members() (all []Member) {
	s.image.Brokers(func(b *metadata.Broker) bool {
		address, _ := new(peerDirectory).address(b)
		all = append(all, Member{b.ID, address, slices.Contains(s.quorum.Voters, b.RaftID)})
		return true
	})
	return all
}

// SoleVoter reports whether this node is the only voter.
func (s *Stopped) SoleVoter() bool { return slices.Equal(s.quorum.Voters, []uint64{s.quorum.ID}) }

// Plan plans a recovery on this node. others are the inventories of the other survivors.
func (s *Stopped) Plan(others []Inventory) (_ *controller.Recovery, err error) {
	own := s.Identity()
	if s.image.Offset() < 0 {
		return nil, fmt.Errorf("node %d has no copy of the metadata, because it was not a member of the quorum: recover on a node that was a voter", own.Node)
	}
	if len(others) > 0 {
		if own, err = s.Inventory(); err != nil {
			return nil, err
		}
	}
	var survivors []controller.Survivor
	for _, i := range append([]Inventory{own}, others...) {
		one, err := i.survivor()
		switch {
		case i.Cluster != own.Cluster:
			return nil, fmt.Errorf("the inventory of node %d is from cluster %q, but this node belongs to cluster %s", i.Node, i.Cluster, own.Cluster)
		case err != nil:
			return nil, fmt.Errorf("the inventory of node %d is invalid: %w", i.Node, err)
		case slices.ContainsFunc(survivors, func(s controller.Survivor) bool { return s.Node == i.Node }):
			return nil, fmt.Errorf("node %d appears twice: give one inventory for each of the other survivors", i.Node)
		case cmp.Or(cmp.Compare(i.Generation, own.Generation), cmp.Compare(i.Epoch, own.Epoch), cmp.Compare(i.Offset, own.Offset)) > 0:
			return nil, fmt.Errorf("node %d has newer metadata than this node: recover on node %[1]d instead", i.Node)
		}
		survivors = append(survivors, one)
	}
	return controller.PlanRecovery(s.image, survivors), nil
}

// Backup returns the name that Recover and Rejoin give to the old metadata directory.
func (s *Stopped) Backup() string {
	return path.Join(s.o.Dir, fmt.Sprintf("metadata.old-%016x", s.quorum.ID))
}

// Recover carries out a plan, and makes this node the only voter.
func (s *Stopped) Recover(plan *controller.Recovery) error {
	now := s.o.Runtime.Now()
	return s.quorum.Recover(s.Backup(), func(offset int64, raftID uint64) (batches [][]byte) {
		return snapshotOf(plan.Image(offset, raftID, now), now)
	})
}

// Rejoin sets the node's metadata aside, so that the node takes that of the recovered cluster when it starts. The node
// keeps its id, its logs and its keys.
func (s *Stopped) Rejoin() error { return s.quorum.Reset(s.Backup()) }

func recoverCommand(dir string, flags ...string) string {
	return diagnose.Command(slices.Concat([]string{"cluster", "recover"}, flags, []string{"--data-dir", dir})...)
}

// quorumFailed stops the node after a fatal error in the metadata quorum.
func (n *Node) quorumFailed(err error) {
	if old, ok := errors.AsType[*raft.OldCopyError](err); ok {
		n.lifecycle.failAsOldCopy(old)
		return
	}
	if errors.As(err, new(*raft.OutdatedError)) {
		err = fmt.Errorf("%w; to return with its logs, and lose the records that only this node has, run this and start it again: %s",
			err, recoverCommand(n.o.Dir, "--rejoin"))
	}
	n.fail(err)
}

// lostLogs returns the error for the only voter after the loss of its logs. The controller's advice needs a running
// controller, and that is this node.
func (n *Node) lostLogs(refusal error) error {
	cause, _, _ := strings.Cut(refusal.Error(), "; ")
	cause = strings.TrimPrefix(cause, kafka.InvalidRegistration.Error()+": ")
	return fmt.Errorf("%s; restore %s, or discard the data and keep the topics with: %s", cause, n.Directory().Path(), recoverCommand(n.o.Dir))
}

// outdatedNodes returns the brokers that have not registered since the last recovery.
func outdatedNodes(image *metadata.Image) (nodes []kafka.NodeID) {
	image.Brokers(func(b *metadata.Broker) bool {
		if b.Epoch < image.RecoveryOffset() {
			nodes = append(nodes, b.ID)
		}
		return true
	})
	return nodes
}
