package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// archivist runs the backup, and checks the objects in the bucket. The other clients check the records of both tiers.
type archivist struct {
	*client
	busy bool
	cuts map[string]*expectedCut // by name
}

// expectedCut is a cut that must be restorable.
type expectedCut struct {
	store    *bucket.Memory                 // as it was just before the cut expired
	ends     map[kafka.TopicPartition]int64 // what "backup now" has promised
	erasures int                            // how many were done before it expired
}

// addBucket gives all nodes a bucket. It must be called before they start.
func (s *simulation) addBucket() {
	s.archivist = &archivist{client: newClient(s, "archivist"), busy: true, cuts: map[string]*expectedCut{}}
	s.store = &objectStore{Memory: bucket.NewMemory(), sim: s, beforeDelete: s.archivist.beforeDelete}
	if s.rand.IntN(4) == 0 {
		s.store.key = &bucket.Key{1}
	}
	s.maxJump = 500 * ms // clocks must differ by less than the backup's retention
	for _, h := range s.hosts {
		h.config["remote.log.manager.task.interval.ms"] = fmt.Sprint(100 + s.rand.IntN(500))
		h.config["follower.fetch.last.tiered.offset.enable"] = fmt.Sprint(s.rand.IntN(2) == 0)
		h.config["bucket.cache.bytes"] = fmt.Sprint(50_000 + s.rand.IntN(500_000))
	}
	s.workloads = append(s.workloads, s.archivist)
	s.store.disturb()
	s.rehearse()
}

// topicConfigs returns the configs of a permanent topic. With a bucket, most are tiered.
func (s *simulation) topicConfigs(name string) map[string]string {
	t := permanentTopics[name]
	if s.store == nil || t.policy == compact || s.rand.IntN(6) == 0 {
		return t.configs
	}
	configs := map[string]string{config.Tiered: "true", "local.retention.bytes": fmt.Sprint(1 + s.rand.IntN(2500))}
	if maps.Copy(configs, t.configs); s.rand.IntN(3) == 0 {
		configs["local.retention.ms"] = fmt.Sprint(1 + s.rand.IntN(1000))
	}
	return configs
}

func (a *archivist) idle() bool { return !a.busy }

func (a *archivist) start() {
	r := a.sim.rand
	a.command(wire.BackupCommand{Action: wire.StartBackup, IntervalMs: 500 + r.Int64N(3000), RetentionMs: 3000 + r.Int64N(6000)}, a.backUpNow)
}

// command repeats a command until it succeeds.
func (a *archivist) command(c wire.BackupCommand, done func()) {
	request := kmsg.NewPtrAlterReplicaLogDirsRequest()
	wire.SetTag(&request.UnknownTags, wire.BackupTag, c)
	a.callAny(request, 2, func(r kmsg.Response) {
		var outcome wire.Outcome
		response, ok := r.(*kmsg.AlterReplicaLogDirsResponse)
		if ok && wire.Tag(&response.UnknownTags, wire.BackupTag, &outcome) && !outcome.Again && outcome.Error == "" {
			done()
			return
		}
		a.sim.logf("backup %s: %s %+v", c.Action, outcome.Error, outcome.Backup)
		a.sim.after(200*ms, func() { a.command(c, done) })
	})
}

// backUpNow asks for a cut now and then, and a last time after the faults have ended.
func (a *archivist) backUpNow() {
	s, last, ends := a.sim, a.sim.healing, map[kafka.TopicPartition]int64{}
	for tp, p := range s.model.partitions { // any order
		ends[tp] = p.end()
	}
	a.command(wire.BackupCommand{Action: wire.BackUpNow, Ticket: s.rand.Uint64()}, func() {
		a.cut(s.latestImage().Archive().LastCut).ends = ends
		s.count("backups awaited", 1)
		a.checkLists()
		if a.busy = !last; a.busy {
			a.rest(s.rand.IntN(50))
		}
	})
}

func (a *archivist) rest(turns int) {
	if turns == 0 || a.sim.healing {
		a.backUpNow()
		return
	}
	a.sim.after(200*ms, func() { a.rest(turns - 1) })
}

func (a *archivist) cut(name string) *expectedCut {
	if a.cuts[name] == nil {
		a.cuts[name] = new(expectedCut)
	}
	return a.cuts[name]
}

func (a *archivist) beforeDelete(path string) {
	s := a.sim
	_, name, _ := strings.Cut(path, "/")
	if p, o, ok := tier.ParseName(name); ok {
		listed, _ := s.latestImage().ObjectAt(p, o.Base)
		s.expect(listed.ID != o.ID, "the live object %s was deleted", name)
		s.expect(!s.latestImage().TrashKeeps(p, o), "the object %s was deleted, which the trash keeps", name)
	}
	if c, _ := backup.ParseCut(name); c.Complete && a.cut(name).store == nil {
		if a.cut(name).store = s.store.Clone(); s.events != nil {
			a.cut(name).erasures = len(s.events.eraser.done)
		}
	}
}

// checkLists checks that each partition's objects exist and follow each other, and returns how many there are.
func (a *archivist) checkLists() (count int) {
	s, image := a.sim, a.sim.latestImage()
	s.expect(image.BucketEpoch().Behind == "", "a false alarm: %s", image.BucketEpoch().Behind)
	image.Topics(func(t *metadata.Topic) bool {
		for n := range t.Partitions {
			id, end := metadata.PartitionID{Topic: t.ID, Partition: int32(n)}, int64(-1)
			image.Objects(id, 0, func(o metadata.Object) bool {
				_, err := s.store.Get(image.ClusterID()+"/"+tier.Name(id, o), 0, 0)
				s.expect(err == nil, "%s-%d: the live object at offset %d is missing", t.Name, n, o.Base)
				s.expect(end < 0 || o.Base == end, "%s-%d: an object at offset %d follows one that ends at %d", t.Name, n, o.Base, end)
				end, count = o.End, count+1
				return true
			})
		}
		return true
	})
	return count
}

// finish deletes a topic and lets the backup expire, after which only live objects may be left. It then restores each cut.
func (a *archivist) finish() {
	s, waiting := a.sim, 2
	if a.checkLists(); a.stampedAhead() {
		s.count("backups with moments from a fast clock", 1)
		return
	}
	for _, c := range s.allClients {
		c.silent = c != a.client && (s.bin == nil || c != s.bin.client)
	}
	a.command(wire.BackupCommand{Action: wire.StartBackup, RetentionMs: 1000}, func() {
		a.command(wire.BackupCommand{Action: wire.StopBackup}, func() { waiting-- })
	})
	a.deletePlain(func() { waiting-- })
	objects := func() []string { return s.store.Names(s.latestImage().ClusterID() + "/") }
	for waited := time.Duration(0); waiting > 0 || s.store.late > 0 || len(objects()) > a.checkLists(); waited += 200 * ms {
		if s.runFor(200 * ms); waited > convergenceTimeout {
			s.expect(false, "objects are left behind: %d are live among %v", a.checkLists(), objects())
		}
	}
	if s.bin != nil {
		s.bin.searchObjects(objects())
	}
	for _, name := range slices.Sorted(maps.Keys(a.cuts)) {
		s.checkRestore(name, a.cuts[name])
	}
}

// stampedAhead reports whether the backup has a moment from the fast clock, which cannot expire during the run. See
// expiry.stampedAhead.
func (a *archivist) stampedAhead() bool {
	last, ok := backup.ParseCut(a.sim.latestImage().Archive().LastCut)
	return ok && a.sim.expiry != nil && last.Time().After(a.sim.world.Now().Add(time.Hour))
}

func (a *archivist) deletePlain(done func()) {
	if a.sim.latestImage().Topic("plain") == nil {
		if a.sim.bin != nil {
			a.sim.bin.empty(done)
		} else {
			done()
		}
		return
	}
	a.callAny(&kmsg.DeleteTopicsRequest{TimeoutMillis: 1000, TopicNames: []string{"plain"}}, 1, func(kmsg.Response) {
		a.retry(func() { a.deletePlain(done) })
	})
}
