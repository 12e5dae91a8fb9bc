package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	diskWarning   = 2 * 24 * time.Hour // warn if a disk will be full within this time
	taskStartTime = 30 * time.Second   // how long a connector may take to start its first task
)

// Problems returns what needs attention: critical problems first, and otherwise in the order of the rules. A failure
// that has many effects is reported as a single problem.
func (s *Snapshot) Problems() []Problem {
	if s.Failure != "" {
		p := s.problem("cluster_unreachable", Critical, Subject{"cluster", ""}, "The cluster ", "does not answer", "")
		p.Cause = sentence(s.Failure)
		p.remedy(Remedy{Text: "Check that most nodes are running and can reach each other. " + connectionLimitHint,
			Command: Command("doctor")})
		return []Problem{*p}
	}
	if p := s.missingListener(); p != nil {
		return []Problem{*p}
	}
	all := []Problem{}
	add := func(p *Problem) {
		if p != nil && p.Severity != Info {
			all = append(all, s.withUsableRemedies(*p))
		}
	}
	add(s.noController())
	add(s.lostQuorum())
	add(s.joiningVoters())
	nodeRules := []func(*Node) *Problem{
		s.rackDown, s.nodeDown, s.disk, s.outOfSync, s.stalledDrain, s.certificate, s.clock, s.deletionWaits, s.keyIndex,
		s.saturatedDisk, s.laggingVoter, s.distant, s.cutOff}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if p := s.hungDisk(n); p != nil {
			add(s.rackDown(n))
			add(p)
			continue
		}
		for _, rule := range nodeRules {
			add(rule(n))
		}
		for _, p := range s.hostProblems(n) {
			add(p)
		}
	}
	for _, p := range s.nearLimits() {
		add(p)
	}
	add(s.authority())
	add(s.rotation())
	add(s.offline())
	add(s.missingRacks())
	add(s.votersInOneRack())
	add(s.replicasInOneRack())
	for _, p := range s.dataProblems() {
		add(p)
	}
	for _, p := range slices.Concat(s.differingSettings(), s.ignoredSettings(), s.bucketProblems(), s.linkProblems(), s.oldClients()) {
		add(p)
	}
	add(s.stuckErasure())
	for _, p := range s.stalledRestores() {
		add(p)
	}
	for i := range s.Topics {
		add(s.misplacedKeys(&s.Topics[i]))
		add(s.historyAtRisk(&s.Topics[i]))
		add(s.unfinishedRestore(&s.Topics[i]))
	}
	if s.allUp() {
		add(s.oneReplica())
	}
	for _, p := range s.queryLeftovers() {
		add(p)
	}
	for i := range s.Connectors {
		if s.Connectors[i].Query != nil {
			for _, p := range s.queryProblems(&s.Connectors[i]) {
				add(p)
			}
			continue
		}
		add(s.connector(&s.Connectors[i]))
		add(s.criticalTasks(&s.Connectors[i]))
		add(s.noTasks(&s.Connectors[i]))
		add(s.waitingTasks(&s.Connectors[i]))
		add(s.connectorOutage(&s.Connectors[i]))
		add(s.connectorWarnings(&s.Connectors[i]))
		add(s.ignoredOptions(&s.Connectors[i]))
		add(s.mismatchedTables(&s.Connectors[i]))
	}
	for i := range s.Transactions {
		add(s.longTransaction(&s.Transactions[i]))
	}
	groups := len(all)
	for i := range s.Groups {
		add(s.Lag(&s.Groups[i]))
	}
	slices.SortStableFunc(all[groups:], func(a, b Problem) int { return a.Since.Compare(b.Since) })
	for _, p := range s.losses() { // last, because a client can cause many
		add(p)
	}
	slices.SortStableFunc(all, func(a, b Problem) int { return cmp.Compare(a.Severity, b.Severity) }) // critical first
	return all
}

// problem returns a problem whose sentence consists of before, highlight and after.
func (s *Snapshot) problem(kind string, severity Severity, about Subject, before, highlight, after string) *Problem {
	p := &Problem{ID: kind, Kind: kind, Severity: severity, Subject: about, Since: s.Time,
		Sentence: before + highlight + after, Highlight: highlight, Evidence: []Evidence{}, Remedies: []Remedy{}}
	if about.Name != "" {
		p.ID += "/" + about.Name
	}
	if seen, ok := s.FirstSeen[p.ID]; ok {
		p.Since = seen
	}
	return p
}

func (p *Problem) remedy(r Remedy) { p.Remedies = append(p.Remedies, r) }

func (p *Problem) fact(format string, args ...any) {
	p.Evidence = append(p.Evidence, Evidence{Text: fmt.Sprintf(format, args...)})
}

// sentence turns the first line of an error message into a sentence.
func sentence(message string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(message), "\n")
	return strings.TrimSuffix(Clip(line, 500), ".") + "."
}

// NodeSubject returns the subject for a node.
func NodeSubject(id int32) Subject { return Subject{"node", strconv.Itoa(int(id))} }

func (s *Snapshot) nodeProblem(kind string, severity Severity, n *Node, verb, highlight, after string) *Problem {
	return s.problem(kind, severity, NodeSubject(n.ID), fmt.Sprintf("Node %d %s ", n.ID, verb), highlight, after)
}

// affected counts partitions and lists their topics.
type affected struct {
	partitions int
	topics     []string
}

func (s *Snapshot) partitionsWhere(holds func(*Topic, *Partition) bool) (a affected) {
	for i := range s.Topics {
		t, before := &s.Topics[i], a.partitions
		for j := range t.Partitions {
			if holds(t, &t.Partitions[j]) {
				a.partitions++
			}
		}
		if a.partitions > before {
			a.topics = append(a.topics, t.Name)
		}
	}
	return a
}

func (a affected) String() string { return Count(a.partitions, "partition") + " of " + Names(a.topics) }

// offline reports the partitions without a leader that neither nodeDown nor hungDisk explains.
func (s *Snapshot) offline() *Problem {
	a := s.partitionsWhere(func(_ *Topic, p *Partition) bool {
		return p.Leader < 0 && !p.Faulty && !slices.ContainsFunc(p.Replicas, func(id int32) bool {
			n := s.Node(id)
			return n != nil && (!n.Up() || len(s.HungDisks(id)) > 0)
		})
	})
	if a.partitions == 0 {
		return nil
	}
	p := s.problem("partitions_offline", Critical, Subject{"cluster", ""},
		Count(a.partitions, "partition")+Verb(a.partitions, " has ", " have "), "no leader", "")
	p.Cause = fmt.Sprintf("No replica that was in sync is available for %v. Clients can neither read nor write there.", a)
	p.remedy(Remedy{Text: "See which nodes have the replicas, and check their disks and logs.",
		Command: Command("partition", "list", "--unhealthy"), Label: "See the partitions",
		Link: "/topics/" + a.topics[0] + "/partitions"})
	p.remedy(Remedy{Text: "If those replicas are lost, elect one that is behind. This loses the newest records.",
		Command: electUnclean(a.topics)})
	return p
}

// outOfSync reports a running node whose replicas are behind.
func (s *Snapshot) outOfSync(n *Node) *Problem {
	behind := func(p *Partition) bool { return p.Leader >= 0 && p.IsBehind(n.ID) }
	a := s.partitionsWhere(func(_ *Topic, p *Partition) bool { return behind(p) })
	if !n.Up() || a.partitions == 0 {
		return nil
	}
	p := s.nodeProblem("out_of_sync", Warning, n, "has", Count(a.partitions, "replica")+" out of sync", "")
	p.Cause = fmt.Sprintf("It is behind the leaders in %v. That is normal for a short time after a restart.", a)
	refusing := s.partitionsWhere(func(t *Topic, p *Partition) bool { return behind(p) && t.refusesWrites(p) })
	if refusing.partitions > 0 {
		p.Severity = Critical
		p.Cause = fmt.Sprintf("It is behind the leaders, so %v %s writes with acks=all.",
			refusing, Verb(refusing.partitions, "rejects", "reject"))
	}
	p.remedy(Remedy{Text: "If it does not catch up, check its disk and its network.",
		Command: Command("partition", "list", "--unhealthy"), Label: "See the nodes", Link: "/nodes"})
	return p
}

func (s *Snapshot) disk(n *Node) (p *Problem) {
	filling := !n.DiskFullAt.IsZero() && n.DiskFullAt.Sub(s.Time) < diskWarning && n.DiskFree < n.DiskTotal/10*3
	free := fmt.Sprintf("%s of %s are free", bytesize.Format(n.DiskFree), bytesize.Format(n.DiskTotal))
	switch {
	case n.DiskError != "":
		p = s.nodeProblem("disk_failed", Critical, n, "has a", "failed disk", "")
		p.Cause = "It does not serve the partitions on that disk until it is restarted: " + sentence(n.DiskError)
		p.remedy(Remedy{Text: "Repair or replace the disk, and restart the node. It copies what it lacks from the others."})
		return p
	case n.DiskTotal <= 0 || n.DiskFree < 0:
		return nil
	case kafka.DiskFull(n.DiskTotal, n.DiskFree):
		p = s.nodeProblem("disk_full", Critical, n, "has a", "full disk", "")
		p.Cause = "It rejects writes: " + free + "." + s.otherUseOfDisk(n) +
			" Its consumer groups stop too, once their commits have used its reserve of a few megabytes."
	case filling:
		p = s.nodeProblem("disk_low", Warning, n, "will have a",
			"full disk in "+Duration(max(n.DiskFullAt.Sub(s.Time), 2*time.Minute)), "")
		if n.OthersFillDisk {
			p.Cause = free + ". The growth is not in the node's records, so it is probably outside the data directory."
			p.remedy(Remedy{Text: "Find the other files that grow on that disk, or give the node a disk of its own."})
			return p
		}
		p.Cause = free + ", and the data keeps growing."
	case n.DiskFree < n.DiskTotal/20, len(s.stallsOf([]*Node{n}, placement.ForDisk)) > 0:
		p = s.nodeProblem("disk_low", Warning, n, "has", "little disk space", " left")
		p.Cause = "Only " + free + "."
	default:
		return nil
	}
	s.adviseMoreRoom(n, p)
	backlog := s.backlogOf(n)
	if backlog > 0 {
		p.Cause += " It needs " + bytesize.Format(backlog) + " to catch up with the other replicas."
	}
	if t, size := s.largestOn(n.ID); t != nil {
		p.fact("The largest topic on this node is %s, with %s.", t.Name, bytesize.Format(size))
		p.Remedies = append(p.Remedies, freeSpace(t, size, backlog)...)
	}
	if kafka.DiskFull(n.DiskTotal, n.DiskFree) {
		p.remedy(Remedy{Text: "Or delete other files on that disk, and any snapshots, which keep the space of deleted records. " +
			"A disk without free inodes (df -i) counts as full too."})
	}
	return p
}

// otherUseOfDisk returns a sentence, after a space, if a node's topics explain less than a quarter of its disk's use.
func (s *Snapshot) otherUseOfDisk(n *Node) string {
	var topics int64
	for i := range s.Topics {
		for _, p := range s.Topics[i].Partitions {
			if !slices.Contains(p.Replicas, n.ID) {
				continue
			}
			if p.Size < 0 {
				return ""
			}
			topics += p.Size
		}
	}
	if s.Partial || topics >= (n.DiskTotal-n.DiskFree)/4 {
		return ""
	}
	return " Its topics take at most " + bytesize.Format(topics) + ", so look for other files or snapshots before you delete records."
}

// backlogOf returns how many bytes a node has to copy until its replicas are in sync, or 0 if that is not known.
func (s *Snapshot) backlogOf(n *Node) int64 {
	if n.OutOfSyncBytes == nil {
		return 0
	}
	var whole int64
	for i := range s.Topics {
		for _, p := range s.Topics[i].Partitions {
			if p.IsBehind(n.ID) {
				whole += p.Size
			}
		}
	}
	return max(whole-*n.OutOfSyncBytes, 0)
}

func (s *Snapshot) largestOn(node int32) (largest *Topic, size int64) {
	for i := range s.Topics {
		sum := int64(0)
		for _, p := range s.Topics[i].Partitions {
			if slices.Contains(p.Replicas, node) {
				sum += p.Size
			}
		}
		if sum > size {
			largest, size = &s.Topics[i], sum
		}
	}
	return largest, size
}

func (s *Snapshot) longTransaction(t *Transaction) *Problem {
	open := s.Time.Sub(t.Started)
	if open < s.LagLimit {
		return nil
	}
	p := s.problem("transaction_open", Warning, Subject{"transaction", t.ID},
		t.ID+" has had a transaction ", "open for "+Duration(open), "")
	p.Since = t.Started
	p.Cause = fmt.Sprintf("Consumers with isolation.level=read_committed wait for it in %s. It times out after %s.",
		Count(len(t.Partitions), "partition"), Duration(t.Timeout))
	p.remedy(abortRemedy(t))
	return p
}

func abortRemedy(t *Transaction) Remedy {
	return Remedy{Text: "If its producer is stuck, abort the transaction. The producer then has to be restarted.",
		Command: CommandFor("txn abort", t.ID), Label: "See transactions", Link: "/transactions"}
}

func (s *Snapshot) allUp() bool {
	return !slices.ContainsFunc(s.Nodes, func(n Node) bool { return !n.Up() })
}

// oneReplica reports the topics of a cluster that the loss of a single node takes offline. While a node is down, it is
// only advice, because the node comes first.
func (s *Snapshot) oneReplica() *Problem {
	var topics []string
	for _, internal := range []bool{false, true} {
		topics = append(topics, s.partitionsWhere(func(t *Topic, p *Partition) bool {
			return t.Internal == internal && len(p.Replicas) == 1
		}).topics...)
	}
	n := len(topics)
	if n == 0 || s.StayingNodes() < 2 {
		return nil
	}
	p := s.problem("one_replica", Warning, Subject{"cluster", ""}, Count(n, "topic")+Verb(n, " has ", " have "), "one replica", "")
	p.Cause = "A node that is down takes a part of " + Names(topics) + " offline, and a lost disk loses its records."
	replicas := strconv.Itoa(min(s.StayingNodes(), 3))
	command := CommandFor("topic alter", topics[0], "-r", replicas)
	p.remedy(Remedy{Text: Verb(n, "Add replicas.", "Add replicas to each of them."), Command: command,
		Label: "Add replicas", Link: "/topics/" + topics[0] + "/partitions?do=replicas"})
	return p
}

// Advice returns warnings about risks in the cluster's setup that have not caused a failure yet.
func (s *Snapshot) Advice() (all []Problem) {
	cluster := Subject{"cluster", ""}
	if p := s.oneReplica(); p != nil && !s.allUp() {
		all = append(all, s.withUsableRemedies(*p))
	}
	strict := s.partitionsWhere(func(t *Topic, p *Partition) bool {
		return !p.Moving && len(p.Replicas) > 1 && t.MinInSync >= len(p.Replicas)
	})
	if n := len(strict.topics); n > 0 {
		p := s.problem("all_replicas_needed", Warning, cluster, Count(n, "topic")+Verb(n, " needs ", " need "),
			"all replicas", " for writes")
		p.Cause = "Restarting any node stops writes with acks=all to " + Names(strict.topics) + "."
		if s.Controller >= 0 {
			p.remedy(Remedy{Text: "Add a replica, or lower min.insync.replicas."})
		}
		all = append(all, *p)
	}
	var versions []string
	for _, n := range s.Nodes {
		if n.Version != "" && !slices.Contains(versions, n.Version) {
			versions = append(versions, n.Version)
		}
	}
	if len(versions) > 1 {
		p := s.problem("versions_differ", Warning, cluster, "The nodes run ", "different versions", "")
		p.Cause = "They run " + Names(versions) + "."
		p.remedy(Remedy{Text: "Finish the upgrade, one node at a time."})
		all = append(all, *p)
	}
	return all
}

// Headline returns a headline for the given number of problems.
func Headline(problems int) string {
	words := []string{"Everything is fine", "One thing needs attention", "Two", "Three", "Four", "Five"}
	switch {
	case problems < 2:
		return words[problems]
	case problems < len(words):
		return words[problems] + " things need attention"
	}
	return Number(problems) + " things need attention"
}

// Resilience says what happens if one more node fails.
func (s *Snapshot) Resilience() string {
	voters := 0
	for _, id := range s.Voters {
		if n := s.Node(id); n.Up() && !n.VoteLags {
			voters++
		}
	}
	alone := s.partitionsWhere(func(_ *Topic, p *Partition) bool { return len(p.InSync) < 2 })
	strict := s.partitionsWhere(func(t *Topic, p *Partition) bool { return len(p.InSync) <= t.MinInSync })
	switch {
	case len(s.Nodes) == 1:
		return "The cluster stops whenever this node does. With three nodes, any one of them may fail."
	case len(s.Voters) > 0 && 2*(voters-1) <= len(s.Voters):
		return "If a voter fails now, the metadata quorum has no majority, and no partition can get a new leader."
	case alone.partitions > 0:
		return fmt.Sprintf("No other replica can take over %v if a node fails now.", alone)
	case strict.partitions > 0:
		return fmt.Sprintf("If a node fails now, writes with acks=all can stop for %v.", strict)
	}
	if s.Partial || s.NotChecked.Has(PartQuorum, PartConfigs) {
		return "Every partition that you may see has another replica. Whether a node may fail was not checked in full."
	}
	return "Any one of them may fail: every partition has another replica that takes over."
}
