package node

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Admission is a cluster's response to a joining node: the cluster id and the node's identity in the cluster.
type Admission struct {
	Cluster string
	Node    kafka.NodeID
	RaftID  uint64
	Peers   []peer.Address // the nodes of the cluster
	Secrets []byte         // as in wire.JoinClusterResponse
}

// Formatted reports whether a data directory already belongs to a node. It returns an error if the directory contains
// Apache Kafka logs, or if the node's identity cannot be read.
func Formatted(fs vfs.FS, dir string) (bool, error) {
	// A meta.properties here belongs to Apache Kafka. Gregor's own is in the logs subdirectory.
	if _, err := vfs.ReadFile(fs, path.Join(dir, "meta.properties"), maxPeersFile); err == nil {
		return false, fmt.Errorf("the data directory %s contains Apache Kafka logs, which Gregor cannot take over: "+
			"use a different --data-dir, and copy the running Kafka cluster with \"gregor link create\"", dir)
	}
	_, ok, err := raft.Identify(fs, path.Join(dir, "metadata"))
	return ok, err
}

// CheckUnused returns vfs.ErrLocked if another process is using the data directory.
func CheckUnused(fs vfs.FS, dir string) error {
	if ok, err := Formatted(fs, dir); err != nil || !ok {
		return err
	}
	return storage.CheckUnlocked(fs, path.Join(dir, "logs"))
}

// JoinOptions configures Join.
type JoinOptions struct {
	Runtime loop.Runtime
	FS      vfs.FS
	Dir     string // the data directory
	Peers   peer.Network
	Seeds   []peer.Address // the addresses of one or more nodes in the cluster
	Config  config.Static
	Logger  *slog.Logger
	// RaftID and CertificateRequest are for a node that joins with an invitation.
	RaftID             uint64
	CertificateRequest []byte
}

const (
	joinRetryDelay = 500 * time.Millisecond
	// joinLogInterval is the time between two log messages about the same error.
	joinLogInterval = 10 * time.Second
	// duplicateIDTimeout is how long a node retries when the cluster says that its id is in use. The cluster may not
	// have noticed yet that the node's previous process has died.
	duplicateIDTimeout = 15 * time.Second
)

// Join asks the seeds in turn to add a new node to their cluster. It retries indefinitely and never falls back to
// creating a new cluster. It calls done with the node's new identity, or with an error if the cluster rejects the node.
// The returned function cancels all further attempts.
func Join(o JoinOptions, done func(Admission, error)) (cancel func()) {
	j := &joiner{o: o, loop: o.Runtime.Loop("join"), raftID: raft.NewID(o.Runtime.Rand()), nodeID: kafka.NoNode, done: done}
	if j.o.Logger == nil {
		j.o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.RaftID != 0 {
		j.raftID = o.RaftID
	}
	// A node that has lost its metadata but not its logs keeps its id.
	if meta, ok, err := storage.ReadMeta(o.FS, path.Join(o.Dir, "logs")); err == nil && ok {
		j.logs, j.nodeID = meta, meta.NodeID
	}
	if id, ok := configuredID(o.Config); ok {
		j.nodeID = id
	}
	j.began, j.logged = o.Runtime.Now(), map[peer.Address]loggedError{}
	j.loop.Do(j.ask)
	return func() { j.loop.Do(func() { j.cancelled = true }) }
}

// ErrEmptySeed means that the node that a seed stands for has no data either.
var ErrEmptySeed = errors.New("the node is waiting for a cluster too")

// CheckSeed returns nil if the node that has answered at a seed belongs to a cluster that a new node may join. name is
// as Options.ClusterName.
//
// Without a name, any cluster will do, because the operator may have named a node by any of its addresses. With one, a
// node that has no name yet, as during an upgrade, must advertise the seed instead.
func CheckSeed(found peer.Introduction, name string) error {
	switch {
	case name != "" && found.ClusterName != "" && found.ClusterName != name:
		return fmt.Errorf("reached a node of the cluster named %s instead of %s", found.ClusterName, name)
	case found.Empty && found.HasAddress:
		return ErrEmptySeed
	case found.Empty, name != "" && found.ClusterName == "" && !found.HasAddress:
		return fmt.Errorf("reached %v, which does not advertise this address", found)
	}
	return nil
}

// configuredID returns the node id from the configuration.
func configuredID(static config.Static) (kafka.NodeID, bool) {
	for _, key := range []string{"node.id", "broker.id"} {
		if _, ok := static[key]; ok {
			return kafka.NodeID(config.Layers{Static: static.Layer()}.Int("node.id")), true
		}
	}
	return kafka.NoNode, false
}

type joiner struct {
	o     JoinOptions
	loop  loop.Loop
	done  func(Admission, error)
	began time.Time

	raftID uint64
	nodeID kafka.NodeID // the id to request; NoNode for any
	logs   storage.Meta // from the existing logs; zero if there are none

	next      int // index of the next seed to ask
	logged    map[peer.Address]loggedError
	cancelled bool
}

// loggedError is the last error that was logged for a seed.
type loggedError struct {
	text string
	at   time.Time
}

func (j *joiner) ask() {
	if j.cancelled {
		return
	}
	seed := j.o.Seeds[j.next%len(j.o.Seeds)]
	j.next++
	request := &wire.JoinClusterRequest{Cluster: j.logs.ClusterID, Node: int32(j.nodeID), RaftID: j.raftID, Directory: j.logs.DirectoryID,
		CertificateRequest: j.o.CertificateRequest}
	j.o.Peers.Call(seed, peer.Control, request, func(r kmsg.Response, err error) {
		j.loop.Do(func() { j.answered(seed, r, err) })
	})
}

func (j *joiner) answered(seed peer.Address, r kmsg.Response, err error) {
	if j.cancelled {
		return
	}
	response, ok := r.(*wire.JoinClusterResponse)
	now := j.o.Runtime.Now()
	if err == nil && ok {
		switch code := kafka.ErrorCode(response.ErrorCode); {
		case code == kafka.None:
			j.done(j.admission(response), nil)
			return
		case code == kafka.NotController, code == kafka.DuplicateBrokerRegistration && now.Sub(j.began) < duplicateIDTimeout:
			err = errors.New(response.Message)
			if code == kafka.NotController && now.Sub(j.began) >= joinLogInterval {
				err = fmt.Errorf("%w; if most of its voters are lost for good, see \"gregor cluster recover --help\"", err)
			}
		default:
			j.done(Admission{}, fmt.Errorf("the cluster at %s rejected this node: %s", seed, response.Message))
			return
		}
	}
	if text := fmt.Sprint(err); text != j.logged[seed].text || now.Sub(j.logged[seed].at) >= joinLogInterval {
		j.logged[seed] = loggedError{text, now}
		j.o.Logger.Warn("cannot join a cluster yet, retrying", "seeds", fmt.Sprint(j.o.Seeds), "seed", seed.String(), "error", err)
	}
	j.loop.After(joinRetryDelay, j.ask)
}

func (j *joiner) admission(r *wire.JoinClusterResponse) Admission {
	a := Admission{Cluster: r.Cluster, Node: kafka.NodeID(r.Node), RaftID: j.raftID, Secrets: r.Secrets}
	for _, n := range r.Nodes {
		a.Peers = append(a.Peers, peer.Address{Host: n.Host, Port: n.Port})
	}
	return a
}
