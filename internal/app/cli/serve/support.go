package serve

import (
	"archive/zip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// partTimeout is how long each part of a support archive may take, in addition to any time spent profiling.
const partTimeout = 10 * time.Second

const firstMetricsFile = "metrics-before.txt"

// part is a file in a support archive.
type part struct {
	name string
	get  func(context.Context) ([]byte, error)
	data []byte
	err  error
}

// Support returns the command "gregor support".
func Support() *cobra.Command {
	d := &doctor{private: true}
	seconds := 10
	cmd := &cobra.Command{
		Use:   "support [FILE]",
		Short: "Collect facts about a cluster in a zip file, for a bug report",
		Long: `The file contains the report of "gregor doctor", the brokers' settings, the state of all topics and groups,
and the names and sizes of the files in the data directory. From each node, it has the recent log, metrics, goroutines,
and profiles of the heap and the processor. These need the Alter permission on the cluster.

It contains the names of topics, groups, users and hosts, but no records, keys or passwords. A part that cannot be
collected is listed in missing.txt with the reason, so the command also works on a cluster that is down.`,
		Example: `  gregor support
  gregor support incident.zip -b node-2:9092 --console https://node-2:9464`,
		Args: command.AtMost(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if seconds < 1 || seconds > 60 {
				return command.WrongUsage("--seconds must be from 1 to 60 (got %d)", seconds)
			}
			name := append(args, time.Now().UTC().Format("gregor-support-2006-01-02-150405.zip"))[0]
			return command.Interruptible(cmd, func(ctx context.Context) error { return d.support(ctx, cmd, name, seconds) })
		},
	}
	d.flags(cmd)
	cmd.Flags().IntVar(&seconds, "seconds", seconds, "profile the nodes for this `NUMBER` of seconds")
	return cmd
}

func (d *doctor) support(ctx context.Context, cmd *cobra.Command, name string, seconds int) error {
	defer d.close()
	isDirNamed := d.dataDir != "" || d.file != ""
	if err := d.examine(ctx); err != nil {
		return err
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if command.IsTerminal(cmd.ErrOrStderr()) {
		fmt.Fprintf(cmd.ErrOrStderr(), "gregor: profiling the nodes for %s\n", command.Plural(seconds, "second"))
	}
	parts := d.collect(ctx, seconds, isDirNamed)
	var missing []byte
	if doubt := d.doubtAboutHTTP(parts); doubt != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "gregor:", doubt)
		missing = fmt.Appendln(missing, doubt)
	}
	for _, p := range parts {
		if p.err != nil {
			line := command.Cell(fmt.Sprintf("left out %s: %v", p.name, p.err))
			fmt.Fprintln(cmd.ErrOrStderr(), "gregor:", line)
			missing = fmt.Appendln(missing, line)
		}
	}
	if missing != nil {
		parts = append(parts, &part{name: "missing.txt", data: missing})
	}
	archive, contents := zip.NewWriter(f), command.NewTable("FILE", "SIZE")
	for _, p := range parts {
		if p.err != nil {
			continue
		}
		w, failed := archive.CreateHeader(&zip.FileHeader{Name: p.name, Method: zip.Deflate, Modified: time.Now()})
		if failed == nil {
			_, failed = w.Write(p.data)
		}
		err = errors.Join(err, failed)
		contents.Add(p.name, bytesize.Format(int64(len(p.data))))
	}
	if err = errors.Join(err, archive.Close(), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "wrote %s; check it before you send it\n\n", name)
	return command.AsOutputError(contents.Write(cmd.OutOrStdout()))
}

// collect returns all parts, each with its data or an error.
func (d *doctor) collect(ctx context.Context, seconds int, isDirNamed bool) []*part {
	measure := time.Duration(seconds) * time.Second
	fetch := func(p *part) {
		ctx, cancel := context.WithTimeout(ctx, partTimeout+measure)
		defer cancel()
		p.data, p.err = p.get(ctx)
	}
	parts := append(d.localParts(isDirNamed), d.nodeParts(measure)...)
	var all sync.WaitGroup
	for _, p := range parts {
		all.Go(func() { fetch(p) })
	}
	ofNodes := d.collectNodes(ctx, seconds)
	// A process takes one profile at a time. So the HTTP port is asked afterwards, and only if its node may have given none.
	if d.mayUseHTTP() && slices.ContainsFunc(ofNodes, func(p *part) bool { return p.err != nil }) {
		profile := &part{name: cpuProfileFile, get: func(ctx context.Context) ([]byte, error) {
			return d.get(ctx, fmt.Sprint("/debug/pprof/profile?seconds=", seconds))
		}}
		fetch(profile)
		parts = append(parts, profile)
	}
	all.Wait()
	return append(parts, ofNodes...)
}

// doubtAboutHTTP returns a warning if the parts from the HTTP port may describe another cluster than the named one, or "".
func (d *doctor) doubtAboutHTTP(parts []*part) string {
	hasAnswered := slices.ContainsFunc(parts, func(p *part) bool { return p.name == firstMetricsFile && p.err == nil })
	if d.view != nil || !hasAnswered {
		return ""
	}
	s, err := d.httpService()
	if err != nil || !s.IsGuess {
		return ""
	}
	return fmt.Sprintf("no broker answers at %s, so the metrics and profiles from %s may be those of another cluster; "+
		"name the node's HTTP port with --console URL", d.Address, s.URL)
}

// mayUseHTTP reports whether the HTTP port has answered, or has not been tried.
func (d *doctor) mayUseHTTP() bool { return d.view == nil || d.http == nil }

// localParts returns the parts that are collected on this machine or fetched over the Kafka protocol.
func (d *doctor) localParts(isDirNamed bool) []*part {
	parts := []*part{
		{name: "doctor.txt", get: func(context.Context) ([]byte, error) {
			var w strings.Builder
			fmt.Fprintf(&w, "gregor %s, commit %s\n", command.SoftwareVersion(), command.Commit())
			d.write(&w)
			return []byte(w.String()), nil
		}},
		{name: "files.txt", get: func(context.Context) ([]byte, error) { return d.listDataDir(isDirNamed) }},
	}
	if d.view == nil {
		return parts
	}
	return append(parts, &part{name: "cluster.json", get: func(context.Context) ([]byte, error) {
		return json.MarshalIndent(d.view, "", " ") // contains no record keys: a single snapshot samples none
	}})
}

// nodeParts returns the parts that come from a node's HTTP port. They are tried even if no broker answers, because a
// node that hangs may still show why it hangs.
func (d *doctor) nodeParts(measure time.Duration) (parts []*part) {
	if !d.mayUseHTTP() {
		return []*part{{name: "samples and recent changes", get: func(context.Context) ([]byte, error) { return nil, d.http }}}
	}
	add := func(name, path string, after time.Duration) {
		parts = append(parts, &part{name: name, get: func(ctx context.Context) ([]byte, error) {
			select {
			case <-ctx.Done():
			case <-time.After(after):
			}
			return d.get(ctx, path)
		}})
	}
	add(firstMetricsFile, "/metrics", 0)
	add("metrics-after.txt", "/metrics?detail=partition", measure)
	add("nodes.json", "/v1/nodes", 0)
	add("changes.json", "/v1/changes?limit=500", 0)
	add("samples.json", "/v1/series?for=1d&name="+strings.Join(monitor.NodeSeries, ","), 0)
	add("goroutines.txt", "/debug/pprof/goroutine?debug=1", 0)
	add("heap.pprof", "/debug/pprof/heap", 0)
	return parts
}

// listDataDir lists the data directory below the name of its node. The default directory on this machine may belong to another
// cluster than the examined one, and is then left out.
func (d *doctor) listDataDir(isNamed bool) ([]byte, error) {
	var heading []byte
	for _, logs := range []string{filepath.Join(d.dataDir, "logs"), d.dataDir} {
		meta, found, err := storage.ReadMeta(vfs.OS(false), logs)
		if err != nil {
			heading = fmt.Appendf(nil, "the directory's cluster is unknown: %v\n", err)
		}
		if !found {
			continue
		}
		isForeign := d.view != nil && d.view.ID != "" && d.view.ID != meta.ClusterID
		if isForeign && !isNamed {
			return nil, fmt.Errorf("%s belongs to the cluster %q, not %q: run the command on a node, or give --data-dir",
				d.dataDir, meta.ClusterID, d.view.ID)
		}
		heading = fmt.Appendf(nil, "node %d of the cluster %s\n", meta.NodeID, meta.ClusterID)
		break
	}
	list, err := listFiles(d.dataDir)
	return append(heading, list...), err
}

func listFiles(dir string) (list []byte, err error) {
	if _, err := os.Stat(dir); err != nil {
		return nil, err
	}
	err = filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			list = fmt.Appendln(list, err) // such as a segment that retention has just deleted
		} else if info, err := entry.Info(); err == nil && !entry.IsDir() {
			list = fmt.Appendf(list, "%12d %s %s\n", info.Size(), info.ModTime().UTC().Format(time.RFC3339), name)
		}
		return nil
	})
	return list, err
}
