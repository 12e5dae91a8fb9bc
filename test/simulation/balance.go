package simulation

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	repairDelay   = 7 * time.Second
	trafficPeriod = time.Second
	trafficFloor  = 500 // bytes per second
	// calmPeriod outlasts the rest of twelve traffic periods that a partition gets after a change of its leader.
	calmPeriod = 16 * trafficPeriod
)

// balanceRun is a run in which the cluster has to place its replicas by itself while nodes come and go.
//
// Its checks use what the run has done to the hosts, the files on their disks, and the committed metadata. They never ask
// the planner what is right.
type balanceRun struct {
	*simulation
	admin   *operator
	loads   []*partitionLoad
	racks   []string // a new host gets the next one; none for a cluster without racks
	rackOf  map[kafka.NodeID]string
	drained map[kafka.NodeID]bool
	chosen  map[kafka.TopicPartition]bool // a user has placed them

	watched  *metadata.Image
	activeAt map[kafka.NodeID]time.Time // when each node was last known to be unfenced
	movedAt  time.Time
	noMoves  string // why nothing may move now, or ""
}

func (s *simulation) balanceScenario() {
	b := &balanceRun{simulation: s, admin: newOperator(s), rackOf: map[kafka.NodeID]string{}, drained: map[kafka.NodeID]bool{},
		chosen: map[kafka.TopicPartition]bool{}, activeAt: map[kafka.NodeID]time.Time{}}
	b.build()
	b.choosePlacements()
	events := []func(){b.join, b.drain, b.maintain, b.changeController, b.loseNode, b.loseNodeInMove, b.shrinkDisk, b.checkForecast}
	count := 1 + s.rand.IntN(4)
	if s.options.Faults >= 0 {
		count = min(count, s.options.Faults)
	}
	for range count {
		events[s.rand.IntN(len(events))]()
		b.pass(s.between(0, 3*time.Second))
	}
	s.healing = true // the writes end and the reads go on, so sizes and traffic are steady
	b.awaitGoals()
	b.restartInTurn()
	auditor := newAuditor(s)
	auditor.start()
	b.await("the audit", auditor.idle)
	s.count("partitions audited", len(b.loads))
	s.ended = true
}

func (b *balanceRun) build() {
	nodes := 4 + b.rand.IntN(4)
	if b.seed%50 == 0 {
		nodes = 30
	}
	if b.options.Nodes > 0 || b.options.Mutant != nil {
		nodes = max(b.drawNodes(), 3)
	}
	b.count(fmt.Sprintf("seeds with %d nodes", nodes), 1)
	b.racks = [][]string{nil, {"a", "b", "c"}, {"a", "b"}, {"a", "a", "a", "b", "c"}, {"a", "a", "b", "b", "a", "c"}}[b.rand.IntN(5)]
	b.snapshotBytes = 50_000
	b.addHosts(nodes)
	b.configure(config.Static{
		"min.insync.replicas":                        fmt.Sprint(1 + b.rand.IntN(2)),
		"log.segment.delete.delay.ms":                "100",
		"replica.lag.time.max.ms":                    "5000",
		"replica.fetch.wait.max.ms":                  "2000",
		"broker.heartbeat.interval.ms":               "700",
		"broker.session.timeout.ms":                  "2500",
		"auto.replica.rebalance.delay.ms":            "3000",
		"replica.repair.delay.ms":                    fmt.Sprint(repairDelay.Milliseconds()),
		"leader.imbalance.check.interval.seconds":    fmt.Sprint(trafficPeriod.Seconds()),
		"auto.leader.rebalance.min.bytes.per.second": fmt.Sprint(trafficFloor),
	})
	for _, h := range b.hosts {
		b.equip(h)
	}
	b.startCluster()
	partitions := nodes + b.rand.IntN(8)
	b.admin.createTopic("plain", partitions, nil, func(id kafka.TopicID) {
		b.model.topics["plain"] = &topic{name: "plain", id: id, partitions: int32(partitions)}
	})
	b.await("the topic", func() bool { return b.model.topicExists("plain") })
	for _, tp := range partitionsOf("plain", partitions) {
		b.loads = append(b.loads, startLoad(b.simulation, tp))
	}
	b.pass(2 * time.Second)
}

// equip gives a host its rack and the size of its disk.
func (b *balanceRun) equip(h *host) {
	h.capacity = 1 << (21 + b.rand.IntN(3))
	b.rackOf[h.id()] = fmt.Sprint("host", h.number)
	if b.racks != nil {
		b.rackOf[h.id()] = b.racks[h.number%len(b.racks)]
		h.config["broker.rack"] = b.rackOf[h.id()]
	}
	if m := b.bug(); m != nil {
		maps.Copy(h.config, m.Config)
	}
}

// watchUntil is runUntil with the checks of each change to the metadata.
func (b *balanceRun) watchUntil(d time.Duration, done func() bool) bool {
	return b.runUntil(d, func() bool {
		b.watch()
		return done()
	})
}

func (b *balanceRun) pass(d time.Duration) { b.watchUntil(d, func() bool { return false }) }

func (b *balanceRun) await(what string, done func() bool) {
	b.expect(b.watchUntil(10*calmPeriod, done), "waited in vain for %s", what)
}

func (b *balanceRun) partitions() []*metadata.Partition { return b.latest.Topic("plain").Partitions }

// usable returns the hosts that run and are not drained.
func (b *balanceRun) usable() []*host {
	return slices.DeleteFunc(slices.Clone(b.hosts), func(h *host) bool { return !h.serves() || b.drained[h.id()] })
}

func (b *balanceRun) drawHost() *host {
	hosts := b.usable()
	return hosts[b.rand.IntN(len(hosts))]
}

func (b *balanceRun) controller() *host {
	for _, h := range b.hosts {
		if h.serves() && h.process.node.Quorum().Leads {
			return h
		}
	}
	return nil
}

func (b *balanceRun) awaitController() *host {
	b.await("a controller", func() bool { return b.controller() != nil })
	return b.controller()
}

func (b *balanceRun) voters() (ids []kafka.NodeID) {
	for _, m := range b.awaitController().process.node.Quorum().Members {
		if m.Voter && m.Node != kafka.NoNode {
			ids = append(ids, m.Node)
		}
	}
	return ids
}

func (b *balanceRun) isDown(id kafka.NodeID) bool { return !b.hosts[id].serves() }

// canSpare reports whether the quorum and all partitions survive without a host.
func (b *balanceRun) canSpare(h *host) bool {
	survivors := func(ids []kafka.NodeID) int {
		return countIf(ids, func(id kafka.NodeID) bool { return id != h.id() && !b.isDown(id) })
	}
	voters := b.voters()
	losesData := slices.ContainsFunc(b.partitions(), func(p *metadata.Partition) bool { return survivors(p.ISR) == 0 })
	return 2*survivors(voters) > len(voters) && !losesData
}

func countIf[T any](all []T, holds func(T) bool) (n int) {
	for _, one := range all {
		if holds(one) {
			n++
		}
	}
	return n
}

// askTagged repeats a tagged command until its answer is final.
func askTagged[Answer any](b *balanceRun, tag uint32, command any, isFinal func(Answer) bool) Answer {
	var final *Answer
	var ask func()
	ask = func() {
		request := kmsg.NewPtrAlterReplicaLogDirsRequest()
		wire.SetTag(&request.UnknownTags, tag, command)
		b.admin.callAny(request, 2, func(r kmsg.Response) {
			var answer Answer
			response, ok := r.(*kmsg.AlterReplicaLogDirsResponse)
			if ok && wire.Tag(&response.UnknownTags, tag, &answer) && isFinal(answer) {
				final = &answer
				return
			}
			b.admin.retry(ask)
		})
	}
	ask()
	b.await(fmt.Sprintf("the answer to %+v", command), func() bool { return final != nil })
	return *final
}
