package worker

import (
	"cmp"
	"slices"
	"time"
)

// Balancing tasks
//
// The simple way to divide tasks among workers is to stop all tasks and assign them again. Each change would then
// interrupt every connector. Instead, a running task stays where it is, unless its worker has more than its fair share
// of tasks. In that case the worker first stops the task, and another worker gets it in a second round, because a task
// must not run on two workers at the same time.
//
// A restarting worker is only gone briefly. If the other workers took over its tasks immediately, there would be two
// interruptions instead of one, so the reassignment of a missing worker's tasks is delayed. There is no delay if a
// worker stops cleanly, because its status records show that its tasks have stopped.

// taskID identifies a task of a connector.
type taskID struct {
	Connector string `json:"connector"`
	Task      int    `json:"task"`
}

func (t taskID) compare(other taskID) int {
	return cmp.Or(cmp.Compare(t.Connector, other.Connector), cmp.Compare(t.Task, other.Task))
}

// balancer divides the tasks among the members of a group. Only the leader of the group uses it.
type balancer struct {
	delay    time.Duration     // how long to delay reassigning a missing member's tasks
	owners   map[taskID]string // the owner of each task after the last round
	deadline time.Time         // when the delayed tasks are reassigned; zero if there are none
}

// share is the change to one member's tasks in a rebalance round.
type share struct {
	Assigned []taskID      `json:"assigned"` // in addition to the tasks that the member already has
	Revoked  []taskID      `json:"revoked"`  // the member stops these tasks and rejoins
	Delay    time.Duration `json:"delay"`    // if not 0, the member rejoins after this delay
}

// assignWithHomes gives the tasks in homes to their members, and divides the others.
func (b *balancer) assignWithHomes(
	now time.Time, tasks []taskID, held map[string][]taskID, homes map[taskID]string, released func(taskID) bool,
) map[string]*share {
	movable := func(tasks []taskID) []taskID {
		return slices.DeleteFunc(slices.Clone(tasks), func(t taskID) bool { return homes[t] != "" })
	}
	others := map[string][]taskID{}
	for member, list := range held {
		others[member] = movable(list)
	}
	shares := b.assign(now, movable(tasks), others, released)
	for t, home := range homes {
		sendHome(t, home, held, shares)
		b.owners[t] = home
	}
	return shares
}

// sendHome changes the shares so that a task goes to a member. If another one holds it, that takes two rounds.
func sendHome(t taskID, home string, held map[string][]taskID, shares map[string]*share) {
	isHeld := false
	for member, tasks := range held {
		if !slices.Contains(tasks, t) {
			continue
		}
		isHeld = true
		if member != home {
			shares[member].Revoked = append(shares[member].Revoked, t)
		}
	}
	if !isHeld {
		shares[home].Assigned = append(shares[home].Assigned, t)
	}
}

// assign divides the tasks among the members. The "held" map lists the tasks that each member is running. The
// "released" callback reports whether a task's last owner stopped it cleanly.
func (b *balancer) assign(now time.Time, tasks []taskID, held map[string][]taskID, released func(taskID) bool) map[string]*share {
	shares := map[string]*share{}
	holders := map[taskID]int{}
	for member, list := range held {
		shares[member] = &share{}
		for _, t := range list {
			holders[t]++
		}
	}
	exists := map[taskID]bool{}
	for _, t := range tasks {
		exists[t] = true
	}
	owners := map[taskID]string{}
	kept := map[string][]taskID{}
	for member, list := range held {
		for _, t := range list {
			if exists[t] && holders[t] == 1 {
				owners[t] = member
				kept[member] = append(kept[member], t)
			} else {
				shares[member].Revoked = append(shares[member].Revoked, t)
			}
		}
	}
	free, waiting := b.unowned(now, tasks, holders, shares, released)
	if !waiting {
		b.revokeExcess(len(tasks), kept, shares, owners)
	}
	for _, t := range free {
		member := leastLoaded(shares, kept)
		shares[member].Assigned = append(shares[member].Assigned, t)
		kept[member] = append(kept[member], t)
		owners[t] = member
	}
	if waiting {
		for _, s := range shares {
			s.Delay = b.deadline.Sub(now)
		}
		for t, owner := range b.owners { // delayed tasks keep their owner
			if exists[t] && holders[t] == 0 && owners[t] == "" {
				owners[t] = owner
			}
		}
	}
	b.owners = owners
	return shares
}

// unowned returns the tasks that no member runs and that can be assigned. waiting reports whether any other tasks are
// delayed because their owner has disappeared and may come back.
func (b *balancer) unowned(now time.Time, tasks []taskID, holders map[taskID]int, members map[string]*share, released func(taskID) bool) (free []taskID, waiting bool) {
	var lost []taskID
	for _, t := range tasks {
		if holders[t] > 0 {
			continue
		}
		owner := b.owners[t]
		if owner == "" || members[owner] != nil || released(t) {
			free = append(free, t)
		} else {
			lost = append(lost, t)
		}
	}
	if len(lost) > 0 && b.deadline.IsZero() {
		b.deadline = now.Add(b.delay)
	}
	if len(lost) > 0 && now.Before(b.deadline) {
		return free, true
	}
	b.deadline = time.Time{}
	return append(free, lost...), false
}

// revokeExcess revokes tasks from members that have more than their fair share. It updates kept, shares and owners.
func (b *balancer) revokeExcess(total int, kept map[string][]taskID, shares map[string]*share, owners map[taskID]string) {
	members := sortedMembers(shares, kept)
	fair, larger := total/len(members), total%len(members)
	for i := len(members) - 1; i >= 0; i-- { // the members with the most tasks get the larger shares
		member, quota := members[i], fair
		if larger > 0 {
			quota++
			larger--
		}
		list := kept[member]
		if len(list) <= quota {
			continue
		}
		slices.SortFunc(list, taskID.compare)
		for _, t := range list[quota:] {
			delete(owners, t)
		}
		shares[member].Revoked = append(shares[member].Revoked, list[quota:]...)
		kept[member] = list[:quota:quota]
	}
}

func leastLoaded(shares map[string]*share, kept map[string][]taskID) string {
	return sortedMembers(shares, kept)[0]
}

// sortedMembers returns the members, those with the fewest tasks first.
func sortedMembers(shares map[string]*share, kept map[string][]taskID) []string {
	members := make([]string, 0, len(shares))
	for member := range shares {
		members = append(members, member)
	}
	slices.SortFunc(members, func(a, b string) int {
		return cmp.Or(cmp.Compare(len(kept[a]), len(kept[b])), cmp.Compare(a, b))
	})
	return members
}
