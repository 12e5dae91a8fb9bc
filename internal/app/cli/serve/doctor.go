package serve

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/buckets"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// consoleVariable is the environment variable that commands read if --console is not set.
const consoleVariable = "GREGOR_CONSOLE_URL"

// finding is the result of one check.
type finding struct {
	Check  string `json:"check"`
	Result string `json:"result"` // ok, warning or error
	Text   string `json:"text"`
	// NotChecked marks a check that could not be made.
	NotChecked bool `json:"not_checked,omitempty"`
}

// doctor examines this machine and a cluster.
type doctor struct {
	command.Connection
	dataDir, file, url, bucket string
	production                 bool

	findings []finding
	client   *kgo.Client   // nil if no broker answers
	view     *monitor.View // nil if no broker answers
	http     error         // why the node's HTTP port cannot be used
	private  bool          // omit messages that may quote the contents of records
}

func (d *doctor) flags(cmd *cobra.Command) {
	d.Connection.Flags(cmd, cmd.Flags())
	cmd.Flags().StringVar(&d.dataDir, "data-dir", "", "the node's data `DIRECTORY` (default: as for \"gregor start\")")
	cmd.Flags().StringVar(&d.file, "config", "", "check the node's server.properties `FILE`")
	cmd.Flags().StringVar(&d.bucket, "bucket", "", "try the bucket at `URL`")
	cmd.Flags().StringVar(&d.url, "console", "", "`URL` of a node's HTTP port (default "+setup.DefaultHTTP+")")
}

// Doctor returns the command "gregor doctor".
func Doctor() *cobra.Command {
	d := &doctor{}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check this machine and a cluster, and say what to do",
		Long: `The command checks the data directory, the limits and the settings of a node on this machine, even if that
node does not start. It then looks for all problems that the console shows, and for risks such as nodes with
different versions. Clocks and versions are checked only if a node's HTTP port answers. "?" marks what was not checked.

It times a flush in the data directory, and says what the volume allows. If no node uses the directory, it also
measures the bandwidth and the request rate, which keeps the volume busy for up to three seconds.

With --production, it also warns of each item of the checklist for production that the cluster does not meet: voters,
racks, replicas, durability, authentication, permissions, the backup and the trash.

Exit status: 0 if there is no error, 1 if there is one, 2 for a usage error.

JSON fields of each item: check, result (ok, warning or error), text, not_checked.`,
		Example: `  gregor doctor
  gregor doctor --production
  gregor doctor --data-dir /var/lib/gregor --config server.properties
  gregor doctor -b kafka.example.org:9092 -o json`,
		Args: command.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := d.CheckOutput(); err != nil {
				return err
			}
			return command.Interruptible(cmd, func(ctx context.Context) error {
				defer d.close()
				if err := d.examine(ctx); err != nil {
					return err
				}
				err := command.PrintResult(cmd, d.Output, d.findings, func(w *strings.Builder) error { d.write(w); return nil })
				if err == nil && d.count("error") > 0 {
					return command.ExitError{Status: command.StatusFailed}
				}
				return err
			})
		},
	}
	d.flags(cmd)
	cmd.Flags().BoolVar(&d.production, "production", false, "also follow the checklist for production")
	d.OutputFlag(cmd)
	return cmd
}

func (d *doctor) add(check, result, format string, args ...any) {
	d.findings = append(d.findings, finding{Check: check, Result: result, Text: fmt.Sprintf(format, args...)})
}

// skip records a check that could not be made.
func (d *doctor) skip(check, what, why string) {
	text := "not checked: " + what + ": " + why
	d.findings = append(d.findings, finding{Check: check, Result: "warning", Text: text, NotChecked: true})
}

func (d *doctor) count(result string) (n int) {
	for _, f := range d.findings {
		if f.Result == result {
			n++
		}
	}
	return n
}

func (d *doctor) write(w *strings.Builder) {
	marks := map[string]string{"ok": "✓", "warning": "▲", "error": "✗"}
	skipped := 0
	for _, f := range d.findings {
		mark := marks[f.Result]
		if f.NotChecked {
			mark = "?"
			skipped++
		}
		fmt.Fprintf(w, "%s %-12s %s\n", mark, f.Check, strings.Map(command.Printable, f.Text))
	}
	fmt.Fprintf(w, "%s, %s", command.Plural(d.count("warning")-skipped, "warning"), command.Plural(d.count("error"), "error"))
	if skipped > 0 {
		fmt.Fprintf(w, ", %d not checked", skipped)
	}
	w.WriteString("\n")
}

func (d *doctor) close() {
	if d.client != nil {
		d.client.Close()
	}
}

// examine runs all checks. It returns an error only for a usage error.
func (d *doctor) examine(ctx context.Context) (err error) {
	var usage command.UsageError
	if d.client, err = d.Dial(ctx); errors.As(err, &usage) {
		return err
	}
	partitions := 0
	if err == nil {
		d.view = monitor.Examine(ctx, d.client, monitor.Options{})
		if d.private {
			d.view.Connectors = diagnose.HideErrors(d.view.Connectors)
			d.view.Found = d.view.Problems()
		}
		for _, t := range d.view.Topics {
			partitions += len(t.Partitions)
		}
	}
	d.checkSettings()
	d.checkDisk(ctx, d.dataDir != "")
	d.checkLimits(partitions)
	if d.http = err; err != nil {
		d.add("cluster", "error", "%v", err)
		return nil
	}
	d.checkCluster(ctx)
	if d.production {
		d.checkProduction(ctx)
	}
	return nil
}

func (d *doctor) checkBucket(url string) {
	store, err := buckets.Open(url)
	if err != nil {
		d.add("bucket", "error", "%v", err)
		return
	}
	for _, f := range buckets.Examine(store, url) {
		d.add("bucket", f.Result, "%s", f.Text)
	}
}

func (d *doctor) checkSettings() {
	env := d.Environment()
	environ, _ := flagsFromEnvironment(Start(nil).Flags(), env.Variables) // only the settings matter here
	static, notices, err := setup.Options{File: d.file, Bucket: cmp.Or(d.bucket, env.Get("GREGOR_BUCKET")), Environ: environ, NodeID: -1}.Resolve()
	if d.file != "" && static != nil {
		err = errors.Join(append([]error{err}, host.Objections(host.Config{Static: static, Insecure: true})...)...)
	}
	if err != nil {
		for line := range strings.SplitSeq(strings.ReplaceAll(err.Error(), "\n  ", "  "), "\n") {
			d.add("settings", "error", "%s", line)
		}
		return
	}
	for _, p := range host.KeytabProblems(static) {
		d.add("keytab", "warning", "listener %s: %s %s", p.Name, p.Cause, p.Remedy)
	}
	for _, notice := range notices {
		d.add("settings", "warning", "%s", notice)
	}
	if url := static["bucket.url"]; url != "" {
		d.checkBucket(url)
	}
	first, _, _ := strings.Cut(static["log.dirs"], ",")
	if d.dataDir = cmp.Or(d.dataDir, first); len(static) > 0 && len(notices) == 0 {
		d.add("settings", "ok", "%s, all valid", command.Plural(len(static), "setting"))
	}
}

func (d *doctor) checkLimits(partitions int) {
	// A node uses half of its file descriptors for logs, and each log needs about three. The other half should be
	// enough for a thousand connections.
	if files, needed := vfs.MaxOpenFiles(), int64(2*max(3*partitions, 1000)); files < needed {
		d.add("files", "warning", "the limit is %s open files, but a node needs about %s. Raise it, for example with LimitNOFILE",
			command.CountText(files), command.CountText(needed))
	} else {
		d.add("files", "ok", "the limit is %s open files; a node needs about %s", command.CountText(files), command.CountText(needed))
	}
	switch available, limited := host.AvailableMemory(); {
	case available < 128<<20:
		d.add("memory", "warning", "only %s, so clients will often wait. Give the node at least 128 MiB",
			bytesize.Format(available))
	case limited:
		d.add("memory", "ok", "the container may use %s", bytesize.Format(available))
	default:
		d.add("memory", "ok", "the machine has %s", bytesize.Format(available))
	}
}

// hangingAfter is how long a transaction that no coordinator knows about must be idle before it counts as hanging.
const hangingAfter = 15 * time.Minute

func (d *doctor) checkCluster(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	watched := d.askConsole(ctx)
	problems := slices.Concat(d.view.Found, d.view.Advice())
	for _, p := range watched {
		if i := slices.IndexFunc(problems, func(other diagnose.Problem) bool { return other.ID == p.ID }); i >= 0 {
			problems[i] = p // prefer the node's version: the node has watched the cluster for longer
		} else if p.Kind != "node_down" || d.view.Failure != "" { // the console's view can be from before a node's return
			problems = append(problems, p)
		}
	}
	for _, n := range d.view.Nodes {
		if n.State == string(admin.Unreachable) {
			d.add("address", "error", "node %d advertises the address %s, which does not answer from here. "+
				"If the node is running, set --advertise", n.ID, n.Address)
		}
	}
	for _, u := range d.view.NotChecked {
		d.skip("cluster", u.What, u.Why)
	}
	if len(problems) == 0 && len(d.view.NotChecked) == 0 {
		d.add("cluster", "ok", "%s, %s and %s, without problems", command.Plural(len(d.view.Nodes), "node"),
			command.Plural(len(d.view.Topics), "topic"), command.Plural(len(d.view.Groups), "group"))
	}
	for _, p := range problems {
		if d.private && p.Subject.Kind == "connector" {
			p.Cause = ""
		}
		text := strings.TrimSpace(p.Sentence + ". " + p.Cause)
		if len(p.Remedies) > 0 {
			text = strings.TrimSpace(text + " " + p.Remedies[0].Text + " " + p.Remedies[0].Command)
		}
		isAboutClient := p.Kind == "records_refused" || p.Kind == "records_expiring"
		if isAboutClient && len(p.Remedies) > 1 { // its first remedy is a change to the client
			text += " " + p.Remedies[1].Text + " " + p.Remedies[1].Command
		}
		if p.Kind == "no_controller" && len(p.Remedies) > 1 { // its second remedy is the only way out if the first is impossible
			last := p.Remedies[len(p.Remedies)-1]
			text += " " + last.Text + " See \"gregor cluster recover --help\"."
		}
		result := "warning"
		if p.Severity == diagnose.Critical {
			result = "error"
		}
		d.add(p.Subject.Kind, result, "%s", text)
	}
	d.checkTransactions(ctx)
	d.checkPolicy(ctx)
}

func (d *doctor) checkTransactions(ctx context.Context) {
	hanging, err := admin.New(d.client, d.Timeout).Transactions.HangingTransactions(ctx, hangingAfter)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		d.skip("transaction", "hanging transactions", "that needs the permission to read each topic")
	} else if err != nil {
		d.skip("transaction", "hanging transactions", admin.Reason(err))
	} else if len(hanging) > 0 {
		d.add("transaction", "error", "%s will block read_committed consumers until aborted. See \"gregor txn hanging\"",
			command.Plural(len(hanging), "transaction"))
	}
}

// askConsole returns the problems that a node's console shows, if that node belongs to the cluster. It also adds the
// nodes' versions to the view.
func (d *doctor) askConsole(ctx context.Context) []diagnose.Problem {
	var cluster console.Cluster
	var problems console.Problems
	var nodes console.Nodes
	if d.http = d.getJSON(ctx, "/v1/cluster", &cluster); d.http == nil && cluster.ID != d.view.ID {
		d.http = errors.New("that node belongs to another cluster")
	} else if d.http == nil {
		d.http = cmp.Or(d.getJSON(ctx, "/v1/problems", &problems), d.getJSON(ctx, "/v1/nodes", &nodes))
	}
	if d.http != nil && (d.url != "" || d.Environment().Get(consoleVariable) != "") {
		d.skip("console", "clocks and versions", d.http.Error())
	} else if d.http != nil {
		d.skip("console", "clocks and versions", "no console was found; give --console URL")
	}
	for _, u := range problems.NotChecked.Of(diagnose.PartStats) {
		d.skip("console", "clocks and versions", u.Why)
	}
	for _, reported := range nodes.Items {
		if n := d.view.Node(reported.ID); n != nil {
			n.Version = reported.Version
		}
	}
	return problems.Items
}

func (d *doctor) getJSON(ctx context.Context, path string, into any) error {
	body, err := d.get(ctx, path)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

func (d *doctor) httpService() (command.Service, error) {
	own := d.Connection // a copy, because the service method modifies it and requests may run concurrently
	return own.Service(d.url, consoleVariable, d.Environment().Defaults.HTTP)
}

// get requests a path from the node's HTTP port, and returns the response body.
func (d *doctor) get(ctx context.Context, path string) ([]byte, error) {
	s, err := d.httpService()
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+path, nil)
	if err != nil {
		return nil, err
	}
	if request.URL.Scheme == "https" {
		if err := s.Authorize(request); err != nil {
			return nil, err
		}
	}
	response, err := (&http.Transport{TLSClientConfig: s.TLS, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.URL, err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answered %s", request.URL, response.Status)
	}
	return io.ReadAll(response.Body)
}
