package manage

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// describedApplication is the result of "gregor streams describe".
type describedApplication struct {
	Application string              `json:"application"`
	State       string              `json:"state"`
	Instances   []describedInstance `json:"instances"`
}

type describedInstance struct {
	Client       string   `json:"client"`
	Host         string   `json:"host"`
	Tasks        []string `json:"tasks"`
	Standbys     []string `json:"standbys"`
	Warmups      []string `json:"warmups"`
	TasksUnknown bool     `json:"tasks_unknown"`
}

func streamsDescribe(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:   "describe APP",
		Short: "Show the instances of a stream application and their tasks",
		Long: `WARM-UPS are the tasks that move to an instance once it has copied their state. Until then, they run where they
are. A classic group does not tell its tasks during a rebalance.

JSON fields: application, state, instances (client, host, tasks, standbys, warmups, tasks_unknown).`,
		Example:           `  gregor streams describe wordcount`,
		Args:              command.Exactly(1, "application id"),
		ValidArgsFunction: c.CompleteGroups,
	}, func(s *command.Session, args []string) error {
		g, err := s.Admin.Groups.Describe(s.Ctx, args[0])
		if err != nil {
			return err
		}
		instances, err := streamsapp.InstancesOf(s.Ctx, s.Client, g)
		if err != nil {
			return fmt.Errorf("describe group %q: %w", g.Group, err)
		}
		app := describedApplication{Application: g.Group, State: g.State, Instances: []describedInstance{}}
		for _, in := range instances {
			app.Instances = append(app.Instances, describedInstance{Client: in.Client, Host: in.Host, TasksUnknown: in.TasksUnknown,
				Tasks: append([]string{}, in.Tasks...), Standbys: append([]string{}, in.Standbys...),
				Warmups: append([]string{}, in.Warmups...)})
		}
		return s.Print(app, app.write)
	})
}

func (a describedApplication) write(w *strings.Builder) error {
	fmt.Fprintf(w, "application  %s\nstate        %s\ninstances    %d\n", command.Cell(a.Application), a.State, len(a.Instances))
	if len(a.Instances) == 0 {
		return nil
	}
	t := command.NewTable("CLIENT", "HOST", "TASKS", "STANDBYS", "WARM-UPS")
	for _, in := range a.Instances {
		text := func(tasks []string) string {
			if in.TasksUnknown {
				return "unknown"
			}
			return strings.Join(tasks, ",")
		}
		t.Add(in.Client, in.Host, text(in.Tasks), text(in.Standbys), text(in.Warmups))
	}
	w.WriteString("\n")
	return t.Write(w)
}
