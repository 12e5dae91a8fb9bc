package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

var ordersB = kafka.TopicID{4, 5, 6}

func newOpenings(id kafka.TopicID, n int) (all []*Opening) {
	for i := range int32(n) {
		all = append(all, &Opening{Partition: kafka.TopicPartition{Topic: "orders", Partition: i}, ID: id, Options: DefaultOptions()})
	}
	return all
}

// mustOpenLogs opens n logs in groups of three, and checks that all of them are healthy.
func mustOpenLogs(t *testing.T, s *Directories, id kafka.TopicID, n int, when string) []*Opening {
	t.Helper()
	all := newOpenings(id, n)
	s.First().flusher.maxLogs = 3
	s.OpenLogs(all)
	for _, o := range all {
		if o.Err != nil || o.Report.Damaged || o.Log.Offline() {
			t.Fatalf("%s: %s: %v, %+v", when, o.Partition, o.Err, o.Report)
		}
	}
	return all
}

// writeOwnName makes one record durable in each log. The record names the log and its topic id.
func writeOwnName(t *testing.T, rt *manualRuntime, all []*Opening) {
	t.Helper()
	for _, o := range all {
		mustAppend(t, o.Log, 1, batch(1, kv{o.Partition.String(), o.ID.String()}))
		o.Log.dir.Flush(o.Log)
	}
	rt.run()
	for _, o := range all {
		if o.Log.Durable() != o.Log.End() {
			t.Fatalf("%s is durable up to %d of %d", o.Partition, o.Log.Durable(), o.Log.End())
		}
	}
}

// expectOwnName checks that a log has at least the given number of records, all from writeOwnName.
func expectOwnName(t *testing.T, o *Opening, durable int64, when string) {
	t.Helper()
	records := readAll(t, o.Log, 1000)
	foreign := func(r logRecord) bool { return r.key != o.Partition.String() || r.value != o.ID.String() }
	if int64(len(records)) < durable || slices.ContainsFunc(records, foreign) {
		t.Fatalf("%s: %s has the records %v, and %d were durable", when, o.Partition, records, durable)
	}
}

func TestPowerCutBeforeEveryDiskChangeOfCreatingLogs(t *testing.T) {
	t.Parallel()
	const n = 5
	for seed := range uint64(8) {
		paths := []string{"/a", "/b"}[:1+seed%2]
		random, fs, rt := rand.New(rand.NewPCG(seed, 7)), vfs.NewMemory(), newManualRuntime(seed)
		set := openSet(t, rt, fs, paths...)
		if seed%4 >= 2 { // an earlier topic with the same name is in the journal and in the checkpoints
			earlier := mustOpenLogs(t, set, ordersB, n, "earlier topic")
			writeOwnName(t, rt, earlier)
			for _, d := range set.All() {
				check(t, d.Checkpoint())
			}
			writeOwnName(t, rt, earlier)
			for _, o := range earlier {
				check(t, set.DeleteLog(o.Log))
			}
		}
		var live []*Opening
		cut := func(c vfs.Change) {
			when := fmt.Sprintf("seed %d, before %v", seed, c)
			disk, rt := fs.Crash(random), newManualRuntime(seed)
			other := newOpenings(kafka.TopicID{9}, n)
			openSet(t, newManualRuntime(seed), disk.Clone(), paths...).OpenLogs(other)
			all := mustOpenLogs(t, openSet(t, rt, disk, paths...), ordersA, n, when)
			for i, o := range all {
				if live != nil {
					expectOwnName(t, o, live[i].Log.Durable(), when)
				} else if o.Log.End() > 0 {
					t.Fatalf("%s: %s has the records of the earlier topic", when, o.Partition)
				}
				if err := other[i].Err; !errors.Is(err, ErrTopicIDMismatch) && (live != nil || err != nil || other[i].Log.End() > 0) {
					t.Fatalf("%s: opening %s with another topic id returned %v", when, o.Partition, err)
				}
			}
			writeOwnName(t, rt, all) // the logs that were completed after the power cut must survive the next one
			for _, o := range mustOpenLogs(t, openSet(t, rt, disk.Crash(random), paths...), ordersA, n, when) {
				expectOwnName(t, o, 1, when)
			}
		}
		fs.BeforeChange(cut)
		live = mustOpenLogs(t, set, ordersA, n, "first run")
		for range 3 {
			cut(vfs.Change{Op: "the next append"})
			writeOwnName(t, rt, live)
		}
	}
}

// A killed process leaves files that the next one can see, but that are not durable yet.
func TestLogsThatAKilledProcessHasHalfCreatedSurviveAPowerCut(t *testing.T) {
	const n = 4
	random := rand.New(rand.NewPCG(1, 8))
	for _, op := range []string{"mkdir", "create", "write", "sync", "rename", "syncdir"} {
		for skip := range 12 {
			fs, rt, when := vfs.NewMemory(), newManualRuntime(1), fmt.Sprint("killed before ", op, " ", skip)
			disk := vfs.NewFaulty(fs)
			killed := openSet(t, rt, disk, "/a", "/b")
			disk.Add(vfs.Rule{Op: op, Skip: skip, Err: syscall.EIO})
			disk.Add(vfs.Rule{Op: "removeall", Err: syscall.EIO}) // a killed process does not clean up
			killed.OpenLogs(newOpenings(ordersA, n))
			for _, d := range killed.All() {
				check(t, d.identity.lock.Close())
			}
			rt = newManualRuntime(2)
			writeOwnName(t, rt, mustOpenLogs(t, openSet(t, rt, fs, "/a", "/b"), ordersA, n, when))
			for range 4 {
				for _, o := range mustOpenLogs(t, openSet(t, rt, fs.Crash(random), "/a", "/b"), ordersA, n, when) {
					expectOwnName(t, o, 1, when)
				}
			}
		}
	}
}

func TestLogsAreCreatedOneByOneIfTheirGroupFails(t *testing.T) {
	const n = 3
	random := rand.New(rand.NewPCG(1, 9))
	for _, cause := range []error{vfs.ErrNoSpace, syscall.EMFILE} {
		for _, removable := range []bool{true, false} {
			fs, rt, when := vfs.NewMemory(), newManualRuntime(1), fmt.Sprint(cause, ", removable: ", removable)
			disk := vfs.NewFaulty(fs)
			set := openSet(t, rt, disk, "/a")
			disk.Add(vfs.Rule{Op: "create", Name: "/a/orders-2/*.tmp", Err: cause})
			if !removable {
				disk.Add(vfs.Rule{Op: "removeall", Err: cause})
			}
			all := newOpenings(ordersA, n)
			set.OpenLogs(all)
			if all[0].Err != nil || all[1].Err != nil || !errors.Is(all[2].Err, cause) || set.First().Failed() != nil {
				t.Fatalf("%s: the errors are %v, %v and %v", when, all[0].Err, all[1].Err, all[2].Err)
			}
			disk.Clear()
			set.OpenLogs(all[2:])
			check(t, all[2].Err)
			set.First().flusher.rounds = journalAfter // creating the journal would sync the log directory
			writeOwnName(t, rt, all)
			for range 10 {
				for _, o := range mustOpenLogs(t, openSet(t, rt, fs.Crash(random), "/a"), ordersA, n, when) {
					expectOwnName(t, o, 1, when)
				}
			}
		}
	}
}

func TestAGroupOfLogsIsSpreadEvenlyAndSyncsEachLogDirectoryOnce(t *testing.T) {
	fs := vfs.NewMemory()
	set := openSet(t, newManualRuntime(1), fs, "/a", "/b", "/c")
	set.Cordon([]string{"/a"})
	syncs := map[string]int{}
	fs.BeforeChange(func(c vfs.Change) {
		if c.Op == "syncdir" {
			syncs[c.Name]++
		}
	})
	set.OpenLogs(newOpenings(ordersA, 100))
	for _, d := range set.All()[1:] {
		if len(d.Logs()) != 50 || syncs[d.path] != 1 {
			t.Errorf("%s has %d logs, and was synced %d times", d.path, len(d.Logs()), syncs[d.path])
		}
	}
}
