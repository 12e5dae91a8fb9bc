package simulation

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// restored is a cluster that was restored from a cut. It has a world of its own.
type restored struct {
	*simulation
	original *simulation
	snapshot *backup.Snapshot
	visible  map[*transaction]int // how many of its records a read_committed consumer gets
}

// checkRestore restores a cut, and compares the new cluster with the model.
func (s *simulation) checkRestore(name string, want *expectedCut) {
	s.logf("restoring %s", name)
	s.expect(want.store != nil, "the cut %s was never in the bucket", name)
	cut, _ := backup.ParseCut(name)
	snapshot, err := backup.Source{Home: bucket.Home{Store: want.store, Cluster: s.latestImage().ClusterID(), Key: s.store.key}}.Open(cut)
	s.expect(err == nil, "open a cut: %v", err)
	r := restored{newSimulation(s.seed, Options{Log: s.options.Log}), s, snapshot, map[*transaction]int{}}
	defer r.abandonNodes()
	r.start(want.store)
	for _, topic := range sortedKeys(s.model.topics) {
		for _, tp := range partitionsOf(topic, int(s.model.topics[topic].partitions)) {
			if snapshot.Image.Topic(topic) == nil {
				s.expect(want.ends[tp] == 0, "the restored cluster lacks %s", tp)
				continue
			}
			end := r.checkPartition(s.model.partition(tp))
			s.expect(end >= want.ends[tp], "the restored %s ends at %d, but %d was backed up", tp, end, want.ends[tp])
		}
	}
	for _, state := range snapshot.Partitions {
		if p := r.hosts[0].process.node.Replicas.TopicByID(state.ID.Topic).Partition(state.ID.Partition); p != nil && p.Topic == eventsTopic {
			s.events.checkLog("a restore", p.TopicPartition, r.readValues(p, func(string) {}), state.End, want.erasures)
		}
	}
	r.checkTransactions()
	r.hosts[0].process.Kill()
	s.count("cuts restored", 1)
}

func (r *restored) start(objects *bucket.Memory) {
	r.store = &objectStore{Memory: objects, sim: r.simulation, key: r.original.store.key}
	r.addHosts(1)
	h := r.hosts[0]
	h.config = maps.Clone(r.original.hosts[0].config)
	h.config["transaction.abort.timed.out.transaction.cleanup.interval.ms"], h.config["log.cleaner.backoff.ms"] = "20", "60000"
	h.config["log.segment.bytes"], h.config["bucket.cache.bytes"] = "1000000", "10000000"
	err := node.Restore(node.Options{Runtime: r.world, FS: h.disk, Dir: dataDir, Config: h.config, ClusterID: raft.NewClusterID(r.rand),
		Logger: slog.New(slog.DiscardHandler)}, r.snapshot, nil)
	r.expect(err == nil, "restore a cut: %v", err)
	h.losePower()
	h.start()
	r.waitUntil(func() bool { return h.serves() && r.unsettled() == nil }, "a restore", func() string {
		return fmt.Sprint("no leader, or an open transaction, in ", r.unsettled().TopicPartition)
	})
}

func (r *restored) unsettled() (found *replica.Partition) {
	r.hosts[0].process.node.Replicas.Partitions(func(p *replica.Partition) {
		if p.CheckLeader(-1) != kafka.None || p.LastStableOffset() < p.Log().End() {
			found = p
		}
	})
	return found
}

// checkPartition checks that a partition has the original's records up to the cut, and returns where that is.
func (r *restored) checkPartition(model *partition) (end int64) {
	p := r.hosts[0].process.node.Replicas.TopicNamed(model.Topic).Partition(model.Partition)
	for _, state := range r.snapshot.Partitions {
		if state.ID == p.ID() {
			end = state.End
		}
	}
	records, newer := r.readValues(p, func(value string) { r.visible[r.original.model.transactionOf[value]]++ }), map[string]bool{}
	for offset := end - 1; offset >= 0; offset-- {
		want, got := model.committed[offset], records[offset]
		if model.policy == compact && got != "" {
			newer[recordKey(got)] = true
		}
		switch {
		case got == want || want == "" && model.policy != keepAll:
		case got == "" && model.policy == deleteOldest && offset < p.LogStart():
		case got == "" && model.policy == compact && newer[recordKey(want)]:
		default:
			r.expect(false, "the restored %s has %.40q instead of %.40q at offset %d", model, got, want, offset)
		}
	}
	return end
}

// readValues returns the values of a partition by offset, and calls visible for those of committed transactions.
func (s *simulation) readValues(p *replica.Partition, visible func(string)) map[int64]string {
	records := map[int64]string{}
	for at, waits := p.LogStart(), 0; at < p.HighWatermark(); {
		found, list, err := p.Read(at, 1<<20, p.HighWatermark(), true, true)
		if waits++; err == tier.ErrPending && waits < 10_000 {
			s.runFor(20 * ms)
			continue
		}
		if s.expect(err == nil, "read %s at offset %d: %v", p.TopicPartition, at, err); found.File == nil {
			break
		}
		data, aborted := make([]byte, found.Size), storage.AbortedTransactions(list)
		_, _ = found.ReadAt(data, 0) // the disk has no faults
		at = found.NextOffset
		found.Release()
		err = record.Split(data, func(b record.Batch) error {
			hidden := aborted.Contain(b)
			if b.Control() {
				return nil
			}
			return b.Records(record.Decompression{MaxBytes: 1 << 20}, func(one record.Record) error {
				if records[one.Offset] = string(one.Value); b.Transactional() && !hidden {
					visible(string(one.Value))
				}
				return nil
			})
		})
		s.expect(err == nil, "read %s: %v", p.TopicPartition, err)
	}
	return records
}

// checkTransactions checks that each transaction is whole or absent, with its offset.
func (r *restored) checkTransactions() {
	offsets, absent := map[string]int64{}, map[string]bool{}
	for _, tx := range r.original.model.transactions {
		if tx.mayBeTorn {
			continue
		}
		if !tx.inherited {
			offsets[tx.name] = cmp.Or(offsets[tx.name], -1)
		}
		n := r.visible[tx]
		if n == 0 {
			absent[tx.name] = absent[tx.name] || tx.outcome == committed
			continue
		}
		r.expect(n == len(tx.records), "a restore has %d of the %d records of transaction %d of %s", n, len(tx.records), tx.number, tx.name)
		r.expect(tx.outcome == committed, "a restore has the aborted transaction %d of %s", tx.number, tx.name)
		r.expect(!absent[tx.name], "a restore has transaction %d of %s, but lacks an earlier one", tx.number, tx.name)
		if r.original.count("transactions restored", 1); tx.offset && !tx.inherited {
			offsets[tx.name] = int64(tx.number)
		}
	}
	if r.snapshot.Image.Topic("plain") == nil || r.snapshot.Image.Topic(kafka.GroupMetadataTopic) == nil {
		return
	}
	c, waiting := newClient(r.simulation, "auditor of a restore"), len(offsets)
	for _, group := range sortedKeys(offsets) {
		g := r.model.group(group)
		g.transactional, g.offset(0).sent, g.offset(0).acked = true, offsets[group], offsets[group]
		c.fetchOffset(group, 0, func() { waiting-- })
	}
	r.waitUntil(func() bool { return waiting == 0 }, "a restore", c.String)
}
