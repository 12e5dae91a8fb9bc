package assign

import (
	"slices"
	"strings"
)

// Simple is the assignor of share groups (KIP-932), in which several members can consume a partition. available returns
// the partitions of a topic that may be assigned, sorted.
//
// Every partition gets at least one member, and every member gets at least one partition, if its topics have any.
// Within these rules, Simple minimizes the number of members per partition. Members keep their previous partitions
// where possible. If the members have different subscriptions, each topic is assigned separately.
func Simple(members []Member, available func(Topic) []Partition) [][]Partition {
	order := make([]int, len(members))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(members[a].ID, members[b].ID) })
	result := make([][]Partition, len(members))
	if len(members) > 0 && !slices.ContainsFunc(members,
		func(m Member) bool { return !slices.Equal(m.Topics, members[0].Topics) }) {
		var all []Partition
		for _, t := range members[0].Topics {
			all = append(all, available(t)...)
		}
		share(members, order, all, result)
	} else {
		subscribers := map[Topic][]int{}
		for _, i := range order {
			for _, t := range members[i].Topics {
				subscribers[t] = append(subscribers[t], i)
			}
		}
		for t, indexes := range subscribers { // any order: the result is sorted below
			share(members, indexes, available(t), result)
		}
	}
	for _, partitions := range result {
		slices.SortFunc(partitions, Partition.Compare)
	}
	return result
}

// share distributes sorted partitions among the members with the given indexes, and appends them to result. The
// members' previous partitions must be sorted.
func share(members []Member, indexes []int, partitions []Partition, result [][]Partition) {
	if len(partitions) == 0 {
		return
	}
	ceil := func(a, b int) int { return (a + b - 1) / b }
	sharing := ceil(len(indexes), len(partitions))
	places := sharing * len(partitions)
	quota := func(n int) int { return ceil(places*(n+1), len(indexes)) - ceil(places*n, len(indexes)) }
	taken, given := make([]int, len(partitions)), make([][]int, len(indexes))
	for n, i := range indexes {
		previous := members[i].Partitions
		from, _ := slices.BinarySearchFunc(previous, partitions[0], Partition.Compare)
		for _, p := range previous[from:] {
			at, ok := slices.BinarySearchFunc(partitions, p, Partition.Compare)
			if at == len(partitions) || len(given[n]) == quota(n) {
				break
			}
			if ok && taken[at] < sharing {
				given[n], taken[at] = append(given[n], at), taken[at]+1
			}
		}
	}
	open := 0 // index of the first partition that can take another member
	for n, i := range indexes {
		for open < len(partitions) && taken[open] == sharing {
			open++
		}
		for at := open; at < len(partitions) && len(given[n]) < quota(n); at++ {
			// If partitions are shared, a member has at most two of them.
			if taken[at] < sharing && (sharing == 1 || !slices.Contains(given[n], at)) {
				given[n], taken[at] = append(given[n], at), taken[at]+1
			}
		}
		for _, at := range given[n] {
			result[i] = append(result[i], partitions[at])
		}
	}
}
