//lint:file-ignore SA1019 a MetricsSource may fill only the deprecated fields

package streamsprom

import (
	"cmp"
	"slices"

	"github.com/gregorhq/gregor/streams"
)

// Deprecated: Use [MetricsSource].
type Source = MetricsSource

// withDeprecated returns a copy of m with each unset field taken from its deprecated counterpart.
func withDeprecated(m streams.Metrics) streams.Metrics {
	m.ApplicationID = cmp.Or(m.ApplicationID, m.Application)
	m.PolledRecords = cmp.Or(m.PolledRecords, m.Polled)
	m.ProcessTime = cmp.Or(m.ProcessTime, m.Busy)
	m.CommitTime = cmp.Or(m.CommitTime, m.Committing)
	m.CacheMaxBytes = cmp.Or(m.CacheMaxBytes, m.CacheMax)
	m.Tasks, m.Restoring = slices.Clone(m.Tasks), slices.Clone(m.Restoring)
	for i := range m.Tasks {
		t := &m.Tasks[i]
		t.ID = cmp.Or(t.ID, t.Task)
		t.Punctuations = cmp.Or(t.Punctuations, t.Punctuated)
		t.ChangelogRecords = cmp.Or(t.ChangelogRecords, t.Logged)
		t.RestoreTime = cmp.Or(t.RestoreTime, t.RestoreFor)
		t.Nodes = slices.Clone(t.Nodes)
		for j, n := range t.Nodes {
			t.Nodes[j].Name = cmp.Or(n.Name, n.Node)
		}
	}
	for i, r := range m.Restoring {
		m.Restoring[i].ID = cmp.Or(r.ID, r.Task)
	}
	return m
}
