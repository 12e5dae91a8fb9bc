package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit/tagged"
)

// Repair is the outcome of repairing a damaged replica.
type Repair struct {
	Topic     string     `json:"topic"`
	Partition int32      `json:"partition"`
	Node      int32      `json:"node"`
	Damage    string     `json:"damage"`
	Repaired  bool       `json:"repaired"`
	Lost      [][2]int64 `json:"lost"`           // the first and last offset of each range of lost records
	Note      string     `json:"note,omitempty"` // about a loss whose offsets are not known
	Error     string     `json:"error,omitempty"`
}

// Repairs returns the damaged replicas of the partitions, or of all partitions if the list is nil.
func (c *Client) Repairs(ctx context.Context, partitions []TopicPartition) ([]Repair, diagnose.NotChecked, error) {
	brokers, err := c.Nodes.probed(ctx)
	repairs := []Repair{}
	for _, b := range brokers {
		for _, f := range b.Health.Faults {
			if partitions == nil || slices.Contains(partitions, TopicPartition{Topic: f.Topic, Partition: f.Partition}) {
				repairs = append(repairs, Repair{Topic: f.Topic, Partition: f.Partition, Node: b.ID, Damage: f.Reason, Lost: [][2]int64{}})
			}
		}
	}
	return repairs, unexamined(diagnose.PartDamage, brokers), err
}

// Repair gives up the damaged records of a replica that Repairs has returned, and fills in the outcome. A dry run only
// finds out what would be lost.
func (c *Client) Repair(ctx context.Context, r *Repair, dryRun bool) error {
	result, err := c.repair(ctx, r.Node, wire.Repair{Topic: r.Topic, Partition: r.Partition, DryRun: dryRun})
	if err != nil {
		r.Error = err.Error()
		return fmt.Errorf("%s-%d on node %d: %w", r.Topic, r.Partition, r.Node, err)
	}
	r.Repaired, r.Lost, r.Note = !dryRun, append(r.Lost, result.Lost...), result.Note
	return nil
}

func (c *Client) repair(ctx context.Context, node int32, repair wire.Repair) (result wire.Repaired, err error) {
	result, err = tagged.Send(ctx, c.kafka.Broker(int(node)), repairCommand, repair)
	if result.Error != "" {
		err = errors.New(result.Error)
	}
	return result, err
}

// markOfflineReplicas corrects partitions for the replicas that their brokers report as offline. The metadata still
// names such a replica as the leader if no other can take over.
func markOfflineReplicas(topics []Topic, brokers []Broker) {
	for _, b := range brokers {
		for _, f := range b.Health.Faults {
			i := slices.IndexFunc(topics, func(t Topic) bool { return t.Name == f.Topic })
			if i < 0 || f.Partition < 0 || int(f.Partition) >= len(topics[i].Partitions) {
				continue
			}
			p := &topics[i].Partitions[f.Partition]
			if p.Damage = f.Reason; !f.Offline() {
				continue
			}
			if p.Leader == b.ID {
				p.Leader = -1
			}
			p.ISR, p.Offline = slices.DeleteFunc(p.ISR, func(id int32) bool { return id == b.ID }), append(p.Offline, b.ID)
		}
	}
}
