package main

import (
	"slices"
	"sort"
	"time"
)

// delayedCommit is the latency at or above which a commit may have been retried. The client may have sent the original
// request on a connection that it later abandoned, and that request may arrive after newer commits. Kafka's protocol
// does not prevent that, so it is not a violation.
const delayedCommit = time.Second

type groupPartition struct {
	group     string
	partition int32
}

// checkGroups checks that a group keeps its committed offsets, and that only the owner of a partition can commit
// offsets for it.
func (c *checker) checkGroups() {
	commits, assignments := map[groupPartition][]*commit{}, map[groupPartition][]*assignment{}
	for _, one := range c.Commits {
		gp := groupPartition{one.Group, one.Partition}
		commits[gp] = append(commits[gp], one)
	}
	for _, a := range c.Assignments {
		gp := groupPartition{a.Group, a.Partition}
		assignments[gp] = append(assignments[gp], a)
	}
	groups := map[string]bool{}
	for _, consumer := range c.Consumers {
		if consumer.Group != "" {
			groups[consumer.Group] = true
		}
		for _, r := range consumer.Reads {
			if r.First {
				c.checkStart(consumer, r, commits[groupPartition{consumer.Group, r.Partition}])
			}
		}
	}
	for _, group := range sortedKeys(groups) {
		for _, partition := range sortedKeys(c.Log) {
			gp := groupPartition{group, partition}
			c.checkOwners(gp, commits[gp], assignments[gp])
			c.checkBackwards(gp, commits[gp], assignments[gp])
			c.checkFinalOffset(gp, commits[gp])
		}
	}
}

// mayBeDelayed reports whether a commit of the given offset may have arrived after newer commits.
func mayBeDelayed(commits []*commit, offset int64) bool {
	return slices.ContainsFunc(commits, func(one *commit) bool {
		return one.Offset == offset && (!one.Acked || one.End-one.Start >= delayedCommit)
	})
}

// checkStart checks that a member starts reading a newly assigned partition at the committed offset.
func (c *checker) checkStart(consumer *consumer, r read, commits []*commit) {
	var least, most int64
	for _, one := range commits {
		if one.Acked && one.End < r.Assigned {
			least = max(least, one.Offset)
		}
		if one.Start < r.At {
			most = max(most, one.Offset)
		}
	}
	if r.Offset < least && !mayBeDelayed(commits, r.Offset) {
		c.report("lost-commit",
			"%s was assigned partition %d at %v and started at offset %d, but offset %d was committed",
			consumer.Name, r.Partition, r.Assigned, r.Offset, least)
	}
	if r.Offset > most && c.hasRecordBetween(r.Partition, most-1, r.Offset) {
		c.report("poll-skip",
			"%s was assigned partition %d at %v and started at offset %d, but no offset above %d was committed",
			consumer.Name, r.Partition, r.Assigned, r.Offset, most)
	}
}

// checkOwners checks that the coordinator rejects commits from a former owner as soon as another member owns the
// partition. The former owner may still read, because it learns of the change later.
func (c *checker) checkOwners(gp groupPartition, commits []*commit, assignments []*assignment) {
	for _, one := range commits {
		if !one.Acked {
			continue
		}
		own := latest(assignments, one.Start, func(a *assignment) bool { return a.Member == one.Member })
		if own == nil {
			continue
		}
		other := latest(assignments, one.Start, func(a *assignment) bool {
			return a.Member != one.Member && (a.To == 0 || a.To > one.End)
		})
		if other != nil && other.From > own.From {
			c.report("two-owners", "%s committed offset %d of partition %d at %v, but %s has owned the partition since %v",
				one.Member, one.Offset, gp.partition, one.Start, other.Member, other.From)
		}
	}
}

// latest returns the newest assignment with From <= until for which match returns true, or nil.
func latest(assignments []*assignment, until time.Duration, match func(*assignment) bool) *assignment {
	var found *assignment
	for _, a := range assignments {
		if a.From <= until && match(a) && (found == nil || a.From > found.From) {
			found = a
		}
	}
	return found
}

// checkBackwards checks that committed offsets never decrease while a member owns the partition. After a new
// assignment, the member may start at a lower offset, which is covered by checkStart.
func (c *checker) checkBackwards(gp groupPartition, commits []*commit, assignments []*assignment) {
	done := slices.DeleteFunc(slices.Clone(commits), func(one *commit) bool { return !one.Acked })
	slices.SortFunc(done, func(a, b *commit) int { return int(a.End - b.End) })
	for _, one := range done {
		since := time.Duration(-1)
		if own := latest(assignments, one.Start, func(a *assignment) bool { return a.Member == one.Member }); own != nil {
			since = own.From
		}
		earlier := sort.Search(len(done), func(i int) bool { return done[i].End >= one.Start })
		for i := earlier - 1; i >= 0 && done[i].End >= since; i-- {
			if done[i].Offset > one.Offset {
				c.report("commit-backwards", "%s committed offset %d of partition %d at %v, but %s had already committed offset %d",
					one.Member, one.Offset, gp.partition, one.Start, done[i].Member, done[i].Offset)
				break
			}
		}
	}
}

// checkFinalOffset checks that the group still has the highest acknowledged offset at the end of the run.
func (c *checker) checkFinalOffset(gp groupPartition, commits []*commit) {
	var acknowledged int64
	for _, one := range commits {
		if one.Acked {
			acknowledged = max(acknowledged, one.Offset)
		}
	}
	if final := c.Committed[gp.group][gp.partition]; final < acknowledged && !mayBeDelayed(commits, final) {
		c.report("lost-commit", "the final offset of %s in partition %d is %d, but %d was acknowledged", gp.group, gp.partition, final, acknowledged)
	}
}
