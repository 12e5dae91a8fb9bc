package simulation

import "math/rand/v2"

// Features are what a run has beside the producers, consumers, groups and transactions of every run.
type Features struct {
	// Shares adds a share group to the clients.
	Shares bool
	// Timed adds a client that uses a topic with timed delivery.
	Timed bool
	// Directories gives each node three log directories, and moves replicas between them.
	Directories bool
	// Bucket adds a bucket with faults, tiers most topics, runs the backup, and restores each of its cuts. It also starts
	// older copies of the cluster against that bucket.
	Bucket bool
	// Keys adds conditional appends and erasures.
	Keys bool
	// Link adds a second cluster, which copies the first and takes over. Directories and Bucket apply to both. The
	// clients of the other features run on the second one, once it has taken over.
	Link bool
	// Expiry adds a topic with a short retention, a host with another retention, and a clock that is a month off. It has no
	// effect together with Link.
	Expiry bool
	// Trash turns the trash on, and adds clients that delete topics and records and restore them.
	Trash bool
	// Unequal gives the hosts lasting distances and disks of their own, and judges the recovery under writes that never pause. It
	// has no effect on a single node, or together with Link.
	Unequal bool
	// Defaults leaves min.insync.replicas at its default, and destroys any one disk at any moment. It has no effect on fewer than
	// three nodes, or together with Link.
	Defaults bool
}

// DrawFeatures returns a seed's own set of features. It uses none of the run's random numbers, so the same seed gives
// the same run when these features are named.
func DrawFeatures(seed uint64) Features {
	r := rand.New(rand.NewPCG(seed, 0x6d6978))
	chance := func(percent int) bool { return r.IntN(100) < percent }
	return Features{
		Shares:      chance(40),
		Timed:       chance(40),
		Directories: chance(40),
		Bucket:      chance(40),
		Keys:        chance(40),
		Link:        chance(25),
		Expiry:      chance(50),
		Trash:       chance(40),
		Unequal:     chance(40),
		Defaults:    chance(40),
	}
}

// With returns the features that either set has.
func (f Features) With(g Features) Features {
	return Features{f.Shares || g.Shares, f.Timed || g.Timed, f.Directories || g.Directories, f.Bucket || g.Bucket, f.Keys || g.Keys,
		f.Link || g.Link, f.Expiry || g.Expiry, f.Trash || g.Trash, f.Unequal || g.Unequal, f.Defaults || g.Defaults}
}

// Names returns the features as the flags of test/simulation/simulate name them.
func (f Features) Names() (names []string) {
	all := map[string]bool{
		"shares": f.Shares, "timed": f.Timed, "directories": f.Directories, "bucket": f.Bucket, "keys": f.Keys, "link": f.Link,
		"expiry": f.Expiry, "trash": f.Trash, "unequal": f.Unequal, "defaults": f.Defaults,
	}
	for _, name := range sortedKeys(all) {
		if all[name] {
			names = append(names, name)
		}
	}
	if names == nil {
		return []string{"plain"}
	}
	return names
}

// features returns what a run needs to find the bug.
func (m *Mutant) features() Features {
	return Features{
		Shares: m.Shares, Timed: m.Timed, Directories: m.Directories, Bucket: m.Bucket, Keys: m.Index != nil, Link: m.Linked != nil,
		Expiry: m.Opinion != nil, Trash: m.Trash != nil, Unequal: m.Unequal, Defaults: m.Defaults,
	}
}

// addFeatures configures the hosts, and adds the features' clients. It must be called before the nodes start.
func (s *simulation) addFeatures(f Features) {
	if f.Shares {
		s.addQueue()
	}
	if f.Timed {
		s.addTimed()
	}
	if f.Directories {
		s.addDirectories()
	}
	if f.Bucket {
		s.addBucket()
	}
	if f.Keys {
		s.addKeys()
	}
	if f.Expiry && !f.Link {
		s.addExpiry()
	}
	if f.Trash {
		s.addTrash()
	}
	if f.Unequal && !f.Link && s.multiNode() {
		s.addLayout()
	}
	if f.Defaults && !f.Link && len(s.hosts) >= 3 {
		s.addDiskLoss()
	}
}
