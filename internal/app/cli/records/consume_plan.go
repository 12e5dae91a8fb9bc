package records

import (
	"context"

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
	c.reader, err = browse.Plan(ctx, s.Admin, browse.Query{Topics: c.topics, Partitions: c.o.numbers, From: c.o.from, To: c.o.to,
		Committed: c.o.isolation == "committed", Group: c.o.group, CommitsAtEnd: c.o.writesAtEnd(), Timeout: c.o.Timeout})
	return err
}
