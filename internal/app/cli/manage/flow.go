package manage

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/flow"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// flowFlags holds the flags of "gregor flow".
type flowFlags struct{ mermaid, internal bool }

// Flow returns the command "gregor flow".
func Flow() *cobra.Command {
	c, f := &command.Connection{}, &flowFlags{}
	cmd := c.LongCommand(&cobra.Command{
		Use:   "flow [TOPIC]",
		Short: "Show who writes and reads the topics",
		Long: `The command shows how records flow through producers, connectors, topics, applications and groups. With a
topic, it shows what is upstream and downstream of that topic. Rates are those of the last half minute. A * in a
client id stands for the numbers or UUIDs in which several ids differ.

If something may be missing, the command says so on standard error.

JSON fields: boxes (id, kind, name, detail, user, folded, problems, last_write, last_read), arrows (from, to, records,
bytes, last_used, lag, lag_up_to, lag_seconds, behind, clients) and incomplete. Rates are per second, or null if unknown.`,
		Example: `  gregor flow
  gregor flow orders
  gregor flow orders --mermaid > orders.mmd`,
		Args:              command.AtMost(1),
		ValidArgsFunction: c.CompleteTopics,
		PreRunE: func(*cobra.Command, []string) error {
			if f.mermaid && c.Output == "json" {
				return command.WrongUsage("use either --mermaid or -o json")
			}
			return nil
		},
	}, f.run)
	c.Flags(cmd, cmd.Flags())
	cmd.Flags().BoolVar(&f.mermaid, "mermaid", false, "print a Mermaid flowchart")
	cmd.Flags().BoolVar(&f.internal, "internal", false, "include the topics in which Gregor keeps its own state")
	return cmd
}

func (f *flowFlags) run(s *command.Session, topics []string) error {
	v := monitor.Examine(s.Ctx, s.Client, monitor.Options{})
	if v.Failure != "" {
		return cmp.Or(s.Ctx.Err(), errors.New(v.Failure))
	}
	internal := f.internal
	for _, name := range topics {
		if v.Topic(name) == nil {
			return missingTopic(s, name)
		}
		internal = internal || v.Topic(name).Internal
	}
	facts := flow.Gather(s.Ctx, s.Client, &v.Snapshot, streamsapp.List)
	if err := s.Ctx.Err(); err != nil {
		return err
	}
	m := flow.Build(&v.Snapshot, v.Found, facts, internal)
	if s.Flags.Output != "json" {
		m = m.Chained()
	}
	var center *flow.Box
	if len(topics) > 0 {
		center = m.Box(flow.TopicID(topics[0]))
		m = m.Around(0, center.ID)
	}
	err := s.Print(m, func(w *strings.Builder) error {
		if f.mermaid {
			w.WriteString(m.Mermaid())
			return nil
		}
		return writeFlow(w, m, center, time.Now())
	})
	if len(m.Boxes) == 0 && s.Flags.Output != "json" {
		s.Notice("no %s", visible(s, "topics", 0))
	}
	for _, sentence := range m.Incomplete {
		s.Notice("%s", command.Cell(sentence))
	}
	return err
}

// missingTopic says why a snapshot lacks a topic.
func missingTopic(s *command.Session, name string) error {
	ctx, cancel := context.WithTimeout(s.Ctx, s.Flags.Timeout)
	defer cancel()
	if _, err := s.Admin.Topics(ctx, name); err != nil {
		return err
	}
	return errors.New("the topic is too new to be shown: try again")
}

// topicNeeds returns a function that finds what depends on each topic of a cluster.
func topicNeeds(client *kgo.Client) func(context.Context) (map[string][]string, error) {
	return func(ctx context.Context) (map[string][]string, error) {
		s := &monitor.Examine(ctx, client, monitor.Options{}).Snapshot
		return flow.Needs(s, flow.Gather(ctx, client, s, streamsapp.List))
	}
}
