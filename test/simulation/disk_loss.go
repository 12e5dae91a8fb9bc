package simulation

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

var diskLossMutants = []Mutant{{
	Name: "one-copy-acknowledged", Doc: "min.insync.replicas is 1, as in Kafka", First: 1, Seeds: 60, Nodes: 5,
	Defaults: true, Config: config.Static{config.MinInSync: "1"},
}}

// diskLoss runs a cluster without any config about in-sync replicas, and destroys a disk whatever the other nodes have. Unlike
// injector.replace, it does not wait for them. It only keeps to one failed disk at a time. One that returns an I/O error counts,
// because its node gives up the replicas on it.
type diskLoss struct {
	sim *simulation
	// older is a host that registers like a version without the default, until it is upgraded. It may be nil.
	older *host
	// tolerable is set once every record and the metadata have been on three disks, and no disk has failed since.
	tolerable bool
	// recovering is set from a loss until the next one would be tolerable.
	recovering bool
	// at is when the next disk is lost. It is lost earlier if it is the only one in sync, in the runs that have waitsForWorst.
	at            time.Time
	waitsForWorst bool
}

func (s *simulation) addDiskLoss() {
	d := &diskLoss{sim: s, waitsForWorst: s.rand.IntN(3) > 0}
	s.diskLoss = d
	for _, h := range s.hosts {
		for _, key := range []string{config.MinInSync, "transaction.state.log.min.isr", "share.coordinator.state.topic.min.isr"} {
			delete(h.config, key)
		}
		if m := s.bug(); m != nil {
			h.config[config.MinInSync] = m.Config[config.MinInSync]
		}
	}
	if s.options.Mutant == nil && s.rand.IntN(3) == 0 {
		d.older = s.hosts[1+s.rand.IntN(len(s.hosts)-1)]
		s.after(s.between(4*time.Second, 10*time.Second), d.upgrade)
	}
	d.watch()
}

// hideDefault removes metadata.MinISRFeature from the registrations of the older host.
func (d *diskLoss) hideDefault(h *host, request kmsg.Request) {
	if r, ok := request.(*kmsg.BrokerRegistrationRequest); ok && d != nil && h == d.older {
		r.Features = slices.DeleteFunc(r.Features, func(f kmsg.BrokerRegistrationRequestFeature) bool {
			return f.Name == metadata.MinISRFeature
		})
	}
}

func (d *diskLoss) noteFailure() {
	if d != nil {
		d.tolerable = false
	}
}

func (d *diskLoss) isRecovering() bool { return d != nil && d.recovering }

func (d *diskLoss) upgrade() {
	s := d.sim
	if s.healing {
		return
	}
	if s.corrupted != nil || s.replacing != nil || !d.older.serves() {
		s.after(100*ms, d.upgrade)
		return
	}
	if !d.older.process.node.Image().HasMinISRByReplicas() {
		s.count("upgrades to the default of min.insync.replicas", 1)
	}
	d.older.restart()
	d.older = nil
}

func (d *diskLoss) watch() {
	s := d.sim
	if s.healing {
		return
	}
	s.after(s.between(10*ms, 300*ms), d.watch)
	if s.replacing != nil || s.corrupted != nil || s.injector == nil || s.injector.inTrial {
		return
	}
	if !d.tolerable {
		d.tolerable = d.hasThreeCopies()
		d.recovering = d.recovering && !d.tolerable
		d.at = s.world.Now().Add(s.between(0, 15*time.Second))
		return
	}
	if h := d.onlyInSync(); h != nil && d.waitsForWorst && s.rand.IntN(3) == 0 {
		s.count("disks lost while alone in sync", 1)
		d.lose(h)
	} else if s.world.Now().After(d.at) {
		d.lose(s.injector.randomHost())
	}
}

func (d *diskLoss) hasThreeCopies() bool {
	s := d.sim
	if d.older != nil || !s.serving() || s.outOfSync() != "" || !s.allVotersRegistered() {
		return false
	}
	voters := 0
	for _, h := range s.hosts {
		if !h.process.node.Image().HasMinISRByReplicas() || h.faults.unheard || h.hasOfflineLog() {
			return false
		}
		if q := h.process.node.Quorum(); q.Leads && len(q.Joining) == 0 {
			voters = len(slices.DeleteFunc(slices.Clone(q.Members), func(m raft.Member) bool { return !m.Voter }))
		}
	}
	return voters >= 3
}

// onlyInSync returns a host that is the only in-sync replica of a partition, or nil.
func (d *diskLoss) onlyInSync() *host {
	image := d.sim.anyImage()
	if image == nil {
		return nil
	}
	for t := range image.Topics {
		for _, p := range t.Partitions {
			if len(p.ISR) == 1 && p.Leader != kafka.NoNode {
				return d.sim.hosts[p.Leader]
			}
		}
	}
	return nil
}

// lose ends a host's process, and starts it later with an empty disk.
func (d *diskLoss) lose(h *host) {
	s := d.sim
	s.count("disks lost", 1)
	s.replacing, d.recovering = h, true
	h.kill("with its disk")
	h.endHang()
	h.replaceDisk()
	s.after(s.between(100*ms, 5*time.Second), func() {
		s.replacing = nil
		h.start()
	})
}
