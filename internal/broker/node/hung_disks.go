package node

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A disk that hangs returns no error, so nothing that waits for it can react. The simple approach is to treat it as a failed
// directory, and to give up its replicas one by one. But a write hangs with its partition's lock held. The node can then no
// longer apply the metadata, for any partition, and the disk may hold the metadata log as well.
//
// So the whole node steps back. A watch that takes no lock and touches no disk notices the overdue call, and the heartbeats
// report it. The controller fences the node, unless most other disks are slow too (see its hung_disks.go). The node then
// refuses all requests for partitions, shows its clients the newest metadata although it has not applied it, and
// disconnects the clients whose requests are caught behind a lock.
//
// The disk counts as hung until it has been fast for a probation period. That period doubles if the disk hangs again soon,
// so a disk that comes and goes keeps its node out.

// These times are multiples or fractions of log.dir.hang.timeout.ms.
const (
	looksPerTimeout = 20
	// slowDivisor: a call is slow after this fraction of the timeout. The gap to the timeout exceeds the time between two
	// touches, so disks that stall together all count as slow before the first counts as hung.
	slowDivisor = 2
	// abandonFactor: requests stop waiting after this many timeouts even if no other node takes over. Until then, waiting is
	// better, because a disk that is only very slow still completes them.
	abandonFactor = 2
	// The probation lasts for one timeout at first, and for at most maxProbation. It starts at one again once the disk has
	// been fast for forgiveFactor timeouts.
	maxProbation  = 8
	forgiveFactor = 60
)

const (
	maxLookInterval = 250 * time.Millisecond
	// looksPerTouch is how often a node in a cluster tests its disks with a write.
	looksPerTouch = 4
	// looksPerTransfer is how often a withdrawn node tries to give up the leadership of the quorum.
	looksPerTransfer = 8
)

// diskWatch notices hung disks.
type diskWatch struct {
	node              *Node
	fs                *vfs.Watched
	loop              loop.Loop
	messages          loop.Loop // writes to the node's log, which may be on the same disk
	timeout, interval time.Duration

	slow       atomic.Bool // see controller.DiskReport
	fenced     atomic.Bool // as of the last heartbeat
	disconnect atomic.Pointer[func(nodes bool)]

	// The fields below are used on the loop only.

	disks   []*watchedDirectory
	looks   int
	stopped bool
}

// watchedDirectory is the state of one log directory.
type watchedDirectory struct {
	*storage.Directory
	index    int // in vfs.Watched
	touches  loop.Loop
	touching atomic.Bool

	waited    time.Duration // by the oldest call
	fastFor   time.Duration // since the last slow call
	hung      bool
	probation time.Duration // 0 unless the disk has hung recently
}

// watchDisks makes the node's file system a watched one.
func watchDisks(n *Node, static config.Layers) *diskWatch {
	timeout := ms(static.Int("log.dir.hang.timeout.ms"))
	w := &diskWatch{node: n, fs: vfs.Watch(n.o.FS, append([]string{n.o.Dir}, n.o.MoreDirs...)), loop: n.o.Runtime.Loop("disk watch"),
		messages: n.o.Runtime.Loop("disk messages"), timeout: timeout, interval: min(timeout/looksPerTimeout, maxLookInterval)}
	n.o.FS = w.fs
	return w
}

func (w *diskWatch) start() {
	w.loop.Do(func() {
		for _, d := range w.node.directories.All() {
			w.disks = append(w.disks, &watchedDirectory{Directory: d, index: slices.Index(w.node.o.logDirs(), d.Path()),
				touches: w.node.o.Runtime.Loop("touch " + d.Path()), fastFor: w.timeout})
		}
		w.look()
	})
}

func (w *diskWatch) stop() { w.loop.Do(func() { w.stopped = true }) }

func (w *diskWatch) look() {
	if w.stopped {
		return
	}
	w.looks++
	for _, d := range w.disks {
		w.judge(d, w.fs.Look(d.index, w.interval))
		// A single node leaves an idle disk alone, because no other node could take over.
		if w.looks%looksPerTouch == 0 && (d.hung || w.node.Clustered()) {
			d.touch()
		}
	}
	w.slow.Store(slices.ContainsFunc(w.disks, func(d *watchedDirectory) bool { return d.hung || d.fastFor < w.timeout }))
	w.act(w.node.Replicas.Hang(), w.hang())
	w.loop.After(w.interval, w.look)
}

// judge decides whether a directory counts as hung.
func (w *diskWatch) judge(d *watchedDirectory, waited time.Duration) {
	d.waited, d.fastFor = waited, d.fastFor+w.interval
	if waited >= w.timeout/slowDivisor {
		d.fastFor = 0
	}
	d.SetStuck(waited >= w.timeout)
	switch {
	case d.Stuck() && !d.hung:
		d.hung, d.probation = true, backoff.Double(d.probation, w.timeout, maxProbation*w.timeout)
		w.messages.Do(func() {
			w.node.logger.Error("log directory hangs; check the disk, and see \"gregor status\"", "directory", d.Path(), "waited", waited)
		})
	case d.hung && d.fastFor >= d.probation:
		d.hung = false
		w.messages.Do(func() { w.node.logger.Info("log directory works again", "directory", d.Path()) })
	case d.fastFor >= forgiveFactor*w.timeout:
		d.probation = 0
	}
}

func (d *watchedDirectory) touch() {
	if d.touching.CompareAndSwap(false, true) {
		d.touches.Do(func() {
			d.Touch()
			d.touching.Store(false)
		})
	}
}

// hang returns the state of the whole node.
func (w *diskWatch) hang() (h replica.Hang) {
	fenced := w.fenced.Load()
	for _, d := range w.disks {
		if !d.hung {
			continue
		}
		report := wire.HungDisk{Node: int32(w.node.id), Directory: d.Path(), Fenced: fenced}
		if d.Stuck() {
			h.Stuck, h.Withdrawn, report.WaitedMs = true, fenced, d.waited.Milliseconds()
		}
		if d.waited >= abandonFactor*w.timeout {
			h.Abandoned = append(h.Abandoned, d.Directory)
		}
		h.Disks = append(h.Disks, report)
	}
	return h
}

// act makes the node's state take effect.
func (w *diskWatch) act(before, now replica.Hang) {
	n := w.node
	n.Replicas.SetHang(now)
	withdraws := now.Withdrawn && !before.Withdrawn
	abandons := !now.Withdrawn && len(now.Abandoned) > len(before.Abandoned)
	if withdraws || abandons {
		n.Replicas.FailHung()
		if disconnect := w.disconnect.Load(); disconnect != nil {
			(*disconnect)(withdraws)
		}
	}
	// The active controller's node steers links, erasures and the backup, for which it has to apply the metadata.
	if now.Withdrawn && w.looks%looksPerTransfer == 0 && n.Controller.Active() {
		n.quorum.TransferLeadership(func() {})
	}
}

// addReport adds the state of the disks to a heartbeat, unless all are fast.
func (w *diskWatch) addReport(heartbeat *kmsg.BrokerHeartbeatRequest) {
	if hung := w.node.HungDisks(); w.slow.Load() || len(hung) > 0 {
		wire.SetTag(&heartbeat.UnknownTags, controller.DisksTag, controller.DiskReport{Slow: true, Hung: hung})
	}
}

// HungDisks returns the node's disks that hang, or have done so until recently. It takes no lock and touches no disk.
func (n *Node) HungDisks() []wire.HungDisk { return n.Replicas.Hang().Disks }

// OnHungRequests sets the function that disconnects the clients whose requests wait for a hung disk, and other nodes too if
// its argument is set. The function must not block.
func (n *Node) OnHungRequests(disconnect func(nodes bool)) { n.disks.disconnect.Store(&disconnect) }

func (n *Node) stuck() bool     { return n.Replicas.Hang().Stuck }
func (n *Node) withdrawn() bool { return n.Replicas.Hang().Withdrawn }

// imageForClients returns the metadata that requests see. A withdrawn node serves no partitions, so its replicas need not
// have applied it.
func (n *Node) imageForClients() *metadata.Image {
	if n.withdrawn() {
		return n.follower.Image().WithoutTrashRestores()
	}
	return n.publisher.visible.Load()
}
