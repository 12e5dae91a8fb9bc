// Package query is the command "gregor sql": its flags, its prompt, and its tables and errors on a terminal.
package query

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

var formats = []string{"table", "json", "csv", "parquet"}

type options struct {
	command.Connection
	file, memory            string
	registry, schemaContext string
	noFormulaGuard          bool
	continuous              continuousFlags
}

// SQL returns the command "gregor sql".
func SQL() *cobra.Command {
	o := &options{}
	c := &cobra.Command{
		Use:   "sql [STATEMENTS]",
		Short: "Query topics with SQL, once or continuously",
		Long: `Each topic is a table. Its columns come from the schema registry, or from a sample of its JSON. A compacted
topic, and one with change events, has the current row of each key. SHOW TABLES lists the topics, DESCRIBE shows the
columns of one, and EXPLAIN says what a query would do.

SELECT reads the committed records that exist when it starts. It needs only the permission to read them. A record that
does not fit its columns stops the query. With EMIT CHANGES, a filter waits for more records until you press Ctrl-C.

CREATE TABLE … AS SELECT, CREATE MATERIALIZED VIEW and INSERT INTO start a continuous query, which runs on the nodes and
writes to a topic, exactly once. It needs the permission to create connectors. SHOW QUERIES lists them, and DESCRIBE, PAUSE, RESUME, RESET and
DROP QUERY take the name of one.

If a replacement cannot keep a query's state, the query is rebuilt while its old version serves. CANCEL REBUILD takes its
name, and returns to the old version. A rebuild that would revise the past or lack records needs SET 'rebuild.force' = 'true'.

Separate statements with semicolons. They come from the argument, from --file or from standard input. A terminal
gets a prompt, where Tab completes names and "help" lists the commands. The first error ends a script.

With -o json, each row is one line: an object with a field for each column.`,
		Example: `  gregor sql "SELECT status, COUNT(*) FROM payments GROUP BY status"
  gregor sql "DESCRIBE payments"
  gregor sql "SELECT * FROM orders WHERE region = 'EU'" -o parquet > eu.parquet
  gregor sql "CREATE TABLE eu AS SELECT * FROM orders WHERE region = 'EU'"
  gregor sql -f report.sql -o csv`,
		Args:              command.AtMost(1),
		RunE:              o.run,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	f := c.Flags()
	o.Connection.Flags(c, f)
	f.StringVarP(&o.file, "file", "f", "", "read the statements from this `FILE`")
	f.StringVarP(&o.Output, "output", "o", "table", "output `FORMAT`: table, json, csv or parquet")
	f.StringVar(&o.memory, "memory", "256MiB", "the most `BYTES` that a SELECT keeps for groups, joins and sorting")
	f.BoolVar(&o.noFormulaGuard, "no-formula-guard", false, "for csv, put no ' before text that starts with =, +, - or @")
	f.StringVar(&o.registry, "registry", "", command.RegistryHelp)
	f.StringVar(&o.schemaContext, "schema-context", "", "the registry's `CONTEXT` that the records' schema ids belong to")
	o.continuous.add(c)
	command.CompleteValues(c, "output", formats...)
	return c
}

func (o *options) run(cmd *cobra.Command, args []string) error {
	memory, err := o.check(cmd, args)
	if err != nil {
		return command.UsageError{Err: err}
	}
	r := &runner{options: o, cmd: cmd, status: newStatusLine(cmd.ErrOrStderr())}
	isPrompt := len(args) == 0 && o.file == "" && command.IsTerminal(cmd.InOrStdin())
	if isPrompt && o.Output == "parquet" {
		return command.WrongUsage("a Parquet file holds one result: give the query as an argument")
	}
	var statements []syntax.Statement
	if !isPrompt {
		if r.script, err = o.readScript(cmd, args); err != nil {
			return err
		}
		if statements, err = o.parse(r.script); err != nil {
			return r.explain(err)
		}
	}
	var cluster *tables.Cluster
	if err := command.Interruptible(cmd, func(ctx context.Context) (err error) {
		cluster, err = o.connect(ctx)
		return err
	}); err != nil {
		return err
	}
	defer cluster.Client.Close()
	r.session = sql.NewSession(cluster, scan.Options{Workers: min(max(runtime.GOMAXPROCS(0), 4), 16), Memory: memory,
		MemoryRemedy: "raise the limit with --memory, or filter the rows", Progress: &r.status.progress,
		Warn: r.status.notice, Note: r.status.notice})
	r.session.Registry = o.registryURL()
	r.enableQueries()
	if r.session.IsPrompt = isPrompt; isPrompt {
		return r.prompt()
	}
	return r.runAll(statements)
}

func (o *options) check(cmd *cobra.Command, args []string) (memory int64, err error) {
	unit := strings.TrimLeft(o.memory, "0123456789.")
	amount, err := strconv.ParseFloat(strings.TrimSuffix(o.memory, unit), 64)
	bytes := amount * bytesize.Unit(strings.TrimSpace(unit))
	switch {
	case err != nil || bytes < 1<<20 || bytes > 1<<50:
		return 0, fmt.Errorf("invalid --memory %q: use at least 1MiB, with a unit, such as 2GiB", o.memory)
	case !slices.Contains(formats, o.Output):
		return 0, fmt.Errorf("invalid output format %q: use table, json, csv or parquet", o.Output)
	case o.Output == "parquet" && command.IsTerminal(cmd.OutOrStdout()):
		return 0, errors.New("a terminal cannot show Parquet: add > FILE.parquet")
	case !slices.Contains(starts, o.continuous.from):
		return 0, fmt.Errorf("invalid --from %q: use earliest or latest", o.continuous.from)
	case len(args) > 0 && o.file != "":
		return 0, errors.New("give the statements either as an argument or with --file")
	case len(args) > 0 && strings.HasSuffix(args[0], ".sql") && !strings.Contains(args[0], " "):
		return 0, fmt.Errorf("to run a file, write --file %s", args[0])
	}
	return int64(bytes), nil
}

func (o *options) readScript(cmd *cobra.Command, args []string) (string, error) {
	if len(args) > 0 && args[0] != "-" {
		return args[0], nil
	}
	in, name := cmd.InOrStdin(), "standard input"
	if o.file != "" && o.file != "-" {
		file, err := os.Open(o.file)
		if err != nil {
			return "", err
		}
		defer file.Close()
		in, name = file, o.file
	}
	script, err := decode(in)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return script, nil
}

// decode gives all lines the same ending, so that text over several lines does not depend on the editor.
func decode(in io.Reader) (string, error) {
	data, err := textfile.ReadAll(in)
	if err != nil {
		return "", err
	}
	script, err := textfile.Decode(data)
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(script), err
}

// parse also checks that the format can hold the script's results.
func (o *options) parse(script string) ([]syntax.Statement, error) {
	statements, err := syntax.Parse(script)
	if err == nil && len(statements) == 0 {
		return nil, command.WrongUsage(`no statement was given; try: gregor sql "SHOW TABLES"`)
	}
	results := 0
	for _, s := range statements {
		if sql.HasResult(s) {
			results++
		}
		if results > 1 && (o.Output == "parquet" || o.Output == "csv") {
			return nil, syntax.Errorf(s.At(), "a file in the format %s holds one result", o.Output).Try("run each query by itself")
		}
		if isLive(s) && o.Output == "parquet" {
			return nil, syntax.Errorf(s.At(), "a Parquet file needs an end").Try("remove EMIT CHANGES, or use -o json")
		}
	}
	return statements, err
}

func isLive(statement syntax.Statement) bool {
	query, isSelect := statement.(*syntax.Select)
	return isSelect && query.Emit != nil
}

func (o *options) connect(ctx context.Context) (*tables.Cluster, error) {
	schemas, err := o.schemas()
	if err != nil {
		return nil, err
	}
	client, err := o.Dial(ctx)
	return &tables.Cluster{Client: client, Timeout: o.Timeout, Schemas: schemas}, err
}

func (o *options) registryURL() string {
	registry := command.RegistryFlags{Connection: o.Connection, URL: o.registry}
	to, _ := registry.Locate() // schemas has reported the error
	return to.URL
}

// schemas asks the registry only when a record has a schema id.
func (o *options) schemas() (browse.Schemas, error) {
	registry := command.RegistryFlags{Connection: o.Connection, URL: o.registry}
	client, err := registry.Client()
	return func(ctx context.Context, of schema.Identity) (*schema.Schema, error) {
		s, err := command.FindSchema(ctx, client, of.In(o.schemaContext))
		if errors.Is(err, schema.ErrAmbiguous) {
			err = fmt.Errorf("%w; choose one with --schema-context, where . is the default context", err)
		}
		return s, err
	}, err
}
