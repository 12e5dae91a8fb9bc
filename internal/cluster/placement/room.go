package placement

import "slices"

// Fill is the part of a disk's capacity that replicas take, in percent.
//
// With a single limit, a disk would give up a replica, fall below the limit, and get one back. So each goal brings replicas
// only up to a level at which no other goal takes them away again.
type Fill int64

const (
	Comfortable Fill = 70 // evening and relief bring replicas up to here, and relief ends here
	Filling     Fill = 80 // relief begins above this; racks bring replicas up to here
	Tight       Fill = 90 // only missing copies go up to here; above it, relief matters more than racks
)

// FreePercent returns the part of a disk that is free at a level.
func (f Fill) FreePercent() int64 { return int64(100 - f) }

func (f Fill) of(capacity int64) int64 { return int64(float64(capacity) * float64(f) / 100) }

// holds reports whether a broker stays within a level if it gets more bytes.
func (b *broker) holds(more int64, level Fill) bool {
	if b.Full {
		return false
	}
	if len(b.Disks) == 0 {
		return true
	}
	fitsOneDisk := slices.ContainsFunc(b.Disks, func(d Disk) bool { return !d.Cordoned && d.Used+more < level.of(d.Capacity()) })
	return fitsOneDisk && b.occupied+more < level.of(b.capacity)
}

// fits reports whether a broker stays within a level with a replica of the partition.
func (b *broker) fits(p *partition, level Fill) bool {
	if p.IsOn(b.ID) {
		return b.holds(0, level)
	}
	return b.holds(p.Size, level)
}

// Relieve moves replicas off the disks that fill. It returns the replicas of those disks that stay nearly full.
func (s *Plan) Relieve(scope Scope) (stuck []Stuck) {
	step := s.step(ForDisk, scope)
	for _, b := range s.brokers {
		for disk := range b.Disks {
			if !b.Down && !b.Drained {
				stuck = append(stuck, step.relieveDisk(b, disk)...)
			}
		}
	}
	return stuck
}

// relief is a disk that gives up replicas.
type relief struct {
	from     *broker
	replicas []*partition // from small to large
	used     int64
	capacity int64
}

// space returns what a replica takes. Even an empty one cannot stay on a disk without any capacity.
func (p *partition) space() int64 { return max(p.Size, 1) }

func (r *relief) excess(level Fill) int64 { return r.used - level.of(r.capacity) }

func (s *step) relieveDisk(b *broker, disk int) (stuck []Stuck) {
	r := &relief{from: b, capacity: b.Disks[disk].Capacity()}
	for _, p := range b.held {
		// A broker with several disks chooses one only when a replica arrives.
		if p.Disks[b.ID] == disk && (len(b.Disks) == 1 || p.IsOn(b.ID)) {
			r.replicas = append(r.replicas, p)
			r.used += p.space()
		}
	}
	if r.excess(Filling) <= 0 {
		return nil
	}
	s.shed(r, Comfortable, func(p *partition) *broker {
		to, _ := s.bestBroker(p, b, Comfortable)
		if to == nil || !p.keepsRacks(b, to) {
			return nil
		}
		return to
	})
	// A replica on a full disk falls out of sync, so a crowded rack is the lesser evil.
	s.shed(r, Tight, func(p *partition) *broker {
		to, _ := s.bestBroker(p, b, Filling)
		return to
	})
	if r.excess(Tight) <= 0 {
		return nil
	}
	for _, p := range slices.Backward(r.replicas) {
		to, obstacle := s.bestBroker(p, b, Filling)
		switch {
		case !slices.Contains(p.on, b):
		case to == nil:
			stuck = append(stuck, Stuck{p.Topic, p.Number, b.ID, obstacle})
		case p.Owner != Planner && !s.allows(p.Partition):
			stuck = append(stuck, Stuck{p.Topic, p.Number, b.ID, Pinned})
		}
	}
	return stuck
}

// shed moves replicas until a disk is at a level. To copy little, it takes the largest that do not overshoot, and then the
// smallest that does. target returns where a replica can go, or nil.
func (s *step) shed(r *relief, level Fill, target func(*partition) *broker) {
	try := func(p *partition) {
		worthMoving := p.weight > 0 || r.excess(Tight) > 0
		if r.excess(level) <= 0 || !worthMoving || !slices.Contains(p.on, r.from) || !s.movable(p) {
			return
		}
		if to := target(p); to != nil {
			s.move(p, r.from, to)
			r.used -= p.space()
		}
	}
	for _, p := range slices.Backward(r.replicas) {
		if p.weight > 0 && p.space() <= r.excess(level) {
			try(p)
		}
	}
	for _, p := range r.replicas {
		if p.weight > 0 {
			try(p)
		}
	}
	var small int64
	for _, p := range r.replicas {
		small += p.space() - p.weight
	}
	// Small replicas move only if that ends the trouble, or if they cannot be written where they are.
	if small >= r.excess(level) || r.from.Full {
		for _, p := range slices.Backward(r.replicas) {
			try(p)
		}
	}
}
