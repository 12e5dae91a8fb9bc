package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Top lists the heaviest clients of a cluster.
type Top struct {
	Rows []TopRow `json:"rows"`
	// Total also has the traffic that is in no row.
	Total TopRates `json:"total"`
	// More is set if there is such traffic.
	More bool `json:"more"`
	// Slack is how much too low a row can be, per second, in the measure by which the rows are sorted.
	Slack float64 `json:"slack"`
	// Nodes lists the nodes that are counted, and Missing all others.
	Nodes   []int32         `json:"nodes"`
	Missing []UncountedNode `json:"missing"`
}

// UncountedNode is a node whose traffic is unknown.
type UncountedNode struct {
	Node   int32  `json:"node"`
	Reason string `json:"reason"`
}

// TopRow is the traffic of one client. The names that the query does not group by are empty.
type TopRow struct {
	User         string   `json:"user"`
	ClientID     string   `json:"client_id"`
	Address      string   `json:"address"`
	Topic        string   `json:"topic"`
	Rates        TopRates `json:"rates"`
	QuotaCommand string   `json:"quota_command"` // empty if no quota fits the row
}

// TopRates is traffic per second.
type TopRates struct {
	BytesIn     float64 `json:"bytes_in"`
	BytesOut    float64 `json:"bytes_out"`
	Requests    float64 `json:"requests"`
	Errors      float64 `json:"errors"`
	Throttled   float64 `json:"throttled"`
	Connections float64 `json:"connections"`
}

func (r *TopRates) add(u wire.Usage, seconds float64) {
	r.BytesIn += float64(u.BytesIn) / seconds
	r.BytesOut += float64(u.BytesOut) / seconds
	r.Requests += float64(u.Requests) / seconds
	r.Errors += float64(u.Errors) / seconds
	r.Throttled += float64(u.Throttled) / seconds
	r.Connections += float64(u.Connections) / seconds
}

// CheckTopQuery returns an error if a query is invalid. It rewrites the address in the form that nodes use.
func CheckTopQuery(q *wire.UsageQuery) error {
	if q.Only.Address != "" {
		address, err := netip.ParseAddr(q.Only.Address)
		if err != nil {
			return fmt.Errorf("invalid address %.100q: use an IP address without a port", q.Only.Address)
		}
		q.Only.Address = address.Unmap().String()
	}
	return q.Check()
}

// Top measures the traffic on all nodes at once, and returns up to limit rows. Callers must show Top.Missing.
func (c *NodeClient) Top(ctx context.Context, q wire.UsageQuery, limit int) (Top, error) {
	listing, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	cluster, err := c.brokers(listing)
	if err != nil {
		return Top{}, err
	}
	reports := make([]wire.UsageReport, len(cluster.Brokers))
	var all sync.WaitGroup
	for i, node := range cluster.Brokers {
		all.Go(func() {
			report, err := queryNode(ctx, c, node, usageCommand, q)
			if err != nil {
				report.Error = err.Error()
			}
			reports[i] = report
		})
	}
	all.Wait()
	sum := topSum{query: q, clients: map[wire.UsageKey]*clientSum{}}
	sum.Top = Top{Rows: []TopRow{}, Nodes: []int32{}, Missing: []UncountedNode{}}
	for i, node := range cluster.Brokers {
		sum.add(node.ID, reports[i])
	}
	return sum.heaviest(limit), nil
}

// topSum adds up the reports of the nodes.
type topSum struct {
	Top
	query   wire.UsageQuery
	clients map[wire.UsageKey]*clientSum
}

type clientSum struct {
	key    wire.UsageKey
	rates  TopRates
	weight float64
	// peak is the traffic on the client's busiest node.
	peak       TopRates
	peakWeight float64
}

func (s *topSum) add(node int32, report wire.UsageReport) {
	if report.Error != "" || report.Seconds <= 0 {
		s.Missing = append(s.Missing, UncountedNode{node, cmp.Or(report.Error, "its answer has no duration")})
		return
	}
	s.Nodes = append(s.Nodes, node)
	s.Total.add(report.Rest, report.Seconds)
	s.More = s.More || report.Rest != wire.Usage{}
	s.Slack += float64(report.Slack) / report.Seconds
	for _, row := range report.Rows {
		s.Total.add(row.Usage, report.Seconds)
		client := s.clients[row.Key]
		if client == nil {
			client = &clientSum{key: row.Key}
			s.clients[row.Key] = client
		}
		weight := float64(s.query.Sort.Of(row.Usage)) / report.Seconds
		client.weight += weight
		client.rates.add(row.Usage, report.Seconds)
		if weight >= client.peakWeight {
			client.peak, client.peakWeight = TopRates{}, weight
			client.peak.add(row.Usage, report.Seconds)
		}
	}
}

func (s *topSum) heaviest(limit int) Top {
	clients := slices.SortedFunc(maps.Values(s.clients), func(a, b *clientSum) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.key.User, b.key.User),
			cmp.Compare(a.key.ClientID, b.key.ClientID), cmp.Compare(a.key.Address, b.key.Address),
			cmp.Compare(a.key.Topic, b.key.Topic))
	})
	s.More = s.More || len(clients) > limit
	for _, c := range clients[:min(len(clients), limit)] {
		s.Rows = append(s.Rows, TopRow{User: c.key.User, ClientID: c.key.ClientID, Address: c.key.Address, Topic: c.key.Topic,
			Rates: c.rates, QuotaCommand: quotaCommand(s.query, c.key, c.peak)})
	}
	return s.Top
}
