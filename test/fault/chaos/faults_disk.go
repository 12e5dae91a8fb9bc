package main

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gregorhq/gregor/test/harness/volume"
)

var (
	diskFaults       = []string{"full"} // faults that all disks support
	deviceFaultKinds = []string{"power", "power-all", "eio", "slow-disk", "hang", "flip"}
)

func (i *injector) injectDiskFault(ctx context.Context, kind string) error {
	n := i.randomNode()
	switch kind {
	case "full":
		return i.fillDisk(ctx, n)
	case "power":
		i.logf("cut power to node %d", n.id)
		i.interruptWrites(ctx, []*node{n})
		return i.cutPower(ctx, []*node{n}, 5*time.Second)
	case "power-all":
		i.logf("cut power to all nodes")
		i.interruptWrites(ctx, i.cluster.nodes)
		return i.cutPower(ctx, i.cluster.nodes, 2*time.Second)
	case "eio":
		return i.failDisk(ctx, n)
	case "hang":
		i.hangDisk(ctx, n)
		return nil
	case "flip":
		return i.flipBits(ctx, n)
	default:
		return i.slowDisk(ctx, n)
	}
}

// fillDisk leaves no free space on a disk for a while. The node must reject writes and keep serving reads.
func (i *injector) fillDisk(ctx context.Context, n *node) error {
	i.logf("fill node %d's disk", n.id)
	if err := i.cluster.disks.fill(n.id); err != nil {
		return err
	}
	i.wait(ctx, 3*time.Second, 20*time.Second)
	return i.cluster.disks.free(n.id)
}

// slowDisk delays each flush of a disk. One time in three, it also injects a process fault while the disk is slow.
func (i *injector) slowDisk(ctx context.Context, n *node) error {
	delay := time.Duration(10+i.rand.IntN(1990)) * time.Millisecond
	i.logf("delay each disk flush on node %d by %v", n.id, delay)
	device := i.cluster.disks.device(n.id)
	device.Set(volume.Faults{FlushDelay: delay})
	defer device.Set(volume.Faults{})
	if i.rand.IntN(3) == 0 {
		return i.addProcessFault(ctx)
	}
	i.wait(ctx, time.Second, 15*time.Second)
	return nil
}

// hangDisk makes a disk's flushes wait for a while. The other nodes must take over.
func (i *injector) hangDisk(ctx context.Context, n *node) {
	i.logf("node %d's disk hangs", n.id)
	resumed := make(chan struct{})
	device := i.cluster.disks.device(n.id)
	device.Set(volume.Faults{FlushesWait: resumed})
	i.wait(ctx, 3*time.Second, 25*time.Second)
	device.Set(volume.Faults{})
	close(resumed)
}

// interruptWrites begins a power cut on volumes. A volume has no cache, so it can lose only the writes in flight, and a
// random moment has few of them. The cut therefore comes during a burst. In its last moments, some writes never
// complete while later ones do, and the nodes may act on those.
func (i *injector) interruptWrites(ctx context.Context, nodes []*node) {
	if i.bulk == nil {
		return
	}
	i.bulk.prompt()
	i.wait(ctx, time.Millisecond, 30*time.Millisecond)
	cut := make(chan struct{})
	defer close(cut) // a process cannot exit while it waits for a write
	for _, n := range nodes {
		i.cluster.disks.device(n.id).Set(volume.Faults{FlushesWait: cut, Overtaking: 0.5})
	}
	i.wait(ctx, 10*time.Millisecond, 100*time.Millisecond)
	for _, n := range nodes {
		if n.Running() {
			i.cluster.expectExit(n)
			_ = n.Process.Signal(os.Kill)
		}
	}
	for _, n := range nodes {
		i.interrupted += i.cluster.disks.device(n.id).PowerOff()
	}
}

// cutPower kills nodes, drops some or all writes that their disks had not flushed, and restarts the nodes.
func (i *injector) cutPower(ctx context.Context, nodes []*node, longest time.Duration) error {
	for _, n := range nodes {
		i.cluster.kill(n)
	}
	for _, n := range nodes {
		loss := []float64{0.5, 0.9, 1}[i.rand.IntN(3)]
		if err := i.cluster.disks.cutPower(n.id, i.rand, loss); err != nil {
			return err
		}
	}
	i.wait(ctx, 100*time.Millisecond, longest)
	return i.cluster.startAll()
}

// failDisk makes a disk return errors. The node should exit, because it cannot know which of its writes are on disk.
// The node is then restarted with whatever the disk had flushed before the errors began.
func (i *injector) failDisk(ctx context.Context, n *node) error {
	all := []volume.Faults{
		{FailFlushes: true},
		{FailWrites: true},
		{FailWrites: true, FailFlushes: true},
		{FailReads: true, FailWrites: true, FailFlushes: true},
	}
	faults := all[i.rand.IntN(len(all))]
	i.logf("disk errors on node %d: reads %t, writes %t, flushes %t", n.id, faults.FailReads, faults.FailWrites, faults.FailFlushes)
	if n.Running() {
		i.cluster.expectExit(n)
	}
	i.cluster.disks.device(n.id).Set(faults)
	if n.Running() {
		select {
		case <-n.exited:
		case <-ctx.Done():
		case <-time.After(15 * time.Second):
			i.logf("node %d is still running", n.id)
		}
	}
	return i.cutPower(ctx, []*node{n}, 3*time.Second)
}

// flipBits flips bits in a node's files once all replicas are in sync. The node may serve the intact part of its data,
// or refuse to start, but it must not return wrong records. Afterwards, the node is restarted with an empty disk.
func (i *injector) flipBits(ctx context.Context, n *node) error {
	if err := i.waitInSync(ctx, 30*time.Second); err != nil {
		i.logf("not flipping bits on node %d: %v", n.id, err)
		return nil
	}
	i.cluster.kill(n)
	files := i.pickFiles(n.Dir)
	i.logf("flip bits on node %d in %s", n.id, strings.ReplaceAll(strings.Join(files, ", "), n.Dir+"/", ""))
	if err := i.cluster.disks.flipBits(n.id, i.rand, files); err != nil {
		return err
	}
	if err := i.cluster.start(n, true); err != nil {
		return err
	}
	i.cluster.expectExit(n)
	i.wait(ctx, 3*time.Second, 10*time.Second)
	return i.startWithEmptyDisk(ctx, n)
}

// pickFiles returns a few random non-empty files. Each file type is equally likely to be picked, no matter how many
// files of that type there are.
func (i *injector) pickFiles(dir string) (picked []string) {
	byType := map[string][]string{}
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil
		}
		if info, err := entry.Info(); err == nil && info.Size() > 0 {
			t := filepath.Ext(path)
			if strings.Contains(path, "/"+topic+"-") {
				t += " of the topic"
			}
			byType[t] = append(byType[t], path)
		}
		return nil
	})
	types := sortedKeys(byType)
	for range 1 + i.rand.IntN(6) {
		if len(types) > 0 {
			files := byType[types[i.rand.IntN(len(types))]]
			picked = append(picked, files[i.rand.IntN(len(files))])
		}
	}
	return picked
}

// startWithEmptyDisk kills a node, deletes its data, restarts it, and waits until all replicas are in sync.
func (i *injector) startWithEmptyDisk(ctx context.Context, n *node) error {
	i.logf("kill -9 node %d and delete its data", n.id)
	i.cluster.kill(n)
	if err := os.RemoveAll(n.Dir); err != nil {
		return err
	}
	i.wait(ctx, 100*time.Millisecond, 3*time.Second)
	if err := i.cluster.start(n, true); err != nil {
		return err
	}
	i.expectReplaced(ctx, n)
	return nil
}

// expectReplaced waits until a node that has started with an empty disk has all its replicas again.
func (i *injector) expectReplaced(ctx context.Context, n *node) {
	start := i.now()
	switch err := i.waitInSync(ctx, time.Minute); {
	case err == nil:
		i.logf("node %d is in sync after %.1fs", n.id, (i.now() - start).Seconds())
	case ctx.Err() == nil:
		i.cluster.violation("not-replaced", "node %d, a minute after starting with an empty disk: %v", n.id, err)
	}
}
