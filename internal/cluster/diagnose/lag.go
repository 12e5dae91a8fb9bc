package diagnose

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"time"
)

const (
	// minLag is the lag below which a group counts as keeping up. Consumers commit every 5 s by default.
	minLag = 10 * time.Second
	// rateTolerance is how much two rates have to differ to count as different.
	rateTolerance = 1.05
	// HotShare is the fraction of a partition's records that one key must exceed to be reported as a hot key.
	HotShare = 0.3
)

// lag holds the state needed to explain why one group is behind.
type lag struct {
	*Problem
	s     *Snapshot
	group *Group
	total Progress
	worst *Position // the partition with the oldest unread record
}

// Lag explains why a group is behind, or returns nil if it keeps up. The severity is Info if the lag is small or
// shrinking, or if the group is not in use.
func (s *Snapshot) Lag(g *Group) *Problem {
	isQuery := isQueryGroup(g.Name)
	if isQuery && s.isRebuildGroup(g.Name) {
		return nil
	}
	if isQuery {
		g = withoutEventTimes(g)
	}
	total := g.Progress()
	if total.Lag == 0 && !total.LagUnknown || total.Waiting < min(minLag, s.LagLimit) {
		return nil
	}
	l := &lag{s: s, group: g, total: total, worst: g.Worst()}
	trend := ""
	if total.Read >= 0 && total.Written > total.Read*rateTolerance {
		trend = " and falling further"
	}
	behind := Duration(total.Waiting) + " behind"
	if l.worst.Committed < 0 {
		behind = "up to " + behind
	}
	l.Problem = s.problem("group_behind", Warning, Subject{"group", g.Name}, g.Name+" is ", behind, trend)
	if began := s.Time.Add(-total.Waiting); began.Before(l.Since) {
		l.Since = began
	}
	// A consumer that began at the end of a partition has nothing to commit there until a record arrives. So a partition
	// without a commit is a problem only if records have arrived and there is still none.
	late := Group{Positions: slices.DeleteFunc(slices.Clone(g.Positions), func(p Position) bool {
		return p.Waiting < s.lagLimitOf(p.Topic) || p.Committed < 0 && p.Stalled < s.LagLimit
	})}
	if len(late.Positions) == 0 {
		l.Severity = Info
	} else {
		l.worst = late.Worst()
	}
	l.history()
	if isQuery {
		l.explainQuery()
		return l.Problem
	}
	for _, explains := range []func() bool{l.noMembers, l.noLeader, l.heldByTransaction, l.queue, l.rebalancing,
		l.backingOff, l.stuck, l.uncommitted, l.catchingUp, l.onePartition, l.tooSlow} {
		if explains() {
			return l.Problem
		}
	}
	l.Cause = fmt.Sprintf("It has %s to read. The oldest is in %s.", total.Amount().Records(), l.partition())
	l.remedy(Remedy{Text: "Look at the group's partitions and members.", Command: CommandFor("group describe", g.Name)})
	return l.Problem
}

// Worst returns the group's position in the partition with the oldest unread record. The group must have at least one
// position.
func (g *Group) Worst() *Position {
	worst := &g.Positions[0]
	for i := range g.Positions {
		if p := &g.Positions[i]; cmp.Or(cmp.Compare(p.Waiting, worst.Waiting), cmp.Compare(p.Lag, worst.Lag)) > 0 {
			worst = p
		}
	}
	return worst
}

// history adds facts to the problem: recent membership changes, and the number of records that retention deleted before
// the group read them.
func (l *lag) history() {
	for _, e := range slices.Backward(l.s.Events) {
		if e.Subject == l.Subject && len(l.Evidence) < 3 && e.Time.After(l.Since.Add(-time.Minute)) {
			l.Evidence = slices.Insert(l.Evidence, 0, Evidence{&e.Time, e.Text + "."})
		}
	}
	lost := int64(0)
	for _, p := range l.group.Positions {
		lost += p.Lost
	}
	if n := l.total.Uncommitted; n > 0 {
		l.fact("There is no commit yet in %s, so all records there count as unread.", Count(n, "partition"))
	}
	if lost > 0 {
		l.fact("Retention has deleted %s that the group had not read.", Count(lost, "record"))
	}
}

func (l *lag) partition() string {
	return fmt.Sprintf("partition %d of %s", l.worst.Partition, l.worst.Topic)
}

func (l *lag) noMembers() bool {
	// Consumers in a group of type "offsets" commit offsets without joining, so the group never has members.
	if len(l.group.Members) > 0 || l.group.Type == "offsets" && l.total.Read > 0 {
		return false
	}
	l.Cause = fmt.Sprintf("No consumer is running, and %s %s waiting.",
		l.total.Amount().Records(), Verb(l.total.Lag, "is", "are"))
	if l.total.Written > 0 {
		l.Cause += " " + l.arrivals()
	} else {
		l.Severity = Info
	}
	l.remedy(Remedy{Text: "Start the consumer. It continues where the group stopped."})
	l.remedy(Remedy{Text: "If the group is no longer needed, delete it.",
		Command: CommandFor("group delete", l.group.Name)})
	return true
}

// arrivals says how fast the group's topics grow. It uses the rates that the list of topics shows. The group's own rate
// covers a longer time, or is estimated from timestamps.
func (l *lag) arrivals() string {
	rate, topics := 0.0, map[string]bool{}
	for _, position := range l.group.Positions {
		if p := l.s.Partition(position.Topic, position.Partition); p != nil && p.Rate > 0 {
			rate += p.Rate
			topics[position.Topic] = true
		}
	}
	if rate == 0 {
		return "The newest arrived recently."
	}
	text := Rate(max(rate, 0.1)) + " more arrive each second"
	if len(topics) > 1 {
		text += ", in " + Count(len(topics), "topic") + " together"
	}
	return text + "."
}

func (l *lag) noLeader() bool {
	p := l.s.Partition(l.worst.Topic, l.worst.Partition)
	if p == nil || p.Leader >= 0 {
		return false
	}
	l.Severity = Info // the offline partition is reported as its own problem
	if l.s.isInDoubt(p) {
		l.Cause = fmt.Sprintf("No leader of %s answers.", l.partition())
		return true
	}
	l.Cause = fmt.Sprintf("It cannot read %s, which has no leader.", l.partition())
	l.remedy(Remedy{Text: "Start the nodes that are down.", Label: "See the nodes", Link: "/nodes"})
	return true
}

func (l *lag) heldByTransaction() bool {
	for i := range l.s.Transactions {
		t := &l.s.Transactions[i]
		open := l.s.Time.Sub(t.Started)
		if l.worst.Read <= 0 && open > l.worst.Waiting*9/10 &&
			slices.Contains(t.Partitions, PartitionID{l.worst.Topic, l.worst.Partition}) {
			l.Cause = fmt.Sprintf("%s has had a transaction open in %s for %s. Consumers with "+
				"isolation.level=read_committed cannot read past it.", t.ID, l.partition(), Duration(open))
			l.remedy(abortRemedy(t))
			return true
		}
	}
	return false
}

// queue explains the lag of a share group. Its members do not own partitions, so adding members always helps.
func (l *lag) queue() bool {
	w, members := l.worst, len(l.group.Members)
	switch {
	case l.group.Type != "share" || w.Committed < 0:
		return false
	case l.stalled():
		l.Cause = fmt.Sprintf("No worker has finished offset %d in %s for %s. The group can read only "+
			"share.partition.max.record.locks records ahead of it.", w.Committed+w.Lost, l.partition(), Duration(w.Stalled))
		l.remedy(Remedy{Text: "Check the workers' logs. They may be releasing this record, or renewing its lock.",
			Label: "See the record", Link: fmt.Sprintf("/topics/%s/%d/%d", w.Topic, w.Partition, w.Committed+w.Lost)})
	case l.catchingUp():
	case l.total.Read < 0:
		return false
	default:
		l.Cause = fmt.Sprintf("%s %s %s records/s, and %s are written.", Count(members, "worker"),
			Verb(members, "finishes", "finish"), Rate(l.total.Read), Rate(l.total.Written))
		l.remedy(Remedy{Text: "Start more workers. A share group can have more workers than partitions."})
	}
	return true
}

// stalled reports whether the group is stuck in its worst partition: it has made no progress there for about as long as
// the oldest unread record has been waiting, or for at least LagLimit.
func (l *lag) stalled() bool {
	w := l.worst
	return w.Stalled > 0 && w.Stalled >= min(l.s.LagLimit, w.Waiting*9/10)
}

func (l *lag) rebalancing() bool {
	if l.group.Departures < 3 || l.group.Type == "share" {
		return false
	}
	l.Cause = fmt.Sprintf("Members have left %d times in the last 10 min, and each rebalance interrupts reading.",
		l.group.Departures)
	l.remedy(Remedy{Text: "Check whether the consumers crash, or take longer than max.poll.interval.ms between polls. " +
		"If they take too long, lower max.poll.records."})
	return true
}

func (l *lag) stuck() bool {
	w := l.worst
	if w.Member == nil || !l.stalled() {
		return false
	}
	if w.Committed < 0 {
		l.Cause = fmt.Sprintf("%s is connected, but has never committed an offset for %s.", w.Member.Name, l.partition())
		l.remedy(Remedy{Text: "Check that the consumer commits the records that it has processed."})
		return true
	}
	l.Cause = fmt.Sprintf("%s is connected, but has committed nothing for %s. It is at offset %d in %s.",
		w.Member.Name, Duration(w.Stalled), w.Committed, l.partition())
	l.remedy(Remedy{Text: fmt.Sprintf("Check the log of %s on %s. It may be failing on this record.",
		w.Member.Name, w.Member.Host),
		Label: "See the record", Link: fmt.Sprintf("/topics/%s/%d/%d", w.Topic, w.Partition, w.Committed+w.Lost)})
	l.remedy(Remedy{Text: "To skip the record, stop the consumers and move the offset.", Command: CommandFor("group reset",
		l.group.Name, "--topic", fmt.Sprintf("%s:%d", w.Topic, w.Partition), "--to", fmt.Sprint(w.Committed+w.Lost+1))})
	return true
}

func (l *lag) uncommitted() bool {
	if l.worst.Committed >= 0 {
		return false
	}
	l.Cause = fmt.Sprintf("It has %s to read. It has no commit yet in %s, so its position there is unknown.",
		l.total.Amount().Records(), l.partition())
	l.remedy(Remedy{Text: "Look at the group's partitions and members.", Command: CommandFor("group describe", l.group.Name)})
	return true
}

func (l *lag) catchingUp() bool {
	t, w := l.total, l.worst
	if t.Written < 0 || t.Read <= t.Written*rateTolerance || w.Read <= w.Written {
		return false
	}
	l.Severity = Info
	l.Cause = fmt.Sprintf("It is catching up: it reads %s records/s while %s are written, and needs about %s more.",
		Rate(t.Read), Rate(t.Written), Duration(t.CatchUp()))
	return true
}

// onePartition explains a lag that is concentrated in one of the group's partitions.
func (l *lag) onePartition() bool {
	w, others := l.worst, len(l.group.Positions)-1
	if others < 2 || w.Member == nil || w.Read < 0 || w.Lag*3 < l.total.Lag*2 {
		return false
	}
	records := Remedy{Text: "Look at the records of this partition.", Label: "See these records",
		Link: fmt.Sprintf("/topics/%s?partition=%d", w.Topic, w.Partition)}
	written, read := (l.total.Written-w.Written)/float64(others), (l.total.Read-w.Read)/float64(others)
	if w.Written <= 2*written {
		l.Cause = fmt.Sprintf("%s reads %s records/s from %s, while the other partitions are read at %s.",
			w.Member.Name, Rate(w.Read), l.partition(), Rate(read))
		l.remedy(Remedy{Text: fmt.Sprintf("Check the load and the log of %s on %s.", w.Member.Name, w.Member.Host)})
		l.remedy(records)
		return true
	}
	l.Cause = fmt.Sprintf("Partition %d gets %s records/s, and its consumer reads %s of them.",
		w.Partition, Rate(w.Written), Rate(w.Read))
	l.fact("The other partitions get %s records/s each.", Rate(written))
	if w.HotShare > HotShare {
		l.fact("%.0f%% of the newest records in partition %d have the same key, %s.", 100*w.HotShare, w.Partition, w.HotKey)
		records.Link += "&q=" + url.QueryEscape(fmt.Sprintf("key == %q", w.HotKey))
	}
	if w.Member.Partitions > 1 {
		l.remedy(Remedy{Text: fmt.Sprintf("Add consumers: %s reads %d partitions.", w.Member.Name, w.Member.Partitions)})
	}
	l.remedy(Remedy{Text: "Choose keys that spread the records more evenly."})
	l.remedy(records)
	return true
}

func (l *lag) tooSlow() bool {
	members, partitions := len(l.group.Members), len(l.group.Positions)
	if l.total.Read < 0 || members == 0 {
		return false
	}
	l.Cause = fmt.Sprintf("%s %s %s records/s, and %s are written. ",
		Count(members, "member"), Verb(members, "reads", "read"), Rate(l.total.Read), Rate(l.total.Written))
	if members < partitions {
		l.Cause += fmt.Sprintf("%s allow up to %s.", Count(partitions, "partition"), Count(partitions, "member"))
		l.remedy(Remedy{Text: "Start more consumers in this group."})
		return true
	}
	l.Cause += "More members do not help, because each partition already has its own member."
	l.remedy(Remedy{Text: "Process each record faster."})
	if t := l.s.Topic(l.worst.Topic); t != nil {
		l.remedy(Remedy{Text: "Add partitions and consumers. This moves keys to other partitions.",
			Command: CommandFor("topic alter", t.Name, "-p", fmt.Sprint(2*len(t.Partitions))),
			Label:   "See the partitions", Link: "/topics/" + t.Name + "/partitions"})
	}
	return true
}

// retryTopic matches the topics from which Spring reads a failed record again, after a delay that the name may give in milliseconds.
var retryTopic = regexp.MustCompile(`-retry(?:-(\d{1,10}))?$`)

// usualBackOff is allowed for a retry topic whose name does not give a longer delay.
const usualBackOff = time.Hour

func (s *Snapshot) lagLimitOf(topic string) time.Duration {
	parts := retryTopic.FindStringSubmatch(topic)
	if parts == nil {
		return s.LagLimit
	}
	ms, _ := strconv.Atoi(parts[1]) // 0 without a number
	return s.LagLimit + max(usualBackOff, time.Duration(ms)*time.Millisecond)
}

func (l *lag) backingOff() bool {
	if l.worst.Member == nil || !retryTopic.MatchString(l.worst.Topic) {
		return false
	}
	l.Cause = fmt.Sprintf("%s looks like a retry topic, whose consumer waits on purpose.", l.worst.Topic)
	l.remedy(Remedy{Text: "If its back-off is shorter than that, check the consumer's log.", Command: CommandFor("group describe", l.group.Name)})
	return true
}

// UncertainGroups returns the groups that may be behind in a partition without a commit. It takes several snapshots to tell.
func (s *Snapshot) UncertainGroups() (names []string) {
	isUncertain := func(p Position) bool { return p.Member != nil && p.Committed < 0 && p.Waiting >= s.lagLimitOf(p.Topic) }
	for _, g := range s.Groups {
		if slices.ContainsFunc(g.Positions, isUncertain) {
			names = append(names, g.Name)
		}
	}
	return names
}
