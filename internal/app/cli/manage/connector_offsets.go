package manage

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// connectorLag is the number of records that a connector has yet to copy. Kafka Connect does not report it.
type connectorLag struct {
	Records *int64 `json:"records"` // nil if it is unknown
	UpTo    bool   `json:"up_to"`
	Delayed int64  `json:"delayed,omitempty"`
	Error   string `json:"error,omitempty"`
}

func (l *connectorLag) amount() diagnose.Amount {
	if l == nil || l.Records == nil {
		return diagnose.Amount{Unknown: true}
	}
	return diagnose.Amount{N: *l.Records, UpTo: l.UpTo}
}

// reportedOffsets is the response to a request for a connector's offsets.
type reportedOffsets struct {
	Offsets []struct {
		Partition json.RawMessage `json:"partition"`
		Offset    json.RawMessage `json:"offset"`
		Lag       *connectorLag   `json:"lag,omitempty"`
	}
	Lag *connectorLag
}

func connectorOffsets(f *connectorFlags) *cobra.Command {
	var g guard
	reset := false
	c := f.command(&cobra.Command{
		Use:   "offsets CONNECTOR",
		Short: "Show or reset a connector's offsets",
		Long: `After --reset, the connector starts from the beginning. Stop the connector before you reset it.
A continuous query that writes a table is rebuilt when you resume it, and its output then gets only the differences.
One that writes a stream loses its state and writes its results again, so it cannot be reset while other queries read them.

For a sink, a mirror and a query, the command also shows the lag: the number of records that remain to be copied.
For a mirror, the exit status is 1 if a task has failed or the lag is unknown.

JSON fields of each item: partition, offset, lag (records, up_to, delayed, error).`,
		Example: `  gregor connector offsets orders
  gregor connector stop orders
  gregor connector offsets orders --reset
  gregor connector resume orders`,
		Args: command.Exactly(1, "connector"),
	}, func(s *connectorSession, args []string) error {
		name, path := args[0], "/"+url.PathEscape(args[0])
		if g.dryRun && !reset {
			return command.WrongUsage("--dry-run needs --reset")
		}
		if reset {
			if err := s.resetOffsets(&g, name, path); err != nil || g.dryRun {
				return err
			}
		}
		var answer reportedOffsets
		if err := s.call(http.MethodGet, path+"/offsets?expand=lag", nil, &answer); err != nil {
			return err
		}
		var reported reportedState
		_ = s.call(http.MethodGet, path+"/status", nil, &reported) // Kafka Connect may have none yet
		state := reported.state()
		err := command.PrintResult(s.cmd, s.flags.Output, answer.Offsets, func(w *strings.Builder) error {
			if reset && state.Rebuild != nil {
				fmt.Fprintf(w, "%s is rebuilt when you resume it; its output keeps its rows, and then gets the differences\n", name)
				return nil
			}
			if reset && state.Type == queryType {
				fmt.Fprintf(w, "%s starts over, without state; its output keeps its records, and gets the results again\n", name)
				return nil
			}
			if reset || len(answer.Offsets) == 0 {
				fmt.Fprintf(w, "%s starts from the beginning\n", name)
				return nil
			}
			return answer.write(w, state.Type == "sink" || state.Type == queryType)
		})
		if err != nil || reset {
			return err
		}
		unknown := answer.Lag != nil && answer.Lag.Records == nil
		if unknown {
			fmt.Fprintln(s.cmd.ErrOrStderr(), "gregor: the lag is unknown:", strings.Map(command.Printable, answer.Lag.Error))
		}
		if condition := state.condition(); state.State != "" && condition != "is running" {
			if reason := state.reason(); reason != "" {
				condition += ": " + reason
			}
			fmt.Fprintln(s.cmd.ErrOrStderr(), "gregor:", strings.Map(command.Printable, name+" "+condition))
		}
		if answer.Lag != nil && state.Type == "source" && (unknown || state.State == "failed" || state.count("failed") > 0) {
			return command.ExitError{Status: command.StatusFailed}
		}
		return nil
	})
	c.Flags().BoolVar(&reset, "reset", false, "delete all offsets")
	return g.flags(c, showLoss)
}

// resetOffsets deletes a connector's offsets. It prints them, because nothing else remembers them.
func (s *connectorSession) resetOffsets(g *guard, name, path string) error {
	var current reportedOffsets
	unread := s.call(http.MethodGet, path+"/offsets", nil, &current)
	if unread != nil && g.dryRun {
		return unread
	}
	var positions []string
	for _, o := range current.Offsets {
		if string(o.Offset) != "null" {
			positions = append(positions, readable(o.Partition)+": "+readable(o.Offset))
		}
	}
	const why = "nothing keeps a connector's old offsets"
	var report loss.Report
	if unread != nil {
		report = loss.Irreversible("connector "+name, "its positions", why, "not checked: its offsets ("+unread.Error()+")")
	} else if len(positions) > 0 {
		report = loss.Irreversible("connector "+name, command.Plural(len(positions), "position"), why, positions...)
	}
	if err := g.ask(s.cmd, report); err != nil {
		return err
	}
	if g.dryRun {
		return endDryRun(s.cmd, s.flags.Output, report)
	}
	if err := s.call(http.MethodDelete, path+"/offsets", nil, nil); err != nil {
		return err
	}
	g.show(s.cmd, report, loss.Did)
	return nil
}

func (r reportedOffsets) write(w *strings.Builder, sink bool) error {
	t := command.NewTable("PARTITION", "OFFSET")
	if sink && r.Lag != nil { // a source has its lag in its offsets
		t.Header = append(t.Header, "LAG")
	}
	for _, o := range r.Offsets {
		offset := readable(o.Offset)
		if string(o.Offset) == "null" {
			offset = noCommit
		}
		t.Add([]any{readable(o.Partition), offset, amountText(o.Lag.amount())}[:len(t.Header)]...)
	}
	if err := t.Write(w); err != nil || r.Lag == nil {
		return err
	}
	total := r.Lag.amount()
	fmt.Fprintf(w, "\n%s %s to be copied\n", total.Records(), diagnose.Verb(total.N, "remains", "remain"))
	if n := r.Lag.Delayed; n > 0 {
		fmt.Fprintf(w, "%d of them %s delayed, and will be copied when due: "+
			"the clients can move, but keep the connector and its source until then\n",
			n, diagnose.Verb(n, "is", "are"))
	}
	return nil
}

// readable formats a JSON object as key=value pairs, such as "position=17".
func readable(object json.RawMessage) string {
	var fields map[string]json.RawMessage
	if json.Unmarshal(object, &fields) != nil {
		return string(object)
	}
	var list []string
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		value := strings.Trim(string(fields[name]), `"`)
		if name == "lag" && value == "null" {
			value = "unknown"
		}
		list = append(list, name+"="+value)
	}
	return strings.Join(list, " ")
}
