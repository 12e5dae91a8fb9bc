package serve

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// cpuProfileFile is the name of a processor profile in a support archive.
const cpuProfileFile = "cpu.pprof"

// nodeFiles lists the files of each node, in the order in which they are collected.
var nodeFiles = []struct {
	name string
	part wire.DiagnosticsPart
}{
	{"log.txt", wire.RecentLog},
	{"goroutines.txt", wire.Goroutines},
	{"heap.pprof", wire.HeapProfile},
	{"metrics-before.txt", wire.NodeMetrics},
	{cpuProfileFile, wire.CPUProfile},
	{"metrics-after.txt", wire.PartitionMetrics},
}

// collectNodes collects the parts of all nodes, over their Kafka ports.
func (d *doctor) collectNodes(ctx context.Context, seconds int) []*part {
	const everything = "the state of the cluster, and the settings and logs of its nodes"
	if d.view == nil {
		return []*part{{name: everything, err: errors.New("no broker answers; see doctor.txt")}}
	}
	client := admin.New(d.client, partTimeout)
	listing, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	cluster, err := client.Nodes.Describe(listing)
	if err != nil {
		return []*part{{name: everything, err: err}}
	}
	parts := make([][]*part, len(cluster.Brokers))
	var all sync.WaitGroup
	for i, node := range cluster.Brokers {
		all.Go(func() { parts[i] = collectNode(ctx, client, node, seconds) })
	}
	all.Wait()
	return slices.Concat(parts...)
}

// collectNode asks for one part after the other, because a connection gets its responses in order anyway.
func collectNode(ctx context.Context, client *admin.Client, node admin.Broker, seconds int) []*part {
	settings := &part{name: fmt.Sprintf("settings-%d.json", node.ID)}
	settings.data, settings.err = nodeSettings(ctx, client, node)
	parts := []*part{settings}
	for i, file := range nodeFiles {
		query := wire.DiagnosticsQuery{Part: file.part}
		if file.part == wire.CPUProfile {
			query.Seconds = seconds
		}
		p := &part{name: fmt.Sprintf("node-%d/%s", node.ID, file.name)}
		p.data, p.err = client.Nodes.Diagnostics(ctx, node, query)
		parts = append(parts, p)
		if i == 0 && p.err != nil { // the other files would fail in the same way, perhaps each after a timeout
			p.name = fmt.Sprintf("the log, metrics and profiles of node %d", node.ID)
			break
		}
	}
	return parts
}

func nodeSettings(ctx context.Context, client *admin.Client, node admin.Broker) ([]byte, error) {
	if node.Fenced {
		return nil, errors.New("the node is down")
	}
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	configs, err := client.Configs(ctx, admin.BrokerResource(node.ID))
	if err != nil {
		return nil, err
	}
	values := map[string]*string{} // brokers do not return secrets
	for _, c := range configs {
		if values[c.Key] = c.Value; c.Sensitive && c.Source != "default" {
			values[c.Key] = new("•••")
		}
	}
	return json.MarshalIndent(values, "", " ")
}
