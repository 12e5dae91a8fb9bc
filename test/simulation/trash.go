package simulation

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const trashRetention = "trash.retention.ms"

// bin is the state of a run with the trash. It checks what is on the disks and in the bucket, and the slippers check the rest.
type bin struct {
	*client
	slippers  []*slipper
	forbidden []string // the erased values
	unreached []string // the copies that erasures have named
}

// addTrash must be called before the nodes start.
func (s *simulation) addTrash() {
	s.bin, s.maxJump = &bin{client: newClient(s, "trash-operator")}, min(s.maxJump, 2*time.Second)
	for _, h := range s.hosts {
		h.config[trashRetention] = fmt.Sprint(time.Hour.Milliseconds())
		h.config["auto.create.topics.enable"], h.config["default.replication.factor"] = "true", fmt.Sprint(s.replicationFactor())
	}
	for i := range 2 {
		p := &slipper{client: newClient(s, fmt.Sprint("slipper", i))}
		s.bin.slippers, s.workloads = append(s.bin.slippers, p), append(s.workloads, p)
		for version := range int16(3) {
			s.workloads = append(s.workloads, &slipWriter{client: newClient(s, fmt.Sprint(p.name, "-writer", version)), slipper: p, version: version})
		}
	}
	if m := s.bug(); m != nil && m.Trash.Start != nil {
		m.Trash.Start(s)
	}
}

// commandTrash sends a command once. A lost answer asks for it again.
func (c *client) commandTrash(command wire.TrashCommand, done func(wire.TrashOutcome)) {
	request := kmsg.NewPtrAlterReplicaLogDirsRequest()
	wire.SetTag(&request.UnknownTags, wire.TrashTag, command)
	c.callAny(request, 2, func(r kmsg.Response) {
		var o wire.TrashOutcome
		if response, ok := r.(*kmsg.AlterReplicaLogDirsResponse); !ok || !wire.Tag(&response.UnknownTags, wire.TrashTag, &o) {
			o.Again = true
		}
		done(o)
	})
}

// explains reports whether disk faults since a slip can have spoilt its entry. The trash is not repaired, so it needs one of the
// replicas that were in sync. The metadata does not say which those were at a trim, but the leader was one of them.
func (b *bin) explains(e *metadata.TrashEntry, since time.Time) bool {
	spoilt := func(h *host) bool { return h.diskTroubleSince(since) }
	if e.Gone != "" || e.Cause != wire.TopicDeleted {
		return slices.ContainsFunc(b.sim.hosts, spoilt)
	}
	return slices.ContainsFunc(e.Partitions, func(p metadata.TrashedPartition) bool {
		return len(p.InSync) > 0 && !slices.ContainsFunc(p.InSync, func(id kafka.NodeID) bool { return !spoilt(b.sim.hosts[id]) })
	})
}

// diskTroubleSince reports whether the host's disk has been replaced, or a process has run that had met a disk error.
func (h *host) diskTroubleSince(t time.Time) bool {
	return h.faults.occurred || h.faults.corrupt || h.troubledUntil.After(t)
}

// erased searches for the values of a key whose erasure is done.
func (b *bin) erased(values, unreached []string) {
	for _, v := range values {
		b.forbidden = append(b.forbidden, strings.TrimRight(v, " "))
	}
	b.unreached = append(b.unreached, unreached...)
	b.sim.count("keys erased in the trash", 1)
	b.searchFiles()
	if b.sim.store != nil { // the backup holds the other objects until it expires
		b.searchObjects(b.sim.listedObjects())
	}
}

func (b *bin) search(where string, data []byte) {
	for _, v := range b.forbidden {
		b.sim.expect(!bytes.Contains(data, []byte(v)), "the erased %s is in %s", v, where)
	}
}

func (b *bin) searchFiles() {
	for _, h := range b.sim.hosts {
		for _, name := range filesIn(h.disk, dataDir) {
			if data, _ := vfs.ReadFile(h.disk, name, 1<<30); !names(b.unreached, name, fmt.Sprintf(" (node %d)", h.number)) {
				b.search(fmt.Sprintf("%s on host %d", name, h.number), data)
			}
		}
	}
}

func (b *bin) searchObjects(objects []string) {
	for _, name := range objects {
		r, err := b.sim.store.Get(name, 0, 1<<30)
		b.sim.expect(err == nil, "read %s: %v", name, err)
		data, _ := io.ReadAll(r)
		b.search(name, data)
	}
}

// trashedObjects returns the names of the objects that entries keep.
func (s *simulation) trashedObjects() (all []string) {
	image := s.latestImage()
	for _, e := range image.TrashEntries() {
		for n, p := range e.Partitions {
			for _, o := range p.Objects {
				all = append(all, image.ClusterID()+"/"+tier.Name(metadata.PartitionID{Topic: e.TopicID, Partition: int32(n)}, o))
			}
		}
	}
	return all
}

// listedObjects returns the names of the objects that topics and entries need.
func (s *simulation) listedObjects() []string {
	image, all := s.latestImage(), s.trashedObjects()
	for t := range image.Topics {
		for n := range t.Partitions {
			id := metadata.PartitionID{Topic: t.ID, Partition: int32(n)}
			image.Objects(id, 0, func(o metadata.Object) bool {
				all = append(all, image.ClusterID()+"/"+tier.Name(id, o))
				return true
			})
		}
	}
	return all
}

// finish checks the restored topics again after the last crash.
func (b *bin) finish() {
	for _, p := range b.slippers {
		if p.topic != nil {
			p.audit(func() { p.doing = "" })
			b.sim.waitUntil(p.idle, "the last crash", p.String)
		}
	}
	b.searchFiles()
	b.empty(func() {})
	b.sim.waitUntil(func() bool { return b.sim.latestImage().TrashCount() == 0 }, "emptying the trash", b.String)
	for waited := time.Duration(0); b.leftover() != ""; waited += 200 * ms {
		b.sim.expect(waited < convergenceTimeout, "the trash is empty, but %s is left", b.leftover())
		b.sim.runFor(200 * ms)
	}
}

// empty repeats the command until the trash has no entries.
func (b *bin) empty(done func()) {
	if b.sim.latestImage().TrashCount() == 0 {
		done()
		return
	}
	b.commandTrash(wire.TrashCommand{Action: wire.EmptyTrash, Ticket: b.sim.rand.Uint64()}, func(wire.TrashOutcome) {
		b.retry(func() { b.empty(done) })
	})
}

// leftover returns a file of an entry that the trash no longer has, or "".
func (b *bin) leftover() string {
	for _, h := range b.sim.hosts {
		for _, name := range filesIn(h.disk, dataDir) {
			before, _, ok := strings.Cut(name, "-trash/")
			if ok && b.sim.latestImage().TrashEntry(before[strings.LastIndex(before, "/")+1:]) == nil {
				return fmt.Sprintf("%s on host %d", name, h.number)
			}
		}
	}
	return ""
}
