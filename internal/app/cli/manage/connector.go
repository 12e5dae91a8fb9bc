package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// connectorFlags holds the flags that locate the Connect REST API.
type connectorFlags struct {
	command.Connection
	url string
}

// connectorSession holds the state of a running command that uses the Connect REST API.
type connectorSession struct {
	ctx   context.Context
	cmd   *cobra.Command
	flags *connectorFlags
	*command.ConnectClient
}

// Connector returns the command "gregor connector".
func Connector() *cobra.Command {
	f := &connectorFlags{}
	group := command.Family(&cobra.Command{
		Use:   "connector",
		Short: "List, create, pause, restart and delete connectors",
		Long: `Connectors copy records between topics and other systems. They run on the cluster's nodes.

Without --connect, the commands use the API on this machine, unless it belongs to another cluster than the one that you
have named. They also work with Kafka Connect.`,
		Example: `  gregor connector create orders.json
  gregor connector list
  gregor connector status orders`,
	}, connectorList(f), connectorCheck(f), connectorCreate(f), connectorSet(f), connectorStatus(f),
		connectorChange(f, "pause", "Stop copying records but keep the tasks", "paused", http.MethodPut, "pause"),
		connectorChange(f, "resume", "Resume a paused or stopped connector", "resumed", http.MethodPut, "resume"),
		connectorChange(f, "stop", "Stop a connector and all its tasks", "stopped", http.MethodPut, "stop"),
		connectorChange(f, "restart", "Restart a connector and all its tasks", "restarting",
			http.MethodPost, "restart?includeTasks=true"),
		connectorOffsets(f), connectorSnapshot(f), connectorVerify(f), connectorDelete(f))
	f.Flags(group, group.PersistentFlags())
	group.PersistentFlags().StringVar(&f.url, "connect", "", command.ConnectHelp)
	_ = group.RegisterFlagCompletionFunc("connect", cobra.NoFileCompletions)
	return group
}

func (f *connectorFlags) session(ctx context.Context, cmd *cobra.Command) (*connectorSession, error) {
	client, err := f.ConnectClient(f.url)
	if err != nil {
		return nil, err
	}
	return &connectorSession{ctx, cmd, f, client}, nil
}

func (f *connectorFlags) command(c *cobra.Command, run func(s *connectorSession, args []string) error) *cobra.Command {
	f.OutputFlag(c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if err := f.CheckOutput(); err != nil {
			return err
		}
		return command.Interruptible(cmd, func(ctx context.Context) error {
			s, err := f.session(ctx, cmd)
			if err != nil {
				return err
			}
			defer s.Web.CloseIdleConnections()
			return run(s, args)
		})
	}
	if c.ValidArgsFunction == nil {
		c.ValidArgsFunction = f.completeConnectors
	}
	return c
}

func (f *connectorFlags) completeConnectors(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(cmd.Context(), command.CompletionTimeout)
	defer cancel()
	names := []string{}
	if s, err := f.session(ctx, cmd); err == nil && len(args) == 0 {
		_ = s.call(http.MethodGet, "", nil, &names)
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// call sends a request to a path under /connectors and decodes the response into the last argument, unless that is nil.
// Workers respond with status 409 during a rebalance, in which case call retries.
func (s *connectorSession) call(method, path string, body, into any) error {
	_, err := s.request(method, "/connectors"+path, body, into)
	return err
}

// request is like call, but takes the full URL path, and also returns the status of a successful response.
func (s *connectorSession) request(method, path string, body, into any) (status int, err error) {
	return s.Request(s.ctx, method, path, body, into)
}

// isGone reports whether a request has failed because a connector does not exist. A wrong URL gives the same status.
func (s *connectorSession) isGone(name string, err error) bool {
	if refused, ok := errors.AsType[*command.ConnectRefusal](err); !ok || refused.Status != http.StatusNotFound {
		return false
	}
	exists, err := s.Exists(s.ctx, name)
	return err == nil && !exists
}

// connectorState is the state of a connector as the commands show it.
type connectorState struct {
	Name       string              `json:"name"`
	Type       string              `json:"type"`
	State      string              `json:"state"`
	Error      string              `json:"error"`
	Tasks      []taskState         `json:"tasks"`
	Warnings   []string            `json:"warnings"`
	Critical   []string            `json:"critical,omitempty"`
	Repairs    []diagnose.Repair   `json:"repairs,omitempty"`
	Stopped    int                 `json:"stopped_tables,omitempty"`
	Tables     []host.TableStatus  `json:"tables,omitempty"`
	MoreTables int                 `json:"more_tables,omitempty"` // those that the status leaves out
	Query      *queryCounts        `json:"query,omitempty"`       // nil for other connectors
	Rebuild    *host.RebuildStatus `json:"rebuild,omitempty"`
	// NotChecked says why the states are not confirmed.
	NotChecked diagnose.NotChecked `json:"not_checked,omitempty"`

	outage string // the first of the Warnings that is a task's outage
}

type taskState struct {
	Task     int    `json:"task"`
	State    string `json:"state"`
	Worker   string `json:"worker"`
	Error    string `json:"error"`
	Progress string `json:"progress"`
}

// reportedState is the state of a connector as the REST API reports it.
type reportedState struct {
	Name, Type string
	IsQuery    bool `json:"is_query"`
	Connector  struct{ State, Trace string }
	Tasks      []struct {
		ID                     int
		State, Trace, Progress string
		Outage                 string
		Warnings, Critical     []string
		Stopped                int    `json:"stopped_tables"`
		Worker                 string `json:"worker_id"`
		Tables                 []host.TableStatus
		MoreTables             int `json:"more_tables"`
		Query                  host.QueryStatus
	}
	Rebuild    *host.RebuildStatus
	Waiting    []int `json:"waiting_tasks"`
	Warnings   []struct{ Message string }
	Mismatches []diagnose.Mismatch
	Repairs    []diagnose.Repair
	NotChecked diagnose.NotChecked `json:"not_checked"`
	Checked    bool                // Kafka Connect and older nodes set neither
}

func (r reportedState) state() connectorState {
	c := connectorState{Name: r.Name, Type: r.Type, State: strings.ToLower(r.Connector.State), Error: r.Connector.Trace,
		Tasks: []taskState{}, Warnings: []string{}, NotChecked: r.NotChecked, Repairs: r.Repairs}
	if r.IsQuery {
		c.Type, c.Query, c.Rebuild = queryType, r.queryCounts(), r.Rebuild
	}
	if !r.Checked && len(r.NotChecked) == 0 {
		c.NotChecked.Add(diagnose.PartConnectors, "this server reports each task's last state, even if its worker has died since")
	}
	for _, t := range r.Tasks {
		c.Tasks = append(c.Tasks, taskState{t.ID, strings.ToLower(t.State), t.Worker, t.Trace, t.Progress})
		c.Tables, c.MoreTables = append(c.Tables, t.Tables...), c.MoreTables+t.MoreTables
		c.Stopped += t.Stopped
		for _, text := range t.Critical {
			if !slices.Contains(c.Critical, text) {
				c.Critical = append(c.Critical, text)
			}
		}
		if t.Outage != "" {
			c.Warnings = append(c.Warnings, fmt.Sprintf("task %d makes no progress: %s", t.ID, t.Outage))
			c.outage = cmp.Or(c.outage, c.Warnings[len(c.Warnings)-1])
		}
		for _, warning := range t.Warnings {
			if !slices.Contains(c.Warnings, warning) {
				c.Warnings = append(c.Warnings, warning)
			}
		}
	}
	for _, id := range r.Waiting {
		c.Tasks = append(c.Tasks, taskState{Task: id, State: "unassigned"})
	}
	slices.SortFunc(c.Tasks, func(a, b taskState) int { return a.Task - b.Task })
	slices.SortFunc(c.Tables, func(a, b host.TableStatus) int { return cmp.Compare(a.Table, b.Table) })
	for _, w := range r.Warnings {
		c.Warnings = append(c.Warnings, w.Message)
	}
	for _, m := range r.Mismatches {
		text := "copies of " + m.Table + " may be wrong: " + m.Cause()
		for _, remedy := range m.Remedies(r.Name) {
			text += "\n  " + remedy.Text + "\n    " + remedy.Command
		}
		dismissal := diagnose.Dismissal(r.Name, m.Table)
		c.Warnings = append(c.Warnings, text+"\n  "+dismissal.Text+"\n    "+dismissal.Command)
	}
	return c
}

// count returns the number of tasks in a state.
func (c connectorState) count(state string) (n int) {
	for _, t := range c.Tasks {
		if t.State == state {
			n++
		}
	}
	return n
}

// condition says whether the connector copies records, as in "is running". Its own state says that only in part: a
// connector whose tasks have all failed is still "running".
func (c connectorState) condition() string {
	failed, all := c.count("failed"), len(c.Tasks)
	switch idle := all - c.count("running"); {
	case c.State == "failed" || failed > 0 && failed == all:
		return "has failed"
	case failed > 0:
		return fmt.Sprintf("has %s out of %d", command.Plural(failed, "failed task"), all)
	case c.State == "unknown":
		return "is in an unknown state"
	case c.State != "running":
		return "is " + c.State
	case idle == all:
		return "has no running task"
	case idle > 0:
		return fmt.Sprintf("runs only %d of its %d tasks", all-idle, all)
	case c.Stopped > 0:
		return "has " + command.Plural(c.Stopped, "stopped table")
	}
	return "is running"
}

func (c connectorState) tasksText() string {
	if unknown := c.count("unknown"); unknown > 0 {
		return fmt.Sprintf("%d/%d unknown", unknown, len(c.Tasks))
	}
	return fmt.Sprintf("%d/%d running", c.count("running"), len(c.Tasks))
}

// noteUnchecked says on standard error why states are not confirmed. All states of one response have the same reason.
func (s *connectorSession) noteUnchecked(c connectorState) {
	for _, u := range c.NotChecked {
		fmt.Fprintln(s.cmd.ErrOrStderr(), "gregor: not checked:", command.Cell(u))
	}
}

// reason returns the first line of the first error, critical problem or outage.
func (c connectorState) reason() string {
	text := c.Error
	for _, t := range c.Tasks {
		if text == "" {
			text = t.Error
		}
	}
	if text == "" && len(c.Critical) > 0 {
		text = c.Critical[0]
	}
	first, _, _ := strings.Cut(cmp.Or(text, c.outage), "\n")
	return first
}

func connectorList(f *connectorFlags) *cobra.Command {
	return f.command(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List connectors and their states",
		Long: `A state is "unknown" if the brokers cannot confirm that the connector runs.

JSON fields of each item: name, type, state, error, tasks (task, state, worker, error, progress), warnings, critical, not_checked,
and rebuild for a continuous query that has one.`,
		Example: `  gregor connector list
  gregor connector list -o json`,
		Args:              command.NoArguments,
		ValidArgsFunction: cobra.NoFileCompletions,
	}, func(s *connectorSession, _ []string) error {
		var all map[string]struct{ Status reportedState }
		if err := s.call(http.MethodGet, "?expand=status&expand=check", nil, &all); err != nil {
			return err
		}
		list := []connectorState{}
		for _, name := range slices.Sorted(maps.Keys(all)) {
			list = append(list, all[name].Status.state())
		}
		if len(list) == 0 && s.flags.Output != "json" {
			fmt.Fprintln(s.cmd.ErrOrStderr(), "gregor: no connectors")
			return nil
		}
		if len(list) > 0 {
			s.noteUnchecked(list[0])
		}
		return command.PrintResult(s.cmd, s.flags.Output, list, func(w *strings.Builder) error {
			t := command.NewTable("CONNECTOR", "TYPE", "STATE", "TASKS", "ERROR")
			if slices.ContainsFunc(list, func(c connectorState) bool { return c.Rebuild != nil }) {
				t.Header = append(t.Header, "REBUILD")
			}
			for _, c := range list {
				t.Add([]any{c.Name, c.Type, c.State, c.tasksText(), c.reason(), c.Rebuild.String()}[:len(t.Header)]...)
			}
			return t.Write(w)
		})
	})
}

func connectorStatus(f *connectorFlags) *cobra.Command {
	return f.command(&cobra.Command{
		Use:     "status CONNECTOR",
		Aliases: []string{"describe"},
		Short:   "Show the state of a connector and its tasks, with errors and progress",
		Long: `JSON fields: name, type, state, error, tasks (task, state, worker, error, progress), warnings, critical, not_checked.
A database source also has repairs (table, reason).
An Iceberg sink also has stopped_tables, more_tables and tables (topic, table, location, rows, files, bytes, snapshots,
last_commit, tombstones, skipped, misfits, query, missing, gaps, stopped, warnings, notes).
A continuous query has the type "query", and query (read, written, late, skipped, dead_letters, missed, lookups,
lookup_misses, lookups_waiting, expired, state_bytes, internal_bytes, steps),
which counts from the start of its tasks. Each of the steps has step, state_bytes, stateless and rows (in, out).
During a rebuild, it also has rebuild (phase, read, remaining, compared, total, written, deleted, wait, error).`,
		Example: `  gregor connector status orders`,
		Args:    command.Exactly(1, "connector"),
	}, func(s *connectorSession, args []string) error {
		var reported reportedState
		if err := s.call(http.MethodGet, "/"+url.PathEscape(args[0])+"/status?expand=check", nil, &reported); err != nil {
			return err
		}
		c := reported.state()
		s.noteUnchecked(c)
		return command.PrintResult(s.cmd, s.flags.Output, c, func(w *strings.Builder) error {
			fmt.Fprintf(w, "%s is a %s and %s.\n", c.Name, c.Type, c.condition())
			if c.Error != "" {
				fmt.Fprintf(w, "%s\n", c.Error)
			}
			for _, text := range c.Critical {
				fmt.Fprintf(w, "critical: %s\n", command.PrintableLines(text))
			}
			for _, warning := range c.Warnings {
				fmt.Fprintf(w, "warning: %s\n", command.PrintableLines(warning))
			}
			for _, r := range c.Repairs {
				fmt.Fprintf(w, "repairing %s\n", command.PrintableLines(r.Table+": "+r.Reason))
			}
			if c.Rebuild != nil {
				fmt.Fprintf(w, "rebuild: %s\n", command.PrintableLines(c.Rebuild.String()))
			}
			if len(c.Tasks) == 0 {
				return nil
			}
			if c.Query != nil && c.count("running") > 0 {
				fmt.Fprintln(w, c.Query)
			}
			t := command.NewTable("TASK", "STATE", "WORKER")
			for _, one := range c.Tasks {
				t.Add(one.Task, one.State, one.Worker)
			}
			w.WriteString("\n")
			if err := t.Write(w); err != nil {
				return err
			}
			for _, one := range c.Tasks {
				if text := cmp.Or(one.Error, one.Progress); text != "" {
					fmt.Fprintf(w, "\ntask %d: %s\n", one.Task, text)
				}
			}
			return c.writeTables(w)
		})
	})
}

func connectorCreate(f *connectorFlags) *cobra.Command {
	replace := false
	c := f.command(&cobra.Command{
		Use:   "create [FILE] [KEY=VALUE…]",
		Short: "Create a connector from a file or arguments, or by answering questions",
		Long: `The configuration must include the connector's name. FILE contains JSON, YAML or Java properties; use - for
standard input. Without arguments, the command asks for the most important options.

JSON fields: name, config.`,
		Example: `  gregor connector create
  gregor connector create name=t connector.class=DatagenConnector kafka.topic=t
  gregor connector create orders.json
  gregor connector create orders.properties kafka.topic=test --replace`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeConnectorFile,
	}, func(s *connectorSession, args []string) error {
		sent, err := s.configuration(args)
		if err != nil {
			return err
		}
		if sent["name"] == "" {
			return errors.New("the configuration does not name the connector: add the key \"name\"")
		}
		created := struct {
			Name   string            `json:"name"`
			Config map[string]string `json:"config"`
		}{}
		status := http.StatusCreated
		if replace {
			status, err = s.request(http.MethodPut, "/connectors/"+url.PathEscape(sent["name"])+"/config", sent, &created)
		} else {
			err = s.call(http.MethodPost, "", map[string]any{"name": sent["name"], "config": sent}, &created)
		}
		if err != nil {
			return err
		}
		var reported reportedState
		_ = s.call(http.MethodGet, "/"+url.PathEscape(created.Name)+"/status", nil, &reported) // Kafka Connect may have none yet
		for _, w := range reported.Warnings {
			fmt.Fprintln(s.cmd.ErrOrStderr(), "gregor: warning:", w.Message)
		}
		return command.PrintResult(s.cmd, s.flags.Output, created, func(w *strings.Builder) error {
			done := "replaced"
			if status == http.StatusCreated {
				done = "created"
			}
			fmt.Fprintf(w, "%s connector %s; see \"gregor connector status %[2]s\"\n", done, created.Name)
			return nil
		})
	})
	c.Flags().BoolVar(&replace, "replace", false, "update the configuration if the connector exists")
	ifNotExists("connector", c).MarkFlagsMutuallyExclusive("replace", command.IfNotExists)
	return c
}

// configuration returns the configuration that the arguments of "connector create" describe.
func (s *connectorSession) configuration(args []string) (sent map[string]string, err error) {
	if len(args) == 0 {
		return s.askForConnector()
	}
	if sent = map[string]string{}; !strings.Contains(args[0], "=") {
		if sent, err = readConnector(s.cmd.InOrStdin(), args[0]); err != nil {
			return nil, err
		}
		args = args[1:]
	}
	settings, _, err := parseSettings(args)
	for key, value := range settings {
		sent[key] = *value
	}
	return sent, err
}

// connectorChange returns a command that sends one request for a connector.
func connectorChange(f *connectorFlags, verb, short, done, method, path string) *cobra.Command {
	return f.command(&cobra.Command{
		Use:     verb + " CONNECTOR",
		Short:   short,
		Long:    `JSON fields: name, result.`,
		Example: `  gregor connector ` + verb + ` orders`,
		Args:    command.Exactly(1, "connector"),
	}, func(s *connectorSession, args []string) error {
		if err := s.call(method, "/"+url.PathEscape(args[0])+"/"+path, nil, nil); err != nil {
			return err
		}
		return command.PrintResult(s.cmd, s.flags.Output, map[string]string{"name": args[0], "result": done}, func(w *strings.Builder) error {
			fmt.Fprintf(w, "%s: %s\n", args[0], done)
			return nil
		})
	})
}
