package placement

import "cmp"

// A rank orders the candidates of one choice. Lower is better, and earlier fields matter more. A condition counts as 1.

// targetRank ranks a broker as the new place of a replica.
type targetRank struct {
	crowding  int // see partition.crowding
	fillsDisk int // beyond the comfortable level
	goesAway  int // it is in maintenance, or moves are emptying it
	needsCopy int // a replica that was about to go needs none
	bytes     int // its excess, unless the replica is negligible
	replicas  int
	leaders   int // if the replica is the preferred leader
	ofTopic   int // replicas
}

func (r targetRank) compare(other targetRank) int {
	return cmp.Or(
		cmp.Compare(r.crowding, other.crowding),
		cmp.Compare(r.fillsDisk, other.fillsDisk),
		cmp.Compare(r.goesAway, other.goesAway),
		cmp.Compare(r.needsCopy, other.needsCopy),
		cmp.Compare(r.bytes, other.bytes),
		cmp.Compare(r.replicas, other.replicas),
		cmp.Compare(r.leaders, other.leaders),
		cmp.Compare(r.ofTopic, other.ofTopic),
	)
}

// newRank ranks a broker for a replica of a new partition.
type newRank struct {
	down        int
	tight       int // its disks are
	crowding    int // see partition.crowding
	maintenance int
	fillsDisk   int // its disks are beyond the comfortable level
	ofTopic     int // leaders for the first replica, and otherwise replicas
	heavy       int // see Load.Heavy
	ofAll       int // like ofTopic
}

func (r newRank) compare(other newRank) int {
	return cmp.Or(
		cmp.Compare(r.down, other.down),
		cmp.Compare(r.tight, other.tight),
		cmp.Compare(r.crowding, other.crowding),
		cmp.Compare(r.maintenance, other.maintenance),
		cmp.Compare(r.fillsDisk, other.fillsDisk),
		cmp.Compare(r.ofTopic, other.ofTopic),
		cmp.Compare(r.heavy, other.heavy),
		cmp.Compare(r.ofAll, other.ofAll),
	)
}

// replicaRank ranks a replica of a partition that has too many.
type replicaRank struct {
	outOfSync    int
	follows      int
	closed       int // its broker gets no replicas
	neighbours   int // in its rack
	unwanted     int // its broker is being emptied, or its disks fill
	notPreferred int
	bytes        int // its broker's excess, unless the replica is negligible
	replicas     int // of its broker
}

func (r replicaRank) compare(other replicaRank) int {
	return cmp.Or(
		cmp.Compare(r.outOfSync, other.outOfSync),
		cmp.Compare(r.follows, other.follows),
		cmp.Compare(r.closed, other.closed),
		cmp.Compare(r.neighbours, other.neighbours),
		cmp.Compare(r.unwanted, other.unwanted),
		cmp.Compare(r.notPreferred, other.notPreferred),
		cmp.Compare(r.bytes, other.bytes),
		cmp.Compare(r.replicas, other.replicas),
	)
}

// crowdedRank ranks a replica that shares its rack. The worst one leaves.
type crowdedRank struct {
	neighbours   int
	outOfSync    int
	notPreferred int
	bytes        int // its broker's excess
	replicas     int // of its broker
}

func (r crowdedRank) compare(other crowdedRank) int {
	return cmp.Or(
		cmp.Compare(r.neighbours, other.neighbours),
		cmp.Compare(r.outOfSync, other.outOfSync),
		cmp.Compare(r.notPreferred, other.notPreferred),
		cmp.Compare(r.bytes, other.bytes),
		cmp.Compare(r.replicas, other.replicas),
	)
}

// evenRank ranks a partition for a step between two brokers.
type evenRank struct {
	wrongRole int // it moves a leader where a follower is wanted, or the reverse
	topicEven int // how much more of the partition's topic the receiving broker has
	miss      int // how far its traffic is from the ideal amount
}

func (r evenRank) compare(other evenRank) int {
	return cmp.Or(
		cmp.Compare(r.wrongRole, other.wrongRole),
		cmp.Compare(r.topicEven, other.topicEven),
		cmp.Compare(r.miss, other.miss),
	)
}
