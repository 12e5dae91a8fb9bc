package node

import (
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// topicUseFile is in the data directory. It says when each topic was last used on this node.
const topicUseFile, maxTopicUseFile = "topic-use", 256 << 20

// topicUse drives the part of the usage ledger that watches topics, and keeps it in a file.
type topicUse struct {
	node *Node
	// previous and own are the broker epochs of the node's last process and of this one, or usage.NoEpoch.
	previous, own atomic.Int64
	watching      atomic.Bool

	mu      sync.Mutex // held while the file is written
	loaded  []byte     // until the ledger has taken it over
	savedAt time.Time
	stopped bool
	failing bool
}

func (u *topicUse) open(n *Node) {
	u.node = n
	u.previous.Store(n.Directory().Meta().Registration.Epoch)
	u.own.Store(usage.NoEpoch)
	u.loaded, _ = vfs.ReadFile(n.o.FS, u.path(), maxTopicUseFile) // without it, nothing has been watched
	n.Shares.Letters.Written = u.wrote
	n.Replicas.OnImport = func(topic kafka.TopicID) { u.wrote(topic, "", 0, 0) }
}

func (u *topicUse) path() string { return path.Join(u.node.o.Dir, topicUseFile) }

func (u *topicUse) wrote(topic kafka.TopicID, clientID string, records, bytes int) {
	u.node.API.Usage.NodeWrote(u.node.o.Runtime.Now(), topic, clientID, records, bytes)
}

// applied is called for each image. It starts to watch with the first one that has this process's registration.
func (u *topicUse) applied(image *metadata.Image) {
	n := u.node
	switch b := image.Broker(n.id); {
	case b == nil:
	case !n.lifecycle.isOwn(b):
		u.previous.Store(max(u.previous.Load(), b.Epoch)) // an old copy of the directory does not know the latest
	case u.own.Swap(b.Epoch) == usage.NoEpoch:
		now := n.o.Runtime.Now()
		n.API.Usage.Restore(now, u.loaded, u.previous.Load())
		n.API.Usage.Tick(now, image)
		u.loaded = nil
		u.watching.Store(true)
	}
}

func (u *topicUse) tick() {
	if n := u.node; u.watching.Load() {
		n.API.Usage.Tick(n.o.Runtime.Now(), n.Image())
	}
}

// saveIfDue has a task of its own, so that a slow disk does not delay the ticks.
func (u *topicUse) saveIfDue() {
	u.mu.Lock()
	defer u.mu.Unlock()
	isOld := u.node.o.Runtime.Now().Sub(u.savedAt) >= usage.SaveInterval
	if !u.stopped && (isOld || u.node.API.Usage.MustSave()) {
		u.save()
	}
}

func (u *topicUse) stop() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.stopped = true
	u.tick()
	u.save()
}

func (u *topicUse) save() {
	n := u.node
	if !u.watching.Load() {
		return
	}
	u.savedAt = n.o.Runtime.Now()
	data := n.API.Usage.Save(u.savedAt, u.own.Load(), u.stopped)
	err := vfs.WriteFile(n.o.FS, u.path(), data)
	if err != nil {
		_ = n.o.FS.Remove(u.path()) // the old file may call a topic quiet that is in use
	}
	if err != nil && !u.failing {
		n.logger.Warn("cannot save when topics were last used; after a restart, none counts as unused", "error", err)
	}
	u.failing = err != nil
}
