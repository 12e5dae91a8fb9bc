package trash_test

import (
	"fmt"
	"path"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestDeletedTopicReturnsWithItsOffsetsAndConfigs(t *testing.T) {
	c := newCluster(t, "max.message.bytes=5000")
	c.write(0, "a b")
	c.write(0, "c d")
	c.write(1, "e")
	c.trim("t", 0, 1)
	c.trim("t", 1, 1)
	c.expect(c.list("t").Forecasts, "[{t 86400000    <nil>}]")
	c.delete("t", false)

	e := c.newest()
	c.expect([]any{e.Topic, e.Cause, e.User, e.Records, e.Lacking, e.Holders}, "[t deleted User:ANONYMOUS 3 [] [[0 1 2]]]")
	c.expect(c.restore(e.ID).Notes, "[]")
	c.expect(c.read("t", 0), "[1:b 2:c 3:d]")
	c.expect([]int64{c.offset("t", 1, -2), c.offset("t", 1, -1), c.offset("t", 2, -1)}, "[1 1 0]")
	c.expect(c.Controller().Node().Image().Configs(2, "t"), "&{[{max.message.bytes 5000}]}")
	c.write(0, "f")
	c.expect(c.read("t", 0), "[1:b 2:c 3:d 4:f]")
}

func TestTrimsInsideBatchesShareAnEntry(t *testing.T) {
	c := newCluster(t)
	c.write(0, "a b c")
	c.write(0, "d e f")
	c.write(2, "x y")
	c.trim("t", 0, 2)
	c.trim("t", 0, 4)
	c.trim("t", 2, -1)
	c.expect(len(c.list().Entries), "1")

	name := c.restore(c.newest().ID).Topic
	c.expect(name, "t-restored-"+c.newest().ID)
	c.expect([]any{c.read(name, 0), c.read(name, 1), c.read(name, 2)}, "[[0:a 1:b 2:c 3:d] [] [0:x 1:y]]")
	c.expect(c.read("t", 0), "[4:e 5:f]")
}

func TestShortenedRetentionIsUndone(t *testing.T) {
	for name, shorten := range map[string]func(c cluster){
		"time":    func(c cluster) { c.configure("t", "retention.ms", "1") },
		"size":    func(c cluster) { c.configure("t", "retention.bytes", "0") },
		"default": func(c cluster) { c.configure("", "log.retention.ms", "1") },
		"restart": func(c cluster) {
			c.Config["log.retention.ms"] = "1"
			for _, h := range c.Hosts {
				h.Kill()
			}
			c.restart(c.Hosts...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.write(0, "a b")
			shorten(c)
			c.World.Run(5 * time.Second)
			c.write(0, "c")
			c.World.Run(5 * time.Second)
			c.expect(c.read("t", 0), "[]")
			c.expect(c.newest().Cause, "retention")
			restored := c.restore(c.newest().ID).Topic
			c.World.Run(5 * time.Second)
			c.expect(c.read(restored, 0), "[0:a 1:b 2:c]")
		})
	}
}

func TestWhatIsNotKept(t *testing.T) {
	for name, test := range map[string]struct {
		configs []string
		destroy func(c cluster)
	}{
		"ordinary retention": {[]string{"retention.ms=2000"}, func(c cluster) { c.World.Run(5 * time.Second) }},
		"permanent":          {nil, func(c cluster) { c.delete("t", true) }},
		"turned off":         {[]string{"trash.retention.ms=0"}, func(c cluster) { c.delete("t", false) }},
		"chosen delay":       {[]string{"file.delete.delay.ms=1000"}, func(c cluster) { c.trim("t", 0, -1) }},
		"expired":            {[]string{"trash.retention.ms=2000"}, func(c cluster) { c.delete("t", false) }},
		"emptied": {nil, func(c cluster) {
			c.delete("t", false)
			c.expect(len(c.command(wire.TrashCommand{Action: wire.EmptyTrash}).Emptied), "1")
		}},
		"retention after the period": {[]string{"trash.retention.ms=2000"}, func(c cluster) {
			c.configure("t", "retention.ms", "4000")
			c.World.Run(5 * time.Second)
			c.expect(c.read("t", 0), "[]")
			c.expect(c.trashBytes(), "0")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, test.configs...)
			c.write(0, "a")
			test.destroy(c)
			c.World.Run(5 * time.Second)
			c.expect([]any{c.list().Entries, c.trashBytes()}, "[[] 0]")
		})
	}
}

func TestTopicWithoutRecordsLeavesNoEntry(t *testing.T) {
	c := newCluster(t)
	c.delete("t", false)
	c.expect(c.list().Entries, "[]")
	c.Await("the entry is removed", func() bool { return c.Controller().Node().Image().TrashCount() == 0 })
}

func TestRefusalsChangeNothing(t *testing.T) {
	c := newCluster(t, "retention.ms=60000")
	c.write(0, "old")
	c.delete("t", false)
	id := c.newest().ID
	c.expect(c.CreateTopic(c.Hosts[0], "t", 3), fmt.Sprint(kafka.None))
	c.write(0, "new")
	restore := func(command wire.TrashCommand) string {
		command.Action = wire.RestoreTrash
		o := c.command(command)
		return string(o.Refusal) + ": " + o.Error
	}
	c.expectIn(restore(wire.TrashCommand{ID: "nothing"}), "not_found: the trash has no entry")
	c.expectIn(restore(wire.TrashCommand{ID: id}), "already_exists: the topic t exists")
	c.expectIn(restore(wire.TrashCommand{ID: id, As: "a/b"}), "cannot create the topic")
	c.expectIn(restore(wire.TrashCommand{ID: id, As: kafka.GroupMetadataTopic}), "internal")
	c.expectIn(restore(wire.TrashCommand{ID: id, Replace: true, Set: map[string]string{"nonsense": "1"}}), "nonsense")
	c.expect(restore(wire.TrashCommand{ID: id, Replace: true, DryRun: true}), ": ")
	c.World.Run(time.Minute)
	c.expectIn(restore(wire.TrashCommand{ID: id, Replace: true}), "--set retention.ms=-1")
	c.expect([]any{c.read("t", 0), len(c.list().Entries)}, "[[0:new] 1]")

	c.expect(restore(wire.TrashCommand{ID: id, Replace: true, Set: map[string]string{"retention.ms": "-1"}}), ": ")
	c.expect(c.read("t", 0), "[0:old]")
	c.expect(c.Controller().Node().Image().WasSucceeded(id), "true")
	c.expect(restore(wire.TrashCommand{ID: c.newest().ID, As: "successor"}), ": ")
	c.expect(c.read("successor", 0), "[0:new]")
}

func TestReplicaThatWasBehindIsNoSource(t *testing.T) {
	c := newCluster(t)
	c.write(0, "a")
	behind := c.Hosts[2]
	behind.Kill()
	c.write(0, "b")
	c.delete("t", false)
	c.restart(behind)
	c.expect(c.newest().Holders, "[[0 1]]")

	for _, h := range c.Hosts[:2] {
		c.expect(h.Node().Directories().Trash().Discard(c.newest().ID, h.Node().Directory()), "<nil>")
	}
	command := wire.TrashCommand{Action: wire.RestoreTrash, ID: c.newest().ID}
	c.expectIn(c.command(command).Error, "--partial")
	command.Partial = true
	c.expectIn(fmt.Sprint(c.command(command).Restore.Notes), "Records are missing")
	c.expect(c.newest().Restore.Incomplete, "true")
	c.expect(c.read("t", 0), "[0:a]")
}

func TestOlderCopyOfADiskIsNoSource(t *testing.T) {
	c := newCluster(t)
	c.write(0, "a")
	reverted := c.Hosts[2]
	older := reverted.Disk.Clone()
	c.write(0, "b")
	c.delete("t", false)
	c.World.Run(15 * time.Second)
	reverted.Kill()
	c.World.Run(15 * time.Second)
	reverted.Disk = older
	c.expect(older.RemoveAll("/gregor/metadata"), "<nil>") // as its refusal to start says
	reverted.Join(config.Static{"node.id": "2"}, c.Hosts[0])
	c.Await("the node serves again", reverted.Serves)
	c.expect(reverted.Node().Directory().TrashBytes() > 0, "true")
	c.expect(c.newest().Holders, "[[0 1] [0 1 2]]")
}

func TestRestoreSurvivesACrashAtAnyMoment(t *testing.T) {
	for step := range 12 {
		c := newCluster(t, "internal.segment.bytes=1024")
		var want []string
		for i := range 20 {
			word := fmt.Sprint(strings.Repeat("x", 200), i)
			c.write(0, word)
			want = append(want, fmt.Sprint(i, ":", word))
		}
		c.delete("t", false)
		command := wire.TrashCommand{Action: wire.RestoreTrash, ID: c.newest().ID, Ticket: 1}
		c.send(command)
		c.World.Run(time.Duration(step*step) * 2 * time.Millisecond)
		for _, h := range c.Hosts {
			h.Kill()
			h.Disk = h.Disk.Crash(c.Rand)
		}
		c.restart(c.Hosts...)
		c.expect(c.command(command).Error, "")
		c.expect(c.read("t", 0), fmt.Sprint(want))
	}
}

func TestDamagedCopyIsReplacedByAnother(t *testing.T) {
	c := newCluster(t)
	c.write(0, "precious")
	leader := c.Leader("t", 0)
	c.delete("t", false)
	c.World.Run(time.Second)
	for _, name := range leader.FilesWith("precious") {
		if strings.HasSuffix(path.Dir(name), "-trash") {
			data, _ := vfs.ReadFile(leader.Disk, name, 1000)
			c.expect(vfs.WriteFile(leader.Disk, name, []byte(strings.ReplaceAll(string(data), "precious", "spoilt!!"))), "<nil>")
		}
	}
	c.restore(c.newest().ID)
	c.expect(c.read("t", 0), "[0:precious]")
	c.expect(len(c.newest().Holders[0]), "2")
}

func TestTopicIsHiddenUntilItIsWhole(t *testing.T) {
	c := newCluster(t, "min.insync.replicas=3")
	c.write(0, "a")
	c.delete("t", false)
	id := c.newest().ID
	c.Hosts[2].Kill()
	c.World.Run(20 * time.Second)
	command := wire.TrashCommand{Action: wire.RestoreTrash, ID: id, Ticket: 1}
	c.send(command)
	c.World.Run(10 * time.Second)
	c.expectIn(c.send(command).Restore.Problem, "do not confirm")
	c.expect(c.Controller().Node().Trash.Stalled(), "[]")
	c.World.Run(2 * time.Minute)
	c.expectIn(fmt.Sprint(c.Controller().Node().Trash.Stalled()), "do not confirm")
	c.expect(c.ask(&kmsg.MetadataRequest{Version: 9}).(*kmsg.MetadataResponse).Topics, "[]")
	byName := &kmsg.MetadataRequest{Version: 9, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}
	c.expect(c.ask(byName).(*kmsg.MetadataResponse).Topics[0].ErrorCode, fmt.Sprint(kafka.LeaderNotAvailable.Code()))
	c.expect(c.fetch("t", 0, 0).ErrorCode, fmt.Sprint(kafka.UnknownTopicOrPartition.Code()))
	c.expectIn(c.command(wire.TrashCommand{Action: wire.EmptyTrash}).Error, "is being restored")

	c.delete("t", false)
	c.expectIn(c.command(command).Error, "its topic was deleted")
	c.restart(c.Hosts[2])
	c.restore(id)
	c.expect([]any{c.read("t", 0), c.Controller().Node().Trash.Stalled()}, "[[0:a] []]")
}

func TestTransactionsKeepTheirOutcome(t *testing.T) {
	for name, test := range map[string]struct {
		between func(c cluster) // the records and the marker
		after   func(c cluster)
	}{
		"trimmed while open":     {between: func(c cluster) { c.trim("t", 0, -1) }},
		"trimmed before its end": {after: func(c cluster) { c.trim("t", 0, 1) }},
		"trimmed, then deleted": {between: func(c cluster) {
			c.trim("t", 0, -1)
			c.delete("t", false)
		}},
		"deleted while open": {between: func(c cluster) { c.delete("t", false) }},
	} {
		for _, commit := range []bool{true, false} {
			t.Run(fmt.Sprint(name, "/", commit), func(t *testing.T) {
				c := newCluster(t)
				p := &nodetest.TransactionalProducer{Cluster: c.Cluster}
				p.Init()
				p.Send(0, c.batch(p.Options(), "a"))
				if test.between != nil {
					test.between(c)
				}
				want := "[]"
				if commit {
					p.Commit()
					want = "[0:a]"
				} else {
					p.Init()
				}
				c.World.Run(time.Second)
				if test.after != nil {
					test.after(c)
				}
				entries := c.list().Entries
				r := c.restore(entries[len(entries)-1].ID)
				c.expect([]any{c.read(r.Topic, 0), r.Notes}, "["+want+" []]")
			})
		}
	}
}

func TestTransactionWhoseEndIsGoneIsAbortedWithANote(t *testing.T) {
	c := newCluster(t)
	p := &nodetest.TransactionalProducer{Cluster: c.Cluster}
	p.Init()
	p.Send(0, c.batch(p.Options(), "a"))
	c.trim("t", 0, -1)
	c.delete("t", true)
	r := c.restore(c.newest().ID)
	c.expect(c.read(r.Topic, 0), "[]")
	c.expectIn(fmt.Sprint(r.Notes), "1 open transaction is not known")
}

func TestErasureDiscardsTheEntriesOfItsName(t *testing.T) {
	for name, destroy := range map[string]func(c cluster){
		"trimmed": func(c cluster) { c.trim("t", 0, -1) },
		"deleted": func(c cluster) { c.delete("t", false) },
		"recreated": func(c cluster) {
			c.delete("t", false)
			c.expect(c.CreateTopic(c.Hosts[0], "t", 3), fmt.Sprint(kafka.None))
		},
		"restored": func(c cluster) {
			c.delete("t", false)
			c.restore(c.newest().ID)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, "internal.segment.bytes=1024")
			b := record.NewBuilder(record.DefaultBatchOptions())
			b.Add(c.World.Now().UnixMilli(), []byte("ada"), []byte("private"+strings.Repeat(".", 900)))
			c.Append(0, b.Build())
			c.write(0, strings.Repeat("x", 200))
			destroy(c)
			c.World.Run(2 * time.Minute)
			c.expect(len(c.filesWith("private")) >= 3, "true")
			c.expect(c.Erase("ada", 1).Done, "true")
			c.expect(c.filesWith("private"), "[]")
			c.expectIn(c.newest().Gone, "erased")
		})
	}
}

func TestErasureKeepsAnEarlierTopicThatLacksTheKey(t *testing.T) {
	c := newCluster(t)
	c.write(0, "bob")
	c.delete("t", false)
	earlier := c.newest().ID
	c.expect(c.CreateTopic(c.Hosts[0], "t", 3), fmt.Sprint(kafka.None))
	c.write(0, "ada")
	c.expect(c.Erase("key-ada", 1).Done, "true")
	c.World.Run(time.Minute)
	restore := wire.TrashCommand{Action: wire.RestoreTrash, ID: earlier, As: "earlier", DryRun: true}
	c.expect(c.command(restore).Error, "")
	c.expect(c.Erase("key-bob", 2).Done, "true")
	c.expectIn(c.command(restore).Error, "was erased")
}

func TestErasureWaitsForTheOnlyCopyOfAnEarlierTopic(t *testing.T) {
	c := newCluster(t)
	c.delete("t", true)
	c.expect(c.CreateTopic(c.Hosts[0], "t", 1), fmt.Sprint(kafka.None))
	c.write(0, "bob")
	holder := c.Leader("t", 0)
	c.delete("t", false)
	earlier := c.newest().ID
	c.expect(c.CreateTopic(c.Hosts[0], "t", 3), fmt.Sprint(kafka.None))
	c.write(0, "ada")
	holder.Kill()
	c.World.Run(time.Minute)
	state := c.Erase("key-ada", 1)
	c.expect(state.Recorded, "false")
	c.expectIn(fmt.Sprint(state.Waiting), "gregor trash empty "+earlier)
	c.expect(c.command(wire.TrashCommand{Action: wire.EmptyTrash, ID: earlier}).Error, "")
	c.expect(c.Erase("key-ada", 1).Recorded, "true")
}

func TestRestoredTopicLosesTheTombstoneOfAnErasure(t *testing.T) {
	c := newCluster(t, "delete.retention.ms=60000")
	c.write(0, "ada bob")
	c.expect(c.Erase("key-ada", 1).Done, "true")
	c.delete("t", false)
	c.expect(c.newest().Until-c.newest().At <= 60_000, "true")
	c.restore(c.newest().ID)
	c.expect(c.read("t", 0), "[1:bob 2:]")
	c.World.Run(3 * time.Minute)
	c.expect([]any{c.read("t", 0), c.filesWith("key-ada")}, "[[1:bob] []]")
}

func TestRestoreNamesTheRecordsThatRetentionWillDelete(t *testing.T) {
	c := newCluster(t, "retention.ms=60000")
	c.write(0, "a b")
	c.World.Run(50 * time.Second)
	c.write(0, "c")
	c.delete("t", false)
	c.World.Run(20 * time.Second)
	trial := c.command(wire.TrashCommand{Action: wire.RestoreTrash, ID: c.newest().ID, DryRun: true})
	c.expectIn(fmt.Sprint(trial.Restore.Notes), "--set retention.ms=-1")
	c.expectIn(fmt.Sprint(c.restore(c.newest().ID).Notes), "will soon delete up to 2 records")
}

func TestErasureNamesARestoredCopy(t *testing.T) {
	for want, isDeleted := range map[string]bool{"the topic t-restored-": false, "the deleted topic t-restored-": true} {
		c := newCluster(t)
		c.write(0, "ada")
		c.trim("t", 0, -1)
		name := c.restore(c.newest().ID).Topic
		if isDeleted {
			c.delete(name, false)
		}
		c.expectIn(fmt.Sprint(c.Erase("key-ada", 1).Unreached), want)
	}
}

func TestErasureByAVersionWithoutATrashDiscardsTheEntries(t *testing.T) {
	c := newCluster(t)
	c.write(0, "a")
	c.trim("t", 0, -1)
	c.Controller().Node().Controller.Edit(func(e *controller.Editor) error {
		e.Add(metadata.Document(metadata.LedgerResource, "", metadata.Ledger{Number: 1}))
		return nil
	}, func(int64, error) {})
	c.expectIn(c.command(wire.TrashCommand{Action: wire.RestoreTrash, ID: c.newest().ID}).Error, "has erased a key")
	c.Await("the files are given up", func() bool { return c.trashBytes() == 0 })

	c.write(0, "b")
	c.trim("t", 0, -1)
	c.expect(c.read(c.restore(c.newest().ID).Topic, 0), "[1:b]")
}

func TestNodeThatIsDownKeepsItsPartitionWhenItReturns(t *testing.T) {
	c := newCluster(t)
	c.delete("t", true)
	c.expect(c.CreateTopic(c.Hosts[0], "t", 1), fmt.Sprint(kafka.None))
	for n := range int32(3) {
		c.write(n, "a")
	}
	c.Hosts[2].Kill()
	c.World.Run(20 * time.Second)
	forecast := c.list("t").Forecasts[0]
	c.expect(forecast.NotKept, "")
	c.expectIn(forecast.Unchecked, "once node 2 is back")
	c.delete("t", false)
	c.expectIn(c.newest().Why, "node 2 may have the records")
	c.expect([]any{c.newest().UnknownHolders, c.newest().Needs([]int32{2})}, "[[2] true]")
	c.restart(c.Hosts[2])
	c.restore(c.newest().ID)
	c.expect([]any{c.read("t", 0), c.read("t", 1), c.read("t", 2)}, "[[0:a] [0:a] [0:a]]")
}

func TestMissingDirectoryIsNoLoss(t *testing.T) {
	for want, hasLogs := range map[string]bool{"/more/logs, which has failed or is missing": true, "have lost them": false} {
		c := cluster{nodetest.NewCluster(t, 1)}
		c.MoreDirs = []string{"/more"}
		h := c.Create()
		c.expect(c.CreateTopic(h, "t", 1), fmt.Sprint(kafka.None))
		c.write(0, "a")
		c.write(1, "b")
		if hasLogs { // otherwise, the node does not miss the directory, and creates it anew
			c.expect(c.CreateTopic(h, "other", 1), fmt.Sprint(kafka.None))
		}
		c.delete("t", false)
		h.Stop()
		c.expect(h.Disk.Rename("/more", "/unmounted"), "<nil>")
		c.restart(h)
		c.World.Run(time.Minute)
		c.expectIn(c.command(wire.TrashCommand{Action: wire.RestoreTrash, ID: c.newest().ID}).Error, want)
		h.Stop()
		c.expect(h.Disk.RemoveAll("/more"), "<nil>")
		c.expect(h.Disk.Rename("/unmounted", "/more"), "<nil>")
		c.restart(h)
		c.restore(c.newest().ID)
		c.expect([]any{c.read("t", 0), c.read("t", 1)}, "[[0:a] [0:b]]")
	}
}

func TestResentBatchIsNotWrittenAgainAfterARestore(t *testing.T) {
	c := newCluster(t)
	numbered := func(sequence int32, word string) record.Batch {
		options := record.DefaultBatchOptions()
		options.Producer, options.Sequence = kafka.Producer{ID: 7}, sequence
		return c.batch(options, word)
	}
	unanswered := numbered(0, "a")
	c.Append(0, unanswered)
	c.Append(1, unanswered)
	c.delete("t", false)
	c.restore(c.newest().ID)
	c.write(0, "other")
	c.expect(c.Append(0, unanswered).BaseOffset, "0")
	c.Append(0, numbered(1, "b"))
	c.Append(1, numbered(0, "renumbered"))
	c.expect([]any{c.read("t", 0), c.read("t", 1)}, "[[0:a 1:other 2:b] [0:a 1:renumbered]]")
}

func TestForecastTriesAHardLink(t *testing.T) {
	c := newCluster(t)
	c.write(0, "a")
	for _, h := range c.Hosts {
		c.expect(c.list("t").Forecasts[0].NotKept, "") // one replica is enough
		h.Faulty.Add(vfs.Rule{Op: "link", Err: syscall.EOPNOTSUPP})
	}
	forecast := c.list("t").Forecasts[0]
	c.expect(forecast.KeptMs, "0")
	c.expectIn(forecast.NotKept, "needs hard links")
}
