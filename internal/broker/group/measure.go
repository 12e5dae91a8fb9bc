package group

// Epochs calls visit with the epoch of each group that this node coordinates, in no particular order. The epoch of a
// group, or the generation of a classic group, grows with each rebalance. visit must not call the service.
func (s *Service) Epochs(visit func(group string, epoch int32)) {
	for _, p := range s.Led() {
		p.Machine().epochs(visit)
	}
}

func (m *Machine) epochs(visit func(group string, epoch int32)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for id, g := range m.groups { // any order
		switch g := g.(type) {
		case *classicGroup:
			visit(id, g.generation)
		case *consumerGroup:
			visit(id, g.epoch)
		case *shareGroup:
			visit(id, g.epoch)
		case *streamsGroup:
			visit(id, g.epoch)
		}
	}
}

// setEpoch changes the epoch of one of the machine's groups, which Epochs reads from other goroutines.
func setEpoch[T any](m *Machine, epoch *T, to T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	*epoch = to
}
