package placement

import "slices"

// Name identifies a partition.
type Name struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// Forecast is what happens if some brokers fail now, all at once. It leaves out what is as bad already.
type Forecast struct {
	Nodes []int32 `json:"nodes"`
	// Voters is 0 if they are unknown. QuorumHolds is then false, and the partitions are listed as if it were true.
	Voters      int  `json:"voters"`
	VotersLeft  int  `json:"voters_left"`
	QuorumHolds bool `json:"quorum_holds"`
	// Offline partitions can be neither read nor written. ReadOnly ones take no writes with acks=all.
	Offline  []Name `json:"offline"`
	ReadOnly []Name `json:"read_only"`
	// Bytes is how much a repair copies if the brokers never return, and Stuck what it cannot replace.
	Bytes int64   `json:"bytes"`
	Stuck []Stuck `json:"stuck"`
	// NeedsDrain is set if the repair does not begin by itself: because of the setting in RepairOff, or else because too many
	// brokers are down.
	NeedsDrain bool   `json:"needs_drain"`
	RepairOff  string `json:"repair_off,omitempty"`
	// RoomChecked is false if the disks of a remaining broker are unknown.
	RoomChecked bool `json:"room_checked"`
	// Impaired lists the remaining brokers that count only in part, or not at all.
	Impaired []Impairment `json:"impaired,omitempty"`
	// Doubtful is set if all is well only with the brokers in NotChecked.
	NotChecked []Unchecked `json:"not_checked,omitempty"`
	Doubtful   bool        `json:"doubtful,omitempty"`
}

// Safe reports whether clients can go on as before.
func (f Forecast) Safe() bool {
	return f.QuorumHolds && len(f.Offline)+len(f.ReadOnly) == 0 && !f.Doubtful
}

// WhatIf returns the forecast for the loss of some brokers.
func (c Cluster) WhatIf(lost []int32) Forecast {
	f := Forecast{Nodes: lost, Voters: len(c.Voters), Offline: []Name{}, ReadOnly: []Name{}, RoomChecked: true}
	f.Impaired = c.impairments(lost)
	gone := map[int32]bool{}
	for _, b := range c.Brokers {
		gone[b.ID] = b.Down || slices.Contains(lost, b.ID)
		if !gone[b.ID] && len(b.Disks) == 0 {
			f.RoomChecked = false
		}
	}
	for _, id := range c.Voters {
		// A voter of Apache Kafka need not be a broker.
		voteless := slices.ContainsFunc(f.Impaired, func(i Impairment) bool { return i.Node == id && i.Voteless })
		f.VotersLeft += oneIf(!gone[id] && !slices.Contains(lost, id) && !voteless)
	}
	f.QuorumHolds = 2*f.VotersLeft > f.Voters
	survives := func(id int32) bool {
		isGone, registered := gone[id]
		return registered && !isGone
	}
	after := c
	after.Partitions = slices.Clone(c.Partitions)
	for i := range after.Partitions {
		p := &after.Partitions[i]
		now := min(p.service(), p.serviceWith(func(int32) bool { return true }, f.Impaired, true))
		then := p.serviceWith(survives, f.Impaired, f.QuorumHolds || f.Voters == 0)
		switch {
		case then >= now:
		case then == offline:
			f.Offline = append(f.Offline, Name{p.Topic, p.Number})
		default:
			f.ReadOnly = append(f.ReadOnly, Name{p.Topic, p.Number})
		}
		if p.serviceWith(survives, f.Impaired, true) == offline {
			p.Leader = -1
		}
	}
	after.Brokers = slices.Clone(c.Brokers)
	for i, b := range after.Brokers {
		after.Brokers[i].Down = gone[b.ID]
	}
	if slices.ContainsFunc(lost, c.needsRepair) {
		f.RepairOff = c.RepairOff
	}
	f.NeedsDrain = f.RepairOff != "" || after.TooManyDown()
	repair := New(after)
	f.Stuck = append([]Stuck{}, repair.Evacuate(lost, ForRepair, Scope{})...)
	for _, move := range repair.Moves() {
		f.Bytes += move.Bytes
	}
	return f
}

// needsRepair reports whether a broker has replicas that no move or drain is going to take from it.
func (c Cluster) needsRepair(id int32) bool {
	isDrained := slices.ContainsFunc(c.Brokers, func(b Broker) bool { return b.ID == id && b.Drained })
	return !isDrained && slices.ContainsFunc(c.Partitions, func(p Partition) bool { return slices.Contains(p.Replicas, id) })
}

// DrainCause says why NeedsDrain is set, in words that follow "because".
func (f Forecast) DrainCause() string {
	if f.RepairOff != "" {
		return f.RepairOff + " turns the automatic repair off"
	}
	return "over a third of the nodes would be down"
}

// service is what a partition does for its clients, from the worst to the best.
type service int

const (
	offline service = iota
	readOnly
	writable
)

func (p *Partition) service() service {
	if p.Leader < 0 {
		return offline
	}
	return p.serviceOf(len(p.InSync))
}

func (p *Partition) serviceOf(inSync int) service {
	if inSync < min(p.MinInSync, len(p.Replicas)+len(p.Removing)) {
		return readOnly
	}
	return writable
}

func (p *Partition) serviceWith(survives func(int32) bool, impaired []Impairment, hasController bool) service {
	reads := func(id int32) bool { return survives(id) && p.replicaService(id, impaired) >= readOnly }
	writes := func(id int32) bool { return survives(id) && p.replicaService(id, impaired) == writable }
	inSync := 0
	for _, id := range p.InSync {
		inSync += oneIf(writes(id))
	}
	switch {
	case !hasController && !reads(p.Leader):
		return offline
	case !hasController && inSync < len(p.InSync):
		return readOnly // the leader waits for a follower that nothing can remove from the ISR
	case inSync > 0:
		return p.serviceOf(inSync)
	case slices.ContainsFunc(p.InSync, reads):
		return readOnly
	case slices.ContainsFunc(p.Eligible, writes):
		return p.serviceOf(1)
	case slices.ContainsFunc(p.Eligible, reads):
		return readOnly
	}
	return offline
}

// OnlyCopies returns the partitions of which no other registered broker is known to have all committed records.
func (c Cluster) OnlyCopies(broker int32) (names []Name) {
	others := map[int32]bool{}
	for _, b := range c.Brokers {
		others[b.ID] = b.ID != broker
	}
	isOther := func(id int32) bool { return others[id] }
	for i := range c.Partitions {
		p := &c.Partitions[i]
		if p.IsOn(broker) && !slices.ContainsFunc(p.InSync, isOther) && !slices.ContainsFunc(p.Eligible, isOther) {
			names = append(names, Name{p.Topic, p.Number})
		}
	}
	return names
}
