package records

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// plan sets c.topics to the topics to read, and c.reader to a reader that knows where to start and stop.
func (c *consumption) plan(ctx context.Context, cmd *cobra.Command) error {
	client, err := c.o.Dial(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.o.Timeout)
	defer cancel()
	s := &command.Session{Ctx: ctx, Cmd: cmd, Flags: &c.o.Connection, Admin: admin.New(client, c.o.Timeout), Client: client}
	if c.topics, err = c.o.matchTopics(s, c.topics); err != nil {
		return err
	}
	if c.o.exports() && c.o.to != nil && c.o.isolation == "committed" {
		if err := c.findHeldBack(ctx, s.Admin); err != nil {
			return err
		}
	}
	c.reader, err = browse.Plan(ctx, s.Admin, browse.Query{Topics: c.topics, Partitions: c.o.numbers, From: c.o.from, To: c.o.to,
		Committed: c.o.isolation == "committed", Group: c.o.group, CommitsAtEnd: c.o.writesAtEnd(), Timeout: c.o.Timeout})
	return err
}

// findHeldBack notes the partitions in which an open transaction comes before the requested end.
func (c *consumption) findHeldBack(ctx context.Context, brokers *admin.Client) error {
	topics, err := brokers.FreshTopics(ctx, c.topics...)
	if err != nil {
		return err
	}
	var partitions []admin.TopicPartition
	for _, t := range topics {
		some, err := browse.ChoosePartitions(t, c.o.numbers)
		if err != nil {
			return err
		}
		partitions = append(partitions, some...)
	}
	// In this order, records that arrive in between do not look like a transaction.
	written, err := brokers.Ranges(ctx, partitions, c.o.from, c.o.to, false)
	if err != nil {
		return err
	}
	ends := map[admin.TopicPartition]int64{}
	for _, r := range written {
		ends[r.TopicPartition] = r.To
	}
	stable, err := brokers.Ranges(ctx, partitions, c.o.from, c.o.to, true)
	for _, r := range stable {
		if end := ends[r.TopicPartition]; r.To < end {
			c.heldBack = append(c.heldBack, fmt.Sprintf("%d to %d of %s/%d", r.To, end-1, r.Topic, r.Partition))
		}
	}
	return err
}
