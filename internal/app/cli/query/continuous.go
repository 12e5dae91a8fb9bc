package query

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/continuous"
)

// starts has the values of --from.
var starts = []string{"", continuous.Earliest, continuous.Latest}

// continuousFlags are those of CREATE TABLE … AS SELECT and INSERT INTO.
type continuousFlags struct {
	name, from, url string
	replace         bool
}

func (o *continuousFlags) add(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&o.name, "name", "", "the `NAME` of a continuous query (default: that of its output)")
	f.BoolVar(&o.replace, "replace", false, "replace a continuous query with the same name, and wait for any rebuild")
	f.StringVar(&o.from, "from", "", "`WHERE` a new continuous query starts: earliest (default) or latest")
	f.StringVar(&o.url, "connect", "", command.ConnectHelp)
	command.CompleteValues(c, "from", starts[1:]...)
}

// enableQueries looks for the REST API only when a statement needs it.
func (r *runner) enableQueries() {
	var client *command.ConnectClient
	connect := func(ctx context.Context, method, path string, body, into any) (err error) {
		if client == nil {
			if client, err = r.ConnectClient(r.continuous.url); err != nil {
				return err
			}
		}
		defer client.Web.CloseIdleConnections()
		_, err = client.Request(ctx, method, path, body, into)
		return err
	}
	notice := r.status.notice
	if r.Output == "table" { // it is the statement's result
		notice = func(text string) { fmt.Fprintln(stdout{r.status, r.cmd.OutOrStdout()}, printable(text)) }
	}
	r.session.EnableQueries(sql.Queries{Connect: connect, Name: r.continuous.name, Replaces: r.continuous.replace, From: r.continuous.from,
		Notice: notice, OnRebuild: r.status.rebuild.Store})
}
