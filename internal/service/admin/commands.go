package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit/tagged"
)

// The tagged commands that this package sends.
var (
	backupCommand = tagged.AnyNode[wire.BackupCommand, wire.Outcome]{
		Carrier: kmsg.AlterReplicaLogDirs, Tag: wire.BackupTag, Takes: usualTime[wire.BackupCommand],
	}
	linkCommand = tagged.AnyNode[wire.LinkCommand, wire.Outcome]{
		Carrier: kmsg.AlterReplicaLogDirs, Tag: wire.LinkTag, Takes: linkTime,
	}
	placementCommand = tagged.AnyNode[wire.PlacementCommand, wire.Outcome]{
		Carrier: kmsg.AlterReplicaLogDirs, Tag: wire.PlacementTag,
		Takes: func(wire.PlacementCommand) time.Duration { return probeTimeout },
	}
	trashCommand = tagged.AnyNode[wire.TrashCommand, wire.TrashOutcome]{
		Carrier: kmsg.AlterReplicaLogDirs, Tag: wire.TrashTag, Takes: usualTime[wire.TrashCommand],
	}
	listTrashCommand = tagged.AnyNode[wire.TrashQuery, wire.TrashList]{
		Carrier: kmsg.DescribeLogDirs, Tag: wire.ListTrashTag,
	}
	whoAmICommand = tagged.AnyNode[wire.WhoAmI, wire.Caller]{
		Carrier: kmsg.DescribeLogDirs, Tag: wire.WhoAmITag,
	}
	askNodeCommand = tagged.OneNode[wire.WhoAmI, wire.Caller]{
		Carrier: kmsg.DescribeLogDirs, Tag: wire.WhoAmITag,
	}
	// If a broker does not know layoutCommand, the client assembles the layout from the same broker's metadata.
	layoutCommand = tagged.OneNode[wire.LayoutQuery, placement.Layout]{
		Carrier: kmsg.AlterReplicaLogDirs, Tag: wire.LayoutTag,
		Takes: func(wire.LayoutQuery) time.Duration { return probeTimeout },
	}
	repairCommand = tagged.OneNode[wire.Repair, wire.Repaired]{
		Carrier: kmsg.AlterReplicaLogDirs, Tag: wire.RepairTag,
	}
	importCommand = tagged.OneNode[wire.Import, wire.Outcome]{
		Carrier: kmsg.AlterReplicaLogDirs, Tag: wire.ImportTag,
		Attach: func(in wire.Import, tags *kmsg.Tags) { tags.Set(wire.ImportDataTag, in.Batches) },
	}
	usageCommand = tagged.OneNode[wire.UsageQuery, wire.UsageReport]{
		Carrier: kmsg.DescribeLogDirs, Tag: wire.UsageTag, Needs: "Describe",
		Takes: func(q wire.UsageQuery) time.Duration { return time.Duration(q.ForMs) * time.Millisecond },
	}
	topicUseCommand = tagged.OneNode[wire.TopicUseQuery, wire.TopicUseReport]{
		Carrier: kmsg.DescribeLogDirs, Tag: wire.TopicUseTag, Needs: "Describe", Takes: usualTime[wire.TopicUseQuery],
	}
	diagnosticsCommand = tagged.OneNode[wire.DiagnosticsQuery, wire.Diagnostics]{
		Carrier: kmsg.DescribeLogDirs, Tag: wire.DiagnosticsTag, Needs: "Alter",
		Takes: func(q wire.DiagnosticsQuery) time.Duration { return time.Duration(q.Seconds) * time.Second },
	}
)

// usualTime is for a command that needs no extra time, but should not delay the client's quick requests.
func usualTime[C any](C) time.Duration { return 0 }

func linkTime(command wire.LinkCommand) time.Duration {
	switch command.Action {
	case wire.CreateLink, wire.UpdateLink, wire.DeleteLink:
		return time.Minute // the node asks each broker of the source, or changes each topic
	}
	return 5 * time.Second
}

// unfenced returns the candidates for a command that any node accepts.
func (c *NodeClient) unfenced() *tagged.Nodes {
	return &tagged.Nodes{List: func(ctx context.Context) (nodes []kmsg.Requestor, _ error) {
		cluster, err := c.brokers(ctx)
		for _, b := range cluster.Brokers {
			if !b.Fenced {
				nodes = append(nodes, c.kafka.Broker(int(b.ID)))
			}
		}
		return nodes, err
	}}
}

// queryNode returns a node's answer, or a reason that can follow the node's name. The command must have Takes.
func queryNode[C, A any](ctx context.Context, c *NodeClient, node Broker, kind tagged.OneNode[C, A], command C) (answer A, err error) {
	if node.Fenced {
		return answer, errors.New("it is down")
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout+kind.Takes(command))
	defer cancel()
	broker := &watchedBroker{Requestor: c.kafka.Broker(int(node.ID))}
	answer, err = tagged.Send(ctx, broker, kind, command)
	switch {
	case broker.failed:
		return answer, fmt.Errorf("it does not answer: %w", err)
	case errors.Is(err, kerr.ClusterAuthorizationFailed): // the message names the permission
		return answer, err
	}
	return answer, Explain(err, "")
}
