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
	"github.com/gregorhq/gregor/internal/broker/storage/journal/journaltest"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// keyEraser erases keys while they are in use, and searches the disks and the bucket for them.
type keyEraser struct {
	*client
	running   int
	done      []*account
	waiting   []string
	unreached []string
}

func (k *keyEraser) idle() bool { return k.running == 0 }

func (k *keyEraser) String() string { return fmt.Sprint(k.name, k.waiting) }

func (k *keyEraser) start() {
	s := k.sim
	if s.healing {
		return
	}
	if a := s.events.pick(); a.confirmed >= 0 && !a.erasing && k.running < 3 {
		a.erasing, k.running = true, k.running+1
		k.erase(a, wire.Erase{Topic: eventsTopic, Key: []byte(a.key), Ticket: s.rand.Uint64()}, a.confirmed)
	}
	s.after(s.between(0, 4*time.Second), k.start)
}

// erase repeats a command until it is done. It must remove at least the version that the key had before.
func (k *keyEraser) erase(a *account, command wire.Erase, version int64) {
	s, request := k.sim, kmsg.NewPtrDeleteRecordsRequest()
	wire.SetTag(&request.UnknownTags, wire.EraseTag, command)
	k.callAny(request, 2, func(r kmsg.Response) {
		var state wire.Erased
		if response, ok := r.(*kmsg.DeleteRecordsResponse); ok {
			s.expect(wire.Tag(&response.UnknownTags, wire.EraseTag, &state) && state.Refused == "", "erase %s: %s", a.key, state.Refused)
		}
		s.logf("erase %s: %+v", a.key, state)
		if k.waiting = state.Waiting; !state.Done {
			s.after(200*ms, func() { k.erase(a, command, version) })
			return
		}
		for _, e := range k.recorded() {
			if e.Ticket == command.Ticket {
				a.erasedTo = e.Ends[a.partition.Partition] - int64(len(e.Found)-len(e.Tombstones)) // the second pass includes the tombstone
			}
		}
		s.expect(a.erasedTo > version, "%s was erased up to offset %d, but had version %d", a.key, a.erasedTo, version)
		a.erased, k.running, k.done, k.unreached = true, k.running-1, append(k.done, a), append(k.unreached, state.Unreached...)
		s.count("keys erased", 1)
		k.search(false)
	})
}

func (k *keyEraser) recorded() []metadata.Erasure {
	image := k.sim.latestImage()
	return slices.AppendSeq(image.Erasures(), image.FinishedErasures)
}

// finish waits until the tombstones have expired, and then also searches for the keys.
func (k *keyEraser) finish() {
	s, topic := k.sim, k.sim.latestImage().Topic(eventsTopic).ID
	// Without a majority of right clocks at hand, a node takes the later time, so a tombstone can stay a month longer.
	isLate := func(e metadata.Erasure) bool {
		return s.expiry != nil && s.expiry.wrong != nil && len(e.Tombstones) > 0 && e.Due > s.world.Now().Add(wrongBy/2).UnixMilli()
	}
	hasTombstones := func(e metadata.Erasure) bool { return e.Topic == topic && len(e.Tombstones) > 0 && !isLate(e) }
	for waited := time.Duration(0); len(s.latestImage().Erasures()) > 0 || slices.ContainsFunc(k.recorded(), hasTombstones); waited += 200 * ms {
		s.expect(waited < convergenceTimeout, "tombstones are left: %+v", k.recorded())
		s.runFor(200 * ms)
	}
	for _, e := range k.recorded() {
		k.unreached = append(k.unreached, e.Unreached...)
	}
	k.search(!slices.ContainsFunc(k.recorded(), isLate))
}

// forbidden returns the erased values, and if keys is set, the erased keys that nobody can have written since.
func (k *keyEraser) forbidden(keys bool) map[string]bool {
	all := map[string]bool{}
	for _, a := range k.done {
		all[a.key] = keys
		for _, c := range a.appends {
			gone := c.base >= 0 && c.base < a.erasedTo
			all[a.key] = all[a.key] && (gone || c.base < 0 && c.expected >= 0 && c.expected < a.erasedTo)
			for _, v := range c.values {
				all[v] = gone
			}
		}
	}
	return all
}

func (k *keyEraser) search(keys bool) {
	s, forbidden := k.sim, k.forbidden(keys)
	check := func(where string, data []byte) {
		for ok := true; ok; {
			_, data, ok = bytes.Cut(data, []byte("<"))
			if text := "<" + string(data[:bytes.IndexByte(data[:min(len(data), 40)], '>')+1]); forbidden[text] {
				s.expect(false, "the erased %s is in %s", text, where)
			}
		}
	}
	for _, h := range s.hosts {
		for _, name := range filesIn(h.disk, dataDir) {
			if data, _ := vfs.ReadFile(h.disk, name, 1<<30); !names(k.unreached, name, fmt.Sprintf(" (node %d)", h.number)) {
				check(fmt.Sprintf("%s on host %d", name, h.number), data)
				check(fmt.Sprintf("a compressed frame of %s on host %d", name, h.number), journaltest.Decompress(data))
			}
		}
	}
	if s.store == nil {
		return
	}
	image := s.latestImage()
	for n := range s.events.partitions { // the archivist checks that the other objects go with the backup
		id := metadata.PartitionID{Topic: image.Topic(eventsTopic).ID, Partition: int32(n)}
		image.Objects(id, 0, func(o metadata.Object) bool {
			r, err := s.store.Get(image.ClusterID()+"/"+tier.Name(id, o), 0, o.Size)
			s.expect(err == nil, "read %s: %v", tier.Name(id, o), err)
			data, _ := io.ReadAll(r)
			check(tier.Name(id, o), data)
			return true
		})
	}
}

// names reports whether an erasure has said that it cannot reach a node's file.
func names(unreached []string, file, node string) bool {
	return slices.ContainsFunc(unreached, func(phrase string) bool {
		phrase, ok := strings.CutSuffix(phrase, node)
		return ok && strings.HasPrefix(file, phrase[strings.LastIndex(phrase, " ")+1:])
	})
}
