package node

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// newCluster stops a node that has created a cluster by mistake.
//
// A node with an empty data directory and no --join creates a cluster. It cannot know whether it is new, or a member of
// an existing cluster that has lost its disk. But the existing cluster keeps sending requests to its member's address.
// A node that receives one stops, and leaves a file that keeps a service manager from starting it again.
//
// Addresses get reused, so the requests of a forgotten cluster must not stop a cluster that is in use. A node therefore
// gives way only in the process that created the cluster, only while no other node has joined, and only during its
// first minute or while it has no topics. Afterwards it logs a warning.
type newCluster struct {
	node    *Node
	created time.Time // zero unless this process has created the cluster
	gaveWay atomic.Bool

	mu     sync.Mutex // guards the field below
	warned time.Time
}

const (
	// newClusterTime is how long a cluster with topics counts as new.
	newClusterTime = time.Minute
	// claimWarningInterval is the time between two warnings about requests from another cluster.
	claimWarningInterval = time.Minute
	// stopDelay is how long a node that has given way, and no longer serves clients, still answers other nodes. The other
	// cluster's controller needs an answer to report the cause.
	stopDelay = 500 * time.Millisecond
	// secondClusterFile marks the data directory of a node that has given way. It contains a claim.
	secondClusterFile = "second-cluster"
)

// claim says which member another cluster expects at an address.
type claim struct {
	raft.Claim
	at      peer.Address // this node's address
	created string       // the id of the cluster that this node has created
}

const claimFormat = "created %s\naddress %s\ncluster %q\nnode %d\nfrom %q\n"

func (c claim) encode() []byte {
	return fmt.Appendf(nil, claimFormat, c.created, c.at, c.Cluster, c.Node, c.From)
}

func parseClaim(data []byte) (c claim, err error) {
	var at, from string
	if _, err := fmt.Sscanf(string(data), claimFormat, &c.created, &at, &c.Cluster, &c.Node, &from); err != nil {
		return c, err
	}
	c.From, _ = ParseAddress(from) // only for the message
	c.at, err = ParseAddress(at)
	return c, err
}

func (c claim) flags() string {
	if c.Node == kafka.NoNode {
		return "--node-id ID --join " + c.From.String()
	}
	return fmt.Sprintf("--node-id %d --join %s", c.Node, c.From)
}

func (c claim) error(dir string) error {
	return fmt.Errorf("this node has created a new cluster in %s, but cluster %s expects one of its nodes at %s; "+
		"if that node has lost its disk, start it again with these flags added: %s; "+
		"if you do want a new cluster, choose another address with --listen, or remove %s",
		dir, c.Cluster, c.at, c.flags(), path.Join(dir, secondClusterFile))
}

// watchNewCluster must be called before the metadata directory is formatted.
func watchNewCluster(n *Node) (*newCluster, error) {
	c := &newCluster{node: n}
	formatted, err := Formatted(n.o.FS, n.o.Dir)
	if errors.Is(err, raft.ErrDamaged) {
		return c, nil // opening the quorum reports this error, with advice
	}
	if !formatted && n.o.Admission == nil && n.o.ChosenAddress {
		c.created = n.o.Runtime.Now()
	}
	return c, err
}

// claimed implements raft.Options.Claimed.
func (c *newCluster) claimed(by raft.Claim) bool {
	n, now := c.node, c.node.o.Runtime.Now()
	// Older nodes make claims without checking that this node has the name that they have dialled.
	if n.o.ClusterName != "" && len(n.o.Seeds) > 0 && !slices.Contains(n.o.Seeds, by.From) {
		return false
	}
	found := claim{Claim: by, created: n.ClusterID()}
	found.at, _ = n.peers.endpoint(n.o.Endpoints)
	if c.created.IsZero() || n.Clustered() || now.Sub(c.created) > newClusterTime && n.follower.Image().TopicCount() > 0 {
		if by.Cluster != n.ClusterID() && c.warningDue(now) {
			n.logger.Warn("another cluster expects one of its nodes at this address; if this node has lost its disk, it is serving "+
				"a second cluster: start it with an empty data directory and the flags below", "cluster", by.Cluster, "flags", found.flags())
		}
		return false
	}
	if !c.gaveWay.Swap(true) {
		n.peers.loop.Do(func() {
			err := vfs.WriteFile(n.o.FS, path.Join(n.o.Dir, secondClusterFile), found.encode())
			n.peers.loop.After(stopDelay, func() { n.fail(errors.Join(found.error(n.o.Dir), err)) })
		})
	}
	return true
}

func (c *newCluster) warningDue(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.warned) < claimWarningInterval {
		return false
	}
	c.warned = now
	return true
}

// serves reports whether the node answers clients.
func (n *Node) serves() bool { return n.serving.Load() && !n.newCluster.gaveWay.Load() }

// LeaveSecondCluster deals with a data directory in which a node has created a cluster by mistake (see newCluster). It
// does nothing to other directories, and must be called before Formatted and Open.
//
// If there are seeds, it moves that cluster's files into a subdirectory, so that the node can join. The subdirectory
// is a data directory of its own, with the records that the node may have acknowledged. Without seeds, it returns an
// error, unless the node has another address by now.
func (o *Options) LeaveSecondCluster() error {
	name := path.Join(o.Dir, secondClusterFile)
	data, err := vfs.ReadFile(o.FS, name, maxPeersFile)
	if err != nil {
		return nil // if the directory cannot be read, Open reports that
	}
	c, err := parseClaim(data)
	if err != nil || strings.ContainsAny(c.created, "/\\") {
		return fmt.Errorf("%s is corrupt: start the node with an empty --data-dir and --join HOST:PORT, or remove the file to keep its new cluster", name)
	}
	if err := CheckUnused(o.FS, o.Dir); errors.Is(err, vfs.ErrLocked) {
		return err
	}
	if len(o.Seeds) > 0 {
		err = o.setAside(secondClusterFile + "-" + c.created)
	}
	for _, e := range o.Endpoints {
		if len(o.Seeds) == 0 && c.at == (peer.Address{Host: e.Host, Port: e.Port}) {
			return c.error(o.Dir)
		}
	}
	if err == nil {
		err = o.FS.Remove(name)
	}
	return errors.Join(err, o.FS.SyncDir(o.Dir))
}

// setAside moves the node's metadata and logs into a subdirectory of each data directory. It can be repeated after an
// interruption.
func (o *Options) setAside(subdirectory string) error {
	for _, dir := range append([]string{o.Dir}, o.MoreDirs...) {
		to := path.Join(dir, subdirectory)
		if err := vfs.MkdirAllSync(o.FS, to); err != nil {
			return err
		}
		for _, name := range []string{"logs", "metadata", peersFile, addressFile} {
			if err := o.FS.Rename(path.Join(dir, name), path.Join(to, name)); err != nil && !errors.Is(err, vfs.ErrNotExist) {
				return fmt.Errorf("move %s aside: %w", path.Join(dir, name), err)
			}
		}
		if err := o.FS.SyncDirs([]string{to, dir}); err != nil {
			return err
		}
	}
	o.Logger.Warn("moved the files of the cluster that this node created by mistake; remove them unless clients have written to it",
		"directory", path.Join(o.Dir, subdirectory))
	return nil
}

// VoteIsBehind reports whether this node is a voter whose own metadata log lacks committed entries.
func (n *Node) VoteIsBehind() bool { return n.quorum.LogIsBehind() }

// AwaitsVote reports whether the metadata quorum is about to make this node a voter.
func (n *Node) AwaitsVote() bool { return n.quorum.AwaitsVote() }
