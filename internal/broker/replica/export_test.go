package replica

// FetcherCounts returns how many fetchers have partitions, and how often all fetchers have checked one.
func (m *Manager) FetcherCounts() (busy, checks int) {
	for _, l := range m.allLinks() {
		busy += min(len(l.fetcher.index), 1)
		checks += l.fetcher.checks
	}
	return busy, checks
}
