package simulation

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/link"
	"github.com/gregorhq/gregor/internal/broker/link/linktest"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// migration moves the topics of one cluster to another with a link, while both suffer faults. The second cluster then takes
// over the model, so the usual checks look for every record and offset there.
type migration struct {
	*client
	old, new *simulation
	skipped  [][2]int64 // the first offset and the length of each gap that the operator has given up
	// afterTakeover has the clients of the second cluster's features.
	afterTakeover []workload
}

// linkScenario is the scenario for Options.Link.
func (s *simulation) linkScenario() {
	m := &migration{old: s, new: s.addCluster()}
	defer m.new.abandonNodes()
	m.client = newClient(m.new, "link-operator")
	m.old.startLinkedCluster(Features{Directories: s.options.Directories, Bucket: s.options.Bucket})
	m.new.startLinkedCluster(s.options.Features)
	m.afterTakeover, m.new.workloads = m.new.workloads, nil
	setup := newSetup(s, map[string]int{"plain": 2, "transactions": 2, "retention": 1, "compaction": 1})
	setup.start()
	s.waitUntil(setup.idle, "the start", s.unfinished)
	s.startLoad("old-", newCommitter(s), newRecordDeleter(s))
	s.runFor(s.between(0, 2*time.Second))
	m.await(wire.LinkCommand{Action: wire.CreateLink, Spec: wire.LinkSpec{From: "old"}})
	m.new.waitUntil(func() bool { return len(m.topics()) == len(s.model.topics) }, "the link's creation", m.String)
	if mutant := s.bug(); mutant != nil && mutant.Linked != nil {
		mutant.Linked(m.new)
	}
	m.watch()
	m.separate()
	m.old.startFaults()
	m.new.startFaults()
	if m.new.multiNode() {
		newOperator(m.new).start()
	}
	if s.options.Directories {
		directoryOperator{newClient(m.new, "directory-operator of the copy")}.start()
	}
	if s.runFor(s.between(3*time.Second, 9*time.Second)); s.rand.IntN(3) == 0 {
		m.failOver()
	} else {
		m.promote()
	}
	m.goOn()
}

// startLinkedCluster starts the source or the destination.
func (s *simulation) startLinkedCluster(f Features) {
	s.addHosts(cmp.Or(s.options.Nodes, []int{1, 3, 3}[s.rand.IntN(3)]))
	static := s.drawConfig()
	static["link.sync.interval.ms"], s.snapshotBytes = "600", 2000+s.rand.Int64N(20000)
	s.configure(static)
	s.addFeatures(f)
	s.startCluster()
}

// addCluster returns a second cluster in the same world and network, whose links copy from this one.
func (s *simulation) addCluster() *simulation {
	c := &simulation{seed: s.seed, options: s.options, world: s.world, rand: s.rand, network: s.network, clients: s.clients,
		maxJump: s.maxJump, counts: s.counts, faults: s.faults, delayed: s.delayed, prefix: "new-", source: s}
	c.model = newModel(c)
	return c
}

// dialSource returns nil unless the cluster is the destination of a link.
func (p *process) dialSource() link.Dial {
	old := p.sim.source
	if old == nil {
		return nil
	}
	return linktest.Dial(p, func(id kafka.NodeID) peer.Address {
		if id == kafka.NoNode {
			return old.anyHost().address()
		}
		return old.hosts[id].address()
	})
}

func (s *simulation) startFaults() {
	s.healing, s.injector = false, newInjector(s)
	s.injector.start()
}

func (s *simulation) startLoad(prefix string, more ...workload) {
	transactions := partitionsOf("transactions", 2)
	s.workloads = append(s.workloads, more...)
	s.workloads = append(s.workloads, newTransactor(s, prefix+"transactor0", transactions))
	s.workloads = append(s.workloads, newTransactor(s, prefix+"transactor1", transactions))
	for _, name := range []string{"plain", "retention", "compaction"} {
		s.workloads = append(s.workloads, newProducer(s, prefix+name, true, -1, partitionsOf(name, int(s.model.topics[name].partitions))...))
	}
	for _, w := range s.workloads {
		w.start()
	}
}

func (m *migration) topics() []metadata.LinkedTopic { return m.new.latestImage().LinkedTopics("l") }

// send repeats a command until it succeeds, or until the link refuses it.
func (m *migration) send(c wire.LinkCommand, done func(wire.Outcome)) {
	request := kmsg.NewPtrAlterReplicaLogDirsRequest()
	c.Name, c.Ticket = "l", cmp.Or(c.Ticket, m.sim.rand.Uint64())
	wire.SetTag(&request.UnknownTags, wire.LinkTag, c)
	m.callAny(request, 2, func(r kmsg.Response) {
		var o wire.Outcome
		response, ok := r.(*kmsg.AlterReplicaLogDirsResponse)
		if ok && wire.Tag(&response.UnknownTags, wire.LinkTag, &o) && !o.Again {
			done(o)
			return
		}
		m.sim.logf("link %s: %s %+v %+v", c.Action, o.Error, o.Link, o.Verification)
		m.sim.after(300*ms, func() { m.send(c, done) })
	})
}

// await runs the world until a command has succeeded. The new cluster's faults end if that takes long.
func (m *migration) await(c wire.LinkCommand) wire.Outcome {
	last := wire.Outcome{Error: "no answer"}
	var try func()
	try = func() {
		m.send(c, func(o wire.Outcome) {
			if last = o; o.Error != "" {
				m.sim.after(300*ms, try)
			}
		})
	}
	try()
	if done := func() bool { return last.Error == "" }; !m.new.runUntil(5*time.Second, done) {
		m.new.heal()
		m.new.waitUntil(done, "link "+string(c.Action), func() string { return fmt.Sprintf("%s %+v", last.Error, last.Link) })
	}
	return last
}

// watch resumes the topic whose retention can pass the link. No other may fail.
func (m *migration) watch() {
	for _, t := range m.topics() {
		if t.State == wire.Failed {
			var gap [2]int64
			_, err := fmt.Sscanf(t.Reason, "partition 0: the source has deleted the %d offsets from %d", &gap[1], &gap[0])
			m.sim.expect(t.Name == "retention" && err == nil, "%s has failed: %s", t.Name, t.Reason)
			m.skipped = append(m.skipped, gap)
			m.sim.count("gaps skipped", 1)
			m.send(wire.LinkCommand{Action: wire.ResumeLink, SkipGap: true, Topics: []string{t.Name}}, func(wire.Outcome) { m.retry(m.watch) })
			return
		}
	}
	m.sim.after(300*ms, m.watch)
}

// separate cuts the network between a node of each cluster now and then.
func (m *migration) separate() {
	m.old.after(m.old.between(time.Second, 8*time.Second), func() {
		if !m.old.healing {
			m.old.injector.cut("clusters separated", direction{m.old.anyHost(), m.new.anyHost()})
			m.separate()
		}
	})
}

func (m *migration) promote() {
	m.old.heal()
	m.old.waitUntil(m.old.converged, "the last fault", m.old.unfinished)
	m.await(wire.LinkCommand{Action: wire.PromoteLink})
	m.new.heal()
	m.new.waitUntil(m.new.converged, "the promotion", m.new.unfinished)
	v := m.await(wire.LinkCommand{Action: wire.VerifyLink}).Verification
	m.sim.expect(len(v.Differences) == 0 && v.Behind == 0, "verify finds %+v", v)
	m.sim.count("batches verified", int(v.Batches))
	m.sim.count("promotions", 1)
	m.abandonOld()
	plain, _ := m.new.latestImage().LinkedTopic("plain")
	for _, g := range m.old.model.groups { // any order
		for partition, o := range g.offsets { // any order
			o.acked = min(o.acked, plain.Ends[partition])
		}
	}
}

// failOver loses the old cluster in mid-flight. The copy must be a prefix of it, without open transactions.
func (m *migration) failOver() {
	m.abandonOld()
	m.await(wire.LinkCommand{Action: wire.FailOverLink})
	m.new.heal()
	m.new.waitUntil(m.new.converged, "the failover", m.new.unfinished)
	model := m.old.model
	for _, t := range m.topics() {
		for n, end := range t.Ends {
			model.partition(kafka.TopicPartition{Topic: t.Name, Partition: int32(n)}).forget(end, math.MaxInt64)
		}
		m.sim.count("transactions aborted by failovers", int(t.Aborted))
	}
	for _, gap := range m.skipped { // the failover may come before the log start has passed it
		model.partition(kafka.TopicPartition{Topic: "retention"}).forget(gap[0], gap[0]+gap[1])
	}
	for _, tx := range model.transactions {
		tx.mayBeTorn = true
		if tx.outcome == committed {
			tx.outcome = committing
		}
	}
	clear(model.groups)
	m.sim.count("failovers", 1)
}

func (m *migration) abandonOld() {
	m.old.ended = true
	for _, c := range m.old.allClients {
		c.silent = true
	}
	for _, h := range m.old.hosts {
		if h.process != nil {
			h.process.exit()
		}
	}
	m.new.runFor(400 * ms) // for the last responses
}

// goOn runs new producers on the new cluster. They get the ids that the old ones had.
func (m *migration) goOn() {
	s := m.new
	s.model = m.old.model
	s.model.sim, s.model.hasCoordinator = s, false
	clear(s.model.producerIDs)
	for _, tx := range s.model.transactions {
		tx.inherited = true
	}
	for _, t := range m.topics() {
		s.model.topics[t.Name].id = t.ID
	}
	for _, p := range s.model.partitions { // any order
		p.logStart, p.deletedTo = 0, 0
	}
	s.startFaults()
	s.workloads = m.afterTakeover
	s.startLoad("new-", newSetup(s, nil), newCommittedReader(s, partitionsOf("transactions", 2)))
	s.runFor(s.between(time.Second, 3*time.Second))
	if len(m.afterTakeover) > 0 {
		s.runFor(s.between(time.Second, 6*time.Second))
	}
	s.heal()
	s.waitUntil(s.converged, "the last fault", s.unfinished)
	s.compareReplicas()
	s.finalChecks()
}

// rememberProducers raises the leader epochs before the copying, so that opening the topics makes no log forget the source's
// producers.
func rememberProducers(s *simulation) {
	active := s.hosts[slices.IndexFunc(s.hosts, func(h *host) bool { return h.process.node.Controller.Active() })]
	active.process.node.Controller.Edit(func(e *controller.Editor) error {
		t := e.Image().Topic("plain")
		for _, p := range t.Partitions {
			r := &metadata.PartitionRecord{Topic: t.ID, Partition: *p}
			r.Partition.LeaderEpoch, r.Partition.PartitionEpoch = p.LeaderEpoch|storage.OwnEpoch, p.PartitionEpoch+1
			e.Add(r)
		}
		return nil
	}, func(int64, error) {})
}
